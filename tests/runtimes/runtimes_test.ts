/**
 * Runs the client in every runtime and tool that `docs/guide/install.md` lists, as published on
 * npm.
 *
 * @module
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { Project } from "./project.ts";
import { checkTracingOnDeno, checkTracingOnNode } from "./tracing.ts";

/** Shared by all tests. */
let project: Project;
Deno.test.beforeAll(async () => {
  project = await Project.make();
});
Deno.test.afterAll(() => project?.remove());

/** Cases that some machines must skip. */
const ignored: Readonly<Record<string, boolean>> = {
  "Bun": Deno.build.os !== "linux",
};

/**
 * A command line that builds and runs the Next.js app. It keeps only the last line, because Next.js
 * prints its own first.
 */
function nextJs(bundler: string): string {
  return `{ next build ${bundler} >next.log 2>&1 || cat next.log >&2; } && ` +
    "NODE_ENV=production node next.mjs | tail -n 1";
}

/** Command lines that run a program that publishes and consumes. */
const ways: Readonly<Record<string, string>> = {
  "Node, by import": "node program.mjs",
  "Node, by require()": "node program.cjs",
  "Node, over WebSocket": "FLOWMQ_SERVER=$FLOWMQ_HTTP node program.mjs",
  "a worker of Cloudflare": "node edge.mjs",
  "Bun": "node_modules/bun-*/bin/bun program.mjs",
  "Node with timers that are numbers, as in windows of Electron": "node electron.mjs",
  "a bundle of esbuild":
    "esbuild program.mjs --bundle --platform=node --log-level=warning --outfile=out/esbuild.cjs && " +
    "node out/esbuild.cjs",
  "a bundle of Rollup":
    "rollup program.mjs --silent -p node-resolve -d out/rollup --entryFileNames program.mjs && " +
    "node out/rollup/program.mjs",
  "a bundle of Vite": "vite build && node out/vite/program.mjs",
  "a bundle of webpack": "node webpack.cjs && node out/webpack.cjs",
  "Next.js, with webpack": nextJs("--webpack"),
  "Next.js, with Turbopack": nextJs("--turbopack"),
  "a bundle of ncc": "ncc build program.mjs --quiet --out out/ncc && node out/ncc/index.mjs",
};

async function assertGreets(line: string): Promise<void> {
  const { stdout, stderr } = await project.run(line);
  assertEquals([stdout, stderr], ["greeted 20 times\n", ""]);
}

for (const [name, line] of Object.entries(ways)) {
  Deno.test(
    `the client works in ${name}`,
    { ignore: ignored[name] ?? false },
    () => assertGreets(line),
  );
}

Deno.test("a long-lived signal retains nothing from finished operations", async () => {
  const { stdout, stderr } = await project.run("node signal.mjs");
  assertEquals([stdout, stderr], ["[]\n", ""]);
});

Deno.test("the OpenTelemetry SDK on Node records one trace per request", async () => {
  await checkTracingOnNode((line) => project.run(line));
});

Deno.test("Deno's built-in OpenTelemetry exports one trace per request", async () => {
  await checkTracingOnDeno((line) => project.run(line));
});

Deno.test("the OpenTelemetry API has the type of the telemetry option", async () => {
  const { code, stdout } = await project.run(
    "node_modules/typescript-7/bin/tsc --strict --noEmit --module nodenext traced_types.ts",
  );
  assertEquals([code, stdout], [0, ""]);
});

for (const environment of ["node", "jsdom"]) {
  Deno.test(`the client and the test broker work in Jest, in its environment ${environment}`, async () => {
    const line = `jest --env ${environment} --testTimeout 60000 --testPathIgnorePatterns /vitest/`;
    const { code, stderr } = await project.run(line);
    assertEquals(code, 0, stderr);
    assertStringIncludes(stderr, "2 passed");
  });

  Deno.test(`the client and the test broker work in Vitest, in its environment ${environment}`, async () => {
    const line = `vitest run --environment ${environment} --testTimeout 60000 vitest/`;
    const { code, stdout, stderr } = await project.run(line);
    assertEquals(code, 0, stdout + stderr);
  });
}

const testRunners: Readonly<Record<string, string>> = {
  "Deno": `'${Deno.execPath()}' test --no-check broker/deno.mjs`,
  "Node": "node --test broker/node.mjs",
  "Bun": "node_modules/bun-*/bin/bun test ./broker/bun.mjs",
};

for (const [name, line] of Object.entries(testRunners)) {
  Deno.test({
    name: `the test broker works in the test runner of ${name}`,
    ignore: ignored[name] ?? false,
    async fn() {
      const { code, stdout, stderr } = await project.run(line);
      assertEquals(code, 0, stdout + stderr);
    },
  });
}

Deno.test("the client loads without the files of the test broker", async () => {
  const { stdout, stderr } = await project.run(
    "mkdir -p alone/node_modules && cp -r node_modules/@flowmq alone/node_modules && " +
      "cp program.* alone && cd alone && rm node_modules/@flowmq/flowmq/testing* && " +
      "! grep -q startTestBroker node_modules/@flowmq/flowmq/client.js && node program.mjs",
  );
  assertEquals([stdout, stderr], ["greeted 20 times\n", ""]);
});

/** Project configurations. TypeScript 5 includes Node's types by default, and 7 does not. */
const settings = [
  "--module commonjs",
  "--module nodenext",
  "--module preserve",
  "--module nodenext --lib es2022 --types node",
];

for (const version of [5, 7]) {
  Deno.test(`TypeScript ${version} finds the types of the client in each kind of project`, async () => {
    const tsc =
      `node_modules/typescript-${version}/bin/tsc --strict --noEmit --skipDefaultLibCheck`;
    const lines = settings.map((options) => `${tsc} --target es2022 ${options} typed.ts`);
    const { code, stdout } = await project.run(lines.join(" && "));
    assertEquals([code, stdout], [0, ""]);
  });
}
