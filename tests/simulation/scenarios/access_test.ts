import { assertEquals } from "@std/assert";
import { ScenarioHarness } from "./harness.ts";

Deno.test("a permission change blocks the commands that follow it in the log", async () => {
  let refused = 0;
  for (let seed = 1; seed <= 20; seed++) {
    const stage = new ScenarioHarness(seed, { hasPeerSecret: true });
    await stage.start();
    const { nodes } = stage.cluster;
    const { client: admin } = await stage.connect([stage.leader], { name: "admin" });
    await stage.wait(admin.users.add("admin", ["admin"]));
    const { token } = await stage.wait(admin.users.add("writer", ["publish"]));
    const { client } = await stage.connect(nodes, { name: "writer", token });
    await stage.wait(client.queue("queue").publish("first"));
    // The leader receives these while the change is still being committed.
    const change = admin.users.edit("writer", ["monitor"]);
    const publishes: Promise<unknown>[] = [];
    for (let i = 0; i < 40; i++) {
      const publish = client.queue("queue").publish("next", { timeoutMs: 5_000 });
      publishes.push(publish.catch(() => refused++));
      await stage.pass(0.25);
    }
    await stage.wait(change);
    await stage.wait(Promise.all(publishes));
    await stage.end();
  }
  assertEquals(refused > 0, true);
});
