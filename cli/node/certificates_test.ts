import { assert, assertEquals, assertRejects } from "@std/assert";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { certificateRejectionReason } from "../../lib/runtime/platforms/deno_certificate_check.ts";
import { createAuthority, createCertificate, hostMismatch } from "./certificates.ts";

Deno.test("a certificate names its hosts and is signed by its CA", async () => {
  const authority = await createAuthority();
  const { cert, key } = await createCertificate(authority, ["a.example", "10.0.0.7"]);
  const certificate = new X509Certificate(cert);
  assert(certificate.checkIssued(new X509Certificate(authority.cert)));
  assertEquals(certificate.checkHost("a.example"), "a.example");
  assertEquals(certificate.checkHost("b.example"), undefined);

  const listener = Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert, key });
  const accepted = listener.accept().then((conn) => conn.handshake().finally(() => conn.close()));
  const { port } = listener.addr;
  const caCerts = [authority.cert];
  const connection = await Deno.connectTls({ hostname: "127.0.0.1", port, caCerts });
  await connection.handshake();
  await accepted;
  connection.close();
  listener.close();
});

Deno.test("a certificate covers exactly the given addresses and hostnames, in any notation", async () => {
  const authority = await createAuthority();
  const hosts = {
    "::ffff:10.0.0.1": "::ffff:a00:1",
    "64:ff9b::192.0.2.33": "64:ff9b:0:0::c000:221",
    "2001:DB8:0:0::7": "2001:db8::7",
    "10.0.0.1": "10.0.0.1",
    "my_host": "MY_HOST",
    "A.Example": "a.example",
    "*.b.example": "c.b.example",
  };
  const certificate = await createCertificate(authority, Object.keys(hosts));
  for (const host of [...Object.entries(hosts).flat(), "localhost", "127.0.0.1", "::1"]) {
    if (host.startsWith("*")) continue;
    assertEquals(
      await certificateRejectionReason(certificate, host, [authority.cert]),
      undefined,
      host,
    );
    assertEquals(await hostMismatch(certificate.cert, host), undefined, host);
  }
  for (const other of ["10.0.0.2", "::ffff:10.0.0.2", "b.example", "d.c.b.example"]) {
    const rejection = await certificateRejectionReason(certificate, other, [authority.cert]);
    assert(rejection?.endsWith(`, not for ${other}`), rejection);
    assert((await hostMismatch(certificate.cert, other))?.endsWith(`, not for ${other}`), other);
  }
});

/** Creates a CA with any key type, like a company's own CA. */
async function ownAuthority(
  algorithm: RsaHashedKeyGenParams | EcKeyGenParams | Algorithm,
  endsAtMs = Infinity,
) {
  await import("npm:reflect-metadata@0.2.2");
  const x509 = await import("npm:@peculiar/x509@3.2.0");
  const keys = await crypto.subtle.generateKey(algorithm, true, [
    "sign",
    "verify",
  ]) as CryptoKeyPair;
  const cert = await x509.X509CertificateGenerator.createSelfSigned({
    name: "CN=our own",
    keys,
    signingAlgorithm: { hash: "SHA-256", ...algorithm },
    notBefore: new Date(Date.now() - 100_000),
    notAfter: new Date(Math.min(endsAtMs, Date.now() + 86_400_000)),
    extensions: [new x509.BasicConstraintsExtension(true, undefined, true)],
  });
  const key = await crypto.subtle.exportKey("pkcs8", keys.privateKey);
  return { cert: cert.toString("pem"), key: x509.PemConverter.encode(key, "PRIVATE KEY") };
}

const rsa = {
  name: "RSASSA-PKCS1-v1_5",
  modulusLength: 2048,
  publicExponent: Uint8Array.of(1, 0, 1),
  hash: "SHA-256",
};

Deno.test("a custom CA can sign with any key type", async () => {
  const kinds = [rsa, { name: "Ed25519" }, { name: "ECDSA", namedCurve: "P-384" }];
  const [first, ...others] = await Promise.all(kinds.map((kind) => ownAuthority(kind)));
  for (const authority of [first!, ...others]) {
    const certificate = await createCertificate(authority, ["a.example"]);
    assertEquals(
      await certificateRejectionReason(certificate, "a.example", [authority.cert]),
      undefined,
    );
    // A certificate does not outlive its CA.
    assertEquals(
      new X509Certificate(certificate.cert).validTo,
      new X509Certificate(authority.cert).validTo,
    );
  }
  // The CA file may also contain its parent certificates.
  const chain = { cert: `${others[0]!.cert}\n${first!.cert}`, key: first!.key };
  const certificate = await createCertificate(chain, []);
  assertEquals(
    await certificateRejectionReason(certificate, "localhost", [first!.cert]),
    undefined,
  );
});

Deno.test("a CA that cannot sign is rejected with a one-sentence reason", async () => {
  const [own, other] = [await createAuthority(), await createAuthority()];
  const small = generateKeyPairSync("rsa", { modulusLength: 1024 }).privateKey;
  const wrong = {
    "the key does not match the certificate": { cert: own.cert, key: other.key },
    "the private key is corrupt or of an unsupported type": {
      cert: own.cert,
      key: String(small.export({ type: "pkcs8", format: "pem" })),
    },
    "it expired on": await ownAuthority({ name: "Ed25519" }, Date.now() - 2_000),
  };
  for (const [reason, authority] of Object.entries(wrong)) {
    await assertRejects(() => createCertificate(authority, ["a.example"]), SyntaxError, reason);
  }
});
