import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { silentLogger } from "../../../broker/mod.ts";
import { version } from "../../../../format/release/version.ts";
import { createAuthority, createCertificate } from "../../../../cli/node/certificates.ts";
import { exists } from "../../../../cli/terminal/paths.ts";
import { releasedFolder } from "../../../../packaging/client_module.ts";
import { runProgram } from "../../../../packaging/run_program.ts";
import { formatAddress } from "../../../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../../../lib/runtime/platforms/deno_node_runtime.ts";
import { Renewable } from "../../../../lib/runtime/renewable.ts";
import type { ServerTls } from "../../../../lib/runtime/runtime.ts";
import { TestCluster } from "../../../../tests/cluster/test_cluster.ts";
import { serveHttp } from "../mod.ts";

const script = (url: string) => `
import { type Client, connect } from "${url}";
const client: Client = await connect();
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
  await using cluster = await TestCluster.start(1);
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
    const unknown = await ask("/client/0.0.1.js");
    assertEquals(unknown.response.status, 404);
    assertStringIncludes(unknown.text, `/client/${version}.js`);
    assertEquals((await ask("/client.js", { method: "POST" })).response.status, 405);
    const notSqs = await ask("/client.js", { headers: { "x-amz-target": "AmazonSQS.ListQueues" } });
    assertEquals(notSqs.response.headers.has("x-amzn-requestid"), false);
    const newest = await ask("/client.js");
    assertEquals(newest.response.headers.get("location"), `client/${version}.js`);
    assertEquals(newest.response.headers.get("cache-control"), "no-store");
    const { response } = await ask(`/client/${version}.js`);
    const isReleased = exists(`${releasedFolder}/${version}.js`);
    assertMatch(response.headers.get("cache-control")!, isReleased ? /immutable/ : /no-cache/);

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

Deno.test({
  name: "the client modules of released versions never change",
  ignore: !exists(releasedFolder),
  async fn() {
    await runProgram("sha256sum", ["--check", "--strict", "--quiet", "SHA256SUMS"], releasedFolder);
    const listed = (await Deno.readTextFile(`${releasedFolder}/SHA256SUMS`)).matchAll(/\S+$/gm);
    const kept = [...Deno.readDirSync(releasedFolder)].map(({ name }) => name);
    const names = ["SHA256SUMS", ...Array.from(listed, ([name]) => name)];
    assertEquals(kept.toSorted(), names.toSorted());
    // `packaging/check_release.sh` compares this version's module with the sources.
    const ownFiles = [`${version}.js`, `${version}.d.ts`];
    const earlier = kept.filter((name) => name !== "SHA256SUMS" && !ownFiles.includes(name));
    assertEquals(
      earlier.filter((name) => !(name in releasedSums)),
      [],
      "Copy the sums of these files from SHA256SUMS to releasedSums",
    );
  },
});

/**
 * The lock files of users contain these sums. `SHA256SUMS` alone could be regenerated by mistake.
 */
const releasedSums: Readonly<Record<string, string>> = {
  "0.3.0.js": "82bb34f57054841c3e9692b516983028a1aa3a8511edb8da775897297a6743ec",
  "0.3.0.d.ts": "9c6c2f63b4531df35f7c712c663f7da0e12c8128af8fcc983d257486a5530030",
  "0.4.0.js": "825fc936b19ca4836e0d289f936d9fa9823372277acd97be6f5bfbf49a9abbe2",
  "0.4.0.d.ts": "5da63bc405d8307099251e702ee66bc7f12d3ef0ff78c24ccc76a0f34969909a",
  "0.5.0.js": "684ce7186169fcf127ad8a3c40f387e7fa4ddc642d982719cd40ee08799ef00b",
  "0.5.0.d.ts": "19e70c95c27e4b07ee6d740109b7df4458cd19bbff4bc9ea4720735c968f3067",
  "0.6.0.js": "5709e6208beded1db6618e1f71bde5bce08e869b22579d66ec60cc154cdd7858",
  "0.6.0.d.ts": "a860db0e9bef7960ee9dd7c678212388fd3fe30c2a83e0b704cfc9878a2111b0",
};

Deno.test("a node serves the client modules of released versions byte for byte", async () => {
  await using cluster = await TestCluster.start(1);
  const server = serveHttp(cluster.nodes.get(1)!, denoNodeRuntime(), {
    listen: { hostname: "127.0.0.1", port: 0 },
    log: silentLogger,
  });
  try {
    for (const [name, sum] of Object.entries(releasedSums)) {
      const response = await fetch(`http://${formatAddress(server.address)}/client/${name}`);
      assertEquals(createHash("sha256").update(await response.bytes()).digest("hex"), sum, name);
      assertMatch(response.headers.get("cache-control")!, /immutable/);
    }
  } finally {
    await server.close();
  }
});
