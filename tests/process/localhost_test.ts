/**
 * Hostnames instead of addresses. On most machines `localhost` has several addresses, of which only
 * one responds, so that test uses its own `/etc/hosts`.
 *
 * @module
 */

import { assertEquals, assertNotMatch } from "@std/assert";
import { freePort } from "../../cli/local_cluster/ports.ts";
import { lockMounts } from "./file_lock.ts";
import { processTest } from "./process_test_case.ts";

processTest(
  "nodes that use hostnames for their peers log no runtime warning",
  { nodes: 0 },
  async ({ shell }) => {
    await shell.output("flowmq secure init --nodes localhost --out keys");
    const cluster = `--cluster 1=localhost:${freePort()},2=localhost:${freePort()}`;
    const start = (id: number) =>
      shell.start(
        `exec flowmq serve ${cluster} --node ${id} --data data${id} --listen localhost:0 ` +
          "--secure-dir keys/localhost",
      );
    await using one = start(1);
    await using two = start(2);
    for (const node of [one, two]) await node.printed(/ready/);
    for (const node of [one, two]) {
      node.signal("SIGTERM");
      assertNotMatch((await node.result()).stderr, /Deprecat|punycode/);
    }
  },
);

const inside = ["-Urm", "sh", "-c"];
const canMount = Deno.build.os === "linux" &&
  (await new Deno.Command("unshare", { args: [...inside, "true"] }).output()).success;

processTest(
  "a client finds the node behind localhost, also with a certificate of its own",
  { nodes: 0, ignore: !canMount },
  async ({ shell }) => {
    await shell.output("flowmq secure init --nodes localhost --out keys");
    const own = "--tls-cert keys/localhost/node.pem --tls-key keys/localhost/node.key";
    const port = freePort();
    await using node = shell.start(
      `exec flowmq serve --data data --listen 127.0.0.1:${port} --peer 127.0.0.1:0 ${own}`,
    );
    await node.printed(/ready/);
    await shell.output(`printf '::1 localhost\\n127.0.0.1 localhost\\n' > hosts`);
    using _mounts = await lockMounts();
    for (const flags of ["", own]) {
      const pub = `flowmq pub jobs x -s localhost:${port} --tls-ca keys/ca.pem ${flags}`;
      await shell.output(`unshare ${inside.join(" ")} "mount --bind hosts /etc/hosts && ${pub}"`);
    }
    node.signal("SIGTERM");
    assertEquals((await node.result()).code, 0);
  },
);
