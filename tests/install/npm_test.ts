/** Every way to build and install the npm package, with the client on Node and the program. */

import { assertEquals, assertMatch } from "@std/assert";
import { dirname } from "node:path";
import { version } from "../../format/release/version.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { repositoryRoot } from "../paths.ts";
import { longSeconds, type Shell } from "../process/shell.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { documented, newUserTest, sendMessage, tryProgram } from "./new_user.ts";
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
  await using cluster = await TestCluster.startOnSockets(1);
  await Deno.writeTextFile(`${home}/script.mjs`, script);
  const output = await shell.output(`node script.mjs ${formatAddress(cluster.address(1))}`);
  assertEquals(output, "hello\n");
}

/** Runs a Deno test with the import map that docs/reference/test-broker.md describes. */
async function useTestBroker(shell: Shell, home: string): Promise<void> {
  const url = "http://127.0.0.1:7401/client.js";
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

/** Runs the install page's worker on Node, with a broker from the same package. */
async function runBrokerAndWorker(shell: Shell, home: string): Promise<void> {
  await using broker = shell.start(
    "exec node_modules/.bin/flowmq serve --data=jobs --listen=127.0.0.1:0 --peer=127.0.0.1:0",
  );
  const [, server] = await broker.printed(/clients (\S+),/, longSeconds);
  const worker = documented(/from "@flowmq\/flowmq"/).replace("127.0.0.1:7400", server!);
  await Deno.writeTextFile(`${home}/worker.mjs`, worker);
  assertEquals(await shell.output("node worker.mjs"), "hello\n");
  broker.signal("SIGTERM");
  assertEquals((await broker.result()).code, 0);
}

/** A development version has another file name than the last release, which the page shows. */
function withThisVersion(command: string): string {
  return command.replace(/[\d.]+(?=\.tgz)/, version);
}

/** Runs the global installs of docs/guide/install.md, with the files in `home` as the release. */
async function installFromRelease(shell: Shell, home: string): Promise<void> {
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    async ({ url }) => new Response(await Deno.readFile(home + new URL(url).pathname)),
  );
  const release = `release=http://127.0.0.1:${server.addr.port}`;
  const npm = withThisVersion(documented(/^npm install -g/));
  await shell.output(`${release}; npm_config_prefix=$HOME/global ${npm}`, longSeconds);
  await shell.output("global/bin/flowmq version", longSeconds);
  const deno = documented(/^deno install .*\$release/);
  const path = `PATH=${dirname(Deno.execPath())}:$PATH`;
  await shell.output(`${release} ${path}; ${deno}`, longSeconds);
  await tryProgram(shell, `env "${path}" .deno/bin/flowmq`);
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
      "package/testing.cjs",
      "package/testing.d.cts",
      "package/testing.d.ts",
      "package/testing.js",
    ]);
    const install = withThisVersion(documented(/^npm install \.\//));
    const { code, stderr } = await shell.run(install, longSeconds);
    assertEquals([code, stderr.match(/warn.*/)], [0, null]);
    await useClient(shell, home);
    await useTestBroker(shell, home);
    await sendMessage(shell, "node_modules/.bin/flowmq");
    await runBrokerAndWorker(shell, home);
    await stopByNpx(shell);
    // A release also ships the program as a single file for Deno.
    await shell.output(`cp ${folder}/flowmq.js .`);
    await installFromRelease(shell, home);
    await tryProgram(shell, `${Deno.execPath()} run -A --no-config flowmq.js`);
  },
  { hasDeno: false },
);

newUserTest("npm install of a git repository", async (shell, home) => {
  const install = documented(/^npm install .*git\+/);
  await shell.output(`repository=file://${repositoryRoot}; ${install}`, longSeconds);
  await runBrokerAndWorker(shell, home);
  await useClient(shell, home);
  await useTestBroker(shell, home);
  await tryProgram(shell, "node_modules/.bin/flowmq");
});
