/**
 * Compares the replicas of every shard. All nodes hash their state at the same log index.
 *
 * The client asks each node for its hash at a marker that is not in the log yet. Once all nodes are
 * waiting, it appends the marker. The result therefore does not depend on how far behind or how
 * busy a node is.
 *
 * @module
 */

import type { NodeInfo } from "../../lib/wire/mod.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { withTimeout } from "../../lib/runtime/waiting.ts";
import type { Connection } from "../cluster/connection.ts";
import type { ClientCore } from "../cluster/core.ts";
import { checkOptions, type WaitOptions } from "../common/options.ts";
import { parseServer } from "../cluster/servers.ts";

/** The state hash of one replica of a shard. */
export interface ReplicaHash {
  /** The node id. */
  readonly nodeId: number;
  /** The node's client address, or `null` if unknown. */
  readonly address: string | null;
  /** The state hash, or `undefined` if the node did not report it. */
  readonly hash: string | undefined;
  /** The log index at which the state was hashed. */
  readonly index: number | undefined;
  /** Why the hash is missing. */
  readonly problem: string | undefined;
}

/** The hashes of a shard's replicas at the same log index. */
export interface ShardComparison {
  /** The shard number. */
  readonly shard: number;
  /** One item per node. */
  readonly replicas: readonly ReplicaHash[];
}

/** Markers are random numbers up to this value, so that concurrent comparisons do not collide. */
const markMax = 2 ** 52;

type HashResult = Pick<ReplicaHash, "hash" | "index" | "problem">;

/**
 * Compares the replicas of every shard. Throws a `RequestTimeoutError` if a shard has no leader.
 */
export async function compareReplicas(
  core: ClientCore,
  options: WaitOptions,
): Promise<ShardComparison[]> {
  checkOptions("compare replicas", options);
  const timeoutMs = options.timeoutMs ?? core.settings.requestTimeoutMs;
  await core.cluster.acquireAny(options.signal);
  const { nodes, shards } = await core.cluster.metadata();
  const mark = Math.floor(core.runtime.random() * markMax);
  const shardIds = shards.map(({ id }) => id);
  const results = await Promise.all(
    nodes.map((node) => requestHashes(core, node, shardIds, mark, timeoutMs)),
  );
  for (const id of shardIds) {
    await core.shards.request(`mark shard ${id}`, { kind: "markState", mark }, options, id);
  }
  return await Promise.all(shardIds.map(async (shard) => ({
    shard,
    replicas: await Promise.all(nodes.map(async ({ id, address }, i) => ({
      nodeId: id,
      address,
      ...await awaitResult(core, timeoutMs, results[i]!.get(shard)!),
    }))),
  })));
}

/** Requests the hashes of all of a node's shards at the marker. The promises never reject. */
async function requestHashes(
  core: ClientCore,
  { address }: NodeInfo,
  shards: readonly number[],
  mark: number,
  timeoutMs: number,
): Promise<Map<number, Promise<HashResult>>> {
  let results = new Map<number, Promise<HashResult>>();
  const ready = (async (): Promise<HashResult> => {
    if (address === null) return noHash("its address is unknown");
    const connection = await core.cluster.connectTo(parseServer(address));
    results = new Map(shards.map((shard) => [shard, hashOf(connection, shard, mark)]));
    // A node handles requests in order, so this response proves that it is waiting for the marker.
    await connection.request({ kind: "ping" }, 0);
    return noHash("");
  })();
  const { problem } = await awaitResult(core, timeoutMs, ready.catch(noHashFor));
  if (problem === "") return results;
  return new Map(shards.map((shard) => [shard, Promise.resolve(noHash(problem!))]));
}

async function hashOf(connection: Connection, shard: number, mark: number): Promise<HashResult> {
  try {
    const { hash, index } = await connection.request({ kind: "stateHash", mark }, shard);
    return { hash, index, problem: undefined };
  } catch (error) {
    return noHashFor(error);
  }
}

/** Waits up to `ms` for a response. */
function awaitResult(
  { runtime }: ClientCore,
  ms: number,
  result: Promise<HashResult>,
): Promise<HashResult> {
  return withTimeout(result, runtime.clock, ms, noHash("it is not responding"));
}

function noHash(problem: string): HashResult {
  return { hash: undefined, index: undefined, problem };
}

function noHashFor(error: unknown): HashResult {
  return noHash(messageOf(error));
}
