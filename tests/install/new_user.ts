/**
 * Test fixture: a user with no FlowMQ or Deno files yet, and the checks that every installation
 * must pass.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { exists } from "../../cli/terminal/paths.ts";
import { blocksOf } from "../guide/steps.ts";
import { repositoryRoot } from "../paths.ts";
import { longSeconds, Shell } from "../process/shell.ts";

/** A PATH with the real Deno first, because npm's wrapper script does not forward signals. */
const path = `${Deno.execPath().replace(/\/[^/]*$/, "")}:${Deno.env.get("PATH")}`;

/** Registers a test with a shell in an empty home directory, with or without Deno. */
export function newUserTest(
  name: string,
  body: (shell: Shell, home: string) => Promise<void>,
  { hasDeno = true } = {},
): void {
  Deno.test(name, { timeout: longSeconds * 1_000 }, async () => {
    const home = await Deno.makeTempDir({ prefix: "flowmq-new-user-" });
    const places = hasDeno ? path : await pathWithoutDeno(`${home}/programs`);
    const shell = Shell.withoutProgram(home, {
      HOME: home,
      DENO_DIR: `${home}/deno`,
      PATH: `${home}/.deno/bin:${places}`,
      // Share the real npm cache, or npm would download Deno (100 MB) each time.
      npm_config_cache: Deno.env.get("npm_config_cache") ?? `${Deno.env.get("HOME")}/.npm`,
    });
    await body(shell, home);
    // After a failure, the directory is kept with `shell.log`.
    await Deno.remove(home, { recursive: true });
  });
}

/** A PATH without Deno. The other programs in Deno's directory are linked into `directory`. */
async function pathWithoutDeno(directory: string): Promise<string> {
  const places: string[] = [];
  for (const place of new Set(path.split(":"))) {
    if (!exists(`${place}/deno`)) {
      places.push(place);
      continue;
    }
    const links = `${directory}/${places.length}`;
    places.push(links);
    await Deno.mkdir(links, { recursive: true });
    for await (const { name } of Deno.readDir(place)) {
      if (name !== "deno") await Deno.symlink(`${place}/${name}`, `${links}/${name}`);
    }
  }
  return places.join(":");
}

const blocks = blocksOf(Deno.readTextFileSync(`${repositoryRoot}docs/guide/install.md`));

/** The only shell command or program of the install page that matches a pattern. */
export function documented(pattern: RegExp): string {
  const matches = blocks.filter(({ options }) => options.has("tested-by"))
    .flatMap(({ language, text }) => language === "sh" ? text.split("\n") : [text])
    .filter((example) => pattern.test(example));
  assert(matches.length === 1, `${matches.length} examples match ${pattern}`);
  return matches[0]!;
}

/** Runs the release checks on a program. */
export async function tryProgram(shell: Shell, program: string): Promise<void> {
  const { code, stderr } = await shell.run(
    `${repositoryRoot}packaging/try.sh ${program}`,
    longSeconds,
  );
  assertEquals([code, stderr.match(/.*warning.*/i)], [0, null], stderr);
}

/** Starts a node, publishes and consumes a message, and stops the node, all with `program`. */
export async function sendMessage(shell: Shell, program: string): Promise<void> {
  await using node = shell.start(
    `exec ${program} serve --data=data --listen=127.0.0.1:0 --peer=127.0.0.1:0`,
  );
  const [, server] = await node.printed(/clients (\S+),/, longSeconds);
  await shell.output(`echo hello | ${program} pub greetings --server=${server}`);
  const message = await shell.output(`${program} sub greetings --count=1 --server=${server}`);
  assertEquals(message, "hello\n");
  node.signal("SIGTERM");
  const { code, stderr } = await node.result();
  assertEquals(code, 0);
  // Before it runs sources from a URL, Deno warns once that it does not build cbor-extract, an
  // optional dependency of cbor-x. There is no deno.json to suppress that. A bundle, as in the npm
  // package, does not have the dependency.
  const others = stderr.replace(/╭[^╰]*cbor-extract[^╰]*╰─.*/, "");
  assertEquals(others.match(/\bwarning\b/i), null);
}
