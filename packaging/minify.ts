/**
 * Removes comments and whitespace from the given JavaScript files, in place. Names stay, so
 * that stack traces are readable; `deno bundle --minify` would shorten them.
 *
 * Run it without a lock file, like `client_module.ts`.
 *
 * @module
 */

/** Named in a variable, so that only builds download it. */
export const ESBUILD = "npm:esbuild@0.28.2";

/** Lines are kept short, because runtimes print the line of an uncaught error. */
export const COMPACT = { minifyWhitespace: true, lineLimit: 200 };

export async function minify(paths: readonly string[]): Promise<void> {
  const esbuild = await import(ESBUILD);
  for (const path of paths) {
    const { code } = await esbuild.transform(await Deno.readTextFile(path), COMPACT);
    await Deno.writeTextFile(path, code);
  }
  await esbuild.stop();
}

if (import.meta.main) await minify(Deno.args);
