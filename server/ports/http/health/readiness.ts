/**
 * Readiness and liveness checks.
 *
 * @module
 */

import { denoClock } from "../../../../lib/runtime/platforms/deno_client_runtime.ts";
import { withTimeout } from "../../../../lib/runtime/waiting.ts";
import type { RunningNode } from "../../../broker/mod.ts";
import type { NodeStatus } from "../../../../lib/wire/mod.ts";

/** The result of one check. */
export interface Check {
  /** Whether the check passed; absent for informational entries. */
  readonly isWell?: boolean;
  /** A description of the check and its result. */
  readonly text: string;
}

/** A disk that completes no write for this many milliseconds is considered failed. */
const STALLED_MS = 30_000;

/** The timeout for a thread to respond, in milliseconds. Probes do not wait much longer. */
const THREAD_TIMEOUT_MS = 5_000;

/** Whether no check failed. */
export function allChecksPass(checks: readonly Check[]): boolean {
  return checks.every(({ isWell }) => isWell !== false);
}

/** Checks that the node is an active member of every shard. */
export function readiness(status: NodeStatus): Check[] {
  const { nodeId, waitsFor, shards, peers, takesPart } = status;
  if (waitsFor !== undefined) {
    const text = waitsFor.length === 0
      ? "the node is opening its data directory"
      : `bootstrap needs all initial members: waiting for node ${waitsFor.join(", ")}`;
    return [{ isWell: false, text }];
  }
  const isReachable = (id: number) =>
    peers.find((peer) => peer.nodeId === id)?.isConnected !== false;
  const checks = shards.map(({ id, role, leader, failedEntry, isHalted }): Check => {
    const shard = `shard ${id}`;
    // All nodes halt alike, and a load balancer would then cut off the other shards too.
    if (isHalted) return { text: `${shard} is halted` };
    if (failedEntry !== undefined) return { text: `${shard} is halted on this node` };
    if (leader === 0) return { isWell: false, text: `${shard} has no leader` };
    const led = leader === nodeId
      ? `${shard} is led by this node`
      : `${shard} is led by node ${leader}`;
    if (!isReachable(leader)) return { isWell: false, text: `${led}, which is unreachable` };
    if (role !== "learner") return { isWell: true, text: led };
    return { isWell: false, text: `${led}, and this node is still catching up as a learner` };
  });
  if (!takesPart && checks.every(({ isWell }) => isWell)) {
    checks.push({ isWell: false, text: "the node is still catching up" });
  }
  // A disconnected peer does not fail readiness, but is listed for diagnosis.
  const lost = peers.filter(({ isConnected }) => !isConnected).map((peer) => ({
    text: peer.obstacle ?? `node ${peer.nodeId} is unreachable`,
  }));
  return [...checks, ...lost];
}

/** Checks that all threads respond and that disk writes complete. */
export async function liveness(node: RunningNode): Promise<Check[]> {
  const threads = await withTimeout(node.measure({}), denoClock, THREAD_TIMEOUT_MS, null);
  if (threads === null) return [{ isWell: false, text: "a thread of the node is unresponsive" }];
  const shards = threads.flatMap(({ shards }) => shards);
  const stalledMs = Math.max(0, ...shards.map(({ writes }) => writes.stalledMs));
  // A stall on a full disk passes the check: the writes are waiting for free space, and a restart
  // would not help.
  const isStalled = stalledMs > STALLED_MS && !node.status().isDiskLow;
  return [
    { isWell: true, text: "the node is responsive" },
    isStalled
      ? {
        isWell: false,
        text: `the disk has not completed a write for ${Math.round(stalledMs / 1_000)} s`,
      }
      : { isWell: true, text: "disk writes are not stalled" },
  ];
}
