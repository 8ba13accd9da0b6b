/**
 * Measures a directory while a node creates, renames and removes files in it.
 *
 * @module
 */

import { ballastName } from "../storage/files/ballast.ts";

/**
 * The total size of the files under a path, each rounded up to whole blocks. It omits the ballast,
 * which holds no data and appears some time after a start.
 */
export function diskBytes(path: string, blockBytes = 1): number {
  try {
    const { isDirectory, size } = Deno.statSync(path);
    if (!isDirectory) return Math.ceil(size / blockBytes) * blockBytes;
    return Array.from(Deno.readDirSync(path))
      .filter(({ name }) => name !== ballastName)
      .reduce((sum, { name }) => sum + diskBytes(`${path}/${name}`, blockBytes), 0);
  } catch (error) {
    // It has been removed since its directory was listed.
    if (error instanceof Deno.errors.NotFound) return 0;
    throw error;
  }
}
