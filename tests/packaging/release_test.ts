/** The checks that the release workflow makes of a commit, on this checkout and on a copy of it. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { version } from "../../format/release/version.ts";
import { repositoryRoot } from "../paths.ts";
import { longSeconds, Shell } from "../process/shell.ts";

const read = (path: string): string => Deno.readTextFileSync(repositoryRoot + path);

Deno.test("this commit can be tagged as it is, unless it has a development version", async () => {
  const check = new Deno.Command(`${repositoryRoot}packaging/check_release.sh`);
  const { success, stderr } = await check.output();
  assert(success, `The commit cannot be tagged:\n${new TextDecoder().decode(stderr)}`);
});

Deno.test("a tag runs the gate at the scale that the release steps name", () => {
  const scaleIn = (path: string) => read(path).match(/--scale \d+/g);
  assertEquals(scaleIn(".github/workflows/release.yml"), scaleIn("CONTRIBUTING.md"));
});

Deno.test("the check accepts only a consistent version with its own tag", async (t) => {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-release-" });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const shell = Shell.withoutProgram(folder, {});
  const run = (line: string) => shell.output(`cd copy && ${line}`, longSeconds);
  const fails = async (line: string, ...messages: string[]): Promise<void> => {
    const { code, stderr } = await shell.run(`cd copy && ${line}`, longSeconds);
    assertEquals(code, 1, stderr);
    for (const message of messages) assertStringIncludes(stderr, message);
  };
  const check = "packaging/check_release.sh";
  const setVersion = (from: string, to: string) =>
    run(
      `sed -i 's/${from}/${to}/' deno.json package.json format/release/version.ts ` +
        "deploy/helm/flowmq/Chart.yaml deploy/kubernetes/flowmq.yaml",
    );

  await shell.output(
    `mkdir copy && tar -c -C ${repositoryRoot} README.md deno.json package.json deploy ` +
      "docs/guide/install.md format/release packaging/check_release.sh | tar -x -C copy",
    longSeconds,
  );
  await run("echo '## 9.0.0 (unreleased)' > CHANGELOG.md");
  await setVersion(version, "9.0.0");

  await t.step("the check lists everything that is missing", async () => {
    await run(`sed -i 's/^appVersion: .*/appVersion: 8.0.0/' deploy/helm/flowmq/Chart.yaml`);
    await fails(
      `${check} v9.0.1`,
      "Write: appVersion: 9.0.0",
      "The tag is v9.0.1",
      "Use the heading: ## 9.0.0",
      "docs/guide/install.md:",
    );
    await setVersion("appVersion: 8.0.0", "appVersion: 9.0.0");
    await run(
      "echo '## 9.0.0' > CHANGELOG.md && " +
        String.raw`sed -Ei 's/[0-9.]+\.tgz/9.0.0.tgz/' README.md docs/guide/install.md`,
    );
    await run(`${check} v9.0.0`);
  });

  await t.step("a development version needs no changelog, and accepts no tag", async () => {
    await setVersion("9.0.0", "9.1.0-dev");
    await run(check);
    await fails(`${check} v9.1.0`, "9.1.0-dev is a development version");
  });
});
