/**
 * Gives a copied data directory the identity of a fork (`cluster_identity.ts` in
 * `server/broker/cluster/`).
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { DataDirectory, readMeta } from "../../../storage/mod.ts";
import { forkIdOf } from "../cluster/cluster_identity.ts";
import { RecoveryError } from "./survivor.ts";

/** The new identity of one directory. */
export interface Fork {
  readonly directory: string;
  readonly node: NodeId;
  readonly clusterId: string;
  /** The node IDs of all members. */
  readonly members: readonly NodeId[];
}

/**
 * Computes the new identity, and changes nothing.
 *
 * @throws {RecoveryError} If the directory has no member list.
 */
export function planFork(files: NodeRuntime["files"], directory: string, name: string): Fork {
  const meta = files.exists(directory) ? readMeta(files, directory) : undefined;
  if (meta?.members === undefined) {
    throw new RecoveryError(
      `Cannot fork ${directory}: it has no member list. If it is the data directory of a node, ` +
        "run that node with this version first",
    );
  }
  const { uid, nodes } = meta.members;
  const members = nodes.map(({ id }) => id);
  return { directory, node: meta.nodeId, clusterId: forkIdOf(uid, name), members };
}

/**
 * Writes the new identity. Idempotent.
 *
 * @throws {DataDirectoryLockedError} If the node is running.
 */
export async function forkNode(
  { files, random, processId: pid }: Pick<NodeRuntime, "files" | "random" | "processId">,
  { directory: path, node: nodeId, clusterId }: Fork,
): Promise<void> {
  using directory = await DataDirectory.open(files, path, { nodeId, pid, random });
  await directory.setCluster(clusterId, directory.meta.firstShards!);
  await directory.setOrigin({ isCopy: false });
}
