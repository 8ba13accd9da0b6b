/** Runs `install.sh` against a file server that hosts a release. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { exists } from "../../cli/terminal/paths.ts";
import { repositoryRoot } from "../paths.ts";
import { runProgram } from "../../packaging/run_program.ts";

const platform = `${Deno.build.os === "darwin" ? "macos" : Deno.build.os}-${
  Deno.build.arch === "x86_64" ? "x64" : "arm64"
}`;
const archive = `flowmq-${platform}.tar.gz`;

/**
 * Runs the script with an empty home directory, against a server that hosts the files in
 * `released`.
 */
async function install(
  released: string,
): Promise<{ success: boolean; stderr: string; stdout: string; home: string }> {
  const home = await Deno.makeTempDir({ prefix: "flowmq-home-" });
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const path = released + new URL(request.url).pathname;
      return exists(path)
        ? new Response(await Deno.readFile(path))
        : new Response(null, { status: 404 });
    },
  );
  const output = await new Deno.Command("sh", {
    args: [`${repositoryRoot}packaging/install.sh`],
    clearEnv: true,
    env: {
      PATH: Deno.env.get("PATH")!,
      HOME: home,
      FLOWMQ_INSTALL_DIR: `${home}/bin`,
      FLOWMQ_DOWNLOADS: `http://127.0.0.1:${server.addr.port}`,
    },
  }).output();
  const [stdout, stderr] = [output.stdout, output.stderr].map((b) => new TextDecoder().decode(b));
  return { success: output.success, stdout: stdout!, stderr: stderr!, home };
}

/** Creates a release directory whose executable is a one-line script. */
async function makeRelease(): Promise<string> {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-release-" });
  await Deno.writeTextFile(`${folder}/flowmq`, "#!/bin/sh\necho flowmq of a test\n", {
    mode: 0o755,
  });
  await runProgram("tar", ["-czf", archive, "flowmq"], folder);
  const digest = await crypto.subtle.digest("SHA-256", await Deno.readFile(`${folder}/${archive}`));
  await Deno.writeTextFile(
    `${folder}/${archive}.sha256`,
    `${"0".repeat(64)}  other.tar.gz\n${new Uint8Array(digest).toHex()}  ${archive}\n`,
  );
  return folder;
}

Deno.test({
  name: "install.sh installs what was released, and nothing else",
  ignore: Deno.build.os === "windows",
  async fn(t) {
    const released = await makeRelease();
    const homes: string[] = [];
    try {
      await t.step("an archive with the correct checksum", async () => {
        const { success, stdout, stderr, home } = await install(released);
        homes.push(home);
        assertEquals([success, stderr], [true, ""]);
        assertStringIncludes(stdout, `flowmq of a test\ninstalled as ${home}/bin/flowmq\n`);
        assertEquals(await runProgram(`${home}/bin/flowmq`, []), "flowmq of a test\n");
      });
      await t.step("a modified archive", async () => {
        await Deno.writeTextFile(`${released}/${archive}`, "more", { append: true });
        const { success, stderr, home } = await install(released);
        homes.push(home);
        assertEquals([success, exists(`${home}/bin`)], [false, false]);
        assertMatch(stderr, /^install\.sh: checksum mismatch for flowmq-/);
      });
      await t.step("an archive with an empty or missing checksum", async () => {
        await Deno.writeTextFile(`${released}/${archive}.sha256`, "");
        const empty = await install(released);
        await Deno.remove(`${released}/${archive}.sha256`);
        const missing = await install(released);
        for (const { success, home } of [empty, missing]) {
          homes.push(home);
          assertEquals([success, exists(`${home}/bin`)], [false, false]);
        }
        assertStringIncludes(empty.stderr, `expected an entry in ${archive}.sha256`);
        assertStringIncludes(missing.stderr, "the archive has no checksum");
      });
      await t.step("a platform that was not published", async () => {
        await Deno.remove(`${released}/${archive}`);
        const { success, stderr, home } = await install(released);
        homes.push(home);
        assertEquals([success, exists(`${home}/bin`)], [false, false]);
        assertMatch(stderr, /install\.sh: cannot download .*tar\.gz/);
        assertStringIncludes(stderr, `this release has no executable for ${platform}.`);
      });
    } finally {
      for (const folder of [released, ...homes]) await Deno.remove(folder, { recursive: true });
    }
  },
});
