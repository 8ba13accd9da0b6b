/**
 * The parts of Deno's standard library that the program uses, with types. Their source, which the
 * import map in `deno.json` selects, may have none.
 *
 * @module
 */

import * as std from "./std_imports.ts";

export const concat: (chunks: readonly Uint8Array[]) => Uint8Array<ArrayBuffer> = std.concat;

interface ParseArgsOptions {
  readonly string: readonly string[];
  readonly collect: readonly string[];
  /** Called for undeclared flags and for positional arguments. Returning false drops the word. */
  readonly unknown: (word: string, key?: string) => boolean;
}

/** The result type assumes that every flag is listed in both `string` and `collect`. */
export const parseArgs = std.parseArgs as (
  words: readonly string[],
  options: ParseArgsOptions,
) => { _: string[] } & Record<string, string[]>;

export const posixDirname: (path: string) => string = std.posixDirname;
export const posixResolve: (...paths: string[]) => string = std.posixResolve;
export const windowsDirname: (path: string) => string = std.windowsDirname;
export const windowsResolve: (...paths: string[]) => string = std.windowsResolve;

export const DelimiterStream: new (
  delimiter: Uint8Array,
) => TransformStream<Uint8Array, Uint8Array> = std.DelimiterStream;

export const TextLineStream: new () => TransformStream<string, string> = std.TextLineStream;

export const parseToml: (text: string) => Record<string, unknown> = std.parseToml;
