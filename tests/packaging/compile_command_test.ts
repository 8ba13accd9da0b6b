/**
 * The selection of the compile command, and its errors. Shell scripts stand in for the compiler.
 */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { compile } from "../../packaging/compile.ts";
import {
  type CompileCommand,
  compileCommand,
  CompileError,
  RUN_FROM_SOURCES,
  runCompileCommand,
  START_FROM_SOURCES,
} from "../../packaging/compile_command.ts";
import { BUFFERS_FLAG, v8Flags } from "../../lib/runtime/platforms/v8_flags.ts";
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

Deno.test("FLOWMQ_COMPILE_COMMAND is reported, and gets the arguments of deno compile", () =>
  withScript('printf "%s\\n" "$@" > "$0.args"', async (path) => {
    assertStringIncludes(custom(path).description, `${path} (FLOWMQ_COMPILE_COMMAND)`);
    const argumentsOf = async (command: CompileCommand): Promise<string[]> => {
      await compile(command, "bundle", "my output", "aarch64-apple-darwin");
      return (await Deno.readTextFile(`${path}.args`)).trimEnd().split("\n");
    };
    const args = await argumentsOf(custom(path));
    assertEquals(await argumentsOf(official(path)), ["compile", ...args]);
    assertEquals(args.slice(-2), ["--output=my output", "bundle/main.js"]);
    assertEquals(args.includes("--target=aarch64-apple-darwin"), true);
  }));

Deno.test("the flag for buffers is left out only if V8 rejects it", async () => {
  const reject = `echo "error: V8 did not recognize flag '${BUFFERS_FLAG}'" >&2; exit 1`;
  for (const [onFlag, flags] of [[":", `${v8Flags},${BUFFERS_FLAG}`], [reject, v8Flags]]) {
    const script = `case "$*" in *${BUFFERS_FLAG}*) ${onFlag};; esac; echo "$@" > "$0.args"`;
    await withScript(script, async (path) => {
      await compile(custom(path), "bundle", "output");
      assertStringIncludes(await Deno.readTextFile(`${path}.args`), ` ${flags} `);
    });
  }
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

const runtimeUrl = "https://dl.deno.land/release/v2.9.6/denort-x86_64-unknown-linux-gnu.zip";

/** The error of Deno 2.9.6 without access to its release server. */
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
