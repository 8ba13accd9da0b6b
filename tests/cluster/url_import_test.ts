/**
 * Imports the client module from a URL. The checkout is served over HTTP on loopback, and a script
 * that has only the URL publishes and consumes.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { formatAddress } from "../../lib/runtime/address.ts";
import { serveCheckout } from "./checkout_server.ts";
import { repositoryRoot } from "../paths.ts";
import { TestCluster } from "./test_cluster.ts";

const script = `
const [url, address] = Deno.args;
const { connect } = await import(url + "/mod.ts");
await using client = await connect(address);
const queue = client.queue("from-a-url");
const receipt = await queue.publish("hello", { key: "k", headers: { color: "blue" } });
for await (const delivery of queue.consume()) {
  const { term, index } = await delivery.ack();
  console.log(JSON.stringify({
    offset: receipt.offset, body: delivery.text(), key: delivery.key, headers: delivery.headers,
    deliveryCount: delivery.deliveryCount, ackedLater: index > receipt.index && term >= receipt.term,
  }));
  break;
}
`;

Deno.test("the client can be imported by URL, without an import map", async () => {
  await using cluster = await TestCluster.startOnSockets(1);
  await using checkout = serveCheckout();
  const directory = await Deno.makeTempDir({ prefix: "flowmq-url-" });
  try {
    await Deno.writeTextFile(`${directory}/script.ts`, script);
    // The lock file only chooses package versions; it names no module of ours.
    await Deno.copyFile(`${repositoryRoot}deno.lock`, `${directory}/deno.lock`);
    const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "--allow-all",
        "--no-config",
        `--lock=${directory}/deno.lock`,
        `${directory}/script.ts`,
        checkout.url,
        formatAddress(cluster.address(1)),
      ],
      cwd: directory,
      env: { NO_COLOR: "1" },
    }).output();
    assertEquals(
      { success, stderr: success ? "" : new TextDecoder().decode(stderr) },
      { success: true, stderr: "" },
    );
    assertEquals(JSON.parse(new TextDecoder().decode(stdout)), {
      offset: 0,
      body: "hello",
      key: "k",
      headers: { color: "blue" },
      deliveryCount: 1,
      ackedLater: true,
    });
    const outside = [...checkout.requested].filter((path) =>
      !/^\/(mod\.ts|client\/|lib\/(?:wire\/|text\/|health\/(?:quorum|corruption|transit|memory|job_memory)\.ts|runtime\/(?!platforms\/deno_(?:node|file)))|format\/(?:\w+|rules\/foreign_ids)\.ts|raft\/state\/types\.ts)/
        .test(path)
    );
    assertEquals(
      outside,
      [],
      "the client needs no part of a node but the names, ids, bounds and health of queues",
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
