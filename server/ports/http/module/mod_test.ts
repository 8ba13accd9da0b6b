import { assertEquals, assertStringIncludes } from "@std/assert";
import { silentLogger } from "../../../broker/mod.ts";
import { version } from "../../../../format/release/version.ts";
import { createAuthority, createCertificate } from "../../../../cli/node/certificates.ts";
import { formatAddress } from "../../../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../../../lib/runtime/platforms/deno_node_runtime.ts";
import { Renewable } from "../../../../lib/runtime/renewable.ts";
import type { ServerTls } from "../../../../lib/runtime/runtime.ts";
import { TestCluster } from "../../../../tests/cluster/test_cluster.ts";
import { serveHttp } from "../mod.ts";

const script = (url: string) => `
import { type Client, connect } from "${url}";
const client: Client = await connect();
// @ts-expect-error The line would pass if the types were missing.
client.noSuchMember;
const queue = client.queue("greetings");
const { offset }: { offset: number } = await queue.publish("hello");
for await (const delivery of queue.consume()) {
  console.log(delivery.text(), offset);
  await delivery.ack();
  break;
}
`;

const brokerScript = (url: string) => `
import { Client } from "${url}/client.js";
import { startTestBroker } from "${url}/testing.js";
await using broker = await startTestBroker();
const client: Client = await broker.connect();
console.log(client instanceof Client);
`;

Deno.test("a script imports the typed client from a node and connects to that node", async () => {
  await using cluster = await TestCluster.startOnSockets(1);
  const directory = await Deno.makeTempDir({ prefix: "flowmq-module-" });
  const authority = await createAuthority();
  await Deno.writeTextFile(`${directory}/ca.pem`, authority.cert);
  const { cert, key } = await createCertificate(authority, []);
  const serve = (tls?: Renewable<ServerTls>) =>
    serveHttp(cluster.nodes.get(1)!, denoNodeRuntime(), {
      listen: { hostname: "127.0.0.1", port: 0 },
      tls,
      log: silentLogger,
    });
  const plain = serve();
  const safe = serve(new Renewable({ cert, key, endsAtMs: Infinity }));
  const run = async (...args: string[]) => {
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "--quiet", "--check", "--allow-import", "--allow-net", ...args],
      cwd: directory,
      env: { NO_COLOR: "1", DENO_CERT: `${directory}/ca.pem`, DENO_DIR: `${directory}/cache` },
    }).output();
    return [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  };
  try {
    const url = `http://${formatAddress(plain.address)}`;
    await Deno.writeTextFile(`${directory}/plain.ts`, script(`${url}/client/${version}.js`));
    assertEquals(await run("--lock=deno.lock", "plain.ts"), ["hello 0\n", ""]);
    assertStringIncludes(await Deno.readTextFile(`${directory}/deno.lock`), `/${version}.js`);
    assertEquals(await run("--lock=deno.lock", "--frozen", "plain.ts"), ["hello 1\n", ""]);

    const safeUrl = `https://${formatAddress(safe.address)}`;
    await Deno.writeTextFile(`${directory}/safe.ts`, script(`${safeUrl}/client.js`));
    assertEquals(await run("safe.ts"), ["hello 2\n", ""]);

    const ask = async (path: string, init?: RequestInit) => {
      const response = await fetch(url + path, { redirect: "manual", ...init });
      return { response, text: await response.text() };
    };
    for (const path of ["/client/0.0.1.js", "/client/0.0.1.d.ts"]) {
      const unknown = await ask(path);
      assertEquals(unknown.response.status, 404);
      assertStringIncludes(unknown.text, `only its own version, ${version}. Download /client.js`);
    }
    assertEquals((await ask("/client.js", { method: "POST" })).response.status, 405);
    const notSqs = await ask("/client.js", { headers: { "x-amz-target": "AmazonSQS.ListQueues" } });
    assertEquals(notSqs.response.headers.has("x-amzn-requestid"), false);
    const newest = await ask("/client.js");
    assertEquals(newest.response.headers.get("location"), `client/${version}.js`);
    assertEquals(newest.response.headers.get("cache-control"), "no-store");
    const { response } = await ask(`/client/${version}.js`);
    assertEquals(response.headers.get("cache-control"), "no-cache");

    await Deno.writeTextFile(`${directory}/broker.ts`, brokerScript(safeUrl));
    assertEquals(await run("broker.ts"), ["true\n", ""]);
    const broker = await ask("/testing.js");
    assertEquals(broker.response.headers.get("cache-control"), "no-cache");
    assertEquals((await ask("/testing.js", { method: "POST" })).response.status, 405);
    assertEquals((await ask(`/testing/${version}.js`)).response.status, 404);
  } finally {
    await Promise.all([plain.close(), safe.close()]);
    await Deno.remove(directory, { recursive: true });
  }
});
