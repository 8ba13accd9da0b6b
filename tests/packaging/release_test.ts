/** The checks that the release workflow makes of a commit, on this checkout and on a copy of it. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { dirname } from "node:path";
import { version } from "../../format/release/version.ts";
import { repositoryRoot } from "../paths.ts";
import { longSeconds, Shell } from "../process/shell.ts";

const PATH = `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}`;
const read = (path: string): string => Deno.readTextFileSync(repositoryRoot + path);

Deno.test("this commit can be tagged as it is, unless it has a development version", async () => {
  const check = new Deno.Command(`${repositoryRoot}packaging/check_release.sh`, { env: { PATH } });
  const { success, stderr } = await check.output();
  assert(success, `The commit cannot be tagged:\n${new TextDecoder().decode(stderr)}`);
});

Deno.test("a tag runs the gate at the scale that the release steps name", () => {
  const scaleIn = (path: string) => read(path).match(/--scale \d+/g);
  assertEquals(scaleIn(".github/workflows/release.yml"), scaleIn("CONTRIBUTING.md"));
});

Deno.test("the kept client follows the sources until its tag, and never after", async (t) => {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-release-" });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const shell = Shell.withoutProgram(folder, { PATH });
  const run = (line: string) => shell.output(`cd copy && ${line}`, longSeconds);
  const fails = async (line: string, ...messages: string[]): Promise<void> => {
    const { code, stderr } = await shell.run(`cd copy && ${line}`, longSeconds);
    assertEquals(code, 1, stderr);
    for (const message of messages) assertStringIncludes(stderr, message);
  };
  const check = "packaging/check_release.sh";
  const keep = "deno task release --keep-client";
  const setVersion = (from: string, to: string) =>
    run(
      `sed -i 's/${from}/${to}/' deno.json package.json format/release/version.ts ` +
        "deploy/helm/flowmq/Chart.yaml deploy/kubernetes/flowmq.yaml",
    );
  const changeClient = (name: string) => run(`echo 'export const ${name} = 1;' >> client/mod.ts`);

  await shell.output(
    `mkdir copy && (cd ${repositoryRoot} && git ls-files -co --exclude-standard | ` +
      "tar -c --ignore-failed-read -T -) | tar -x -C copy",
    longSeconds,
  );
  await run("git init --quiet && echo '## 9.0.0 (unreleased)' > CHANGELOG.md");
  await setVersion(version, "9.0.0");

  await t.step("the check lists everything that is missing", async () => {
    await run(`sed -i 's/^appVersion: .*/appVersion: 8.0.0/' deploy/helm/flowmq/Chart.yaml`);
    await fails(
      `${check} v9.0.1`,
      "Write: appVersion: 9.0.0",
      "The tag is v9.0.1",
      "Use the heading: ## 9.0.0",
      "docs/guide/install.md:",
      `Run: ${keep}`,
    );
    await setVersion("appVersion: 8.0.0", "appVersion: 9.0.0");
    await run(
      "echo '## 9.0.0' > CHANGELOG.md && " +
        String.raw`sed -Ei 's/[0-9.]+\.(tgz|js)/9.0.0.\1/' docs/{guide,operations}/*.md`,
    );
  });

  await t.step("one command replaces a stale client", async () => {
    await run(keep);
    await changeClient("beforeTag");
    await fails(check, `Run: ${keep}`);
    await run(`${keep} && ${check} v9.0.0`);
    await run("cd packaging/released && sha256sum --check --strict SHA256SUMS");
  });

  await t.step("a tagged client is not replaced", async () => {
    const git = "git -c user.name=test -c user.email=test@localhost";
    await run(`git add packaging/released && ${git} commit -qm Release && ${git} tag v9.0.0`);
    await changeClient("afterTag");
    await fails(keep, "Start the next version");
    await run("git diff --exit-code");
  });

  await t.step("a development version needs no kept client, and accepts no tag", async () => {
    await setVersion("9.0.0", "9.1.0-dev");
    await run(check);
    await fails(`${check} v9.1.0`, "9.1.0-dev is a development version");
    await run("echo >> packaging/released/9.0.0.d.ts");
    await fails(check, "Run: git checkout v9.0.0 -- packaging/released");
  });
});
