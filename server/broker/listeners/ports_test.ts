import { assertEquals, assertMatch } from "@std/assert";
import type { AcceptedStream, Clock } from "../../../lib/runtime/runtime.ts";
import { silentLogger } from "../common/logger.ts";
import { testLedger } from "./_testing.ts";
import type { PortConnection } from "./port.ts";
import { Ports } from "./ports.ts";

type Made = PortConnection & { isClosed: boolean };

/** Ports whose connections are made by the test, and stay open until they are evicted. */
function rig(descriptors: number) {
  const time = { nowMs: 0 };
  const clock: Clock = {
    now: () => 0,
    monotonic: () => time.nowMs,
    setTimeout(callback, ms) {
      time.nowMs += ms;
      queueMicrotask(callback);
      return 0;
    },
    clearTimeout() {},
  };
  const ports = new Ports({
    nodeId: 1,
    clock,
    log: silentLogger,
    ledger: testLedger(),
    descriptors: () => descriptors,
  });
  function open(name: string) {
    let next = Promise.withResolvers<AcceptedStream | null>();
    let accepted = (_: PortConnection) => {};
    const accept = () => next.promise.finally(() => next = Promise.withResolvers());
    ports.open(
      name,
      { address: { hostname: "here", port: 1 }, accept, close() {} },
      (connection) => {
        accepted(connection);
        return new Promise(() => {});
      },
    );
    return async (host: string): Promise<Made> => {
      const close = () => made.isClosed = true;
      next.resolve({ remoteAddress: `${host}:1`, close } as unknown as AcceptedStream);
      const made: Made = Object.assign(
        await new Promise<PortConnection>((resolve) => accepted = resolve),
        { isClosed: false },
      );
      return made;
    };
  }
  return { ports, time, open };
}

async function fill(connect: (host: string) => Promise<Made>, user: string): Promise<Made[]> {
  const all = [];
  for (;;) {
    const connection = await connect("a");
    if (connection.logIn(user) !== undefined) return all;
    all.push(connection);
  }
}

Deno.test("a flood of anonymous connections evicts only its own host's", async () => {
  const { open, time } = rig(8);
  const connect = open("client");
  const slow = await connect("good");
  const flood = [];
  for (let i = 0; i < 50; i++) flood.push(await connect("bad"));
  assertEquals([slow.isClosed, flood.filter(({ isClosed }) => !isClosed).length], [false, 7]);
  assertEquals(slow.logIn("ann"), undefined);
  assertEquals(time.nowMs, 700, "each batch of seven had its grace period");
});

Deno.test("a user with all connections loses some to another user, down to an equal share", async () => {
  const connect = rig(16).open("client");
  const greedy = await fill(connect, "greedy");
  assertEquals(greedy.length, 12);
  assertEquals((await fill(connect, "ann")).length, 6);
  assertEquals(greedy.filter(({ isClosed }) => isClosed).length, 6);
  assertMatch((await connect("a")).logIn("greedy")!, /limit of 12 client connections/);
});

Deno.test("at the limit, a user's idle connection is evicted for a new one", async () => {
  const { open, time } = rig(16);
  const connect = open("client");
  const all = await fill(connect, "ann");
  all[3]!.waitingSinceMs = 0;
  time.nowMs = 2_000;
  assertEquals((await connect("a")).logIn("ann"), undefined);
  assertEquals(all.flatMap(({ isClosed }, i) => isClosed ? [i] : []), [3]);
});

for (const first of ["http", "client"] as const) {
  Deno.test(`ports stay within the descriptors, and the ${first} port leaves some to the other`, async () => {
    const { open, ports } = rig(200);
    const connect = { client: open("client"), http: open("http") };
    for (const name of [first, first === "http" ? "client" : "http"] as const) {
      await fill(connect[name], "ann");
      for (let i = 0; i < 200; i++) await connect[name]("b");
    }
    const counts = ports.measure().map(({ anonymous, loggedIn }) => anonymous + loggedIn);
    assertEquals(counts, first === "http" ? [100, 100] : [168, 32]);
  });
}
