/**
 * Path helpers that avoid `node:fs` and `node:path`. Loading those takes Deno up to 20 ms and 8 MB,
 * which every command would pay.
 *
 * @module
 */

import { dirname as posixDirname } from "npm:deno-std@1.4.0/path/posix/dirname.js";
import { resolve as posixResolve } from "npm:deno-std@1.4.0/path/posix/resolve.js";
import { dirname as windowsDirname } from "npm:deno-std@1.4.0/path/windows/dirname.js";
import { resolve as windowsResolve } from "npm:deno-std@1.4.0/path/windows/resolve.js";

const isWindows = Deno.build.os === "windows";

export const dirname: (path: string) => string = isWindows ? windowsDirname : posixDirname;

/** Resolves path segments to an absolute path, starting from the working directory. */
export const resolve: (...paths: string[]) => string = isWindows ? windowsResolve : posixResolve;

/** Whether the path exists and this user can stat it. */
export function exists(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch {
    return false;
  }
}
