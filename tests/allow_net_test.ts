/**
 * A program in a terminal that has permission to reach one of three nodes. A Deno permission prompt
 * for the others would block it.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { formatAddress } from "../lib/runtime/address.ts";
import { repositoryRoot } from "./paths.ts";
import { TestCluster } from "./cluster/test_cluster.ts";

const program = `
import { connect } from "file://${repositoryRoot}mod.ts";
const client = await connect(Deno.args[0]);
for (const name of ["a", "b", "c", "d", "e", "f"]) {
  const queue = client.queue(name);
  await queue.publish("hello");
  for await (const delivery of queue.consume()) {
    await delivery.ack();
    break;
  }
}
console.log("all acked");
`;

Deno.test({
  name: "a program with --allow-net for one node works through that node, without a prompt",
  // The test needs a terminal from `script`, which has different flags on other systems.
  ignore: Deno.build.os !== "linux",
  async fn() {
    await using cluster = await TestCluster.startOnSockets(3, { shards: 6 });
    const path = await Deno.makeTempFile({ suffix: ".js" });
    await Deno.writeTextFile(path, program);
    const address = formatAddress(cluster.address(1));
    const line = `timeout 60 '${Deno.execPath()}' run -q --no-config --no-check ` +
      `--allow-net=${address} ${path} ${address}`;
    const { stdout } = await new Deno.Command("script", {
      args: ["-qec", line, "/dev/null"],
      env: { NO_COLOR: "1" },
      stdin: "null",
    }).output();
    assertEquals(new TextDecoder().decode(stdout).trim(), "all acked");
    await Deno.remove(path);
  },
});
