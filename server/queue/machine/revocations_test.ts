import { assertEquals, assertLess, assertMatch } from "@std/assert";
import type { CommandOf } from "../../../format/commands.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../format/feature_level.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";
import { addRevocations, REVOCATIONS_MAX } from "../tables/revocations.ts";

const token = (digit: string) => ({ hash: digit.repeat(64), createdAtMs: 0 });
const password = (digit: string, letter: string) => ({
  ...token(digit),
  passwordHash: `sha256:${letter.repeat(48)}`,
});

class Shard extends TestShard {
  constructor(level: number = FEATURE_LEVEL) {
    super();
    this.apply({ kind: "raiseLevel", level });
    this.set("admin", { create: true, allow: ["admin"], addToken: token("a") });
  }

  set(name: string, change: Partial<CommandOf<"setUser">>): string {
    const reply = this.apply({ kind: "setUser", name, create: false, ...change });
    return reply.kind === "refused" ? reply.message : "done";
  }

  addQueue(name: string, settings: Partial<QueueSettings> = {}): void {
    const queue = { name, settings: queueSettings(settings), shardCount: 1 };
    this.apply({ kind: "createQueue", ...queue, acceptExisting: false });
  }

  addTopic(topic: string, options: CommandOf<"createTopic">["options"] = {}): void {
    this.apply({ kind: "createTopic", topic, options, ifExists: "reject" });
  }

  subscribe(topic: string, target: string): void {
    this.apply({ kind: "subscribe", subscription: { topic, target } });
  }

  /** Restores the users of another shard, as a backup has them. */
  restoreFrom({ machine: { access } }: Shard): string {
    const users = access.listWithSecrets();
    return this.outcome({ kind: "restoreUsers", users, revoked: [...access.revoked] });
  }

  /** The first digits of a user's tokens. */
  tokensOf(name: string): string {
    return this.machine.access.find(name)!.tokens.map(({ hash }) => hash[0]).join("");
  }
}

Deno.test("a removed token, key or password cannot be added again, also after a restart", () => {
  const shard = new Shard();
  const key = { ...token("c"), secret: "s" };
  shard.set("shop", { create: true, addToken: token("b") });
  shard.set("shop", { addToken: key });
  shard.set("shop", { addToken: password("d", "A") });
  shard.set("shop", { addToken: password("e", "B"), removeToken: "b" });
  shard.apply({ kind: "removeUser", name: "shop" });
  shard.restart();
  for (const addToken of [token("b"), key, password("1", "A"), password("2", "B")]) {
    assertMatch(shard.set("shop", { create: true, addToken }), /was revoked/);
  }
  assertEquals(shard.set("shop", { create: true, addToken: password("3", "C") }), "done");
});

Deno.test("below its feature level, a removed token can be added again", () => {
  const shard = new Shard(FEATURES.revocations - 1);
  shard.set("admin", { addToken: token("b"), removeToken: "a" });
  assertEquals(shard.set("admin", { addToken: token("a") }), "done");
});

Deno.test("an older backup brings no revoked token back", () => {
  const [backup, live] = [new Shard(), new Shard()];
  for (const shard of [backup, live]) shard.set("shop", { create: true, addToken: token("b") });
  live.set("admin", { addToken: token("c"), removeToken: "a" });
  live.apply({ kind: "removeUser", name: "shop" });
  assertEquals(live.restoreFrom(backup), "ok");
  assertEquals([live.tokensOf("admin"), live.tokensOf("shop")], ["c", ""]);
});

Deno.test("a restore replaces the revoked first token of a rebuilt cluster", () => {
  const [backup, rebuilt] = [new Shard(), new Shard()];
  backup.set("admin", { addToken: token("b"), removeToken: "a" });
  assertEquals(rebuilt.restoreFrom(backup), "ok");
  assertEquals(rebuilt.machine.effects.loginsEnded, [{ user: "admin" }]);
  assertEquals(rebuilt.restoreFrom(backup), "ok");
  assertEquals(rebuilt.tokensOf("admin"), "b");
  assertMatch(rebuilt.set("admin", { addToken: token("a") }), /was revoked/);
});

Deno.test("a full table of revocations accepts another, and drops the oldest", () => {
  const shard = new Shard();
  addRevocations(shard.machine.access.revoked, Array.from(Array(REVOCATIONS_MAX).keys(), String));
  assertEquals(shard.set("admin", { addToken: token("b"), removeToken: "a" }), "done");
  shard.restart();
  const { revoked } = shard.machine.access;
  assertEquals([revoked.size, revoked.has("0"), revoked.has("1")], [REVOCATIONS_MAX, false, true]);
  assertMatch(shard.set("admin", { addToken: token("a") }), /was revoked/);
});

Deno.test("the removal of an expired token displaces no revocation", () => {
  const shard = new Shard();
  const endsAtMs = shard.machine.timestampMs + 1_000;
  shard.set("shop", { create: true, addToken: { ...token("b"), endsAtMs } });
  shard.set("shop", { addToken: { ...token("c"), endsAtMs } });
  shard.set("shop", { removeToken: "b" });
  shard.pass(1_000);
  assertEquals(shard.set("shop", { removeToken: "c" }), "done");
  assertEquals([...shard.machine.access.revoked], [token("b").hash]);
});

Deno.test("an edit searches the targets of a forward once, however many queues share it", () => {
  const shard = new Shard();
  for (let at = 0; at < 50; at++) {
    shard.addQueue(`orders.${at}`, { deadLetterForward: "orders.{routingKey}" });
  }
  shard.set("partner", { create: true, allow: ["consume=orders.*"] });
  const catalog = shard.machine.catalog!;
  const queues = catalog.list();
  let searches = 0;
  Object.assign(catalog, { list: () => (searches++, queues) });
  assertEquals(shard.set("partner", { allow: [] }), "done");
  assertLess(searches, 10);
});

const LINKS: Record<string, (shard: Shard) => void> = {
  "a subscription"(shard) {
    shard.addTopic("orders");
    shard.subscribe("orders", "own.in");
  },
  "a chain of topics"(shard) {
    shard.addTopic("orders");
    shard.addTopic("relay", { fallback: "own.in" });
    shard.subscribe("orders", "topic:relay");
  },
  "a fan-out": (shard) => shard.addQueue("orders", { feeds: [{ queue: "own.in" }] }),
  "a dead-letter queue": (shard) => shard.addQueue("orders", { deadLetterQueue: "own.in" }),
  "a forward": (shard) => shard.addQueue("orders", { deadLetterForward: "own.{routingKey}" }),
};

for (const [name, addLink] of Object.entries(LINKS)) {
  Deno.test(`an edit fails if the user would keep getting messages through ${name}`, () => {
    const shard = new Shard();
    const allow = ["consume=own.*", "consume=topic:orders", "manage=orders"];
    shard.addQueue("own.in");
    addLink(shard);
    shard.set("partner", { create: true, allow });
    assertMatch(
      shard.set("partner", { allow: ["consume=own.*"] }),
      /would still get the messages of "(topic:)?orders".* delivers to "own.in"/,
    );
    for (const accepted of [[], ["consume=own.*", "consume=own.in"]]) {
      assertEquals(shard.set("partner", { allow: accepted }), "done");
      shard.set("partner", { allow });
    }
    assertEquals(shard.outcome({ kind: "removeUser", name: "partner" }), "ok");
  });
}
