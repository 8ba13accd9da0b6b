/**
 * A web page imports the client from a node, and keeps working when that node fails.
 *
 * @module
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { silentLogger } from "../../server/broker/mod.ts";
import { version } from "../../format/release/version.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import { connect } from "../../mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { until } from "../waiting.ts";

/** A page that reports what it receives to the server that served it. */
const page = (node: string, token: string) => `<!doctype html><script type="module">
  const tell = (text) => fetch("/", { method: "POST", body: text });
  let client;
  try {
    const { connect } = await import("${node}/client/${version}.js");
    client = await connect(undefined, { token: "${token}" });
    const queue = client.queue("clicks");
    const deliveries = queue.consume();
    for (let i = 0;; i++) {
      await queue.publish("click " + i);
      const { value: delivery } = await deliveries.next();
      await delivery.ack();
      await tell(delivery.text());
    }
  } catch (error) {
    // An ack may fail before the cluster reports the reason.
    await tell(String(await client?.queue("clicks").publish("late").catch((error) => error) ?? error));
  }
</script>`;

const chromium = new Deno.Command("sh", { args: ["-c", "command -v chromium"] }).outputSync();

Deno.test({
  name: "a web page publishes and consumes through a node failure, until its user is removed",
  // Skipped if Chromium is not installed.
  ignore: !chromium.success,
  async fn() {
    await using cluster = await TestCluster.startOnSockets(3);
    const leader = await cluster.leader();
    await using admin = await cluster.connect(leader % 3 + 1);
    const boss = await admin.users.add("boss", ["admin"]);
    await using client = await connect(cluster.server(leader % 3 + 1), { token: boss.token });
    const { token } = await client.users.add("page", ["publish=clicks", "consume=clicks"]);

    await client.createQueue("clicks");

    const told: string[] = [];
    let shown = "";
    const local = { hostname: "127.0.0.1", port: 0, onListen() {} };
    const web = Deno.serve(local, async (request) => {
      if (request.method === "POST") told.push(await request.text());
      return new Response(shown, { headers: { "content-type": "text/html" } });
    });
    const origin = `http://127.0.0.1:${web.addr.port}`;
    const ports = [1, 2, 3].map((id) => {
      const node = cluster.nodes.get(id)!;
      const listen = { ...node.clientAddress, port: 0 };
      return serveHttp(node, denoNodeRuntime(), { listen, origins: [origin], log: silentLogger });
    });
    const node = `http://${formatAddress(ports[leader - 1]!.address)}`;
    shown = page(node, token);
    // A node that runs from source builds the module on first use, which can outlast a wait below.
    const module = await fetch(`${node}/client/${version}.js`);
    assertEquals(module.status, 200, await module.text());

    const profile = await Deno.makeTempDir({ prefix: "flowmq-chromium-" });
    const browser = new Deno.Command("chromium", {
      args: [
        "--headless",
        "--disable-gpu",
        "--disable-quic",
        "--no-first-run",
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
        // Chromium does not start as root without this flag.
        ...(Deno.uid() === 0 ? ["--no-sandbox"] : []),
        `--user-data-dir=${profile}`,
        origin,
      ],
      stdout: "null",
      stderr: "null",
    }).spawn();
    try {
      await until("the page has received something", () => told.length >= 5);
      await ports.splice(leader - 1, 1)[0]!.close();
      await cluster.stopNode(leader);
      const before = told.length;
      await until("the page goes on", () => told.length >= before + 5);
      await client.users.remove("page");
      await until("the page is sent away", () => /Error/.test(told.at(-1)!));
      const clicks = told.slice(0, -1);
      assertEquals(clicks, clicks.map((_, i) => `click ${i}`));
      assertStringIncludes(told.at(-1)!, "The token is invalid");
    } finally {
      browser.kill();
      await browser.status;
      await Promise.all([web.shutdown(), ...ports.map((port) => port.close())]);
      // Chromium's child processes keep writing there for a moment.
      const remove = () => Deno.remove(profile, { recursive: true });
      await until("Chromium has left", () => remove().then(() => true, () => false));
    }
  },
});
