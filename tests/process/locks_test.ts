/**
 * Only one process can use a data directory. The next can start as soon as the first has exited,
 * for any reason.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { processTest } from "./process_test_case.ts";
import { ownHost } from "../loopback.ts";

/** Whether PID namespaces are available. */
const hasNamespaces = Deno.build.os === "linux" &&
  await new Deno.Command("unshare", { args: ["--pid", "--fork", "true"], stderr: "null" }).output()
    .then(({ success }) => success, () => false);

processTest("a node repeatedly starts while its predecessor is being killed", {
  nodes: 0,
}, async ({ shell, directory }) => {
  const host = ownHost();
  const line = `exec flowmq serve --data ${directory}/data --listen ${host}:0 --peer ${host}:0`;
  for (let i = 0; i < 10; i++) {
    await using node = shell.start(line);
    await node.printed(/ready: node 1/);
    node.signal("SIGKILL");
  }
});

processTest("a data directory in use is rejected, even if the owning process is not visible", {
  nodes: 1,
}, async ({ shell, cluster }) => {
  const host = ownHost();
  const { dataDirectory } = cluster.node(1).settings;
  const serve = `flowmq serve --data ${dataDirectory} --listen ${host}:0 --peer ${host}:0`;
  // Some operators delete the lock file because they think that it is stale.
  await Deno.remove(`${dataDirectory}/lock`);
  for (const line of hasNamespaces ? [serve, `unshare --pid --fork ${serve}`] : [serve]) {
    const { code, stderr } = await shell.run(line);
    assertEquals(code, 6, stderr);
    assertMatch(stderr, /is in use by another process/);
  }
  await shell.output("flowmq pub still-there x");
});

processTest("a long-running flowmq log dump does not block a node", {
  nodes: 1,
  serveArguments: ["--segment-bytes=16KiB", "--snapshot-bytes=16KiB"],
}, async ({ shell, cluster }) => {
  await shell.output("seq 1 20000 | flowmq pub numbers");
  await using reader = shell.start(
    `flowmq log dump ${cluster.node(1).settings.dataDirectory} | (head -n 1; sleep 100)`,
  );
  await reader.printed(/\n/);
  // The dump is still reading every segment that the node discards meanwhile.
  for (let i = 0; i < 3; i++) {
    await shell.output("flowmq sub numbers --no-wait > /dev/null");
    await shell.output("seq 1 20000 | flowmq pub numbers");
  }
});
