/**
 * Generates `cli/terminal/std.ts` from the import map in `deno.json`, the one place that
 * selects the source of Deno's standard library:
 *
 * ```text
 * deno run -A packaging/std_imports.ts          # after an edit of the import map
 * deno run -A packaging/std_imports.ts --jsr    # first point the import map to JSR
 * ```
 *
 * The program cannot use the import map itself, because Deno ignores `deno.json` when it runs
 * `main.ts` from a URL or installs it.
 *
 * @module
 */

import { repositoryRoot } from "../tests/paths.ts";
import { toolFlags } from "../tests/tool_flags.ts";

/** The generated file, relative to the checkout. */
export const STD_IMPORTS_PATH = "cli/terminal/std.ts";

/**
 * The program's imports, by their keys in the import map. Single modules load faster than packages.
 */
const PROGRAM_IMPORTS: Readonly<Record<string, string>> = {
  "@std/bytes/concat": "concat",
  "@std/cli/parse-args": "parseArgs",
  "@std/path/posix/dirname": "dirname as posixDirname",
  "@std/path/posix/resolve": "resolve as posixResolve",
  "@std/path/windows/dirname": "dirname as windowsDirname",
  "@std/path/windows/resolve": "resolve as windowsResolve",
  "@std/streams/text-line-stream": "TextLineStream",
};

/** Returns the generated file for the text of `deno.json`. */
export function generateStdImports(config: string): string {
  const { imports }: { imports: Record<string, string> } = JSON.parse(config);
  const lines = Object.entries(PROGRAM_IMPORTS).map(([key, name]) => {
    if (imports[key] === undefined) {
      throw new Error(`The program imports "${key}". Add it to "imports" in deno.json.`);
    }
    return `export { ${name} } from "${imports[key]}";\n`;
  });
  return `/**
 * Generated from the import map in \`deno.json\` by \`packaging/std_imports.ts\`. Do not edit.
 *
 * @module
 */

${lines.join("")}`;
}

/** Returns the text of `deno.json` with every entry of the standard library pointing to JSR. */
export function switchToJsr(config: string): string {
  return config.replaceAll(
    /("(?:jsr:)?(@std\/[\w-]+)(?:@1)?(\/[^"]+)?": )"[^"]+"/g,
    '$1"jsr:$2@1$3"',
  );
}

function readUseJsr(args: readonly string[]): boolean {
  const unknown = args.find((word) => word !== "--jsr");
  if (unknown === undefined) return args.length > 0;
  throw new TypeError(`Unknown argument ${unknown}. Usage: std_imports.ts [--jsr]`);
}

if (import.meta.main) {
  const path = `${repositoryRoot}deno.json`;
  if (toolFlags(readUseJsr)) Deno.writeTextFileSync(path, switchToJsr(Deno.readTextFileSync(path)));
  const generated = generateStdImports(Deno.readTextFileSync(path));
  Deno.writeTextFileSync(repositoryRoot + STD_IMPORTS_PATH, generated);
}
