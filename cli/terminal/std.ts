/**
 * Generated from the import map in `deno.json` by `packaging/std_imports.ts`. Do not edit.
 *
 * @module
 */

export { concat } from "npm:deno-std@1.6.0/bytes/concat.js";
export { parseArgs } from "npm:deno-std@1.6.0/cli/parse-args.js";
export { dirname as posixDirname } from "npm:deno-std@1.6.0/path/posix/dirname.js";
export { resolve as posixResolve } from "npm:deno-std@1.6.0/path/posix/resolve.js";
export { dirname as windowsDirname } from "npm:deno-std@1.6.0/path/windows/dirname.js";
export { resolve as windowsResolve } from "npm:deno-std@1.6.0/path/windows/resolve.js";
export { TextLineStream } from "npm:deno-std@1.6.0/streams/text-line-stream.js";
