/**
 * The selection of the compile command, and its errors. Shell scripts stand in for the compiler.
 */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { exists } from "../../cli/terminal/paths.ts";
import { compile } from "../../packaging/compile.ts";
import {
  type CompileCommand,
  compileCommand,
  CompileError,
  RUN_FROM_SOURCES,
  runCompileCommand,
  START_FROM_SOURCES,
} from "../../packaging/compile_command.ts";
import { version } from "../../format/release/version.ts";
import { repositoryRoot } from "../paths.ts";

/** Runs `body` with the path of a shell script. */
function withScript(script: string, body: (path: string) => Promise<void>): Promise<void> {
  return withDirectory(async (directory) => {
    await Deno.writeTextFile(`${directory}/compile`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    await body(`${directory}/compile`);
  });
}

const custom = (path: string): CompileCommand => compileCommand({ FLOWMQ_COMPILE_COMMAND: path });
/** The default command, with `path` in the place of Deno. */
const official = (path: string): CompileCommand => ({ ...compileCommand({}), path });

async function failureOf(command: CompileCommand): Promise<string> {
  return (await assertRejects(() => runCompileCommand(command, []), CompileError)).message;
}

Deno.test("the default is deno compile with the official runtime", () => {
  for (const environment of [{}, { FLOWMQ_COMPILE_COMMAND: "", DENORT_BIN: "" }]) {
    assertEquals(compileCommand(environment), {
      path: Deno.execPath(),
      args: ["compile"],
      isCustom: false,
      description: `deno compile and the official runtime of Deno ${Deno.version.deno}`,
    });
  }
});

Deno.test("a runtime from DENORT_BIN is not reported as the official one", () => {
  const { description } = compileCommand({ DENORT_BIN: "/opt/denort" });
  assertEquals(description, "deno compile and the runtime /opt/denort (DENORT_BIN)");
});

/** A compiler that records its arguments, and writes a shell script to `COMPILER output`. */
function compilerOf(script: string): string {
  return `printf '%s\\n' "$@" > "$0.args"; printf '#!/bin/sh\\n%s\\n' '${script}' > "$0 output"; ` +
    'chmod +x "$0 output"';
}

Deno.test("FLOWMQ_COMPILE_COMMAND is reported, and gets the arguments of deno compile", () =>
  // An executable for another platform is not run.
  withScript(compilerOf("exit 1"), async (path) => {
    assertStringIncludes(custom(path).description, `${path} (FLOWMQ_COMPILE_COMMAND)`);
    const argumentsOf = async (command: CompileCommand): Promise<string[]> => {
      await compile(command, "bundle", `${path} output`, "x86_64-pc-windows-msvc");
      await Deno.remove(`${path} output`);
      return (await Deno.readTextFile(`${path}.args`)).trimEnd().split("\n");
    };
    const args = await argumentsOf(custom(path));
    assertEquals(await argumentsOf(official(path)), ["compile", ...args]);
    assertEquals(args.slice(-2), [`--output=${path} output`, "bundle/main.js"]);
    assertEquals(args.includes("--target=x86_64-pc-windows-msvc"), true);
  }));

Deno.test("a build succeeds only if its executable prints the program's version", async () => {
  const build = (path: string) => compile(custom(path), "bundle", `${path} output`);
  await withScript(compilerOf(`[ $1 = version ] && echo "flowmq ${version} (deno)"`), build);
  for (const script of ["echo plain Deno", "echo plain Deno >&2; exit 1"]) {
    await withScript(compilerOf(script), async (path) => {
      const error = await assertRejects(() => build(path), CompileError, "does not run FlowMQ");
      assertStringIncludes(error.message, "plain Deno");
      assertEquals(exists(`${path} output`), false);
    });
  }
  await withScript("", async (path) => {
    await assertRejects(() => build(path), CompileError, "It must honor --output");
  });
});

Deno.test("a FLOWMQ_COMPILE_COMMAND that cannot be started is an error, not a fallback", () =>
  withScript("", async (path) => {
    assertStringIncludes(
      await failureOf(custom(`${path}-missing`)),
      `Cannot run FLOWMQ_COMPILE_COMMAND=${path}-missing: not found. Set it to`,
    );
    await Deno.chmod(path, 0o644);
    assertStringIncludes(await failureOf(custom(path)), "Permission denied");
  }));

Deno.test("a failed FLOWMQ_COMPILE_COMMAND is reported with its exit code and output", () =>
  withScript("echo 'xz: not found' >&2; exit 3", async (path) => {
    const message = await failureOf(custom(path));
    assertStringIncludes(message, `FLOWMQ_COMPILE_COMMAND=${path} failed with exit code 3.`);
    assertStringIncludes(message, "xz: not found");
  }));

const runtimeUrl =
  `https://dl.deno.land/release/v${Deno.version.deno}/denort-x86_64-unknown-linux-gnu.zip`;

/** Deno's error without access to its release server. */
const downloadFailure = `error: Writing deno compile executable to temporary file 'flowmq.tmp'

Caused by:
    0: Setting up base binary.
    1: error sending request for url (${runtimeUrl}): client error (Connect): dns error
    2: failed to lookup address information

Stack backtrace:
   0: <unknown>`;

Deno.test("a failed download names the command that needs none, as the README does", () =>
  withScript(`echo "${downloadFailure}" >&2; exit 1`, async (path) => {
    const message = await failureOf(official(path));
    assertStringIncludes(message, `Cannot download Deno's runtime from ${runtimeUrl}.`);
    assertStringIncludes(message, "FLOWMQ_COMPILE_COMMAND");
    assertStringIncludes(message, "\nCause: failed to lookup address information\n");
    assertEquals(message.split("\n").length, 5);
    const readme = await Deno.readTextFile(`${repositoryRoot}README.md`);
    for (const command of [START_FROM_SOURCES, RUN_FROM_SOURCES]) {
      assertStringIncludes(message, command);
      assertStringIncludes(readme, command);
    }
  }));

Deno.test("another failure of deno compile is not blamed on the download", () =>
  withScript("echo 'error: No space left on device' >&2; exit 1", async (path) => {
    assertEquals(
      await failureOf(official(path)),
      "deno compile failed with exit code 1.\n\n  error: No space left on device",
    );
  }));

Deno.test("the warnings of a successful command are kept", () =>
  withScript("echo 'old runtime' >&2", async (path) => {
    assertEquals(await runCompileCommand(custom(path), []), "old runtime");
  }));
