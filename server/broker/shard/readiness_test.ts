import { assertEquals } from "@std/assert";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { type StartedNode, whenServing } from "./readiness.ts";

/** A shard controlled by the test, with a clock that skips every wait. */
function nodeWith(hasPeers: boolean) {
  let nowMs = 0;
  const shard = {
    leading: false,
    isServing: true,
    hasBegunTerm: false,
    leader: 0,
    appliedIndex: 0,
    commitIndex: 0,
  };
  const status = () => ({ appliedIndex: shard.appliedIndex, commitIndex: shard.commitIndex });
  const steps: ((atMs: number) => void)[] = [];
  const clock = {
    monotonic: () => nowMs,
    setTimeout: (work: () => void, ms: number) => {
      nowMs += ms;
      for (const step of steps) step(nowMs);
      queueMicrotask(work);
    },
  } as unknown as Clock;
  const shards = [Object.assign(shard, { status })] as unknown as StartedNode["shards"];
  const wait = async () => {
    await whenServing({ clock, shards, hasPeers, isStopping: () => nowMs > 60_000 });
    return nowMs;
  };
  return { shard, steps, wait };
}

Deno.test("a single node is ready when it has applied its log, however long that takes", async () => {
  const { shard, steps, wait } = nodeWith(false);
  Object.assign(shard, { leading: true, leader: 1 });
  steps.push((atMs) => shard.hasBegunTerm = atMs >= 30_000);
  assertEquals(await wait(), 30_000);
});

Deno.test("a follower is ready when it knows the leader and has caught up", async () => {
  const { shard, steps, wait } = nodeWith(true);
  steps.push((atMs) => {
    if (atMs >= 500) Object.assign(shard, { leader: 2, commitIndex: 1_000_000 });
    if (atMs >= 500) shard.appliedIndex = atMs * 200;
  });
  assertEquals(await wait(), 4_980);
});

Deno.test("a node without reachable peers reports ready after two seconds", async () => {
  assertEquals(await nodeWith(true).wait(), 2_000);
});

Deno.test("a stopping node does not wait", async () => {
  assertEquals(await nodeWith(false).wait(), 60_010);
});
