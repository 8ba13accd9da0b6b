/**
 * A program that never closes its client exits when its work is done, and not before.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { silentLogger } from "../../server/broker/mod.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { connect } from "../../mod.ts";
import { repositoryRoot } from "../paths.ts";
import { TestCluster } from "./test_cluster.ts";

const script = `
const [module, address] = Deno.args;
const { connect } = await import(module);
const client = await connect(address);
const queue = client.queue("jobs");
await queue.publish("first");
const consumer = queue.consume();
// The program does not await these calls, but they must still complete.
void (await consumer.next()).value.ack();
void queue.publish("second");
console.log(await client.queue("prices").request("tea").then((answer) => answer.text()));
`;

Deno.test("a program exits without close() once its publishes and acks are confirmed", async () => {
  await using cluster = await TestCluster.startOnSockets(1);
  const listen = { hostname: "127.0.0.1", port: 0 };
  const http = serveHttp(cluster.nodes.get(1)!, denoNodeRuntime(), { listen, log: silentLogger });
  const address = formatAddress(cluster.address(1));
  await using worker = await connect(address);
  void worker.queue("prices").work(() => "done");
  for (const server of [address, `http://${formatAddress(http.address)}`]) {
    const command = new Deno.Command(Deno.execPath(), {
      args: ["run", "-qA", "--no-config", "-", `file://${repositoryRoot}mod.ts`, server],
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const input = new Blob([script]).stream().pipeTo(command.stdin);
    const timer = setTimeout(() => command.kill("SIGKILL"), 60_000);
    const { code, stdout, stderr } = await command.output();
    clearTimeout(timer);
    await input;
    const said = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    assertEquals([code, ...said], [0, "done\n", ""]);
    await using client = await connect(address);
    const { acked, published } = await client.queue("jobs").info();
    assertEquals([acked, published], [1, 2]);
    await client.deleteQueue("jobs");
  }
  await http.close();
});
