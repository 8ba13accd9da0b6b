import { assertEquals, assertObjectMatch } from "@std/assert";
import { array, assert as assertProperty, constantFrom, nat, property, record } from "fast-check";
import type { UserChanges, UserRecord } from "../../../format/users.ts";
import type { CommandOf } from "../../../format/commands.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { TestShard } from "../_model/test_shard.ts";

const token = (digit: string) => ({ hash: digit.repeat(64), createdAtMs: 7 });

/** A shard at the feature level that supports users. */
class Shard extends TestShard {
  constructor(limits: Partial<MachineLimits> = {}, shard = 0) {
    super(limits, shard);
    this.apply({ kind: "raiseLevel", level: 1 });
  }

  set(name: string, change: Partial<CommandOf<"setUser">>): string {
    return this.outcome({ kind: "setUser", name, create: false, ...change });
  }

  make(name: string, allow: string[], digit: string): string {
    return this.set(name, { create: true, allow, addToken: token(digit) });
  }

  remove(name: string): string {
    return this.outcome({ kind: "removeUser", name });
  }

  copy(changes: UserChanges): number {
    const reply = this.apply({ kind: "copyUsers", ...changes });
    return reply.kind === "usersCopied" ? reply.revision : -1;
  }

  open(user: string | undefined, producer?: string): string {
    const of = { ...(user && { user }), ...(producer && { producer }) };
    return this.outcome({ kind: "openSession", timeoutMs: 1_000, clientName: "", ...of });
  }

  find(name: string): UserRecord | undefined {
    return this.machine.access.find(name);
  }

  /** The users that the last command disconnected. */
  get ended(): (string | undefined)[] {
    return this.machine.effects.loginsEnded.map(({ user }) => user);
  }
}

Deno.test("a user is created and updated, and a retry has no effect", () => {
  const shard = new Shard();
  for (let i = 0; i < 2; i++) {
    assertEquals(shard.make("ann", ["publish", "admin", "publish"], "a"), "user");
    assertEquals(shard.ended, i === 0 ? [undefined] : []);
    shard.pass(5);
  }
  const tokens = [{ hash: "a".repeat(64), createdAtMs: 10_000 }];
  assertEquals(shard.find("ann"), { name: "ann", allow: ["admin", "publish"], tokens });
  assertEquals(shard.make("ann", ["admin", "publish"], "b"), "userExists");
  for (let i = 0; i < 2; i++) {
    assertEquals(shard.set("ann", { addToken: token("b"), removeToken: "a" }), "user");
    assertEquals(shard.ended, i === 0 ? ["ann"] : []);
  }
  assertEquals(shard.find("ann")?.tokens.map(({ hash }) => hash[0]), ["b"]);
  assertEquals(shard.set("bob", { allow: [] }), "userNotFound");
  assertEquals(shard.remove("bob"), "userNotFound");
  assertEquals(shard.make("bob", [], "b"), "invalidArgument");
  assertEquals(shard.make("bob", ["write"], "c"), "invalidArgument");
});

Deno.test("a token is removed by a unique prefix of its hash", () => {
  const shard = new Shard();
  shard.make("ann", ["admin"], "a");
  const addToken = { hash: "ab".repeat(32), createdAtMs: 0 };
  shard.set("ann", { addToken });
  for (const removeToken of ["", "a", "b", `${addToken.hash}0`]) {
    assertEquals(shard.set("ann", { removeToken }), "tokenNotFound", removeToken);
  }
  assertEquals(shard.set("ann", { removeToken: "ab" }), "user");
  assertEquals(shard.find("ann")?.tokens.length, 1);
});

Deno.test("an admin can always authenticate, until the last user is removed", () => {
  const shard = new Shard();
  assertEquals(shard.make("bob", ["publish"], "b"), "invalidArgument");
  assertEquals(shard.set("ann", { create: true, allow: ["admin"] }), "invalidArgument");
  shard.make("ann", ["admin"], "a");
  shard.make("bob", ["publish"], "b");
  assertEquals(shard.remove("ann"), "invalidArgument");
  assertEquals(shard.set("ann", { allow: ["manage"] }), "invalidArgument");
  assertEquals(shard.set("ann", { removeToken: "a" }), "invalidArgument");
  assertEquals(shard.remove("bob"), "ok");
  assertEquals([shard.remove("ann"), shard.machine.access.isOpen], ["ok", true]);
  // An expired token does not count.
  shard.set("ann", {
    create: true,
    allow: ["admin"],
    addToken: { ...token("a"), endsAtMs: 20_000 },
  });
  shard.make("bob", ["admin"], "b");
  shard.pass(10_000);
  assertEquals(shard.remove("bob"), "invalidArgument");
});

Deno.test("users require support on all nodes, and are limited in number", () => {
  const old = new TestShard();
  const admin = { create: true, allow: ["admin"], addToken: token("a") };
  const early = old.apply({ kind: "setUser", name: "ann", ...admin });
  assertObjectMatch(early, { kind: "refused", reason: "overloaded" });
  old.apply({ kind: "openSession", timeoutMs: 1_000, clientName: "", user: "ann" });
  assertEquals(old.machine.session(2)?.user, undefined);
  const shard = new Shard({ users: 1 });
  shard.make("ann", ["admin"], "a");
  assertEquals(shard.make("bob", [], "b"), "limitReached");
  assertEquals(new Shard({}, 1).make("ann", ["admin"], "a"), "invalidArgument");
  assertEquals(shard.copy({ since: 0, revision: 9, users: [] }), -1);
});

Deno.test("a producer name belongs to its user for as long as that user exists", () => {
  const shard = new Shard();
  assertEquals(shard.open(undefined, "importer"), "sessionOpened");
  shard.make("ann", ["admin"], "a");
  shard.make("bob", ["publish"], "b");
  shard.make("cid", ["publish"], "c");
  assertEquals(shard.open("bob", "importer"), "sessionOpened");
  assertEquals(shard.machine.session(shard.index)?.user, "bob");
  shard.restart();
  assertEquals(shard.machine.session(shard.index)?.user, "bob");
  assertEquals(shard.open("cid", "importer"), "permissionDenied");
  assertEquals(shard.open(undefined, "importer"), "permissionDenied");
  assertEquals(shard.open("cid", "other"), "sessionOpened");
  assertEquals(shard.open("ann", "importer"), "sessionOpened");
  assertEquals(shard.open("bob", "importer"), "permissionDenied");
  shard.remove("bob");
  assertEquals(shard.open("ann", "importer"), "sessionOpened");
});

Deno.test("a copy has the users of its revision, despite lost, duplicated and late updates", async () => {
  const step = record({
    what: constantFrom("set", "set", "remove", "send", "send", "again", "restart"),
    name: constantFrom("bob", "cid", "dora"),
    digit: constantFrom("b", "c", "d", "e"),
    which: nat(20),
  });
  await assertProperty(
    property(array(step, { maxLength: 40 }), (steps) => {
      const source = new Shard();
      source.make("ann", ["admin"], "a");
      const copy = new Shard({}, 1);
      const history = new Map([[0, []], [1, source.machine.access.list()]]);
      const sent: UserChanges[] = [];
      const send = (changes: UserChanges) => {
        const before = copy.machine.access.list();
        const revision = copy.copy(changes);
        const users = history.get(revision)!;
        assertEquals(copy.machine.access.list(), users);
        // Users who were removed or lost a token must authenticate again.
        for (const { name, tokens } of before) {
          const now = users.find((user) => user.name === name)?.tokens.map(({ hash }) => hash);
          const isLess = !tokens.every(({ hash }) => now?.includes(hash));
          assertEquals(copy.ended.includes(name), isLess);
        }
      };
      for (const { what, name, digit, which } of steps) {
        const { access } = source.machine;
        if (what === "set" && !access.find(name)) source.make(name, [], digit);
        else if (what === "set") source.set(name, { addToken: token(digit), removeToken: digit });
        else if (what === "remove") source.remove(name);
        else if (what === "restart") [source, copy].forEach((shard) => shard.restart());
        else if (what === "again" && sent.length > 0) send(sent[which % sent.length]!);
        history.set(access.revision, access.list());
        if (what !== "send") continue;
        const changes = access.changesSince(copy.machine.access.revision);
        sent.push(changes);
        // Some updates are never sent, to simulate their loss.
        if (which > 2) send(changes);
      }
      send(source.machine.access.changesSince(copy.machine.access.revision));
      assertEquals(copy.machine.access.list(), source.machine.access.list());
    }),
    { numRuns: 300 },
  );
});

Deno.test("shard 0 keeps the secret of an SQS key while its user has it, and never returns it", () => {
  const shard = new Shard();
  shard.apply({ kind: "raiseLevel", level: 2 });
  shard.make("ann", ["admin"], "a");
  const addToken = { ...token("b"), secret: "fmq_b" };
  const accessKeyId = `FMQ${"B".repeat(17)}`;
  const set = (change: Partial<CommandOf<"setUser">>) =>
    shard.apply({ kind: "setUser", name: "ann", create: false, ...change });
  const keyOf = ({ machine }: Shard) => machine.access.findKey(accessKeyId, 0);
  const key = { user: "ann", secret: "fmq_b" };

  const replies = [set({ addToken }), set({ addToken }), set({ allow: ["admin", "monitor"] })];
  shard.restart();
  assertEquals(keyOf(shard), key);
  const { access } = shard.machine;
  const told = JSON.stringify([replies, access.list(), access.changesSince(0)]);
  assertEquals([told.includes(accessKeyId), told.includes("fmq_b")], [true, false]);
  const copy = new Shard({}, 1);
  copy.copy(access.changesSince(0));
  assertEquals([copy.machine.access.list(), keyOf(copy)], [access.list(), undefined]);

  const restored = new Shard();
  restored.apply({ kind: "raiseLevel", level: 2 });
  restored.apply({ kind: "restoreUsers", users: access.listWithSecrets() });
  assertEquals(keyOf(restored), key);
  set({ removeToken: "b" });
  assertEquals(keyOf(shard), undefined);
});

Deno.test("missing users are restored from a backup, provided that an admin can authenticate", () => {
  const shard = new Shard();
  const ann = { name: "ann", allow: ["admin"], tokens: [token("a")] };
  const shop = { name: "shop", allow: ["publish"], tokens: [token("b")] };
  const restore = (...users: UserRecord[]) => shard.outcome({ kind: "restoreUsers", users });
  assertEquals(restore(ann), "overloaded");
  shard.apply({ kind: "raiseLevel", level: 2 });
  assertEquals([restore(shop), restore()], ["invalidArgument", "ok"]);
  assertEquals([restore(ann, shop), shard.ended], ["ok", [undefined]]);
  assertEquals(shard.find("ann"), ann);
  // Existing users are unchanged, and a token belongs to one user.
  const bob = { name: "bob", allow: ["join=1"], tokens: [token("a"), token("c")] };
  assertEquals(restore({ ...ann, allow: [] }, bob), "ok");
  assertEquals([shard.find("ann"), shard.find("bob")], [ann, { ...bob, tokens: [token("c")] }]);
  assertEquals(restore({ ...bob, name: "" }), "invalidArgument");
  const [small, copy] = [new Shard({ users: 1 }), new Shard({}, 1)];
  for (const one of [small, copy]) one.apply({ kind: "raiseLevel", level: 2 });
  assertEquals(small.outcome({ kind: "restoreUsers", users: [ann, shop] }), "limitReached");
  assertEquals(copy.outcome({ kind: "restoreUsers", users: [ann] }), "invalidArgument");
});

Deno.test("a password replaces the previous one, and does not count as an admin's token", () => {
  const shard = new Shard();
  shard.apply({ kind: "raiseLevel", level: 4 });
  const password = (digit: string, letter: string) => ({
    addToken: { ...token(digit), passwordHash: `sha256:${letter.repeat(48)}` },
  });
  const first = { create: true, allow: ["admin"], ...password("2", "A") };
  assertEquals(shard.set("ann", first), "invalidArgument");
  shard.make("ann", ["admin"], "1");
  const idsAfter = (change: Partial<CommandOf<"setUser">>) => {
    assertEquals(shard.set("ann", change), "user");
    return [shard.find("ann")!.tokens.map(({ hash }) => hash[0]).join(), shard.ended];
  };
  assertEquals(idsAfter(password("2", "A")), ["1,2", []]);
  assertEquals(idsAfter(password("3", "A")), ["1,2", []]);
  assertEquals(idsAfter(password("4", "B")), ["1,4", ["ann"]]);
  assertEquals(shard.set("ann", { removeToken: "1" }), "invalidArgument");
  const before = shard.find("ann");
  shard.restart();
  assertEquals(shard.find("ann"), before);
  assertEquals(idsAfter({ removeToken: "4" }), ["1", ["ann"]]);
});

Deno.test("a user's limits need feature level 5, and survive a restore and a snapshot", () => {
  const shard = new Shard();
  const users = [{ name: "ann", allow: ["admin"], tokens: [token("a")], maxChannels: 5 }];
  shard.apply({ kind: "raiseLevel", level: 4 });
  assertEquals(shard.outcome({ kind: "restoreUsers", users }), "invalidArgument");
  shard.apply({ kind: "raiseLevel", level: 5 });
  shard.apply({ kind: "restoreUsers", users });
  shard.restart();
  assertEquals(shard.find("ann"), users[0]);
});
