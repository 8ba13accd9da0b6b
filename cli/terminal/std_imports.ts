/**
 * Generated from the import map in `deno.json` by `packaging/std_imports.ts`. Do not edit.
 * `std.ts` exports these names with types.
 *
 * @module
 */

export { concat } from "npm:deno-std@1.4.0/bytes/concat.js";
export { parseArgs } from "npm:deno-std@1.4.0/cli/parse_args.js";
export { dirname as posixDirname } from "npm:deno-std@1.4.0/path/posix/dirname.js";
export { resolve as posixResolve } from "npm:deno-std@1.4.0/path/posix/resolve.js";
export { dirname as windowsDirname } from "npm:deno-std@1.4.0/path/windows/dirname.js";
export { resolve as windowsResolve } from "npm:deno-std@1.4.0/path/windows/resolve.js";
export { DelimiterStream } from "npm:deno-std@1.4.0/streams/delimiter_stream.js";
export { TextLineStream } from "npm:deno-std@1.4.0/streams/text_line_stream.js";
export { parse as parseToml } from "npm:deno-std@1.4.0/toml/parse.js";
