/** Runs the commands of "When one cluster is not enough" in docs/operations/deployment.md. */

import { assertEquals, assertObjectMatch, assertRejects } from "@std/assert";
import { flowmq, withDirectory } from "../../cli/_testing.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import { hashToken } from "../../lib/wire/format/token_hash.ts";
import { FlowMQError } from "../../mod.ts";
import { repositoryRoot } from "../paths.ts";
import { TestCluster } from "./test_cluster.ts";

const page = await Deno.readTextFile(`${repositoryRoot}docs/operations/deployment.md`);
const section = page.split("### When one cluster is not enough\n")[1]!.split(/^#+ /m)[0]!;
const blocks = Array.from(section.matchAll(/^```sh\n(.*?)\n```/gms), ([, block]) => block!);

/** Starts a secured cluster. `run` executes lines of shell commands as its admin. */
async function startCluster(token: string, directory: string) {
  const cluster = await TestCluster.start(1, { adminTokenHash: hashToken(token) });
  const admin = await cluster.connect(1, "admin", { token });
  const variables = { FLOWMQ_SERVER: cluster.server(), FLOWMQ_TOKEN: token };
  return {
    admin,
    connect: (token: string) => cluster.connect(1, "tenant", { token }),
    async run(lines: string): Promise<string> {
      let output = "";
      for (const line of lines.split("\n")) {
        const [program, ...words] = line.replaceAll("'", "").split(" ")
          .map((word) => /\.(json|backup)$/.test(word) ? `${directory}/${word}` : word);
        assertEquals(program, "flowmq", line);
        const { code, stdout, stderr } = await flowmq(words, new MemoryTerminal({ variables }));
        assertEquals(code, 0, `${line}: ${stderr.join("\n")}`);
        output += stdout;
      }
      return output.trim();
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await admin.close();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

function namesOf(items: readonly { readonly name: string }[]): string[] {
  return items.map(({ name }) => name).sort();
}

Deno.test("the manual's commands move one tenant to another cluster", () =>
  withDirectory(async (directory) => {
    await using source = await startCluster("fmq_admin_of_the_old_cluster", directory);
    await using target = await startCluster("fmq_admin_of_the_new_cluster", directory);
    const addTenant = async (name: string) => {
      await source.run([
        `flowmq policy set ${name} --pattern ${name}.* --max-queues 10 --memory-quota 1MiB`,
        `flowmq queue add ${name}.orders --max-deliveries 3`,
        `flowmq queue schedule add ${name}.orders --id report --cron @yearly --body report`,
        `flowmq topic add ${name}.events`,
        `flowmq topic subscribe ${name}.events ${name}.orders`,
      ].join("\n"));
      const allow = `consume=${name}.*,publish=topic:${name}.*`;
      const token = await source.run(`flowmq user add ${name} --allow ${allow}`);
      const queue = source.admin.queue(`${name}.orders`);
      await queue.publish("invalid");
      const [invalid] = await queue.receive({ waitMs: 10_000 });
      await queue.settle([{ leaseId: invalid!.leaseId, operation: "reject" }]);
      const { id } = await queue.publish(`order of ${name}`);
      return { token, id };
    };
    const shop = await addTenant("shop");
    const blog = await addTenant("blog");

    assertEquals(blocks.length, 3);
    await source.run(blocks[0]!);
    // The page has the operator edit this file.
    const path = `${directory}/shop.json`;
    const { policies, users } = JSON.parse(await Deno.readTextFile(path));
    const isShop = ({ name }: { name: string }) => name === "shop";
    const kept = { policies: policies.filter(isShop), users: users.filter(isShop) };
    await Deno.writeTextFile(path, JSON.stringify(kept));
    await target.run(blocks[1]!);
    await source.run(blocks[2]!);

    await using moved = await target.connect(shop.token);
    const orders = moved.queue("shop.orders");
    const [order] = await orders.receive({ waitMs: 10_000 });
    assertEquals([order?.id, order?.text()], [shop.id, "order of shop"]);
    assertEquals((await orders.deadLetters()).length, 1);
    assertEquals((await orders.schedules.list()).map(({ id }) => id), ["report"]);
    await moved.topic("shop.events").publish("event");
    assertEquals((await orders.receive({ waitMs: 10_000 }))[0]?.text(), "event");
    assertObjectMatch(await target.admin.policies.info("shop"), {
      pattern: "shop.*",
      maxQueues: 10,
      memoryQuotaBytes: 1 << 20,
    });
    assertEquals(namesOf(await target.admin.queues()), ["shop.orders", "shop.orders.dead"]);
    assertEquals(namesOf(await target.admin.topics.list()), ["shop.events"]);
    assertEquals(namesOf(await target.admin.users.list()), ["admin", "shop"]);
    assertEquals(namesOf(await target.admin.policies.list()), ["shop"]);

    await assertRejects(() => source.connect(shop.token), FlowMQError);
    await using stayed = await source.connect(blog.token);
    const [post] = await stayed.queue("blog.orders").receive({ waitMs: 10_000 });
    assertEquals([post?.id, post?.text()], [blog.id, "order of blog"]);
    assertEquals(namesOf(await source.admin.policies.list()), ["blog"]);
  }));
