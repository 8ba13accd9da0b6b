/**
 * Helpers to inspect the disks of simulated nodes and roll them back.
 *
 * @module
 */

import { joinPath, parentPath, writeAll } from "../../../lib/runtime/file_system.ts";
import { readIntactParts } from "../../../storage/files/failures.ts";
import type { SimulatedNode } from "../cluster.ts";

/** The id of a node's replica of a shard, as stored on its disk. */
export function replicaOf({ disk }: SimulatedNode, shard: number): number | undefined {
  const path = `data/shard-${shard}/configuration`;
  if (!disk.exists(path)) return undefined;
  const [, replica] = /"replica":(\d+)/.exec(new TextDecoder().decode(disk.readFile(path)))!;
  return Number(replica);
}

/** All files below a directory of a disk, by path. A bad sector is copied as zeros. */
export function backUp(
  { disk }: Pick<SimulatedNode, "disk">,
  directory = "data",
): Map<string, Uint8Array> {
  const files = new Map<string, Uint8Array>();
  for (const { name, isDirectory } of disk.list(directory)) {
    const path = joinPath(directory, name);
    if (isDirectory) {
      for (const [inner, bytes] of backUp({ disk }, path)) files.set(inner, bytes);
    } else {
      files.set(path, readIntactParts(disk, path));
    }
  }
  return files;
}

/** Replaces the contents of a node's disk with an older state. */
export function rollBack(node: SimulatedNode, files: ReadonlyMap<string, Uint8Array>): void {
  node.replaceDisk();
  node.isRolledBack = true;
  for (const [path, bytes] of files) {
    node.disk.makeDirectory(parentPath(path));
    const file = node.disk.open(path, { write: true, create: true });
    writeAll(file, bytes, 0);
    file.close();
  }
}
