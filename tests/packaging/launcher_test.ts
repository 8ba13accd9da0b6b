/** The npm package's `flowmq` launcher, which locates Deno. Shell scripts stand in for Deno. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { DENO_VERSION } from "../../lib/runtime/platforms/deno_version.ts";
import { repositoryRoot } from "../paths.ts";

const ignore = Deno.build.os === "windows";

/** Runs the launcher beside a `deno` that reports `version`, and an `npx` that runs `npxScript`. */
async function launch(
  directory: string,
  version: string,
  npxScript: string,
): Promise<{ code: number; stdout: string; stderr: string }> {
  const scripts = {
    deno: `case $1 in --version) echo 'deno ${version} (stable)';; eval) echo "$0";; ` +
      "*) echo installed;; esac",
    downloaded: "echo downloaded",
    npx: npxScript,
  };
  for (const [name, script] of Object.entries(scripts)) {
    await Deno.writeTextFile(`${directory}/${name}`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  const { code, stdout, stderr } = await new Deno.Command("node", {
    args: [`${repositoryRoot}packaging/npm/launcher.js`, "version"],
    cwd: directory,
    env: { PATH: `${directory}:${Deno.env.get("PATH")}` },
  }).output();
  const decoder = new TextDecoder();
  return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
}

Deno.test(
  "the launcher ignores a Deno in the working directory",
  { ignore },
  () =>
    withDirectory(async (directory) => {
      const npx = `pwd > '${directory}/place'; echo '${directory}/downloaded'`;
      assertEquals((await launch(directory, "2.0.0", npx)).code, 0);
      assertEquals(
        await Deno.readTextFile(`${directory}/place`),
        `${repositoryRoot}packaging/npm\n`,
      );
    }),
);

Deno.test(
  "the launcher uses the Deno of the PATH only if the program accepts it",
  { ignore },
  () =>
    withDirectory(async (directory) => {
      const expected = {
        "2.8.20": "downloaded",
        "2.9.9": "downloaded",
        [DENO_VERSION]: "installed",
        "10.0.0": "installed",
      };
      for (const [version, used] of Object.entries(expected)) {
        const { stdout } = await launch(directory, version, `echo '${directory}/downloaded'`);
        assertEquals(stdout, `${used}\n`, version);
      }
    }),
);

Deno.test(
  "the launcher names both versions if it cannot replace an old Deno",
  { ignore },
  () =>
    withDirectory(async (directory) => {
      const { code, stdout, stderr } = await launch(directory, "2.8.0", "exit 1");
      assertEquals([code, stdout], [1, ""]);
      assertStringIncludes(stderr, `Deno ${DENO_VERSION} or later, but the PATH has Deno 2.8.0`);
    }),
);
