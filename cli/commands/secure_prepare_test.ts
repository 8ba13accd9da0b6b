import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { flowmq, withDirectory } from "../_testing.ts";
import { hostsOf } from "../node/certificates.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { exists } from "../terminal/paths.ts";

/** In the order in which they are written. */
const FILES = ["ca.key", "ca.pem", "peer.secret", "admin.token", "node.key", "node.pem"];

async function prepare(data: string, ...flags: string[]): Promise<string> {
  const { code, stdout, stderr } = await flowmq(["secure", "prepare", "--data", data, ...flags]);
  assertEquals([code, stderr], [ExitCode.ok, []]);
  return stdout;
}

function read(data: string, name: string): string {
  return Deno.readTextFileSync(`${data}/secure/${name}`);
}

Deno.test("a new standalone node gets secrets, which a restart keeps and no output shows", () =>
  withDirectory(async (data) => {
    assertEquals(
      await prepare(data, "--listen", "0.0.0.0:7400", "--advertise", "a.example:7400"),
      `The first admin token is in ${data}/secure/admin.token, and the CA certificate in ` +
        `${data}/secure/ca.pem\n`,
    );
    const secrets = () => FILES.slice(0, 4).map((name) => read(data, name));
    const before = secrets();
    await Deno.writeTextFile(`${data}/meta`, "");
    await prepare(data, "--listen", "10.0.0.1:7400");
    assertEquals(secrets(), before);
    const cert = read(data, "node.pem");
    assertEquals(
      (await hostsOf(cert)).sort(),
      ["10.0.0.1", "127.0.0.1", "::1", "a.example", "flowmq", "localhost"],
    );
    await flowmq(["secure", "renew", "--out", `${data}/secure`]);
    assertNotEquals(read(data, "node.pem"), cert);
  }));

Deno.test("a first start that was interrupted after any file recovers", () =>
  withDirectory(async (data) => {
    await prepare(data);
    for (const written of FILES.keys()) {
      for (const name of FILES.slice(written)) await Deno.remove(`${data}/secure/${name}`);
      await prepare(data);
      const cert = new X509Certificate(read(data, "node.pem"));
      assert(cert.verify(new X509Certificate(read(data, "ca.pem")).publicKey));
      assert(cert.checkPrivateKey(createPrivateKey(read(data, "node.key"))));
      assertEquals(FILES.filter((name) => !exists(`${data}/secure/${name}`)), []);
    }
  }));

Deno.test("a node with data, peers or security settings of its own gets no secrets", () =>
  withDirectory(async (data) => {
    for (
      const flags of [
        "--insecure",
        "--node 1 --cluster 1=a:7402,2=b:7402",
        "--join a",
        "--secure-dir other",
        "--admin-token-file token",
      ]
    ) await prepare(data, ...flags.split(" "));
    await Deno.writeTextFile(`${data}/meta`, "");
    assertEquals(await prepare(data), "");
    assertEquals(exists(`${data}/secure`), false);
  }));

Deno.test("a node's folder from flowmq secure init is left as it is", () =>
  withDirectory(async (data) => {
    await flowmq(["secure", "init", "--nodes", "a.example", "--out", `${data}/out`]);
    await Deno.rename(`${data}/out/a.example`, `${data}/secure`);
    const before = read(data, "node.pem");
    assertEquals(await prepare(data), "");
    assertEquals(read(data, "node.pem"), before);
  }));
