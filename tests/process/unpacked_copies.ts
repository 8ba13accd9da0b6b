/**
 * `FLOWMQ_COMPILE_COMMAND` may write a shell script that unpacks the program and Deno into a
 * temporary folder, once for each user. That takes 100 MB per build, and outlives the script.
 *
 * @module
 */

import { exists } from "../../cli/terminal/paths.ts";

/** The script's second line, whose folder name has the user's id and a checksum of the build. */
const FOLDER = /^#!.*\nd=(\/.+)\/([\w-]+-)\$EUID(-[0-9a-f]+)\n/;

/** Removes the folders of this build, if it is such a script. It must not be running. */
export function removeUnpackedCopies(executable: string): void {
  if (!exists(executable)) return;
  using file = Deno.openSync(executable);
  const head = new Uint8Array(256);
  file.readSync(head);
  const [, parent, prefix, suffix] = FOLDER.exec(new TextDecoder().decode(head)) ?? [];
  if (parent === undefined) return;
  const pattern = new RegExp(`^${prefix}\\d+${suffix}$`);
  for (const { name } of Deno.readDirSync(parent)) {
    if (!pattern.test(name)) continue;
    try {
      Deno.removeSync(`${parent}/${name}`, { recursive: true });
    } catch (error) {
      // Only root can remove the copy of another user.
      if (!(error instanceof Deno.errors.PermissionDenied)) throw error;
    }
  }
}
