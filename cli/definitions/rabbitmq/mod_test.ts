/**
 * The files in `testdata/` are three exports of one RabbitMQ 4.2.5: by `rabbitmqctl`, by the
 * management API, and of its virtual host `shop`. Each password is the user's name and `-secret`.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertObjectMatch } from "@std/assert";
import { matchesPassword } from "../../../lib/wire/format/password_hash.ts";
import type { Finding, Located, ReadDefinitions } from "../model.ts";
import { convertRabbitMq, isRabbitMqDefinitions } from "./mod.ts";

function exported(name: string): ReadDefinitions {
  const url = new URL(`testdata/${name}-4.2.5.json`, import.meta.url);
  const value = JSON.parse(Deno.readTextFileSync(url));
  assert(isRabbitMqDefinitions(value));
  const converted = convertRabbitMq(value);
  assertEquals(converted.problems, []);
  return converted;
}

function byName<T extends Located & { name: string }>(items: readonly T[] = []) {
  return Object.fromEntries(items.map(({ path: _, ...item }) => [item.name, item]));
}

/** Checks that each finding matches one pattern, in any order. */
function assertFindings(findings: readonly Finding[], patterns: readonly RegExp[]): void {
  const lines = findings.map(({ path, message }) => `${path!.join(".")}: ${message}`);
  assertEquals(lines.filter((line) => !patterns.some((pattern) => pattern.test(line))), []);
  assertEquals(patterns.filter((pattern) => !lines.some((line) => pattern.test(line))), []);
}

Deno.test("queues get their arguments and policies, and keep their own declaration", () => {
  const queues = byName(exported("management").definitions.queues);
  assertEquals(
    Object.keys(queues).sort(),
    ["billing/invoices", "mail", "mail.copy", "shop/cart.1", "shop/orders", "shop/orders.failed"],
  );
  assertObjectMatch(queues["shop/orders"]!.settings, {
    ttlMs: 60_000,
    maxReady: 500,
    overflow: "reject",
    maxPriority: 5,
    deadLetterTopic: "shop/dlx",
    deadLetterExpired: true,
  });
  assertEquals(queues["shop/orders"]!.settings.amqpDeclaration, {
    durable: "true",
    auto_delete: "false",
    "x-queue-type": "classic",
    "x-message-ttl": "120000",
    "x-max-priority": "5",
  });
  const cart = { ttlMs: 30_000, maxReady: 5, overflow: "dropOldest" };
  assertObjectMatch(queues["shop/cart.1"]!.settings, cart);
  // The same policy key applies to a quorum queue, and not to a classic one.
  const limits = ["billing/invoices", "mail"].map((name) => queues[name]!.settings.maxDeliveries);
  assertEquals(limits, [4, 0]);
});

Deno.test("exchanges and bindings become topics and subscriptions", () => {
  const { topics, subscriptions } = exported("management").definitions;
  const named = byName(topics);
  assertEquals(
    Object.keys(named).sort(),
    ["amq.direct", "shop/amq.fanout", "shop/audit", "shop/dlx", "shop/events"],
  );
  assertEquals(named["shop/events"], {
    name: "shop/events",
    options: { fallback: "topic:shop/amq.fanout", autoDelete: false },
    amqpDeclaration: { type: "topic", durable: "true" },
  });
  assertEquals(subscriptions!.map(({ path: _, ...subscription }) => subscription), [
    {
      topic: "shop/audit",
      target: "shop/cart.1",
      headers: { level: "3", region: "eu" },
      match: "any",
    },
    { topic: "shop/events", target: "topic:shop/audit", pattern: "cart.#" },
    { topic: "shop/amq.fanout", target: "shop/orders.failed" },
    { topic: "shop/dlx", target: "shop/orders.failed" },
    { topic: "shop/events", target: "shop/orders", pattern: "order.*" },
    { topic: "amq.direct", target: "mail", routingKey: "mail" },
  ]);
});

Deno.test("users keep their passwords, except guest, and no administrator becomes admin", () => {
  const users = byName(exported("management").definitions.users);
  assert(matchesPassword(users.shop!.passwordHash!, "shop-secret"));
  assertEquals(users.guest!.passwordHash, undefined);
  assertEquals(users.cert!.passwordHash, "", "a password that RabbitMQ has cleared is removed");
  assertEquals(users.ops!.allow, ["login=management", "monitor"]);
  assertEquals(users.sensor!.allow, ["login=amqp:shop", "publish=topic:shop/audit"]);
  const all = (vhost: string, patterns: string[]): string[] =>
    ["consume", "manage", "publish"].flatMap((verb) => patterns.map((one) => verb + one))
      .concat(`login=amqp:${vhost}`).sort();
  assertEquals(users.shop!.allow, all("shop", ["=shop/*", "=topic:shop/*"]));
  assertEquals(users.mailer!.allow, all("/", [":local=*", ":local=topic:*"]));
  assert(users.billing!.allow.includes("publish=billing/*"));
});

Deno.test("whatever is not mapped is listed, without secrets", () => {
  const { unmapped } = exported("management");
  assertFindings(unmapped, [
    /^vhosts.1: In virtual host "\/", wildcards do not match/,
    /^vhosts.2: The default queue type/,
    /^parameters.1.value: The limits of virtual host "shop"/,
    /^parameters.2: .* no federation/,
    /^parameters.3: .* no shovels/,
    /^policies.0: .* cannot set a dead-letter exchange/,
    /^parameters.0: Operator policy "cap" .* declared after the import/,
    /^policies.1: .* only to the imported exchanges/,
    /^policies.2: .* no ack timeout/,
    /^policies.2: .* cannot be written with \*/,
    /^policies.4: .* depends on the queue type/,
    /^queues.1: Queue "log" .* "stream" is not supported/,
    /^queues.2: Queue "live" .* auto-delete/,
    /^queues.3.arguments.x-custom: /,
    /^exchanges.3: .*x-consistent-hash/,
    /^bindings.5: .* queue "log" is not imported/,
    /^users.0.limits: /,
    /^users.1: User "cert" is imported without a password/,
    /^users.2: User "guest" is imported without a password/,
    /^users.[24]: .* is an administrator/,
    /^permissions.2: User "billing" .* can no longer bind/,
    /^permissions.5: User "sensor" .* can no longer publish to "events"/,
  ]);
  assert(!JSON.stringify(unmapped).includes("secret"));
});

Deno.test("the other exports give the same result, as far as they have it", () => {
  const [whole, ctl, shop] = ["management", "rabbitmqctl", "vhost"].map(exported);
  const queues = byName(whole!.definitions.queues);
  assertEquals(byName(ctl!.definitions.queues), queues);
  assertEquals(byName(ctl!.definitions.users).shop, byName(whole!.definitions.users).shop);
  assertMatch(JSON.stringify(ctl!.unmapped), /omits internal exchanges/);
  const inShop = Object.entries(queues).filter(([name]) => name.startsWith("shop/"));
  assertEquals(byName(shop!.definitions.queues), Object.fromEntries(inShop));
  assertEquals(shop!.definitions.users, undefined);
});

Deno.test("a quorum queue follows the policy's overflow, and RabbitMQ 4's delivery limit", () => {
  const settingsIn = (version: string) =>
    convertRabbitMq({
      rabbit_version: version,
      vhosts: [{ name: "q", default_queue_type: "quorum" }, { name: "c" }],
      policies: ["q", "c"].map((vhost) => (
        { vhost, name: "p", pattern: "", definition: { overflow: "drop-head" } }
      )),
      queues: ["q", "c"].map((vhost) => (
        { vhost, name: "jobs", arguments: { "x-overflow": "reject-publish" } }
      )),
    }).definitions.queues!.map((
      { settings },
    ) => [settings.overflow, settings.maxDeliveries, settings.maxPriority]);
  assertEquals(settingsIn("4.3.5"), [["dropOldest", 21, 12], ["reject", 0, 0]]);
  assertEquals(settingsIn("4.0.1"), [["dropOldest", 21, 5], ["reject", 0, 0]]);
  assertEquals(settingsIn("3.13.7"), [["dropOldest", 0, 0], ["reject", 0, 0]]);
});

Deno.test("names that are invalid or belong to another virtual host are listed", () => {
  const { definitions, unmapped } = convertRabbitMq({
    vhosts: [{ name: "shop", extra: 1 }, { name: "shop/eu" }],
    queues: [
      ...["shop/jobs", "topic:a", "a\n", "x".repeat(256), "a/b"].map((name) => ({
        vhost: "/",
        name,
      })),
      { vhost: "shop", name: "eu/jobs" },
      { vhost: "shop/eu", name: "jobs" },
      { vhost: "shop", name: "late", arguments: { "x-message-ttl": "soon" } },
    ],
    users: [
      { name: "admin" },
      { name: "a b" },
      { name: "app", password: "x", tags: "impersonator" },
    ],
    permissions: [{ user: "none", vhost: "shop/eu", configure: "", write: "", read: "" }],
  });
  assertEquals(definitions.queues!.map(({ name }) => name).sort(), ["a/b", "shop/eu/jobs"]);
  assertEquals(definitions.users!.map(({ name }) => name), ["app"]);
  assertEquals(definitions.users![0]!.password, "x");
  assertFindings(unmapped, [
    /^vhosts.0.extra: Unknown key/,
    /^queues.0: .* belongs to virtual host "shop"/,
    /^queues.1: .* is reserved/,
    /^queues.2: .* control characters/,
    /^queues.3: .* 255 bytes/,
    /^queues.5: .* belongs to virtual host "shop\/eu"/,
    /^queues.7: .* invalid arg 'x-message-ttl'/,
    /^users.0: .* own admin/,
    /^users.1: .* not a valid user name/,
    /^users.2: .* "impersonator"/,
    /^permissions.0: .* no user "none"/,
  ]);
});

Deno.test("a malformed file has problems, and yields no definitions", () => {
  const { definitions, problems } = convertRabbitMq({
    exchanges: {},
    queues: [{ name: "a" }, { vhost: "/", name: "b", durable: "yes" }, { vhost: "/", name: "b" }],
    users: [{ tags: [] }],
  });
  assertEquals(definitions, {});
  assertFindings(problems, [
    /^exchanges: "exchanges" must be a list/,
    /^queues.0: .*"original_vhost_name"/,
    /^queues.1.durable: /,
    /^queues.2: Duplicate queue "b"/,
    /^users.0: Missing key "name"/,
  ]);
  assert(!isRabbitMqDefinitions({ queues: [{ name: "jobs" }], users: [], policies: [] }));
  assert(!isRabbitMqDefinitions({ queues: [{ name: "jobs", vhost: "a", leaseMs: 5 }] }));
  assert(!isRabbitMqDefinitions({ queues: [], bindings: [{ topic: "a", target: "b" }] }));
  assert(isRabbitMqDefinitions({ queues: [{ name: "jobs", vhost: "a" }] }));
});

const lossesOf = ({ unmapped }: ReadDefinitions): Finding[] =>
  unmapped.filter(({ consequence }) => consequence === "loss");

Deno.test("a policy in doubt is a possible loss, unless RabbitMQ reports its choice", () => {
  const policy = (name: string, priority: number, pattern: string, definition: object) => ({
    vhost: "/",
    name,
    priority,
    pattern,
    definition,
  });
  const ttl = { "message-ttl": 2_000 };
  const convert = (version: string | undefined, first: object, chosen = {}) => {
    const converted = convertRabbitMq(
      {
        rabbit_version: version,
        policies: [first, policy("dlx", 0, "^q(?<!x)", { "dead-letter-exchange": "amq.fanout" })],
        queues: [{ vhost: "/", name: "q" }],
      },
      { choices: () => chosen },
    );
    const { ttlMs, deadLetterTopic } = converted.definitions.queues![0]!.settings;
    return [ttlMs ? "ttl" : deadLetterTopic ? "dlx" : "none", lossesOf(converted).length];
  };
  const located = policy("located", 1, "^q", { ...ttl, "queue-leader-locator": "balanced" });
  assertEquals(convert("4.2.5", located), ["ttl", 0]);
  assertEquals(convert("3.13.7", located), ["dlx", 0]);
  assertEquals(convert(undefined, located), ["ttl", 1]);
  assertEquals(convert("3.8.34", located), ["ttl", 1]);
  assertEquals(convert("3.8.34", located, { policy: "dlx" }), ["dlx", 0]);
  assertEquals(convert("4.2.5", located, { policy: null }), ["none", 0]);
  assertEquals(convert("4.2.5", policy("unknown", 1, "^q++", ttl)), ["dlx", 1]);
  assertEquals(convert("4.2.5", policy("unknown", -1, "^q++", ttl)), ["dlx", 0]);
  assertEquals(convert("4.2.5", policy("tied", 0, "^q", ttl)), ["ttl", 1]);
});

Deno.test("an operator policy of rabbitmqctl 3 is a list of pairs", () => {
  const value = { pattern: "", definition: [["max-length", 1_000]] };
  const { definitions } = convertRabbitMq({
    parameters: [{ vhost: "/", component: "operator_policy", name: "cap", value }],
    queues: [{ vhost: "/", name: "q" }],
  });
  assertEquals(definitions.queues![0]!.settings.maxReady, 1_000);
});

Deno.test("a route is a loss if RabbitMQ keeps its messages, and FlowMQ would confirm and drop them", () => {
  const vhost = "/";
  const bind = (source: string, destination: string) => ({
    vhost,
    source,
    destination,
    destination_type: "queue",
  });
  const dlx = (name: string) => ({ vhost, name, arguments: { "x-dead-letter-exchange": name } });
  const converted = convertRabbitMq({
    exchanges: [
      { vhost, name: "hash", type: "x-consistent-hash" },
      { vhost, name: "events", type: "fanout", arguments: { "alternate-exchange": "hash" } },
    ],
    queues: [
      ...["hash", "internal", "nowhere"].map(dlx),
      { vhost, name: "log", type: "stream" },
      { vhost, name: "live", auto_delete: true },
    ],
    bindings: [
      bind("internal", "hash"),
      ...["log", "live", "exclusive"].map((one) => bind("events", one)),
    ],
  });
  assertFindings(lossesOf(converted), [
    /^queues.0: .* drops its dead letters: exchange "hash" is not imported/,
    /^queues.1: .* drops its dead letters: the file has no exchange "internal"/,
    /^exchanges.1: .* drops its unroutable messages/,
    /^bindings.1: .* queue "log" is not imported/,
  ]);
});

Deno.test("guest and admin get their passwords on request, and neither becomes an admin", () => {
  const users = ["guest", "admin"].map((name) => ({ name, password: name, tags: "administrator" }));
  const { definitions } = convertRabbitMq({ vhosts: [], users }, { withUsers: ["guest", "admin"] });
  assertEquals(
    definitions.users!.map(({ name, password, allow }) => `${name} ${password} ${allow}`),
    ["guest guest login=management,monitor", "rabbitmq-admin admin login=management,monitor"],
  );
});

Deno.test("full access to / covers many names with a slash within the limit of permissions", () => {
  const { definitions, unmapped } = convertRabbitMq({
    users: [{ name: "app", password: "x" }],
    permissions: [{ user: "app", vhost: "/", configure: ".*", write: ".*", read: ".*" }],
    queues: Array.from({ length: 40 }, (_, at) => ({ vhost: "/", name: `prod/q${at}` })),
  });
  assert(definitions.users![0]!.allow.includes("consume:local=prod/*"));
  assertFindings(unmapped, [/wildcards do not match/]);
});

Deno.test("the limits of wildcards are listed even if no name in the file has a slash", () => {
  const { unmapped } = convertRabbitMq({
    users: [{ name: "app", password: "x" }],
    permissions: [{ user: "app", vhost: "/", configure: ".*", write: ".*", read: ".*" }],
  });
  assertFindings(unmapped, [/wildcards do not match/]);
  assertEquals(unmapped[0]!.isAdvisory, true);
});

Deno.test("a quorum queue of RabbitMQ 4.3 has strict priorities, and their default is listed", () => {
  const { definitions, unmapped } = convertRabbitMq({
    rabbit_version: "4.3.5",
    queues: [{ vhost: "/", name: "jobs", arguments: { "x-queue-type": "quorum" } }],
  });
  assertEquals(definitions.queues![0]!.settings.starvationLimit ?? 0, 0);
  assertFindings(unmapped, [/without a priority 0 instead of 4/]);
});

Deno.test("a user who may publish only to an exchange is told that it loses CC and BCC", () => {
  const { unmapped } = convertRabbitMq({
    vhosts: [{ name: "a" }],
    users: [{ name: "sender", password: "x", tags: [] }],
    permissions: [{
      user: "sender",
      vhost: "a",
      configure: "^$",
      write: "^amq\\.topic$",
      read: "^$",
    }],
    queues: [{ vhost: "a", name: "jobs", durable: true }],
  });
  assertMatch(unmapped.map(({ message }) => message).join(), /can no longer send CC or BCC/);
});

Deno.test("a tag shows only the user's virtual hosts, and read shows exchanges", () => {
  const none = { vhost: "a", configure: "", write: "", read: "" };
  const { definitions } = convertRabbitMq({
    vhosts: [{ name: "a" }, { name: "b" }],
    users: [{ name: "keda", tags: ["monitoring"] }, { name: "reader" }],
    permissions: [{ ...none, user: "keda" }, { ...none, user: "reader", read: ".*" }],
  });
  assertEquals(definitions.users!.map(({ allow }) => allow), [
    ["login=amqp:a", "login=management", "monitor=a/*", "monitor=topic:a/*"],
    ["consume=a/*", "login=amqp:a", "monitor=topic:a/*"],
  ]);
});

Deno.test("a queue or exchange that routes into another virtual host is listed", () => {
  const forward = { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "a/jobs" };
  const { definitions, unmapped } = convertRabbitMq({
    vhosts: [{ name: "/" }, { name: "a" }],
    queues: [forward, { "x-dead-letter-exchange": "a/dlx" }]
      .map((one, at) => ({ vhost: "/", name: `q${at}`, arguments: one })),
    exchanges: [{
      vhost: "/",
      name: "x",
      type: "topic",
      arguments: { "alternate-exchange": "a/x" },
    }],
  });
  assertEquals([definitions.queues, definitions.topics], [[], []]);
  assertFindings(unmapped, [
    /^queues.0: .*vhost 'a'/,
    /^queues.1: .*vhost 'a'/,
    /^exchanges.0: .*vhost 'a'/,
  ]);
});

Deno.test("routing keys of dead letters cannot reach another virtual host", () => {
  const vhosts = ["/", "a", "b", "b/eu"];
  const { definitions, unmapped } = convertRabbitMq({
    vhosts: vhosts.map((name) => ({ name })),
    queues: [
      ...vhosts.map((vhost) => ({ vhost, name: "q", arguments: { "x-dead-letter-exchange": "" } })),
      ...["a", "b"].map((vhost) => ({ vhost, name: "x/y" })),
    ],
  });
  assertEquals(
    definitions.queues!.flatMap(({ settings }) => settings.deadLetterForward ?? []),
    ["{localRoutingKey}", "a/{routingKey}", "b/{localRoutingKey}", "b/eu/{routingKey}"],
  );
  assertFindings(unmapped, [/^queues.2: .* drops dead letters .* such as "x\/y"/]);
});

Deno.test("an imported queue cannot expire before its consumers move", () => {
  const { definitions, unmapped } = convertRabbitMq({
    vhosts: [{ name: "a" }],
    policies: [{ vhost: "a", name: "p", pattern: "^q0", definition: { expires: 9_000 } }],
    queues: [{}, { "x-expires": 5_000 }, {}]
      .map((one, at) => ({ vhost: "a", name: `q${at} $x`, arguments: one })),
  });
  for (const { settings, implied } of definitions.queues!) {
    assertEquals([settings.removeUnusedMs, implied!.includes("removeUnusedMs")], [0, false]);
  }
  assertFindings(unmapped, [
    /^queues.0: .* does not expire.* --remove-unused 9000ms -- 'a\/q0 \$x'$/,
    /^queues.1: .* --remove-unused 5000ms/,
  ]);
});

Deno.test("policies are compared only with the names of their virtual host, up to a limit", () => {
  const problemsOf = (vhostCount: number): readonly Finding[] => {
    const entries = Array.from({ length: 7_500 }, (_, at) => ({
      name: `n${at}`,
      vhost: `v${at % vhostCount}`,
    }));
    const policies = entries.map((entry) => ({ ...entry, pattern: "^x$", "apply-to": "streams" }));
    return convertRabbitMq({ rabbit_version: "4.1.0", queues: entries, policies }).problems;
  };
  assertMatch(problemsOf(1)[0]!.message, /comparisons with names, and the limit is 50000000/);
  assertEquals(problemsOf(750), []);
});
