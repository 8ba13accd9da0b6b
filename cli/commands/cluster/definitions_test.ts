import { assert, assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { type Client, connect } from "../../../mod.ts";
import { repositoryRoot } from "../../../tests/paths.ts";
import { until } from "../../../tests/waiting.ts";
import { hasCode } from "../../../client/internal.ts";
import { ErrorCode, hashToken } from "../../../lib/wire/mod.ts";
import { type Call, type CommandOutcome, withDirectory, withNode } from "../../_testing.ts";
import { readState } from "../../definitions/cluster_state.ts";
import { execute } from "../../definitions/execute.ts";
import { LOCK_QUEUE } from "../../definitions/lock.ts";
import type { Definitions } from "../../definitions/model.ts";
import { makePlan } from "../../definitions/plan.ts";
import type { Plan } from "../../definitions/planner.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { MemoryTerminal } from "../../terminal/_memory_terminal.ts";

const ADMIN = "fmq_admin-0123456789abcdefghij";
const APP = "fmq_app-0123456789abcdefghijkl";
const KEY = "fmq_key-0123456789abcdefghijkl";
const SECRETS = { ADMIN, APP, KEY, PASSWORD: "correct horse" };

/** Runs `flowmq definitions COMMAND -` with a file on stdin. */
function definitions(
  call: Call,
  command: string,
  stdin: string,
  variables: Record<string, string> = SECRETS,
): Promise<CommandOutcome> {
  return call(`definitions ${command} -`, new MemoryTerminal({ stdin, variables }));
}

async function apply(call: Call, file: string, flags = ""): Promise<CommandOutcome> {
  const outcome = await definitions(call, `apply${flags}`, file);
  assertEquals(outcome.code, ExitCode.ok, outcome.stderr.join("\n"));
  return outcome;
}

async function queueNames(client: Client): Promise<string[]> {
  return (await client.queues()).map(({ name }) => name).filter((name) => name !== LOCK_QUEUE);
}

const EVERYTHING = `
policies:
  - { name: shop, pattern: "shop.*", defaults: { partitions: 2 }, limits: { maxBytes: 1GiB } }
queues:
  - { name: shop.orders, leaseMs: 5m, deadLetterQueue: shop.failed, tags: { team: shop } }
  - { name: shop.failed, partitions: 1 }
  - { name: work, deadLetterQueue: retry, ratePerSecond: 5/m }
  - { name: retry, deadLetterQueue: work, ttlMs: 10s, deadLetterExpired: true }
  - { name: audit, deadLetterTopic: events }
topics:
  - { name: events, fallback: audit, maxPendingBytes: 64MiB }
subscriptions:
  - { topic: events, target: shop.orders, pattern: "order.#" }
  - { topic: events, target: work, headers: { urgent: null }, match: any }
schedules:
  - { queue: "topic:events", id: tick, cron: "@every 90m", routingKey: tick, bodyBase64: /wA= }
  - { queue: work, id: nightly, cron: "0 3 * * *", headers: { a: b }, body: private }
users:
  - name: app
    allow: [publish=shop.*, login]
    password: { env: PASSWORD }
    tokens:
      - { secret: { env: APP }, label: web, expiresAt: 2999-01-01T00:00:00Z }
      - { secret: { env: KEY }, sqs: true }
  - { name: ops, allow: [admin], tokens: [{ secret: { env: ADMIN } }] }
`;

Deno.test("apply is idempotent, and an export applied to an empty cluster exports the same", () =>
  withDirectory(async (directory) => {
    const token = ` FLOWMQ_TOKEN=${ADMIN}`;
    let exported = "";
    await withNode(async (call, server) => {
      const diff = await definitions(call, "diff", EVERYTHING);
      assertEquals(diff.code, ExitCode.failed, diff.stderr.join("\n"));
      assertMatch(diff.stdout, /^\+ queue shop\.orders: leaseMs 5m, deadLetterQueue shop\.failed/m);
      const dryRun = await apply(call, EVERYTHING, " --dry-run --json");
      assertEquals((await call("queue ls")).stdout, "");
      const { stdout } = await apply(call, EVERYTHING);
      assertNotMatch(diff.stdout + dryRun.stdout + stdout, /fmq_|horse|private|sha256:/);

      await using client = await connect(server, { token: ADMIN });
      const orders = await client.queue("shop.orders").info();
      assertEquals([orders.settings.partitions, orders.settings.maxBytes], [2, 1 << 30]);
      // Queue ids count the creations, including those of the lock.
      const { id } = await client.createQueue("shop.old", {
        partitions: 3,
        deadLetterTopic: "gone",
      });
      assertEquals((await apply(call, EVERYTHING, token)).stdout, "no changes\n");
      assertEquals((await client.createQueue("next")).id, id + 1);
      assertEquals((await definitions(call, `diff${token}`, EVERYTHING)).code, ExitCode.ok);

      await client.policies.set("late", { pattern: "shop.old*", limits: { partitions: 1 } });
      await call(`definitions export ${directory}/a.json${token}`);
      assertEquals(Deno.statSync(`${directory}/a.json`).mode! & 0o077, 0);
      assertEquals((await call(`definitions diff ${directory}/a.json --prune${token}`)).code, 0);
      exported = (await call(`definitions export${token}`)).stdout;
      assertMatch(exported, /exceedsPolicy: true\n +allowMissingTargets: true/);
      assertNotMatch(exported, /fmq_|horse/);
    });
    await withNode(async (call, server) => {
      const run = (flags: string, variables = {}) =>
        definitions(call, `apply${flags}`, exported, variables);
      assertMatch((await run("")).stderr[0]!, /^stdin:\d+: The cluster has no users.*lock you out/);
      const variable = /SQS_SECRET_\w+/.exec(exported)![0];
      assertMatch((await run(token)).stderr[0]!, new RegExp(`SQS key.*${variable} is not set`));
      assertEquals((await call("queue ls")).stdout, "");
      assertEquals((await run(token, { [variable]: KEY })).stderr, []);
      assertEquals((await call(`definitions export${token}`)).stdout, exported);
      await using app = await connect(server, { token: APP });
      await app.queue("shop.orders").publish("still works");
    }, { shards: 2 });
  }));

Deno.test("a file that the cluster would reject changes nothing", () =>
  withNode(async (call) => {
    const base =
      "policies: [{ name: p, pattern: 'p.*', limits: { maxMessages: 9 }, maxQueues: 1 }]\n";
    await apply(call, `${base}queues: [{ name: wide, partitions: 2 }]`);
    const before = (await call("definitions export")).stdout;
    const cases: Record<string, RegExp> = {
      "- name: wide\n  partitions: 1": /^stdin:4: Cannot reduce the number of partitions/,
      "- name: p.a\n  maxMessages: 10": /^stdin:4: Policy "p" limits maxMessages/,
      "- name: p.a\n- name: p.b": /^stdin:4: Policy "p" has reached its limit of 1/,
      "- name: a\n  deadLetterTopic: t": /^stdin:4: Topic "t" not found: declare it/,
      "- name: a\n  maxResults: 5\n  resultTtlMs: 0": /^stdin:4: maxResults has no effect/,
      "- name: a\n  feeds: [{ queue: a }]": /^stdin:3: .*loop/,
      "topics: [{ name: t }]\nsubscriptions:\n- topic: t\n  target: b": /^stdin:6: Queue "b" not/,
      "schedules:\n- queue: fine\n  id: s\n  cron: 61 * * * *": /^stdin:6: Cannot read the cron/,
      "schedules:\n- queue: fine\n  id: s\n  everyMs: 1h\n  priority: 99": /^stdin:7: The priority/,
      "users:\n- { name: a, allow: [admin], tokens: [secret: { env: ADMIN }] }\n- { name: b, allow: [write] }":
        /^stdin:5: "write" is not a valid permission/,
    };
    for (const [text, expected] of Object.entries(cases)) {
      const { code, stderr } = await definitions(call, "apply", `queues:\n- name: fine\n${text}\n`);
      assertMatch(stderr[0]!, expected);
      assertEquals(
        [code, stderr[1]],
        [ExitCode.refused, "flowmq: 1 error in stdin; nothing was changed"],
      );
    }
    assertEquals((await definitions(call, "diff", "queues: 1")).code, ExitCode.usage);
    assertEquals((await call("definitions export")).stdout, before);
  }));

Deno.test("an omitted setting is reset, and a change that can lose messages has a warning", () =>
  withNode(async (call, server) => {
    await apply(
      call,
      "queues: [{ name: a, partitions: 2, historyMs: 1h, deadLetterQueue: b }, { name: b }]\n" +
        "topics: [{ name: t, fallback: a, amqpDeclaration: { type: direct, durable: 'true' } }]",
    );
    const file = "policies: [{ name: p, pattern: a, defaults: { ttlMs: 1d } }]\n" +
      "queues: [{ name: b, forDeadLetters: false }, { name: a }]\n" +
      "topics: [{ name: t, amqpDeclaration: { type: fanout } }]";
    const { stdout } = await apply(call, file);
    assertMatch(stdout, /~ queue a: ttlMs 0 -> 1d, historyMs 1h -> 0, deadLetterQueue b -> ""\n/);
    // The policy gives the new dead-letter queue a TTL too.
    assertMatch(stdout, /expire sooner\n.* expire on their new route\n.*: older message history/);
    assertMatch(stdout, /fallback a -> none.*\n +warning: messages that match no subscription/);
    assertEquals((await apply(call, file)).stdout, "no changes\n");
    await using client = await connect(server);
    assertEquals((await client.queue("a").info()).settings.partitions, 2);
    const { fallback, amqpDeclaration, tags } = await client.topic("t").info();
    assertEquals([fallback, amqpDeclaration, tags], [undefined, { type: "fanout" }, {}]);
  }));

Deno.test("a change that drops overflowing, failing or dead-lettered messages has a warning", () =>
  withNode(async (call) => {
    const fileOf = (queues: object[]) =>
      JSON.stringify({
        queues: [...queues.map((one, at) => ({ name: `q${at}`, ...one })), { name: "parked" }],
        topics: [{ name: "keyed" }, { name: "all" }],
        subscriptions: [
          { topic: "keyed", target: "parked", routingKey: "dead" },
          { topic: "all", target: "parked" },
        ],
      });
    const full = { maxMessages: 2, overflow: "dropOldest" };
    const amqp = { amqpDeclaration: { durable: "true" } };
    const keyed = { ...amqp, deadLetterTopic: "keyed" };
    const cases: [before: object, after: object, warning?: string][] = [
      [{ ...full, deadLetterOverflow: true }, full, "over the size limit"],
      [{ discardDeadLetters: true, maxDeliveries: 0 }, { discardDeadLetters: true }, "fewer"],
      [{ forDeadLetters: true }, { maxDeliveries: 1 }],
      [{}, { maxDeliveries: 1 }],
      [{ ...keyed, deadLetterRoutingKey: "dead" }, keyed, "new route"],
      [amqp, { ...amqp, deadLetterForward: "none.{routingKey}" }, "new route"],
      [{}, { deadLetterForward: "none.{routingKey}" }],
      [{}, { deadLetterTopic: "all" }],
      [{}, { deadLetterForward: "parked" }],
    ];
    await apply(call, fileOf(cases.map(([before]) => before)));
    const { stdout } = await apply(call, fileOf(cases.map(([, after]) => after)), " --json");
    const changes: { warnings?: string[] }[] = JSON.parse(stdout).changes;
    assertEquals(
      changes.map(({ warnings }) =>
        warnings?.join().match(/over the size limit|fewer|new route|$/)?.[0]
      ),
      cases.map(([, , warning]) => warning),
    );
  }));

Deno.test("pruning spares messages, protected, temporary and dead-letter queues, and the operator", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    const { token } = await client.users.add("me", ["admin"]);
    const flags = ` FLOWMQ_TOKEN=${token} --prune`;
    await apply(call, EVERYTHING, ` FLOWMQ_TOKEN=${token}`);
    await client.queue("full").publish("keep me");
    await client.createQueue("full.dead");
    await client.createQueue("guarded", { deletionProtection: true });
    await client.createQueue("mine", { temporary: true });
    await client.topics.create("live");
    await client.topic("live").subscribe("mine");

    const file =
      "queues: [{ name: work, deadLetterQueue: retry }]\ntopics: []\nsubscriptions: []\n" +
      "schedules: []\nusers: [{ name: app, allow: [], tokens: [secret: { env: KEY }] }]\n";
    const refused = async (text: string) =>
      (await definitions(call, `apply${flags}`, text)).stderr[0]!;
    assertMatch(
      await refused(file),
      /^stdin:5: --prune needs proof that the file is not truncated/,
    );
    assertMatch(await refused("...\n"), /declares nothing/);
    assertMatch(await refused(`${file}...`), /^stdin:5: Cannot change sqs of token/);
    assertMatch(
      await refused('{ "users": [{ "name": "me", "allow": [] }] }'),
      /would lose the permission admin/,
    );

    const complete = `${
      file.replace("[secret: { env: KEY }]", "[{ secret: { env: KEY }, sqs: true }]")
    }...`;
    const { stderr } = await apply(call, complete, flags);
    assertMatch(stderr.join("\n"), /Keeping queue "full": it holds 1 message.*Keeping user me/s);
    assertEquals(await queueNames(client), [
      "full",
      "full.dead",
      "guarded",
      "mine",
      "retry",
      "work",
    ]);
    assertEquals((await client.topics.list()).map((one) => [one.name, one.subscriptions]), [[
      "live",
      1,
    ]]);
    assertEquals(await client.queue("work").schedules.list(), []);
    assertEquals((await client.policies.list()).length, 1);
    const users = await client.users.list();
    assertEquals(users.map(({ name, tokens }) => [name, tokens.map(({ hash }) => hash)]), [
      ["app", [hashToken(KEY)]],
      ["me", [hashToken(token)]],
    ]);
    assertEquals((await apply(call, complete, flags)).stdout, "no changes\n");
    const { stdout } = await apply(call, complete, `${flags} --delete-messages`);
    assertMatch(
      stdout,
      /^- queue full\n +warning: deletes 1 message\n +warning: deletes its job records\n0 created, 0 updated, 1 deleted/,
    );
  }));

/** A queue that dead-letters through a topic, as with a dead-letter exchange. */
const DEAD_LETTER_ROUTE = `
queues: [{ name: work, deadLetterTopic: dlx }, { name: parked }]
topics: [{ name: dlx }, { name: events }]
subscriptions: [{ topic: dlx, target: parked }, { topic: events, target: work }]
schedules: [{ queue: work, id: tick, everyMs: 1h }]
`;

Deno.test("pruning keeps the dead-letter route of a queue that stays, even by a late message", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await apply(call, DEAD_LETTER_ROUTE);
    const nothing = { queues: [], topics: [], subscriptions: [], schedules: [] };
    const plan = await makePlanFor(client, nothing);
    await client.queue("work").publish("arrives after the plan");
    const { error } = await execute(client, plan, { check: async () => {} }, NEVER);
    assert(hasCode(error, ErrorCode.queueNotEmpty));
    const { stderr } = await apply(call, '{ "subscriptions": [] }', " --prune");
    assertMatch(stderr.join(), /Keeping the subscriptions of topic "dlx"/);
    for (const file of [nothing, { topics: [] }, { queues: [] }]) {
      assertEquals((await apply(call, JSON.stringify(file), " --prune")).stdout, "no changes\n");
    }
    // Its source was deleted first, so that no message was published into a dead end.
    assertEquals((await client.topics.list()).map((one) => [one.name, one.subscriptions]), [[
      "dlx",
      1,
    ]]);
    const { stdout } = await apply(
      call,
      '{ "queues": [], "topics": [] }',
      " --prune --delete-messages",
    );
    assertMatch(
      stdout,
      /^- queue work: schedules \["tick"\]\n.*- topic dlx: subscribers \["parked"\]/s,
    );
    assertEquals([await queueNames(client), await client.topics.list()], [[], []]);
  }));

Deno.test("pruning deletes a retry loop, and rejects a cycle of topics that has no safe order", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await apply(
      call,
      `
queues: [{ name: a, deadLetterTopic: t }, { name: b, deadLetterForward: a }]
topics: [{ name: s }, { name: t }]
subscriptions:
  - { topic: s, target: "topic:t" }
  - { topic: t, target: "topic:s" }
  - { topic: s, target: a, routingKey: x }
  - { topic: t, target: b, headers: { y: null } }
`,
    );
    const before = (await call("definitions export")).stdout;
    const nothing = '{ "queues": [], "topics": [] }';
    for (const command of ["diff", "apply --dry-run", "apply"]) {
      const { code, stderr } = await definitions(call, `${command} --prune`, nothing);
      assertEquals(code, ExitCode.refused);
      assertMatch(stderr[0]!, /^stdin:1: Cannot delete topic "s": .* flowmq topic rm/);
    }
    assertEquals((await call("definitions export")).stdout, before);
    await client.topics.delete("s");
    await apply(call, nothing, " --prune");
    assertEquals([await queueNames(client), await client.topics.list()], [[], []]);
  }));

Deno.test("pruning keeps forwards by routing key, and the topics before a protected queue", () =>
  withNode(async (call, server) => {
    const declared = `
queues:
  - { name: fixed, deadLetterForward: "eu.{routingKey}", deadLetterRoutingKey: a }
  - { name: keyed, deadLetterForward: "us.{routingKey}" }
  - { name: wait, deadLetterForward: "{routingKey}" }
`;
    await apply(
      call,
      `${declared}  - { name: eu.a }
  - { name: eu.b }
  - { name: us.a }
  - { name: audit, deletionProtection: true }
topics: [{ name: first }, { name: second }, { name: other, fallback: audit }, { name: auto, autoDelete: true }]
subscriptions:
  - { topic: first, target: "topic:second" }
  - { topic: second, target: audit }
  - { topic: second, target: eu.b }
  - { topic: auto, target: eu.b }
`,
    );
    const file = `${declared}topics: [{ name: auto, autoDelete: true }]\nsubscriptions: []\n...`;
    const { stdout, stderr } = await apply(call, file, " --prune");
    assertMatch(
      stdout,
      /^~ topic auto.*\n- queue eu\.b.*\n~ topic auto.*0 created, 2 updated, 1 deleted/s,
    );
    assertMatch(stderr.join(), /Queue "wait" forwards each dead letter/);
    assertEquals((await apply(call, file, " --prune")).stdout, "no changes\n");
    await using client = await connect(server);
    await client.topic("first").publish("x");
    await until("it arrives", async () => (await client.queue("audit").info()).ready === 1);
  }));

Deno.test("a declared autoDelete topic outlives its last subscription, with the routes to it", () =>
  withNode(async (call, server) => {
    const link = { topic: "events", target: "topic:auto" };
    const file = {
      queues: [{ name: "out" }],
      topics: [{ name: "events" }, { name: "auto", autoDelete: true, fallback: "out" }],
      subscriptions: [link],
      schedules: [{ queue: "topic:auto", id: "daily", cron: "@daily" }],
    };
    const subscriptions = [link, { topic: "auto", target: "out" }];
    await apply(call, JSON.stringify({ ...file, subscriptions }));
    await apply(call, JSON.stringify(file), " --prune");
    assertEquals((await apply(call, JSON.stringify(file), " --prune")).stdout, "no changes\n");
    await using client = await connect(server);
    await client.topic("events").publish("x");
    await until("it arrives", async () => (await client.queue("out").info()).ready === 1);
  }));

Deno.test("an export has a deleted dead-letter queue, so that its round trip is identical", () =>
  withNode(async (call) => {
    await apply(call, "queues: [{ name: a, deadLetterQueue: gone }]");
    await call("queue rm gone");
    const { stdout: exported } = await call("definitions export");
    assertMatch((await apply(call, exported)).stdout, /^\+ queue gone/);
    assertEquals((await call("definitions export")).stdout, exported);
  }));

Deno.test("apply waits for the first admin of a new cluster", () =>
  withNode(async (call) => {
    await apply(call, "queues: [{ name: a }]", ` FLOWMQ_TOKEN=${ADMIN}`);
  }, { adminTokenHash: hashToken(ADMIN) }));

Deno.test("a tenant prunes only if it sees all routes, and only its own queues", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.users.add("admin", ["admin"]);
    await client.createQueue("billing", { deadLetterForward: "shop.parked" });
    for (const name of ["shop.parked", "shop.old"]) await client.createQueue(name);
    const allow = ["manage=shop.*", `manage=${LOCK_QUEUE}`];
    const flags = ` --prune FLOWMQ_TOKEN=${(await client.users.add("shop", allow)).token}`;
    const blind = await definitions(call, `apply${flags}`, '{ "queues": [] }');
    assertMatch(blind.stderr[0]!, /give user shop the permission monitor/);
    await client.users.edit("shop", [...allow, "monitor"]);
    await apply(call, '{ "queues": [] }', flags);
    assertEquals(await queueNames(client), ["billing", "shop.parked"]);
  }));

Deno.test("pruning reports a subscription that it keeps for another user's queue", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.createQueue("partner");
    await client.topics.create("events");
    await client.topic("events").subscribe("partner");
    await client.users.add("me", ["admin"]);
    const { token } = await client.users.add("shop", ["manage=topic:events", "monitor"]);
    const file = '{ "topics": [{ "name": "events" }], "subscriptions": [] }';
    const { stdout, stderr } = await apply(call, file, ` --prune FLOWMQ_TOKEN=${token}`);
    assertEquals(stdout, "no changes\n");
    assertMatch(stderr.join(), /Keeping the subscription of "partner" to topic "events"/);
  }));

Deno.test("a file without a final newline is applied, unless --prune needs its end", () =>
  withNode(async (call) => {
    const file = "queues:\n- name: orders\n  leaseMs: 5m";
    assertEquals((await definitions(call, "apply --prune", file)).code, ExitCode.usage);
    assertEquals((await definitions(call, "apply", file)).code, ExitCode.ok);
  }));

Deno.test("placeholders and typographic quotes are rejected", () =>
  withNode(async (call) => {
    const user = (env: string) => `users: [{ name: a, allow: [], password: { env: ${env} } }]`;
    const cases: Record<string, RegExp> = {
      "queues:\n- name: ${ENV}.jobs\n": /^stdin:2: Variables are not expanded/,
      "queues:\n- name: “jobs”\n": /^stdin:2: .*typographic quote/,
      [user("UNSET")]: /UNSET holds an unexpanded placeholder/,
      [user("se/cret=")]: /^stdin:1: env must be the name of a variable[^/]*$/,
      [user("fmq_pasted")]: /^stdin:1: (?!.*pasted).*is not set/,
    };
    for (const [text, expected] of Object.entries(cases)) {
      const { code, stderr } = await definitions(call, "apply", text, { UNSET: "${SHOP_SECRET}" });
      assertMatch(stderr[0]!, expected);
      assertEquals(code, ExitCode.usage);
    }
  }));

Deno.test("a token becomes an SQS key again, and an empty hash removes a password", () =>
  withNode(async (call) => {
    const file = (app: string) =>
      "users:\n- { name: ops, allow: [admin], tokens: [secret: { env: ADMIN }] }\n" +
      `- { name: app, allow: [], ${app} }`;
    await apply(call, file("password: { env: PASSWORD }, tokens: [secret: { env: KEY }]"));
    const changed = file('passwordHash: "", tokens: [{ secret: { env: KEY }, sqs: true }]');
    const { stdout } = await apply(call, changed, ` FLOWMQ_TOKEN=${ADMIN}`);
    assertMatch(stdout, /^\+ token .*: sqs true\n- password of user app\n/);
    assertEquals((await apply(call, changed, ` FLOWMQ_TOKEN=${ADMIN}`)).stdout, "no changes\n");
  }));

Deno.test("a user's limits are applied, edited, listed and exported", () =>
  withNode(async (call) => {
    const admin = ` FLOWMQ_TOKEN=${ADMIN}`;
    const file =
      "users:\n- { name: ops, allow: [admin], maxChannels: 5, tokens: [secret: { env: ADMIN }] }";
    await apply(call, file);
    await call(`user edit ops --max-consumers 6${admin}`);
    await call(`user add app --allow publish --max-connections 7${admin}`);
    assertMatch((await call(`user ls${admin}`)).stdout, /connections=7\n.*channels=5,consumers=6/);
    assertEquals((await apply(call, file, admin)).stdout, "no changes\n");
    assertMatch((await call(`definitions export${admin}`)).stdout, /maxConsumers"?: 6/);
  }));

Deno.test("a tenant applies its own queues under a policy that it cannot list", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.users.add("admin", ["admin"]);
    await client.policies.set("all", { pattern: "*", limits: { maxMessages: 100 } });
    const allow = ["manage=shop.*", "publish=shop.*", `manage=${LOCK_QUEUE}`];
    const flags = ` FLOWMQ_TOKEN=${(await client.users.add("shop", allow)).token}`;
    const file = "queues:\n- name: shop.a\n";
    const denied = await definitions(call, `apply${flags}`, `${file}- name: other\n  ttlMs: 1s\n`);
    assertMatch(denied.stderr[0]!, /^stdin:3: User shop is not allowed.*manage=other/);
    assertEquals(await queueNames(client), []);
    await apply(call, file, flags);
    assertEquals((await apply(call, file, flags)).stdout, "no changes\n");
    await client.queue("shop.a").schedules.add({ id: "s", everyMs: 3_600_000, body: "private" });
    assertMatch(
      (await call(`definitions export${flags}`)).stderr[0]!,
      /permission consume=shop\.a/,
    );
  }));

Deno.test("an apply waits for the lock, and plans only once it has it", () =>
  withNode(async (call, server) => {
    await using holder = await connect(server);
    await holder.createQueue(LOCK_QUEUE, { temporary: true });
    const file = "queues: [{ name: a }, { name: b }]";
    const impatient = await definitions(call, "apply --lock-timeout 0", file);
    assertMatch(impatient.stderr.join(), /another apply still holds the lock/);
    const terminals = [0, 1].map(() => new MemoryTerminal({ stdin: file }));
    const running = terminals.map((terminal) => call("definitions apply -", terminal));
    await until("both wait", () => terminals.every(({ stderr }) => stderr.all.includes("waiting")));
    await holder.createQueue("a");
    await holder.close();
    const outputs = (await Promise.all(running)).map(({ stdout }) => stdout).sort();
    assertEquals(outputs, ["+ queue b\n1 created, 0 updated, 0 deleted\n", "no changes\n"]);
  }));

Deno.test("RabbitMQ's definitions.json is applied, with what cannot be mapped listed by line", () =>
  withNode(async (call, server) => {
    const path = `${repositoryRoot}cli/definitions/rabbitmq/testdata/management-4.2.5.json`;
    await using client = await connect(server);
    const flags = ` FLOWMQ_TOKEN=${(await client.users.add("operator", ["admin"])).token}`;
    for (const more of ["", " --dry-run", " --accept-loss --strict"]) {
      assertEquals((await call(`definitions apply ${path}${flags}${more}`)).code, ExitCode.refused);
    }
    assertEquals((await call(`queue ls${flags} --json`)).stdout, "");
    const { code, stdout, stderr } = await call(`definitions apply ${path}${flags} --accept-loss`);
    assertEquals(code, ExitCode.ok, stderr.join("\n"));
    assertMatch(stdout, /^\+ password of user /m);
    const labels = stderr.flatMap((line) => /\.json:\d+: ([a-z ]+):/.exec(line)?.[1] ?? []);
    assertEquals([...new Set(labels)].slice(0, 3), ["can lose messages", "not mapped", "differs"]);
    assertEquals((await call(`definitions apply ${path}${flags}`)).stdout, "no changes\n");
    assertEquals((await call(`definitions apply ${path} --prune${flags}`)).code, ExitCode.usage);
    const exported = (await call(`definitions export${flags}`)).stdout;
    assertEquals((await apply(call, exported, `${flags} --prune`)).stdout, "no changes\n");
  }));

const CAPPED = "maxReady: 10, overflow: dropOldest";

/** Files that drop 40 of the 50 messages of the queue `mail`. */
const CAPPING = {
  "a queue's settings": `queues: [{ name: mail, ${CAPPED} }, { name: other }]`,
  "a policy": `policies: [{ name: p, pattern: mail, defaults: { ${CAPPED} } }]\n` +
    "queues: [{ name: mail }, { name: other }]",
  "a RabbitMQ export": JSON.stringify({
    rabbit_version: "4.0.5",
    queues: ["mail", "other"].map((name) => ({ vhost: "/", name })),
    policies: [{ vhost: "/", name: "p", pattern: "^mail$", definition: { "max-length": 10 } }],
  }),
};

for (const [source, file] of Object.entries(CAPPING)) {
  Deno.test(`a limit from ${source} deletes messages only with --accept-loss`, () =>
    withNode(async (call, server) => {
      await using client = await connect(server);
      const mail = client.queue("mail");
      await client.createQueue("mail");
      await Promise.all(Array.from({ length: 50 }, () => mail.publish("x")));
      const diff = await definitions(call, "diff", file);
      assertMatch(diff.stdout, /warning: can delete 40 messages \(needs --accept-loss\)/);
      for (const command of ["apply", "apply --dry-run"]) {
        const { code, stderr } = await definitions(call, command, file);
        assertEquals(code, ExitCode.refused);
        assertMatch(
          stderr.join(),
          /40 messages of queue "mail".*--accept-loss; nothing was changed/,
        );
      }
      assertEquals([await queueNames(client), (await mail.info()).ready], [["mail"], 50]);
      await apply(call, file, " --accept-loss");
      await until("the limit applies", async () => (await mail.info()).ready === 10);
      assertEquals((await apply(call, file)).stdout, "no changes\n");
    }));
}

Deno.test("an edit that deletes no stored message needs no flag, and no more permissions", () =>
  withNode(async (call, server) => {
    await using open = await connect(server);
    const { token } = await open.users.add("operator", ["admin"]);
    await using client = await connect(server, { token });
    const flags = ` FLOWMQ_TOKEN=${(await client.users.add("deployer", ["manage"])).token}`;
    await client.createQueue("mail");
    await Promise.all(Array.from({ length: 10 }, () => client.queue("mail").publish("x")));
    const file = (more: string) => `queues: [{ name: mail, ${CAPPED}, ttlMs: 1h, ${more} }]`;
    await apply(call, file("maxDeliveries: 3"), flags);
    const { stdout } = await apply(call, file("partitions: 4, maxPriority: 0"), flags);
    assertMatch(stdout, /warning: new messages have fewer priorities/);
    assertEquals((await client.queue("mail").info()).ready, 10);
  }));

Deno.test("--delete-messages does not allow an edit to delete messages", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.createQueue("mail");
    await client.queue("mail").publish("x");
    const file = "queues: [{ name: mail, maxReady: 0, overflow: dropOldest }]\n...\n";
    const { code } = await definitions(call, "apply --prune --delete-messages", file);
    assertEquals(code, ExitCode.refused);
  }));

Deno.test("pruning does not delete a queue whose copies wait for a full fan-out target", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.createQueue("full", { maxMessages: 1 });
    await client.createQueue("source", {
      partitions: 2,
      feeds: [{ queue: "full" }],
      feedsOnly: true,
    });
    await Promise.all(Array.from({ length: 20 }, () => client.queue("source").publish("x")));
    const file = "queues: [{ name: full, maxMessages: 1 }]\n...\n";
    assertEquals((await definitions(call, "apply --prune", file)).code, ExitCode.refused);
    assertEquals(await queueNames(client), ["full", "source"]);
    await apply(call, file, " --prune --delete-messages");
  }));

Deno.test("an import takes each queue's policy from the management API, and prints no password", () =>
  withNode(async (call, server) => {
    const policy = (name: string, ttl: number) => ({
      vhost: "/",
      name,
      pattern: "",
      definition: { "message-ttl": ttl },
    });
    const queues = [{ vhost: "/", name: "q" }];
    const responses: Record<string, unknown> = {
      definitions: {
        rabbit_version: "3.13.7",
        queues,
        policies: [policy("a", 1), policy("b", 9_000)],
      },
      queues: [{ ...queues[0], policy: "b" }],
      exchanges: [],
    };
    await using api = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      (request) =>
        request.headers.get("authorization") === `Basic ${btoa("ops:hunter2")}`
          ? Response.json(responses[new URL(request.url).pathname.replace("/rabbit/api/", "")])
          : new Response(null, { status: 401 }),
    );
    const run = async (user: string, password: string) => {
      const terminal = new MemoryTerminal({ variables: { FLOWMQ_RABBITMQ_PASSWORD: password } });
      const { code, stderr } = await call(
        `definitions apply http://${user}@127.0.0.1:${api.addr.port}/rabbit/`,
        terminal,
      );
      assertNotMatch(stderr.join(), /hunter/);
      return code;
    };
    assertEquals(await run("ops:hunter2", "hunter2"), ExitCode.usage);
    assertEquals(await run("ops", "hunter3"), ExitCode.refused);
    assertEquals(await run("ops", "hunter2"), ExitCode.ok);
    await using client = await connect(server);
    assertEquals((await client.queue("q").info()).settings.ttlMs, 9_000);
  }));

Deno.test("an import needs consent if the cluster's policy would expire its messages", () =>
  withNode(async (call) => {
    await apply(call, "policies: [{ name: p, pattern: '*', defaults: { ttlMs: 1h } }]\n");
    const file = JSON.stringify({ vhosts: [], queues: [{ vhost: "/", name: "q" }] });
    const { code, stderr } = await definitions(call, "apply", file);
    assertEquals(code, ExitCode.refused);
    assertMatch(stderr[0]!, /can lose messages: .* "q", so that messages expire sooner/);
  }));

Deno.test("an export omits what ends with its consumers", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.createQueue("live", { autoDelete: true });
    for (const autoDelete of [false, true]) {
      await client.topics.create(`t-${autoDelete}`, { autoDelete });
      await client.topic(`t-${autoDelete}`).subscribe("live");
    }
    const { queues, topics, subscriptions } = JSON.parse(
      (await call("definitions export --json")).stdout,
    );
    assertEquals(
      [queues, topics.map(({ name }: { name: string }) => name), subscriptions],
      [[], ["t-false"], []],
    );
  }));

Deno.test("a repeated import lifts a removed policy, and keeps changed virtual hosts apart", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    const { token } = await client.users.add("me", ["admin"]);
    const file = {
      rabbit_version: "4.2.5",
      vhosts: [{ name: "a" }],
      queues: [{ vhost: "a", name: "jobs", durable: true }],
      users: [{ name: "app", password: "secret", tags: [] }],
      permissions: [{ user: "app", vhost: "a", configure: ".*", write: ".*", read: ".*" }],
    };
    const first = {
      ...file,
      vhosts: [{ name: "a" }, { name: "a/eu" }],
      permissions: [
        { ...file.permissions[0], vhost: "a/eu" },
        { user: "app", vhost: "a", configure: "", write: "", read: "^jobs$" },
      ],
      policies: [{ vhost: "a", name: "cap", pattern: "^jobs$", definition: { "max-length": 5 } }],
    };
    await apply(call, JSON.stringify(first), ` FLOWMQ_TOKEN=${token}`);
    assertEquals(
      (await apply(call, JSON.stringify(first), ` FLOWMQ_TOKEN=${token}`)).stdout,
      "no changes\n",
    );
    await client.createQueue("a/eu/secret");
    const { stdout, stderr } = await apply(call, JSON.stringify(file), ` FLOWMQ_TOKEN=${token}`);
    assertMatch(stdout, /^~ queue a\/jobs: .*maxReady 5 -> -1/);
    assertMatch(stderr.join(), /because "a\/eu\/secret".*flowmq policy rm rabbitmq\.cap/);
    assertMatch(stdout, /"consume:local=a\/\*"/);
    assertEquals(
      (await apply(call, JSON.stringify(file), ` FLOWMQ_TOKEN=${token}`)).stdout,
      "no changes\n",
    );

    const refusal = async (changes: object): Promise<string> => {
      const text = JSON.stringify({ ...file, ...changes });
      const { code, stderr } = await definitions(call, `apply FLOWMQ_TOKEN=${token}`, text);
      assertEquals(code, ExitCode.refused);
      return stderr.join();
    };
    await client.createQueue("b/jobs");
    const sameName = {
      vhosts: [{ name: "/" }, { name: "a" }, { name: "b" }],
      queues: [{ vhost: "/", name: "b/jobs" }, { vhost: "b", name: "jobs" }],
    };
    assertMatch(await refusal(sameName), /virtual host "b" would get "b\/jobs"/);
    await client.users.add("deleted", ["login=amqp:c", "consume=c/*"]);
    await client.users.add("former", ["login=amqp:a"]);
    const { stderr: notes } = await apply(call, JSON.stringify(file), ` FLOWMQ_TOKEN=${token}`);
    assertEquals(notes.join().match(/flowmq user rm \w+/g), ["flowmq user rm former"]);
    const nested = {
      vhosts: [{ name: "c/eu" }],
      queues: [],
      permissions: [{ ...file.permissions[0], vhost: "c/eu" }],
    };
    assertMatch(await refusal(nested), /User deleted .* would reach the new virtual host "c\/eu"/);
    // The export of one virtual host has no users.
    const alone = (vhost: string, name: string) =>
      refusal({ vhosts: [{ name: vhost }], queues: [{ vhost, name }], users: [], permissions: [] });
    assertMatch(await alone("c/eu", "jobs"), /User deleted .* would reach/);
    assertMatch(await alone("/", "a/jobs"), /belongs to the cluster's virtual host "a"/);
    const queues = [{ vhost: "/", name: "q", arguments: { "x-dead-letter-exchange": "a/dlx" } }];
    assertMatch(
      await refusal({ vhosts: [{ name: "/" }], queues, permissions: [] }),
      /"topic:a\/dlx" belongs/,
    );
  }));

Deno.test("separate imports of nested virtual hosts leave no dead-letter route between them", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    const { token } = await client.users.add("ann", ["admin"]);
    await using admin = await connect(server, { token: token! });
    await admin.users.add("app", ["login=amqp:a", "login=amqp:b", "login=amqp:b/eu"]);
    const importOf = (vhost: string, ...names: string[]) => {
      const queues = names.map((name) => (
        { vhost, name, arguments: { "x-dead-letter-exchange": "" } }
      ));
      const file = { rabbit_version: "4.2.5", vhosts: [{ name: vhost }], queues };
      return definitions(call, `apply FLOWMQ_TOKEN=${token}`, JSON.stringify(file));
    };
    const forwardOf = async (name: string) =>
      (await admin.queue(name).info()).settings.deadLetterForward;

    assertMatch((await importOf("b", "wait")).stderr.join(), /drops dead letters .* "b\/eu\/"/);
    assertEquals(await forwardOf("b/wait"), "b/{localRoutingKey}");

    await importOf("a", "wait");
    assertEquals(await forwardOf("a/wait"), "a/{routingKey}");
    assertMatch((await importOf("a/eu")).stderr.join(), /"a\/wait" .* could dead-letter into/);
    await admin.editQueue("a/wait", { deadLetterForward: "a/{localRoutingKey}" });
    assertEquals((await importOf("a/eu", "jobs")).code, ExitCode.ok);
    await importOf("a", "wait");
    assertEquals(await forwardOf("a/wait"), "a/{localRoutingKey}");
  }));

Deno.test("schedules are exported in pages", () =>
  withNode(async (call) => {
    const schedules = Array.from({ length: 20 }, (_, at) => (
      { queue: "a", id: `s${at + 10}`, everyMs: "1h", body: "x".repeat(40_000) }
    ));
    await apply(call, JSON.stringify({ queues: [{ name: "a" }], schedules }));
    assertEquals(JSON.parse((await call("definitions export --json")).stdout).schedules, schedules);
  }));

Deno.test("a failure halfway reports each change, and the next apply converges", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.createQueue("old");
    const file = { queues: [{ name: "a", settings: {} }], schedules: [] };
    const plan = await makePlanFor(client, file);
    await client.queue("old").publish("arrives after the plan");
    const { outcomes, error } = await execute(client, plan, { check: async () => {} }, NEVER);
    assertEquals(outcomes.map(({ step, status }) => [step.change.name, status]), [
      ["a", "done"],
      ["old", "failed"],
    ]);
    assert(hasCode(error, ErrorCode.queueNotEmpty));
    const { stdout } = await apply(call, '{ "queues": [{ "name": "a" }] }', " --prune");
    assertEquals(stdout, "no changes\n");

    const lost = { check: () => Promise.reject(new Error("lost")) };
    const next = await makePlanFor(client, { queues: [{ name: "b", settings: {} }] });
    const stopped = await execute(client, next, lost, NEVER);
    assert(stopped.outcomes.every(({ status }) => status === "skipped"));
    await assertRejects(() => client.queue("b").info());
  }));

const NEVER = new AbortController().signal;

/** Plans with pruning, as if all queues were empty. */
async function makePlanFor(client: Client, file: Definitions): Promise<Plan> {
  const state = await readState(client, { names: [], withSchedules: true }, {});
  return makePlan(state, file, { usage: new Map(), deleteMessages: false });
}

Deno.test("an export applies although its messageBytesMax exceeds the node's limit", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.createQueue("existing");
    const queues = ["existing", "new"].map((name) => ({ name, messageBytesMax: 8 << 20 }));
    await apply(call, JSON.stringify({ queues, topics: [], subscriptions: [], schedules: [] }));
    for (const { name } of queues) {
      assertEquals((await client.queue(name).info()).settings.messageBytesMax, 8 << 20);
    }
  }));
