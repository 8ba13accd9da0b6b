import { assertEquals, assertMatch, assertNotMatch, assertObjectMatch } from "@std/assert";
import { connect } from "../../../mod.ts";
import { until } from "../../../tests/waiting.ts";
import { flowmq, withDirectory, withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

const SET = "policy set shop --pattern shop.* --default lease=1m --default fairKeys=true " +
  "--limit max-bytes=1KiB --max-queues 2 --memory-quota 1MiB --disk-quota 0 --max-disk 1GiB";

const QUOTAS = { memoryQuotaBytes: 1 << 20, diskQuotaBytes: 0, maxDiskBytes: 1 << 30 };

Deno.test("flowmq policy sets, shows and deletes policies", () =>
  withNode(async (call) => {
    await call("queue add shop.old");
    const first = await call(SET);
    assertMatch(first.stdout, /^set policy shop: "shop\.\*" covers 1 queue of at most 2/);
    assertMatch(first.stderr.join(), /1 existing queue above the limits/);
    assertObjectMatch(JSON.parse((await call(`${SET} --json`)).stdout), {
      defaults: { leaseMs: 60_000, fairKeys: true },
      limits: { maxBytes: 1_024 },
      exceedingQueues: ["shop.old"],
      ...QUOTAS,
      changed: false,
    });
    assertMatch((await call("policy ls")).stdout, /shop +shop\.\* +1 +2 +1 .* max-bytes=1024/);
    // A node learns of a new tenant at its next periodic check.
    await until(
      "the limit is shown",
      async () => /B, limit 1(\.0+)? GiB/.test((await call("policy ls")).stdout),
    );
    assertMatch(
      (await call("policy info shop")).stdout,
      /disk-quota: 0B\nmax-disk: 1GiB\n[^]*above a limit: shop\.old/,
    );
    assertMatch((await call("queue info shop.old")).stdout, /policies: shop \(this queue is above/);
    const refused = await call("queue add shop.big --max-bytes 2KiB");
    assertEquals(refused.code, ExitCode.refused);
    assertMatch(refused.stderr.join(), /olicy "shop" limits maxBytes/);
    for (const flags of ["", " --pattern * --limit order=key", " --pattern * --limit lease"]) {
      assertEquals((await call(`policy set shop${flags}`)).code, ExitCode.usage);
    }
    assertMatch((await call("policy rm shop")).stdout, /^removed policy shop/);
    assertEquals((await call("policy info shop")).code, ExitCode.notFound);
  }));

Deno.test("definitions keep quotas, including one of 0", () =>
  withDirectory((directory) =>
    withNode(async (call) => {
      const path = `${directory}/flowmq.yaml`;
      await call(SET);
      await Deno.writeTextFile(path, (await call("definitions export")).stdout);
      await call("policy rm shop");
      assertEquals((await call(["definitions", "apply", path])).code, ExitCode.ok);
      assertObjectMatch(JSON.parse((await call("policy info shop --json")).stdout), QUOTAS);
    })
  ));

Deno.test("a backup has the policies, and the dead letters that wait because of one", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/all.backup`;
    await withNode(async (call, server) => {
      await using client = await connect(server);
      await client.queue("shop.old").publish("poison");
      await client.createQueue("shop.other");
      await call(SET);
      await using consumer = await client.queue("shop.old").consume();
      for await (const delivery of consumer) {
        await delivery.reject();
        break;
      }
      await until(
        "the dead letter waits",
        async () => (await client.queue("shop.old.dead").incoming()).count === 1,
      );
      assertEquals((await call(["backup", path])).code, ExitCode.ok);
      assertMatch((await flowmq(["backup", "check", path])).stdout, /, 1 policy/);
    });
    await withNode(async (call, server) => {
      const restored = JSON.parse((await call(["restore", path, "--json"])).stdout);
      assertObjectMatch(restored, { messages: 1, policies: ["shop"] });
      await using client = await connect(server);
      assertObjectMatch(await client.policies.info("shop"), {
        ...QUOTAS,
        maxQueues: 2,
        queues: 3,
        exceeding: 2,
      });
      assertEquals((await client.queue("shop.old.dead").info()).ready, 1);
      await client.policies.delete("shop");
      const replace = ["restore", path, "--replace"];
      assertMatch((await call(replace)).stderr.join(), /skipped 1 policy/);
      await call([...replace, "--policies"]);
      assertEquals((await client.policies.list()).length, 1);
    });
  }));

Deno.test("a backup that predates a policy is restored as it was, with warnings", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      const path = `${directory}/all.backup`;
      const restore = async (...flags: string[]): Promise<string> => {
        const { code, stderr } = await call(["restore", path, ...flags]);
        assertEquals(code, ExitCode.ok, stderr.join());
        return stderr.join("\n");
      };
      await using client = await connect(server);
      for (const name of ["shop.a", "shop.b"]) await client.queue(name).publish("x");
      await call(["backup", path]);
      for (const name of ["shop.a", "shop.b"]) await client.deleteQueue(name);
      await call(SET);
      const full = await restore();
      assertMatch(full, /above the limits of policy shop: "shop\.a", "shop\.b"\./);
      assertNotMatch(full, /--max-queues/);
      for (const flags of [["--dry-run"], []]) {
        const copied = await restore("--queue", "shop.a", "--as", "shop.copy", ...flags);
        assertMatch(copied, /above the limits of policy shop: "shop\.copy"\./);
        assertMatch(copied, /policy shop covers 3 queues and topics, above its limit of 2/);
      }
      const { ready, settings } = await client.queue("shop.copy").info();
      assertEquals([ready, settings.maxBytes], [1, 0]);
      assertObjectMatch(await client.policies.info("shop"), { queues: 3, exceeding: 3 });
      assertNotMatch(await restore("--queue", "shop.a", "--as", "free"), /policy/);
    })
  ));

Deno.test("the manual's example policy bounds the disk space of results and history", () =>
  withNode(async (call, server) => {
    const manual = await Deno.readTextFile(
      new URL("../../../docs/operations/policies.md", import.meta.url),
    );
    const example = /^flowmq (policy set (?:.*\\\n)*.*)/m.exec(manual)![1]!;
    assertEquals(
      (await call(example.replace(/ \\\n +/g, " ").replaceAll("'", ""))).code,
      ExitCode.ok,
    );
    await using client = await connect(server);
    const { settings } = await client.createQueue("shop.jobs", { resultTtlMs: 86_400_000 });
    assertObjectMatch(settings, {
      maxBytes: 1 << 30,
      maxResults: 10_000,
      resultBytesMax: 64 << 10,
      historyMs: 0,
    });
    for (const flag of ["--max-results 0", "--max-result-bytes 1MiB", "--history 1h"]) {
      assertEquals((await call(`queue edit shop.jobs ${flag}`)).code, ExitCode.refused, flag);
    }
  }));
