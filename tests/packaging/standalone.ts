/**
 * Smoke-tests an executable from the real `deno compile`. The other suites run whatever
 * `FLOWMQ_COMPILE_COMMAND` builds, which need not be standalone.
 *
 * `FLOWMQ_STANDALONE_COMMAND` names a wrapper of `deno compile` for a machine that cannot download
 * Deno's runtime. That wrapper may embed an older runtime, so the test supplies what it lacks.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { version } from "../../format/release/version.ts";
import { DENO_VERSION } from "../../lib/runtime/platforms/deno_version.ts";
import { compile, WORKERS } from "../../packaging/compile.ts";
import { COMPILE_COMMAND_VARIABLE, compileCommand } from "../../packaging/compile_command.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { currentBundle } from "../process/current_bundle.ts";
import { longSeconds, Shell } from "../process/shell.ts";

/** One process uses the data directory, so a lock that always succeeds is enough. */
const POLYFILLS = `
if (!Deno.build.standalone) throw new Error("The executable is not from deno compile");
Deno.version = { ...Deno.version, deno: "${DENO_VERSION}" };
Deno.FsFile.prototype.tryLockSync ??= () => true;
`;

const WORKER = `
import { type Client, connect } from "./client.js";
await using client: Client = await connect(Deno.args[0]);
await client.ensureQueue("jobs", { partitions: 2 });
const queue = client.queue<string>("jobs");
for (const key of "abcdefgh") await queue.publish(key, { key });
const partitions = new Set<string>();
await queue.work((job) => void partitions.add(job.id.split("/")[1]), { maxJobs: 8 });
console.log([...partitions].sort().join());
`;

async function build(directory: string): Promise<string> {
  const [folder, executable] = [`${directory}/bundle`, `${directory}/flowmq`];
  await runProgram("cp", ["-r", await currentBundle(), folder]);
  await Deno.writeTextFile(`${folder}/polyfills.js`, POLYFILLS);
  for (const name of ["main.js", ...Object.keys(WORKERS)]) {
    const code = await Deno.readTextFile(`${folder}/${name}`);
    await Deno.writeTextFile(`${folder}/${name}`, `import "./polyfills.js";\n${code}`);
  }
  const custom = Deno.env.get("FLOWMQ_STANDALONE_COMMAND") ?? "";
  const command = compileCommand({ ...Deno.env.toObject(), [COMPILE_COMMAND_VARIABLE]: custom });
  await compile(command, folder, executable);
  // The executable must not depend on these files.
  await Deno.remove(folder, { recursive: true });
  return executable;
}

async function download(url: string): Promise<string> {
  const response = await fetch(url);
  const text = await response.text();
  assertEquals(response.status, 200, `${url}: ${text}`);
  return text;
}

Deno.test("a standalone executable serves with threads, and has its client and dashboard", () =>
  withDirectory(async (directory) => {
    const executable = await build(directory);
    const shell = Shell.withoutProgram(directory, {
      NO_COLOR: "1",
      DENO_DIR: `${directory}/cache`,
    });
    await using node = shell.start(
      `exec ${executable} serve --data=data --shards=2 --threads=2 --listen=127.0.0.1:0 ` +
        "--peer=127.0.0.1:0 --http=127.0.0.1:0 2>&1",
    );
    const [, url, server] = await node.printed(/HTTP: (\S+)[^]* clients (\S+),/, longSeconds);

    for (const name of ["client.js", "client.d.ts"]) {
      await Deno.writeTextFile(`${directory}/${name}`, await download(`${url}/${name}`));
    }
    await Deno.writeTextFile(`${directory}/worker.ts`, WORKER);
    const run = `${Deno.execPath()} run --check --allow-net worker.ts ${server}`;
    assertEquals(await shell.output(run, longSeconds), "0,1\n", "Both partitions deliver jobs");
    const threads = await shell.output(`cat /proc/${node.pid}/task/*/comm`);
    assertMatch(threads, /^worker-\d/m);
    assertStringIncludes(await download(`${url}/testing.js`), `test broker of FlowMQ ${version}`);

    const page = await fetch(`${url}/`, { headers: { accept: "text/html" } });
    const files = (await page.text()).match(/(?<=(src|href)=")[^"]+\.(js|css)\b[^"]*/g) ?? [];
    assertEquals(files.length, 2, "The dashboard has a script and a style sheet");
    for (const file of files) assert((await download(new URL(file, page.url).href)).length > 1_000);

    node.signal("SIGTERM");
    const { code, stdout } = await node.result();
    assertEquals(code, 0, stdout);
  }));
