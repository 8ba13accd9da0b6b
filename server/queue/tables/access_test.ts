import { assert, assertEquals, assertMatch } from "@std/assert";
import { assert as assertProperty, constantFrom, property, string } from "fast-check";
import type { UserRecord } from "../../../format/users.ts";
import { matches } from "../../../format/rules/glob.ts";
import { AccessTable, losesAccess, userNameProblem, userProblem } from "./access.ts";
import { permissionProblem, VERBS } from "../../../format/rules/permissions.ts";
import { replyQueueOf } from "../../../format/reply_queue.ts";

const token = (digit: string, endsAtMs?: number) => ({
  hash: digit.repeat(64),
  createdAtMs: 0,
  ...(endsAtMs === undefined ? {} : { endsAtMs }),
});

function user(name: string, allow: readonly string[], ...tokens: UserRecord["tokens"]): UserRecord {
  return { name, allow, tokens };
}

function tableOf(...users: UserRecord[]): AccessTable {
  const table = new AccessTable();
  for (const one of users) table.put(one);
  return table;
}

Deno.test("matches() treats * as a wildcard", async () => {
  const text = string({ unit: constantFrom("a", "b", "*", "."), maxLength: 8 });
  const name = string({ unit: constantFrom("a", "b", "."), maxLength: 8 });
  await assertProperty(
    property(text, name, (pattern, name) => {
      const expression = pattern.replaceAll(".", "\\.").replaceAll("*", ".*");
      assertEquals(matches(pattern, name), new RegExp(`^${expression}$`).test(name));
    }),
    { numRuns: 2_000 },
  );
});

Deno.test("only the requester and admins may use a reply queue, despite wildcard permissions", () => {
  const table = tableOf(
    user("admin", ["admin"]),
    user("asker", ["publish=jobs"]),
    user("worker", ["publish", "consume", "manage", "monitor"]),
    user("named", ["consume=flowmq.replies.*"]),
    user("watcher", ["monitor"]),
  );
  const secret = "0f1e2d3c4b5a69788796a5b4c3d2e1f0";
  const whoMay = (queue: string) => {
    const may = table.list().map(({ name }) =>
      [name, ...VERBS.filter((verb) => table.allows(name, verb, queue))].join(" ")
    );
    return may.filter((one) => one.includes(" "));
  };
  const admin = ["admin", ...VERBS].join(" ");
  assertEquals(whoMay(replyQueueOf(secret, "asker")), [admin, "asker consume manage"]);
  assertEquals(whoMay(replyQueueOf(secret, "worker")), [admin, "worker consume manage"]);
  // A user who may not publish cannot send requests.
  assertEquals(whoMay(replyQueueOf(secret, "watcher")), [admin]);
  assertEquals(whoMay(replyQueueOf(secret)), [admin]);
  assertEquals(table.sees("worker", replyQueueOf(secret, "asker")), false);
});

Deno.test("AccessTable.allows() checks the verb and the queue", () => {
  const table = tableOf(
    user("ann", ["admin"]),
    user("bob", ["consume=orders.*", "publish=orders.eu", "publish=orders.us"]),
    user("cid", ["monitor"]),
  );
  const mayDo = (name: string, queue: string) => VERBS.filter((v) => table.allows(name, v, queue));
  assertEquals(mayDo("ann", "orders.eu"), [...VERBS]);
  assertEquals(mayDo("bob", "orders.eu"), ["publish", "consume"]);
  assertEquals(mayDo("bob", "orders.fr"), ["consume"]);
  assertEquals(mayDo("bob", "orders"), []);
  assertEquals(mayDo("cid", "orders"), ["monitor"]);
  assertEquals(mayDo("dora", "orders"), []);
  assertEquals([table.sees("bob", "orders.fr"), table.sees("bob", "bills")], [true, false]);
  assertEquals(
    [table.allowsSome("bob", "publish"), table.allowsSome("bob", "manage")],
    [true, false],
  );
});

Deno.test("AccessTable.allows() clears its cache when users change", () => {
  const table = tableOf(user("ann", ["publish"]));
  assert(table.allows("ann", "publish", "a"));
  table.put(user("ann", ["publish=b"]));
  assert(!table.allows("ann", "publish", "a"));
  assert(table.allows("ann", "publish", "b"));
  table.remove("ann");
  assert(!table.allows("ann", "publish", "b"));
  table.update({ since: 0, revision: 9, users: [user("ann", ["publish"])] });
  assert(table.allows("ann", "publish", "b"));
});

Deno.test("a token is valid until it expires or is removed from its user", () => {
  const table = tableOf(user("ann", [], token("a"), token("b", 1_000)));
  const login = (digit: string, dateMs = 0) => table.login(digit.repeat(64), dateMs);
  assertEquals([login("a", 1_000), login("b", 999), login("b", 1_000)], ["ann", "ann", undefined]);
  table.put(user("ann", [], token("b", 1_000)));
  assertEquals([login("a"), login("b")], [undefined, "ann"]);
  table.remove("ann");
  table.put(user("bob", [], token("b")));
  assertEquals(login("b"), "bob");
});

Deno.test("an SQS key is valid as long as its token", () => {
  const key = { ...token("a", 1_000), accessKeyId: "FMQA", secret: "fmq_a" };
  const table = tableOf(user("ann", [], key));
  const found = { user: "ann", secret: "fmq_a" };
  assertEquals([table.findKey("FMQA", 999), table.findKey("FMQA", 1_000)], [found, undefined]);
  assertEquals([table.findKey("", 0), table.findKey("FMQB", 0)], [undefined, undefined]);
});

Deno.test("losesAccess() detects a lost permission or token", () => {
  const before = user("ann", ["consume", "publish"], token("a"), token("b", 1_000));
  const lost = (after: UserRecord | undefined) => losesAccess(before, after);
  assertEquals(lost(undefined), true);
  assertEquals(lost(before), false);
  assertEquals(lost({ ...before, allow: ["consume", "manage", "publish"] }), false);
  assertEquals(lost({ ...before, allow: ["consume"] }), true);
  assertEquals(lost({ ...before, tokens: [token("a"), token("b"), token("c")] }), false);
  assertEquals(lost({ ...before, tokens: [token("a"), token("b", 999)] }), true);
  assertEquals(lost({ ...before, tokens: [token("b", 1_000)] }), true);
});

Deno.test("invalid names, permissions and tokens are rejected", () => {
  for (const name of ["ann", "Åsa", "7", "app-1", "ann@example.com", "a_b.c"]) {
    assertEquals(userNameProblem(name), undefined, name);
  }
  for (
    const name of ["", " ann", "-a", "a b", "a\n", "a\u001b[2J", "a=b", "a,b", "x".repeat(101)]
  ) {
    assertMatch(userNameProblem(name) ?? "", /is not a valid user name/, name);
  }
  for (const permission of ["publish", "consume=*", "manage=a b", "monitor=a=b"]) {
    assertEquals(permissionProblem(permission), undefined, permission);
  }
  for (const permission of ["", "Publish", "publish=", "admin=a", "all", "publish=a\n"]) {
    assert(permissionProblem(permission) !== undefined, permission);
  }
  const ann = user("ann", ["publish"], token("a"));
  assertEquals(userProblem(ann, 2), undefined);
  assertEquals(userProblem(user("new", ["join=1"]), 2), undefined);
  for (const allow of [["join"], ["join=0x1"], ["join=1", "join=2"], ["join=orders"]]) {
    assert(userProblem(user("new", allow), 2) !== undefined, `${allow}`);
  }
  assertMatch(userProblem(user("new", ["join=1"]), 1) ?? "", /is not a valid permission/);
  const canceler = user("app", ["cancel=jobs"]);
  assertEquals(userProblem(canceler, 4), undefined);
  assertMatch(userProblem(canceler, 3) ?? "", /needs feature level 4/);
  const many = <T>(count: number, item: T) => Array.from({ length: count }, () => item);
  for (
    const [change, problem] of [
      [{ allow: many(33, "publish") }, /at most 32 permissions/],
      [{ tokens: many(17, token("a")) }, /at most 16 tokens/],
      [{ tokens: [token("A")] }, /64 lowercase hexadecimal digits/],
      [{ tokens: [{ ...token("a"), label: "x".repeat(101) }] }, /label .* 100 characters/],
      [{ allow: ["write"] }, /"write" is not a valid permission/],
      [{ name: "" }, /is not a valid user name/],
    ] as const
  ) assertMatch(userProblem({ ...ann, ...change }, 2) ?? "", problem);
});

Deno.test("a local pattern stays within its virtual host, and covers topics only by name", () => {
  const names = ["jobs", "a.b", "shop/jobs", "shop/eu/jobs", "/x", "topic:a", "topic:shop/a"];
  const covered = (permission: string) => {
    const table = tableOf(user("app", [permission]));
    const allowed = names.filter((name) => table.allows("app", "consume", name));
    assertEquals(names.filter((name) => table.sees("app", name)), allowed);
    return allowed;
  };
  assertEquals(covered("consume=*"), names);
  assertEquals(covered("consume:local=*"), ["jobs", "a.b"]);
  assertEquals(covered("consume:local=t*"), []);
  assertEquals(covered("consume:local=*jobs"), ["jobs"]);
  assertEquals(covered("consume:local=topic:*"), ["topic:a"]);
  assertEquals(covered("consume:local=shop/*"), ["shop/jobs"]);
  assertEquals(covered("consume:local=topic:shop/*"), ["topic:shop/a"]);
  assertEquals(covered("consume=jobs:local"), []);
  assertEquals(covered("backup"), []);
});

Deno.test("local permissions, backup and passwords are validated, and need feature level 4", () => {
  assertMatch(permissionProblem("publish:local")!, /as in publish:local=\*/);
  for (const permission of ["admin:local", "backup:local=*", "backup=jobs"]) {
    assertMatch(permissionProblem(permission)!, /is cluster-wide/);
  }
  for (const permission of ["login=shop", "login=amqp:", "login:local=amqp:*", "login:local"]) {
    assertMatch(permissionProblem(permission)!, /as in login=amqp:\//);
  }
  const password = (digit: string) => ({ ...token(digit), passwordHash: `md5:${"A".repeat(27)}=` });
  const users = [
    user("a", ["publish:local=*"]),
    user("a", ["backup"]),
    user("a", ["login", "login=amqp:/", "login=management"]),
    user("a", [], password("1")),
  ];
  for (const one of users) {
    assertMatch(userProblem(one, 3)!, /feature level 4/);
    assertEquals(userProblem(one, 4), undefined);
  }
  assertMatch(userProblem(user("a", [], password("1"), password("2")), 4)!, /only one password/);
  assertMatch(userProblem(user("a", [], { ...token("1"), passwordHash: "x" }), 4)!, /Base64/);
});
