/** Every way to build and install the npm package, with the client on Node and the program. */

import { assertEquals, assertMatch } from "@std/assert";
import { runProgram } from "../../packaging/run_program.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { repositoryRoot } from "../paths.ts";
import { longSeconds, type Shell } from "../process/shell.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { newUserTest, sendMessage, tryProgram } from "./new_user.ts";
import { npmPackage } from "./npm_package.ts";

const script = `
import { connect } from "@flowmq/flowmq";
const client = await connect(process.argv[2]);
const queue = client.queue("from-node");
await queue.publish("hello");
for await (const delivery of queue.consume()) {
  console.log(delivery.text());
  await delivery.ack();
  break;
}
// The client is never closed, and Node still exits.
`;

/** Publishes and consumes on Node. */
async function useClient(shell: Shell, home: string): Promise<void> {
  await using cluster = await TestCluster.start(1);
  await Deno.writeTextFile(`${home}/script.mjs`, script);
  const output = await shell.output(`node script.mjs ${formatAddress(cluster.address(1))}`);
  assertEquals(output, "hello\n");
}

/** Runs a Deno test with the import map that docs/reference/test-broker.md describes. */
async function useTestBroker(shell: Shell, home: string): Promise<void> {
  const url = "http://127.0.0.1:7401/client/0.6.0.js";
  const test = `
import { Client } from "${url}";
import { startTestBroker } from "@flowmq/flowmq/testing";
Deno.test("shares classes", async () => {
  await using broker = await startTestBroker();
  const client: Client = await broker.connect();
  if (!(client instanceof Client)) throw new Error("The client is a second copy");
});`;
  await Deno.writeTextFile(`${home}/broker_test.ts`, test);
  const imports = { [url]: "npm:@flowmq/flowmq" };
  await Deno.writeTextFile(`${home}/test_imports.json`, JSON.stringify({ imports }));
  const command = `${Deno.execPath()} test --import-map=test_imports.json broker_test.ts`;
  assertMatch(await shell.output(command, longSeconds), /1 passed/);
}

/** Checks that a signal sent only to npx stops the program. */
async function stopByNpx(shell: Shell): Promise<void> {
  await using npx = shell.start(
    "exec npx flowmq serve --data=data --listen=127.0.0.1:0 --peer=127.0.0.1:0",
  );
  await npx.printed(/ready/, longSeconds);
  npx.signal("SIGTERM");
  const { stderr } = await npx.result();
  assertMatch(stderr, /stopped node=1/);
}

/** Runs the global npm install of docs/guide/install.md. */
async function installFromRelease(shell: Shell, home: string): Promise<void> {
  const file = await Deno.readFile(
    `${home}/${(await shell.output("ls flowmq-flowmq-*.tgz")).trim()}`,
  );
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    () => new Response(file),
  );
  const release = `http://127.0.0.1:${server.addr.port}`;
  await shell.output(
    `npm install -g --prefix=global --allow-remote=root ${release}/flowmq-flowmq-0.7.0.tgz`,
    longSeconds,
  );
  await shell.output("global/bin/flowmq version", longSeconds);
}

newUserTest(
  "npm pack: the client, and the program on a machine without Deno",
  async (shell, home) => {
    const folder = await npmPackage();
    await shell.output(`npm pack ${folder}`, longSeconds);
    const files = await shell.output("tar -tzf flowmq-flowmq-*.tgz");
    assertEquals(files.trim().split("\n").toSorted(), [
      "package/LICENSE",
      "package/README.md",
      "package/client.cjs",
      "package/client.d.cts",
      "package/client.d.ts",
      "package/client.js",
      "package/flowmq.js",
      "package/launcher.js",
      "package/package.json",
      "package/testing-polyfills.cjs",
      "package/testing-polyfills.js",
      "package/testing.cjs",
      "package/testing.d.cts",
      "package/testing.d.ts",
      "package/testing.js",
    ]);
    const { code, stderr } = await shell.run("npm install ./flowmq-flowmq-*.tgz", longSeconds);
    assertEquals([code, stderr.match(/warn.*/)], [0, null]);
    await useClient(shell, home);
    await useTestBroker(shell, home);
    await sendMessage(shell, "node_modules/.bin/flowmq");
    await stopByNpx(shell);
    await installFromRelease(shell, home);
    // A release also ships the program as a single file for Deno.
    await shell.output(`cp ${folder}/flowmq.js .`);
    await tryProgram(shell, `${Deno.execPath()} run -A --no-config flowmq.js`);
  },
  { hasDeno: false },
);

newUserTest("npm install of a git repository", async (shell, home) => {
  await shell.output(`npm install --allow-git=root "git+file://${repositoryRoot}"`, longSeconds);
  await useClient(shell, home);
  await useTestBroker(shell, home);
  await tryProgram(shell, "node_modules/.bin/flowmq");
});

newUserTest("deno pack: the client", async (shell, home) => {
  // A maintainer packs the checkout, so this uses the real Deno cache instead of an empty one.
  const pack = ["pack", "--quiet", "--allow-dirty", `--output=${home}/client.tgz`];
  await runProgram(Deno.execPath(), pack);
  await shell.output("npm install ./client.tgz", longSeconds);
  await useClient(shell, home);
});
