import { assertEquals, assertMatch } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { ShardMachine } from "../../queue/mod.ts";
import type { ClientRequest, RequestOf } from "../../../lib/wire/mod.ts";
import type { AdminRequest } from "../common/config.ts";
import { Admins } from "./admins.ts";
import { silentLogger } from "../common/logger.ts";

const DAY_MS = 24 * 60 * 60 * 1_000;
const hash = (digit: string) => digit.repeat(64);

/** A node that has the users of one shard. */
function node(settings: { readonly adminTokenHash?: string } = {}) {
  const clock = new ManualClock();
  const machine = new ShardMachine({ shard: 0 });
  const log: string[] = [];
  const record = (message: string) => void log.push(message);
  let index = 0;
  const apply = (command: Parameters<ShardMachine["apply"]>[1]) =>
    machine.apply({ index: ++index, term: 1, timestampMs: clock.monotonic() }, command);
  apply({ kind: "raiseLevel", level: 1 });
  const here = {
    isCurrent: true,
    needsUsers: false,
    leaderHasUsers: false,
    isBroken: false,
    request: undefined as string | undefined,
    failures: 0,
  };
  const userChanges: RequestOf<"setUser">[] = [];
  const admins = new Admins({
    ...settings,
    nodeId: 2,
    adminRequest(): AdminRequest | undefined {
      if (here.isBroken) throw new Error("Permission denied");
      if (here.request === undefined) return undefined;
      const done = () => Promise.resolve(void (here.request = undefined));
      return { tokenHash: here.request, done };
    },
    userShard: () => ({ machine }),
    logins: here,
    end: ({ message }) => record(`end: ${message}`),
    client: {
      hasNoUsers: () => Promise.resolve(!here.leaderHasUsers),
      setUser(request) {
        userChanges.push(request);
        if (here.failures-- > 0) return Promise.reject(new Error("There is no leader"));
        const reply = apply(request);
        return reply.kind === "user" ? Promise.resolve() : Promise.reject(new Error(reply.kind));
      },
    },
    clusterClock: { now: () => clock.monotonic() },
    clock,
    log: { ...silentLogger, info: record, warn: record },
  });
  const set = (name: string, change: Partial<Extract<ClientRequest, { kind: "setUser" }>>) =>
    apply({ kind: "setUser", name, create: false, ...change }).kind;
  const make = (name: string, allow: string[], token: string, endsAtMs?: number) =>
    set(name, {
      create: true,
      allow,
      addToken: { hash: token, createdAtMs: 0, ...(endsAtMs && { endsAtMs }) },
    });
  const check = async () => {
    admins.check();
    await clock.advance(0);
  };
  return { clock, machine, log, here, asked: userChanges, set, make, check };
}

Deno.test("a token left on the machine is added to an admin, exactly once", async () => {
  const { machine, log, here, make, check } = node();
  make("ann", ["admin"], hash("a"));
  make("bob", ["publish"], hash("b"));
  here.request = hash("c");
  await check();
  assertEquals(here.request, undefined);
  assertEquals(machine.access.login(hash("c"), 0), "ann");
  assertEquals(machine.access.find("ann")!.tokens.at(-1)!.label, "secure admin on node 2");
  assertEquals(log, ["Added an admin token that was created on this machine", "audit"]);

  make("admin", ["admin"], hash("d"));
  here.request = hash("e");
  await check();
  assertEquals(machine.access.login(hash("e"), 0), "admin");
});

Deno.test("admin recovery works after the last admin token has expired", async () => {
  const { clock, machine, here, make, check } = node();
  make("ann", ["admin"], hash("a"), 1_000);
  await clock.advance(1_000);
  here.request = hash("c");
  await check();
  assertEquals(machine.access.login(hash("c"), clock.monotonic()), "ann");
});

Deno.test("a request waits until the users are known, and is retried until it succeeds", async () => {
  const { machine, here, asked: userChanges, make, check } = node();
  make("ann", ["admin"], hash("a"));
  here.request = hash("c");
  here.isCurrent = false;
  await check();
  assertEquals(userChanges, []);
  here.isCurrent = true;
  here.failures = 1;
  await check();
  assertEquals([here.request, machine.access.login(hash("c"), 0)], [hash("c"), undefined]);
  await check();
  assertEquals([here.request, machine.access.login(hash("c"), 0)], [undefined, "ann"]);

  // The node stopped before it could mark the request as done. The change is not proposed again.
  here.request = hash("c");
  await check();
  assertEquals([here.request, userChanges.length], [undefined, 2]);
});

Deno.test("an unreadable request does not stop the node, and is logged once per minute", async () => {
  const { clock, log, here, make, check } = node();
  make("ann", ["admin"], hash("a"));
  here.isBroken = true;
  for (let i = 0; i < 60; i++) {
    await check();
    await clock.advance(2_000);
  }
  assertEquals(log.length, 2);
});

Deno.test("at the token limit, an expired token is removed, or else the oldest", async () => {
  const { clock, machine, here, set, make, check } = node();
  make("ann", ["admin"], hash("0"));
  for (let i = 1; i < 16; i++) {
    const ends = i === 7 ? { endsAtMs: 1_000 } : {};
    set("ann", { addToken: { hash: hash(i.toString(16)), createdAtMs: 0, ...ends } });
  }
  await clock.advance(1_000);
  for (const request of ["1a", "1b"]) {
    here.request = request.repeat(32);
    await check();
  }
  const left = machine.access.find("ann")!.tokens.map(({ hash }) => hash.slice(0, 2));
  assertEquals(left.join(), "11,22,33,44,55,66,88,99,aa,bb,cc,dd,ee,ff,1a,1b");
});

Deno.test("an open cluster stays open, and a pending first admin is created first", async () => {
  const open = node();
  open.here.request = hash("c");
  await open.check();
  assertEquals([open.here.request, open.asked, open.machine.access.isOpen], [undefined, [], true]);
  assertMatch(open.log[0]!, /no use/);

  const young = node({ adminTokenHash: hash("a") });
  young.here.request = hash("c");
  await young.check();
  assertEquals([young.here.request, young.asked], [hash("c"), []]);
});

Deno.test("a warning is logged daily before and after the last admin token expires", async () => {
  const { clock, log, set, make, check } = node();
  make("ann", ["admin"], hash("a"), 20 * DAY_MS);
  make("bob", ["publish"], hash("b"));
  for (let day = 0; day < 22; day++) {
    await check();
    await check();
    await clock.advance(DAY_MS);
  }
  const soon =
    log.filter((line) => /^The last admin token expires soon.*flowmq token add/.test(line)).length;
  const over = log.filter((line) => /^No admin has .*flowmq secure admin/.test(line)).length;
  assertEquals([soon, over, log.length], [14, 2, 16]);
  set("ann", { addToken: { hash: hash("c"), createdAtMs: 0 } });
  await clock.advance(DAY_MS);
  await check();
  assertEquals(log.length, 16);
});

Deno.test("a node started with an invalid admin token logs that once", async () => {
  const { log, make, check } = node({ adminTokenHash: hash("a") });
  make("ann", ["admin"], hash("b"));
  await check();
  await check();
  assertEquals(log.length, 1);
  assertMatch(log[0]!, /only applies to a new cluster.*flowmq secure admin/);

  const usual = node({ adminTokenHash: hash("a") });
  usual.make("admin", ["admin"], hash("a"));
  await usual.check();
  assertEquals(usual.log, []);
});

Deno.test("a node that needs users stops only once the leader confirms that there are none", async () => {
  const { log, here, check } = node();
  Object.assign(here, { needsUsers: true, leaderHasUsers: true });
  await check();
  assertEquals(log.length, 0);
  here.leaderHasUsers = false;
  await check();
  assertMatch(log.join(), /^end: .*no users.*--admin-token-file.*--insecure/);
});
