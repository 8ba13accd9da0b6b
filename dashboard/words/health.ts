/**
 * How the cluster is, in sentences: what is wrong, what it means, and what to do.
 *
 * @module
 */

import type { Node, WatchedNode, WatchedShards } from "../api/json_forms.ts";
import { bytes, many, span } from "./numbers.ts";

export interface Finding {
  /** `bad`: something does not work. `warn`: it soon may not. */
  readonly mood: "bad" | "warn";
  readonly sentence: string;
}

/** A certificate that ends so soon should have been renewed, in milliseconds. */
const CERTIFICATE_MS = 14 * 86_400_000;

/** Clocks agree better than this, in milliseconds. */
const CLOCK_MS = 1_000;

/**
 * Finds what is wrong.
 *
 * @param details What the nodes have told of themselves; nothing for those who may not know.
 */
export function findings(
  nodes: readonly WatchedNode[],
  shards: WatchedShards,
  details: readonly Node[],
  nowMs: number,
): Finding[] {
  const found: Finding[] = [];
  const { leaderless } = shards;
  if (leaderless.length > 0) {
    const ids = leaderless.join(", ");
    found.push({
      mood: "bad",
      sentence:
        `${leaderless.length === 1 ? `Shard ${ids} has` : `Shards ${ids} have`} no leader: ` +
        "the queues there wait until a majority of the nodes elects one",
    });
  }
  const silent = nodes.filter(isSilent);
  const isEnough = silent.length * 2 < nodes.length;
  for (const { id, address } of silent) {
    found.push({
      mood: isEnough ? "warn" : "bad",
      sentence: `Node ${id} (${address ?? "address unknown"}) does not answer: ` +
        (isEnough ? "the others go on, and nothing is lost" : "too few are left, start it again"),
    });
  }
  for (const { id, state, isDiskLow, diskFreeBytes } of nodes) {
    if (state === "cut off") {
      found.push({
        mood: "warn",
        sentence: `Node ${id} answers, but the other nodes do not reach it`,
      });
    }
    if (state === "catching up") {
      found.push({ mood: "warn", sentence: `Node ${id} is catching up with the others` });
    }
    if (isDiskLow === true) {
      found.push({
        mood: "bad",
        sentence: `The disk of node ${id} is nearly full (${bytes(diskFreeBytes ?? 0)} free): ` +
          "it takes no new messages until there is room",
      });
    }
  }
  for (const { nodeId, clockAheadMs = 0, certificateEndsAt } of details) {
    if (Math.abs(clockAheadMs) > CLOCK_MS) {
      found.push({
        mood: "warn",
        sentence: `The clock of node ${nodeId} is ${span(Math.abs(clockAheadMs))} ` +
          `${clockAheadMs > 0 ? "ahead of" : "behind"} the others: set it by NTP`,
      });
    }
    const leftMs = Date.parse(certificateEndsAt ?? "") - nowMs;
    if (leftMs < CERTIFICATE_MS) {
      found.push({
        mood: leftMs < 0 ? "bad" : "warn",
        sentence: `The certificate of node ${nodeId} ` +
          (leftMs < 0 ? "has ended: clients refuse it" : `ends in ${span(leftMs)}: renew it`),
      });
    }
  }
  return found;
}

/** Whether a node does not answer. Who may not monitor only learns if it is connected with the one that was asked. */
export function isSilent({ state, connected }: WatchedNode): boolean {
  return state === undefined ? !connected : state === "down" || state === "no answer";
}

/** Says that nothing is wrong. */
export function allIsWell(nodes: readonly WatchedNode[], { count }: WatchedShards): string {
  const leaders = count === 1
    ? "the shard has its leader"
    : `all ${count} shards have their leaders`;
  return nodes.length === 1
    ? "The cluster is well. It has one node, and messages are on one disk: three keep them when one fails"
    : `The cluster is well. ${many(nodes.length, "node")} work together, and ${leaders}`;
}
