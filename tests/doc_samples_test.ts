/**
 * Type-checks the TypeScript samples of the pages that `tests/guide/` does not run. They are marked
 * `ts ignore`, because they need a broker and so cannot run under `deno test --doc`.
 *
 * @module
 */

import { assert } from "@std/assert";
import { TYPE_CHECK_FLAGS } from "../lib/runtime/platforms/v8_flags.ts";
import { repositoryRoot } from "./paths.ts";

const PAGES = ["../README", "clients/deno-kv", "operations/security", "reference/jobs"];

/** The names that a sample may use without declaring them. */
const GLOBALS = `
/// <reference lib="deno.unstable" />
import type { Client } from "@flowmq/flowmq";
declare global {
  const client: Client;
  const queue: typeof untyped;
  function importPage(page: number, options?: { signal: AbortSignal }): Promise<void>;
  function send(to: string, text: string, options?: { signal: AbortSignal }): Promise<void>;
}
const untyped = client.queue("jobs");
`;

Deno.test("the samples outside the guide type-check", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const files = new Map([["globals.ts", GLOBALS]]);
    for (const page of PAGES) {
      const markdown = await Deno.readTextFile(`${repositoryRoot}docs/${page}.md`);
      const samples = [...markdown.matchAll(/^```ts ignore\n(.*?)^```/gms)];
      assert(samples.length > 0, `docs/${page}.md has no samples`);
      for (const [index, [, code]] of samples.entries()) {
        files.set(`${page.replace(/.*\//, "")}_${index + 1}.ts`, `${code}import "./globals.ts";\n`);
      }
    }
    for (const [name, code] of files) {
      await Deno.writeTextFile(
        `${folder}/${name}`,
        code.replace(
          /"(@flowmq\/flowmq|\S+\/client\.js)"/,
          `"file://${repositoryRoot}mod.ts"`,
        )
          .replace('"zod"', '"npm:zod@4"'),
      );
    }
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [
        "check",
        TYPE_CHECK_FLAGS,
        "--config=deno.json",
        ...files.keys().map((name) => `${folder}/${name}`),
      ],
      cwd: repositoryRoot,
    }).output();
    assert(success, new TextDecoder().decode(stderr));
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
