import { assertEquals, assertMatch } from "@std/assert";
import { type Call, type CommandOutcome, withDirectory, withNode } from "../../_testing.ts";
import { connect } from "../../../mod.ts";
import { hashToken } from "../../../lib/wire/mod.ts";
import { MemoryTerminal } from "../../terminal/_memory_terminal.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

const FIRST = "fmq_first-0123456789abcdefghij";
const SHOP = "fmq_shop-0123456789abcdefghijk";

/** Applies a file that has the user `admin` and more. */
function apply(call: Call, more = "", flags = ""): Promise<CommandOutcome> {
  const stdin =
    `users:\n- { name: admin, allow: [admin], tokens: [secret: { env: FIRST }] }\n${more}\n...\n`;
  const terminal = new MemoryTerminal({ stdin, variables: { FIRST, SHOP } });
  return call(`definitions apply -${flags} FLOWMQ_TOKEN=${FIRST}`, terminal);
}

for (
  const [what, credential] of Object.entries({
    token: "tokens: [secret: { env: SHOP }]",
    "SQS key": "tokens: [{ secret: { env: SHOP }, sqs: true }]",
    password: "password: { env: SHOP }",
  })
) {
  Deno.test(`definitions apply does not bring back the ${what} of a removed user`, () =>
    withNode(async (call) => {
      const shop = `- { name: shop, allow: [login], ${credential} }`;
      assertEquals((await apply(call, shop)).code, ExitCode.ok);
      assertEquals((await call(`user rm shop FLOWMQ_TOKEN=${FIRST}`)).code, ExitCode.ok);
      assertMatch((await apply(call, shop)).stderr[0]!, /^stdin:3: .* was revoked/);
      assertEquals((await call(`user ls FLOWMQ_TOKEN=${FIRST}`)).stdout.includes("shop"), false);
    }));
}

Deno.test("one apply removes a permission and the subscription that would defeat it", () =>
  withNode(async (call) => {
    const file = (allow: string, subscriptions: string) =>
      `- { name: shop, allow: [${allow}] }\nqueues: [name: own]\ntopics: [name: t]\n` +
      `subscriptions: [${subscriptions}]`;
    const subscription = "{ topic: t, target: own }";
    await apply(call, file('consume=own, "consume=topic:t"', subscription));
    assertMatch((await apply(call, file("consume=own", subscription))).stderr[0]!, /would still/);
    assertEquals((await apply(call, file("consume=own", ""), " --prune")).code, ExitCode.ok);
  }));

for (const hasQueue of [false, true]) {
  const cluster = `a rebuilt cluster ${hasQueue ? "with" : "without"} queues`;
  Deno.test(`a restore into ${cluster} replaces its revoked first token`, () =>
    withDirectory(async (directory) => {
      let current = "";
      await withNode(async (call) => {
        await apply(call, "queues: [name: jobs]");
        current = (await call(`token add admin FLOWMQ_TOKEN=${FIRST}`)).stdout.trim();
        await call(`token rm admin ${hashToken(FIRST).slice(0, 12)} FLOWMQ_TOKEN=${current}`);
        await call(`backup ${directory}/b FLOWMQ_TOKEN=${current}`);
      });
      await withNode(async (call) => {
        await apply(call, hasQueue ? "queues: [name: early]" : "");
        for (const words of ["b --dry-run", "b"]) {
          const { code, stderr } = await call(
            `restore ${directory}/${words} FLOWMQ_TOKEN=${FIRST}`,
          );
          assertEquals(code, ExitCode.ok, stderr.join());
          assertMatch(
            stderr.join(),
            /adds the backup's tokens of user "admin".*revokes the tokens/,
          );
        }
        assertEquals((await call(`user ls FLOWMQ_TOKEN=${FIRST}`)).code, ExitCode.refused);
        assertEquals((await call(`user ls FLOWMQ_TOKEN=${current}`)).code, ExitCode.ok);
      });
    }));
}

for (const flags of ["", " --users"]) {
  Deno.test(`restore${flags} of another cluster's backup ${flags ? "adds its" : "adds no"} tokens`, () =>
    withDirectory(async (directory) => {
      await withNode(async (call) => {
        const shop = "- { name: shop, allow: [monitor], tokens: [secret: { env: SHOP }] }";
        await apply(call, `${shop}\nqueues: [name: jobs]`);
        await call(`backup ${directory}/b FLOWMQ_TOKEN=${FIRST}`);
      });
      await withNode(async (call) => {
        const own = (await call("user add admin --allow admin")).stdout.trim();
        for (const words of [`b${flags} --dry-run`, `b${flags}`]) {
          const { code, stderr } = await call(`restore ${directory}/${words} FLOWMQ_TOKEN=${own}`);
          assertEquals(code, ExitCode.ok, stderr.join());
          assertMatch(stderr.join(), flags ? /adds the backup's tokens/ : /tokens stay unchanged/);
        }
        const isValid = async (token: string) =>
          (await call(`queue ls FLOWMQ_TOKEN=${token}`)).code === ExitCode.ok;
        assertEquals(await isValid(own), true);
        for (const token of [FIRST, SHOP]) assertEquals(await isValid(token), flags !== "");
      });
    }));
}

Deno.test("a restore of selected queues, or of a partial backup, changes no admin token", () =>
  withDirectory(async (directory) => {
    let current = "";
    await withNode(async (call) => {
      await apply(call, "queues: [name: jobs, name: tenant]");
      current = (await call(`token add admin FLOWMQ_TOKEN=${FIRST}`)).stdout.trim();
      await call(`token rm admin ${hashToken(FIRST).slice(0, 12)} FLOWMQ_TOKEN=${current}`);
      await call(`backup ${directory}/all FLOWMQ_TOKEN=${current}`);
      await call(`backup ${directory}/tenant --queue tenant FLOWMQ_TOKEN=${current}`);
    });
    await withNode(async (call) => {
      await apply(call);
      for (const words of ["tenant", "all --queue jobs"]) {
        const { code, stderr } = await call(`restore ${directory}/${words} FLOWMQ_TOKEN=${FIRST}`);
        assertEquals(code, ExitCode.ok, stderr.join());
        assertEquals((await call(`user ls FLOWMQ_TOKEN=${FIRST}`)).code, ExitCode.ok);
        assertEquals((await call(`user ls FLOWMQ_TOKEN=${current}`)).code, ExitCode.refused);
      }
    });
  }));

Deno.test("a restore does not silently bring back a route that a revocation has removed", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await apply(call, "- { name: shop, allow: [consume=own] }\nqueues: [name: own]");
      await using admin = await connect(server, { token: FIRST });
      await admin.createQueue("hub", { feeds: [{ queue: "own" }] });
      await admin.topics.create("t");
      const topic = admin.topic("t");
      await topic.subscribe("own");
      await call(`backup ${directory}/b FLOWMQ_TOKEN=${FIRST}`);
      const restore = async (flags: string) =>
        (await call(`restore ${directory}/b ${flags} FLOWMQ_TOKEN=${FIRST}`)).stderr.join();
      for (const flags of ["--replace", "--queue own --replace", "--queue hub --as copy"]) {
        assertEquals(/route|skipped/.test(await restore(flags)), false);
        assertEquals((await topic.subscriptions()).length, 1);
      }

      await topic.unsubscribe("own");
      assertMatch(
        await restore("--queue own --replace"),
        /skipped a subscription of "own".* run: flowmq topic subscribe t own/,
      );
      assertMatch(await restore("--replace"), /from "topic:t" to "own" .* nothing was restored/);
      assertEquals(await topic.subscriptions(), []);
      await admin.editQueue("hub", { feeds: [] });
      assertMatch(await restore("--queue hub --replace"), /"hub" to "own" .* nothing was restored/);
      assertMatch(await restore("--replace --force"), /adds a route from "topic:t" to "own"/);
      assertEquals((await topic.subscriptions()).length, 1);
    })
  ));

Deno.test("restoring a deleted topic needs --force to subscribe an existing queue", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await apply(call, "- { name: shop, allow: [consume=own] }\nqueues: [name: own]");
      await using admin = await connect(server, { token: FIRST });
      await admin.topics.create("t");
      await admin.topic("t").subscribe("own");
      await call(`backup ${directory}/b FLOWMQ_TOKEN=${FIRST}`);
      await admin.topics.delete("t");
      const restore = `restore ${directory}/b --queue topic:t FLOWMQ_TOKEN=${FIRST}`;
      assertMatch((await call(restore)).stderr.join(), /nothing was restored.* Use --force/);
      assertEquals(await admin.queue("own").subscriptions(), []);
      assertMatch((await call(`${restore} --force`)).stderr.join(), /adds a route/);
      assertEquals((await admin.queue("own").subscriptions()).length, 1);
    })
  ));

Deno.test("restore --users does not claim to restore revoked tokens", () =>
  withDirectory((directory) =>
    withNode(async (call) => {
      await apply(call, "- { name: shop, allow: [login], tokens: [secret: { env: SHOP }] }");
      await call(`backup ${directory}/b FLOWMQ_TOKEN=${FIRST}`);
      await call(`user rm shop FLOWMQ_TOKEN=${FIRST}`);
      const { stderr } = await call(`restore ${directory}/b --users FLOWMQ_TOKEN=${FIRST}`);
      assertMatch(stderr.join(), /users, without any revoked tokens: "shop"/);
    })
  ));
