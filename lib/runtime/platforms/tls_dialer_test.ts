import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import tls from "node:tls";
import "../../../tests/load_libc.ts";
import { createAuthority, createCertificate } from "../../../cli/node/certificates.ts";
import { denoNodeRuntime } from "./deno_node_runtime.ts";
import { denoUnrefRuntime } from "./deno_client_runtime.ts";
import { nodeUnrefRuntime } from "./node_client_runtime.ts";

const answer = new TextEncoder().encode("who are you?");

/** Responds to the first read on each connection. */
async function answerAll(listener: Deno.Listener<Deno.Conn>): Promise<void> {
  const talks: Promise<void>[] = [];
  for await (const conn of listener) {
    const talk = conn.read(new Uint8Array(999)).then(() => conn.write(answer));
    talks.push(talk.then(() => {}, () => {}).finally(() => conn.close()));
  }
  await Promise.all(talks);
}

const runtimes = {
  "in a node": denoNodeRuntime,
  "in a program on Deno": denoUnrefRuntime,
  "in a program on Node": nodeUnrefRuntime,
};

for (const [where, makeRuntime] of Object.entries(runtimes)) {
  Deno.test(`tlsDialer() ${where} encrypts, verifies the server, and explains failures`, async () => {
    const authority = await createAuthority();
    const { cert, key } = await createCertificate(authority, ["a.example"]);
    using encrypted = Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert, key });
    using plain = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const servers = [answerAll(encrypted), answerAll(plain)];
    const { tlsDialer } = await makeRuntime();
    const caCerts = [authority.cert];
    const at = (listener: Deno.Listener) => ({
      hostname: "localhost",
      port: (listener.addr as Deno.NetAddr).port,
    });

    const stream = await tlsDialer!({ caCerts }).connect(at(encrypted));
    await stream.write(new Uint8Array(9));
    const buffer = new Uint8Array(answer.length);
    assertEquals([await stream.read(buffer), buffer], [answer.length, answer]);
    stream.close();

    const rejection = (listener: Deno.Listener, settings = { caCerts }) =>
      assertRejects(() => tlsDialer!(settings).connect(at(listener)), Error);
    const stranger = await createAuthority();
    const unknown = await rejection(encrypted, { caCerts: [stranger.cert] });
    assertStringIncludes(
      unknown.message,
      "from a CA that is not trusted here: set the CA with --tls-ca",
    );
    assertEquals((await rejection(plain)).message, "it does not use TLS");

    encrypted.close();
    plain.close();
    await Promise.all(servers);
  });

  Deno.test(`tlsDialer() ${where} sends SNI for host names but not for IP addresses`, async () => {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const { tlsDialer, keepAlive } = await makeRuntime();
    keepAlive?.(true);
    for (const hostname of ["localhost", "127.0.0.1"]) {
      const refused = assertRejects(() => {
        return tlsDialer!({}).connect({ hostname, port: listener.addr.port });
      });
      const conn = await listener.accept();
      const hello = new Uint8Array(4_096);
      await conn.read(hello);
      conn.close();
      await refused;
      // The name appears in plaintext in the ClientHello.
      const hasName = new TextDecoder("latin1").decode(hello).includes(hostname);
      assertEquals(hasName, hostname === "localhost");
    }
    keepAlive?.(false);
  });
}

Deno.test("on Node, caCerts are trusted in addition to the default CAs", async () => {
  const [known, own] = [await createAuthority(), await createAuthority()];
  const { getCACertificates } = tls;
  tls.getCACertificates = () => [known.cert];
  try {
    const { tlsDialer } = await nodeUnrefRuntime();
    for (const authority of [known, own]) {
      const { cert, key } = await createCertificate(authority, []);
      using listener = Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert, key });
      const served = answerAll(listener);
      const { port } = listener.addr as Deno.NetAddr;
      const dialer = tlsDialer!({ caCerts: [own.cert] });
      (await dialer.connect({ hostname: "localhost", port })).close();
      listener.close();
      await served;
    }
  } finally {
    tls.getCACertificates = getCACertificates;
  }
});
