/**
 * Returns a node to its original cluster after a mistaken recovery left it out
 * (`server/broker/node/cluster_split.ts`).
 *
 * Only the meta file changes. If the original cluster has really removed the node, the node gets
 * another removal notice at its next start.
 *
 * @module
 */

import type { FileSystem } from "../../../lib/runtime/file_system.ts";
import { DataDirectory, readMeta } from "../../../storage/mod.ts";
import type { RecoveryRuntime } from "./recover_node.ts";
import { RecoveryError, replayShards } from "./survivor.ts";

/** A data directory that can return to its original cluster. */
export interface ExcludedNode {
  readonly node: number;
  readonly directory: string;
  /**
   * Whether the node refuses to start. If not, an earlier undo or the node itself has kept it in
   * the cluster.
   */
  readonly isStopped: boolean;
  /** How many messages its replicas hold. */
  readonly messages: number;
}

/**
 * Checks that a recovery has left out the node of a data directory. Changes nothing.
 *
 * @throws {RecoveryError} If there is nothing to undo.
 */
export function inspectExcluded(files: FileSystem, directory: string): ExcludedNode {
  const meta = readMeta(files, directory);
  if (meta === undefined || meta.standing !== "removed" && meta.split === undefined) {
    throw new RecoveryError(
      `The node in ${directory} was not excluded by a recovery. --undo applies to the nodes that ` +
        "were named in --lost, not to the recovered node",
    );
  }
  const { nodeId: node } = meta;
  const { shards, members } = replayShards(files, directory);
  if (members?.nodes.every(({ id }) => id !== node)) {
    throw new RecoveryError(
      `Node ${node} was removed by its own cluster, not by a recovery. ` +
        "Add the machine as a new node instead",
    );
  }
  if (shards.length === 0 && meta.standing === "removed") {
    throw new RecoveryError(`${directory} holds no data. Start the node with an empty directory`);
  }
  const isStopped = meta.standing === "removed" || meta.split!.isStopped;
  const messages = shards.reduce((sum, shard) => sum + shard.messages, 0);
  return { node, directory, isStopped, messages };
}

/**
 * Lets the node start again as a member of its original cluster.
 *
 * @throws {DataDirectoryLockedError} If the node is running.
 */
export async function undoRecovery(
  { files, random, processId: pid }: RecoveryRuntime,
  { node: nodeId, directory: path, isStopped }: ExcludedNode,
): Promise<void> {
  if (!isStopped) return;
  const options = { nodeId, pid, random, allowsRemoved: true };
  using directory = await DataDirectory.open(files, path, options);
  await directory.reinstate();
}
