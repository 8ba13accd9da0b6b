/** Every way to build and install the npm package, with the client on Node and the program. */

import { assertEquals, assertMatch } from "@std/assert";
import { formatAddress } from "../../runtime/address.ts";
import { repositoryRoot } from "../paths.ts";
import type { Shell } from "../process/shell.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { newUserTest, sendMessage, tryProgram } from "./new_user.ts";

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

/** Checks that a signal sent only to npx stops the program. */
async function stopByNpx(shell: Shell): Promise<void> {
  await using npx = shell.start(
    "exec npx flowmq serve --data=data --listen=127.0.0.1:0 --peer=127.0.0.1:0",
  );
  await npx.printed(/ready/, 120);
  npx.signal("SIGTERM");
  const { stderr } = await npx.result(120);
  assertMatch(stderr, /stopped node=1/);
}

/** Runs the global npm install of docs/INSTALL.md. */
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
    `npm install -g --prefix=global --allow-remote=root ${release}/flowmq-flowmq-0.5.0.tgz`,
    300,
  );
  await shell.output("global/bin/flowmq version", 120);
}

newUserTest(
  "npm pack: the client, and the program on a machine without Deno",
  async (shell, home) => {
    const build = `${repositoryRoot}packaging/npm/build.ts`;
    await shell.output(`${Deno.execPath()} run -A --no-lock ${build}`, 300);
    await shell.output(`npm pack ${repositoryRoot}dist/npm`, 300);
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
      "package/testing.cjs",
      "package/testing.d.cts",
      "package/testing.d.ts",
      "package/testing.js",
    ]);
    const { code, stderr } = await shell.run("npm install ./flowmq-flowmq-*.tgz", 300);
    assertEquals([code, stderr.match(/warn.*/)], [0, null]);
    await useClient(shell, home);
    await sendMessage(shell, "node_modules/.bin/flowmq");
    await stopByNpx(shell);
    await installFromRelease(shell, home);
    // A release also ships the program as a single file for Deno.
    await shell.output(`cp ${repositoryRoot}dist/npm/flowmq.js .`);
    await tryProgram(shell, `${Deno.execPath()} run -A --no-config flowmq.js`);
  },
  { hasDeno: false },
);

newUserTest("npm install of a git repository", async (shell, home) => {
  await shell.output(`npm install --allow-git=root "git+file://${repositoryRoot}"`, 600);
  await useClient(shell, home);
  await tryProgram(shell, "node_modules/.bin/flowmq");
});

newUserTest("deno pack: the client", async (shell, home) => {
  await shell.output(
    `cd ${repositoryRoot} && deno pack --allow-dirty --output="$HOME/client.tgz"`,
    300,
  );
  await shell.output("npm install ./client.tgz", 300);
  await useClient(shell, home);
});
