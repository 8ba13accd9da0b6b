/** Runs `publish.sh` with stand-ins for `gh` and `docker`, which record their calls in a folder. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { repositoryRoot } from "../paths.ts";
import { Shell } from "../process/shell.ts";

/** Keeps the release in the folder `hosted`. Fails if its arguments contain `$FAIL_ON`. */
const GH = `#!/bin/sh
echo "gh $*" >> calls
case "$* " in *"\${FAIL_ON:-never} "*) echo "HTTP 502" >&2; exit 1 ;; esac
case $2 in
  view) [ -d hosted ] || { echo "release not found" >&2; exit 1; }; ls hosted ;;
  create) mkdir hosted && touch draft ;;
  upload) cp "$4" hosted/ ;;
  edit) rm -f draft ;;
  *) exit 2 ;;
esac
`;

const DOCKER = `#!/bin/sh
echo "docker $*" >> calls
[ "$1" != login ] || cat > password
`;

const FIRST_FILES = [
  "client.d.ts",
  "client.js",
  "flowmq-flowmq-1.2.3.tgz",
  "flowmq-linux-x64.tar.gz",
  "flowmq.js",
  "install.sh",
  "testing.d.ts",
  "testing.js",
];

const LATER_FILES: Readonly<Record<string, string>> = {
  "debian linux-x64": "flowmq_amd64.deb",
  "debian linux-arm64": "flowmq_arm64.deb",
  "executable macos-arm64": "flowmq-macos-arm64.tar.gz",
  "executable windows-x64": "flowmq-windows-x64.zip",
};

const publish = "packaging/publish.sh";

/** Creates release files that contain `text`, with their checksums. */
function build(text: string): string {
  const names = [...FIRST_FILES, ...Object.values(LATER_FILES)].join(" ");
  return `cd dist/release; for f in ${names}; do echo ${text} > $f; sha256sum $f > $f.sha256; done`;
}

function publishTest(name: string, body: (shell: Shell) => Promise<void>): void {
  Deno.test(name, async () => {
    const folder = await Deno.makeTempDir({ prefix: "flowmq-publish-" });
    const shell = Shell.withoutProgram(folder, {
      PATH: `${folder}/bin:${Deno.env.get("PATH")}`,
      GITHUB_EVENT_NAME: "push",
      GITHUB_REF: "refs/tags/v1.2.3",
      GITHUB_REPOSITORY: "Owner/Name",
      GITHUB_ACTOR: "owner",
      GH_TOKEN: "a-token",
    });
    await shell.output(
      `mkdir -p bin packaging dist/release && cp ${repositoryRoot}${publish} packaging/ && touch calls`,
    );
    await Deno.writeTextFile(`${folder}/bin/gh`, GH, { mode: 0o755 });
    await Deno.writeTextFile(`${folder}/bin/docker`, DOCKER, { mode: 0o755 });
    await Deno.writeTextFile(`${folder}/deno.json`, '{\n  "version": "1.2.3",\n  "name": ""\n}');
    await shell.output(build("first"));
    await body(shell);
    await Deno.remove(folder, { recursive: true });
  });
}

async function assertHosted(shell: Shell, files: readonly string[]): Promise<void> {
  const names = (await shell.output("ls hosted")).trim().split("\n");
  assertEquals(names.toSorted(), files.flatMap((name) => [name, `${name}.sha256`]).toSorted());
  await shell.output("test ! -e draft && cd hosted && sha256sum --check *.sha256");
}

publishTest("only the push of the version's tag publishes", async (shell) => {
  for (const variable of ["GITHUB_EVENT_NAME=workflow_dispatch", "GITHUB_REF=refs/tags/v1.2.4"]) {
    for (const part of ["release", ...Object.keys(LATER_FILES), "image linux/amd64"]) {
      assertStringIncludes(await shell.output(`${variable} ${publish} ${part}`), "dry run: ");
    }
  }
  assertEquals(await shell.output("cat calls"), "");
});

publishTest("the release needs no other platform, and concurrent jobs add them", async (shell) => {
  await shell.output(`${publish} release`);
  await assertHosted(shell, FIRST_FILES);
  await Promise.all(Object.keys(LATER_FILES).map((part) => shell.output(`${publish} ${part}`)));
  await assertHosted(shell, [...FIRST_FILES, ...Object.values(LATER_FILES)]);
});

publishTest("a repeated job finishes a draft, and replaces no published file", async (shell) => {
  assertEquals((await shell.run(`FAIL_ON=/flowmq.js ${publish} release`)).code, 1);
  await shell.output("test -e draft && test -e hosted/flowmq.js.sha256");
  await shell.output(build("second"));
  await shell.output(`${publish} release`);
  await assertHosted(shell, FIRST_FILES);
  assertEquals(await shell.output("cat hosted/{install.sh,flowmq.js}"), "first\nsecond\n");
});

publishTest("nothing is published after a failed lookup, or from a damaged file", async (shell) => {
  const lookup = await shell.run(`FAIL_ON=view ${publish} release`);
  assertStringIncludes(lookup.stderr, "cannot read the release v1.2.3: HTTP 502");
  await shell.output("echo more >> dist/release/testing.js");
  const damaged = await shell.run(`${publish} release`);
  assertStringIncludes(damaged.stderr, "testing.js is missing or damaged");
  assertEquals([lookup.code, damaged.code], [1, 1]);
  await shell.output("test ! -e hosted");
});

publishTest("the image has only the named architectures", async (shell) => {
  await shell.output(`rm dist/release/flowmq_arm64.deb && ${publish} image linux/amd64`);
  assertEquals((await shell.run(`${publish} image linux/amd64,linux/arm64`)).code, 1);
  assertEquals((await shell.output("cat calls password")).trim().split("\n"), [
    "docker login ghcr.io --username owner --password-stdin",
    "docker buildx build --push --platform linux/amd64 --tag ghcr.io/owner/name:1.2.3 " +
    "--tag ghcr.io/owner/name:latest --file packaging/Dockerfile dist/release",
    "a-token",
  ]);
});
