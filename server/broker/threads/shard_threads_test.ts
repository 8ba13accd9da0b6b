import { assertEquals, assertRejects } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import type { PeerState } from "../../../lib/wire/mod.ts";
import type { NodeConfig } from "../common/config.ts";
import { membersOf } from "../cluster/_testing.ts";
import { silentLogger } from "../common/logger.ts";
import { ShardThreads, type ThreadsHost } from "./shard_threads.ts";
import type { MessageToShards } from "./thread_messages.ts";

const members = membersOf(1);

const order = {
  meta: {} as never,
  cluster: {} as never,
  isInitialMember: true,
  sharing: 2,
  firstShards: 1,
};

/** A node that has only thread 0 so far. Records the messages to the next thread. */
function threadsToCome() {
  const clock = new ManualClock();
  const posted: MessageToShards[] = [];
  const port = {
    post: (message: unknown) => posted.push(message as MessageToShards),
    listen() {},
    close() {},
  };
  const runtime = { clock, startThread: () => port } as unknown as NodeRuntime;
  const config = { threads: 2 } as unknown as NodeConfig;
  const threads = new ShardThreads(config, runtime, 1, { members } as unknown as ThreadsHost);
  return { clock, said: posted, threads };
}

Deno.test("a thread that starts late gets the peer states", () => {
  const { said: posted, threads } = threadsToCome();
  const nodeState = { isDiskLow: true, level: 1 } as PeerState;
  for (const node of [2, 3]) {
    threads.onPeerEvent("connected", node);
    threads.onNodeState(node, nodeState);
  }
  threads.onPeerEvent("sendingLost", 3);
  threads.onPeerEvent("receivingLost", 3);
  assertEquals(posted, [], "There is no shard for another thread");
  void threads.open([1], order);
  assertEquals(posted.slice(0, 2), [
    { kind: "peer", event: "connected", node: 2 },
    { kind: "nodeState", node: 2, nodeState },
  ]);
  assertEquals(posted.slice(2).map(({ kind }) => kind), ["open"]);
});

Deno.test("a thread that starts after a clock change gets correct peer clock offsets", () => {
  const { clock, said: posted, threads } = threadsToCome();
  threads.onClockOffsets(2, { clockMs: 5, calendarMs: 7 });
  const setByMs = 3_600_000;
  const now = clock.now();
  clock.now = () => now + setByMs;
  void threads.open([1], order);
  const difference = { clockMs: 5 - setByMs, calendarMs: 7 - setByMs };
  assertEquals(posted[0], { kind: "clock", node: 2, difference });
});

Deno.test("opening fails if a disk write that the threads wait for fails", async () => {
  let deliver: (message: unknown) => void;
  const port = {
    post: (message: unknown) => {
      if ((message as MessageToShards).kind === "close") deliver({ kind: "closed" });
    },
    listen: (received: (message: unknown) => void) => deliver = received,
    close() {},
  };
  const runtime = { clock: new ManualClock(), startThread: () => port } as unknown as NodeRuntime;
  const setNewestReplica = () => Promise.reject(new Error("the disk fails"));
  const host = { members, setNewestReplica } as unknown as ThreadsHost;
  const threads = new ShardThreads({ threads: 2 } as unknown as NodeConfig, runtime, 2, host);
  const opening = threads.open([1], order);
  deliver!({ kind: "newestReplica", replica: 7 });
  await assertRejects(() => opening, Error, "the disk fails");
  await threads.close(true);
});

Deno.test("a failed thread may keep writing until it reports closed or exits", async () => {
  for (const isAlive of [true, false]) {
    const calls: string[] = [];
    let deliver: (message: unknown) => void;
    let end: (error: Error) => void;
    const port = {
      post: (message: unknown) => calls.push((message as MessageToShards).kind),
      listen(received: typeof deliver, failed: typeof end) {
        deliver = received;
        end = failed;
      },
      close: () => calls.push("terminated"),
    };
    const runtime = { clock: new ManualClock(), startThread: () => port } as unknown as NodeRuntime;
    const log = { ...silentLogger, error: (message: string) => calls.push(message) };
    const fail = (error: Error) => calls.push(error.message);
    const host = { members, log, fail } as unknown as ThreadsHost;
    const threads = new ShardThreads({ threads: 2 } as unknown as NodeConfig, runtime, 2, host);
    const opening = threads.open([1], order);
    deliver!({ kind: "opened", replicas: new Map() });
    await opening;
    deliver!({ kind: "failed", name: "Error", message: "the disk fails", remedy: "discard" });
    const closing = threads.close(true).then(() => calls.push("closed"));
    await new Promise((resolve) => setTimeout(resolve));
    assertEquals(calls, ["open", "the disk fails", "close"]);
    if (isAlive) deliver!({ kind: "closed" });
    else end!(new Error("a bug"));
    await closing;
    const expectedLog = isAlive
      ? []
      : ["A thread crashed with an unexpected error (a bug)", "a bug"];
    assertEquals(calls.slice(3), [...expectedLog, "terminated", "closed"]);
  }
});
