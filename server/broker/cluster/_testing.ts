/**
 * Test helpers: stubs of a shard and its host, with only the members that a test provides.
 *
 * @module
 */

import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { Tenants } from "../../queue/policies/tenants.ts";
import { silentLogger } from "../common/logger.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ClusterClient } from "./internal_client.ts";
import { Members } from "./members.ts";
import type { ShardHost } from "./shard_host.ts";

export function runningShard(
  parts: { readonly [Part in keyof RunningShard]?: unknown },
): RunningShard {
  return parts as unknown as RunningShard;
}

/** The members of a cluster, as seen by the first node. */
export function membersOf(nodeId: number, ...others: number[]): Members {
  const nodes = [nodeId, ...others].map((id) => {
    return { id, peerAddress: { hostname: `node-${id}`, port: 7402 } };
  });
  return new Members(nodeId, nodes);
}

/** A host stub for node 1, unless overridden. */
export function shardHost(
  parts: { readonly [Part in keyof ShardHost]?: unknown },
  client: Partial<ClusterClient> = {},
): ShardHost {
  const usual = {
    nodeId: 1,
    members: membersOf(1),
    clock: new ManualClock(),
    random: () => 0.999,
    log: silentLogger,
    memory: { tenants: new Tenants([]) },
  };
  return { ...usual, client, ...parts } as unknown as ShardHost;
}
