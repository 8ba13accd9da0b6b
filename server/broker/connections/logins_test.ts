import { assertEquals, assertMatch } from "@std/assert";
import { ManualClock, outcomeOf } from "../../../lib/runtime/_testing.ts";
import { FEATURE_LEVEL, ShardMachine } from "../../queue/mod.ts";
import { type LogFields, silentLogger } from "../common/logger.ts";
import { hashPassword } from "../../../lib/wire/format/password_hash.ts";
import { hashToken } from "../../../lib/wire/mod.ts";
import type { Denial } from "../clients/permissions.ts";
import { accessKeyIdOf } from "../../../format/users.ts";
import { Logins, type LoginsHost, NO_KEY, WRONG_KEY } from "./logins.ts";

/** A remotely reachable node with the users of one shard. */
function node({ adminTokenHash, hostname = "0.0.0.0" }: {
  readonly adminTokenHash?: string;
  readonly hostname?: string;
} = {}) {
  const clock = new ManualClock();
  const machine = new ShardMachine({ shard: 0 });
  const warnings: [string, LogFields | undefined][] = [];
  const shard = {
    machine,
    leading: true,
    isServing: true,
    hasBegunTerm: true,
    leader: 1,
    status: () => ({ commitIndex: 1, appliedIndex: 1 }),
  } as NonNullable<ReturnType<LoginsHost["userShard"]>>;
  const shards = [shard];
  const logins = new Logins({
    userShard: () => shards[0],
    clusterClock: { now: () => clock.monotonic() },
    clock,
    log: { ...silentLogger, warn: (message, fields) => warnings.push([message, fields]) },
    secureRandom: (length) => crypto.getRandomValues(new Uint8Array(length)),
    adminTokenHash,
    address: { hostname, port: 7400 },
  });
  let index = 0;
  machine.apply({ index: ++index, term: 1, timestampMs: 0 }, { kind: "raiseLevel", level: 1 });
  const addUser = (name: string, token: string, endsAtMs?: number, secret?: string) => {
    machine.apply(
      { index: ++index, term: 1, timestampMs: 0 },
      {
        kind: "setUser",
        name,
        create: true,
        allow: ["admin"],
        addToken: {
          hash: hashToken(token),
          createdAtMs: 0,
          ...(endsAtMs === undefined ? {} : { endsAtMs }),
          ...(secret === undefined ? {} : { secret }),
        },
      },
    );
  };
  const setPassword = (name: string, password: string) => {
    const apply = machine.apply.bind(machine);
    apply(
      { index: ++index, term: 1, timestampMs: 0 },
      { kind: "raiseLevel", level: FEATURE_LEVEL },
    );
    const passwordHash = hashPassword(password, new Uint8Array(4));
    const addToken = { hash: String(index).padStart(64, "0"), createdAtMs: 0, passwordHash };
    const command = { kind: "setUser", name, create: false, addToken } as const;
    apply({ index: ++index, term: 1, timestampMs: 0 }, command);
  };
  return { clock, logins, shards, shard, warnings, addUser, setPassword };
}

Deno.test("an open cluster accepts every client, and one with users requires a token", () => {
  const { logins, addUser } = node();
  const tokens = [undefined, "a", "b"].map((token) => token && hashToken(token));
  const taken = () => tokens.map((hash) => logins.accepts(hash));
  assertEquals(taken(), [true, true, true]);
  addUser("ann", "a");
  assertEquals(taken(), [false, true, false]);
  assertEquals(logins.userOf(hashToken("a")), "ann");
});

Deno.test("a token expires at its expiry date", async () => {
  const { clock, logins, addUser } = node();
  addUser("ann", "a");
  addUser("bob", "b", 1_000);
  assertEquals(logins.accepts(hashToken("b")), true);
  await clock.advance(1_000);
  assertEquals([logins.accepts(hashToken("a")), logins.accepts(hashToken("b"))], [true, false]);
});

Deno.test("a node with the first admin's token accepts only that token before there are users", () => {
  const { logins, addUser } = node({ adminTokenHash: hashToken("first") });
  const taken = () =>
    [undefined, "first", "a"].map((token) => logins.accepts(token && hashToken(token)));
  assertEquals(taken(), [false, true, false]);
  addUser("ann", "a");
  assertEquals(taken(), [false, false, true]);
});

Deno.test("an unknown token gets one second to replicate to the node", async () => {
  const { clock, logins, addUser } = node();
  addUser("ann", "a");
  const late = outcomeOf(logins.denial(hashToken("b"), "10.0.0.1:1"));
  const wrong = outcomeOf(logins.denial(hashToken("c"), "10.0.0.1:2"));
  await clock.advance(500);
  assertEquals([late, wrong], [{}, {}]);
  addUser("bob", "b");
  await clock.advance(50);
  assertEquals([late, wrong], [{ value: undefined }, {}]);
  await clock.advance(500);
  assertEquals([wrong.value?.name, logins.failed], ["loginFailed", 1]);
});

Deno.test("a name and password log in, also if the password replicates late", async () => {
  const { clock, logins, addUser, setPassword } = node();
  addUser("ann", "a");
  assertEquals(await logins.authenticate("anyone", "a", "10.0.0.1:1"), { token: "a" });
  const pending = logins.authenticate("ann", "right", "10.0.0.1:1");
  await clock.advance(500);
  setPassword("ann", "right");
  await clock.advance(50);
  const login = await pending;
  assertEquals("token" in login && logins.userOf(logins.hashOf(login.token!)), "ann");
});

Deno.test("wrong, unknown and rate-limited logins get the same error at the same time", async () => {
  const { clock, logins, warnings, addUser, setPassword } = node();
  addUser("ann", "a");
  addUser("bob", "b");
  setPassword("ann", "right");
  const guesses = Array.from({ length: 10 }, (_, i) => ["ann", `wrong ${i}`]);
  const outcomes = [...guesses, ["ann", "right"], ["ann", ""], ["bob", "right"], ["eve", "right"]]
    .map(([name, password], i) =>
      outcomeOf(logins.authenticate(name!, password!, `10.0.0.1:${i}`))
    );
  await clock.advance(999);
  assertEquals(outcomes, outcomes.map(() => ({})));
  await clock.advance(1);
  assertMatch((outcomes[0]!.value as Denial).message, /user name or password is wrong/);
  assertEquals(outcomes, outcomes.map(() => outcomes[0]!));
  assertEquals([logins.failed, logins.limited], [14, 1]);
  assertEquals(warnings.map(([, fields]) => `${fields!.user}: ${fields!.reason}`), [
    "ann: wrong password",
    "undefined: unknown user or token",
    "bob: the user has no password",
  ]);
});

Deno.test("failed logins are counted, and logged once per minute and host", async () => {
  const { clock, logins, warnings, addUser } = node();
  addUser("ann", "a");
  for (let i = 0; i < 10; i++) {
    const denial = await logins.denial(undefined, `10.0.0.${i % 2}:${i}`);
    assertEquals(denial?.name, "loginRequired");
    assertMatch(denial!.message, /--token-file or FLOWMQ_TOKEN/);
  }
  assertEquals(warnings.map(([, fields]) => fields?.client), ["10.0.0.0", "10.0.0.1"]);
  await clock.advance(60_000);
  await logins.denial(undefined, "10.0.0.1:99");
  assertEquals([warnings.length, logins.failed], [3, 11]);
});

Deno.test("an SQS access key is found as soon as it replicates, and wrong guesses are delayed", async () => {
  const { clock, logins, shard, warnings, addUser } = node();
  const find = (id: string | undefined) => outcomeOf(logins.findKey(id, "10.0.0.1:1"));
  const open = [find(undefined), find("FMQA")];
  await clock.advance(0);
  assertEquals(open, [{ value: undefined }, { value: undefined }]);

  addUser("ann", "a");
  const id = accessKeyIdOf(hashToken("b"));
  const [unsigned, late, wrong] = [find(undefined), find(id), find("FMQA")];
  await clock.advance(500);
  assertEquals([unsigned.value, late, wrong], [NO_KEY, {}, {}]);
  addUser("bob", "b", undefined, "b");
  await clock.advance(50);
  assertEquals(late.value, { user: "bob", secret: "b" });
  await clock.advance(500);
  assertEquals([wrong.value, logins.failed, warnings.length], [WRONG_KEY, 2, 1]);
  const rejection = outcomeOf(logins.rejectSignature("10.0.0.1:1"));
  await clock.advance(999);
  assertEquals([rejection, logins.failed], [{}, 2]);
  await clock.advance(1);
  assertEquals(logins.failed, 3);

  // A node whose users may be stale does not report a key as invalid.
  Object.assign(shard, { leading: false, leader: 0 });
  const unsure = find("FMQA");
  await clock.advance(1_000);
  assertEquals((unsure.value as Denial).name, "noLeader");
});

Deno.test("a node whose users may be stale returns a retryable error for unknown tokens", async () => {
  const { clock, logins, shards, addUser } = node();
  addUser("ann", "a");
  Object.assign(shards[0]!, { leading: false, leader: 0 });
  const denial = outcomeOf(logins.denial(hashToken("b"), "10.0.0.1:1"));
  await clock.advance(1_000);
  assertEquals([denial.value?.name, logins.failed], ["noLeader", 0]);
});

Deno.test("a node that needs users accepts no client until it has loaded them", async () => {
  const { clock, logins, shards, addUser } = node();
  logins.needsUsers = true;
  const accepted = () => [undefined, hashToken("a")].map((hash) => logins.accepts(hash));
  const shard = shards.pop()!;
  assertEquals(accepted(), [false, false]);
  shards.push(shard);
  assertEquals(accepted(), [false, false]);
  const key = outcomeOf(logins.findKey(undefined, "10.0.0.1:1"));
  const login = outcomeOf(logins.authenticate("guest", "guest", "10.0.0.1:1"));
  await clock.advance(1_000);
  assertEquals([key.value, (login.value as Denial).name], [NO_KEY, "loginFailed"]);
  addUser("ann", "a");
  assertEquals(accepted(), [false, true]);
});

Deno.test("whoAmI returns the client's user and permissions", () => {
  const { logins, addUser } = node();
  assertEquals(logins.whoAmI(undefined), { kind: "whoAmIReply", allow: ["admin"], isOpen: true });
  addUser("ann", "a");
  const ann = { kind: "whoAmIReply", user: "ann", allow: ["admin"], isOpen: false } as const;
  assertEquals(logins.whoAmI(hashToken("a")), ann);
  assertEquals(logins.whoAmI(hashToken("b")), { kind: "whoAmIReply", allow: [], isOpen: false });
});
