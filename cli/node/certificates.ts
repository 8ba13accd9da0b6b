/**
 * Creates a cluster's certificate authority (CA) and the certificates that it signs.
 *
 * @module
 */

import { wrongHostReason } from "../../lib/runtime/tls_failure.ts";
import type { Extension } from "npm:@peculiar/x509@3.2.0";
import { certificateForKey } from "../../lib/runtime/platforms/deno_certificate_check.ts";
import { isIpAddress } from "../../lib/runtime/platforms/happy_eyeballs.ts";
import { certificatesIn } from "../../lib/runtime/pem.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";

/** A certificate and its private key, both in PEM. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const dayMs = 86_400_000;

/** Creates a CA that is valid for ten years. */
export async function createAuthority(): Promise<Certificate> {
  const x509 = await library();
  const keys = await generateKeys();
  const cert = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: ["FlowMQ cluster CA"] }],
    keys,
    signingAlgorithm: algorithm,
    ...validFor(3650),
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { cert: cert.toString("pem") + "\n", key: await exportKey(x509, keys) };
}

/** Added to every certificate, so that a server is also reachable from its own machine. */
const loopback = ["localhost", "127.0.0.1", "::1"];

/**
 * Creates a server or client certificate.
 *
 * @param authority The signing CA. If it has several certificates, the one that matches its key is
 *   used.
 * @param hosts Names and IP addresses of the server.
 * @throws {SyntaxError} If the CA cannot sign. The message gives the reason.
 */
export async function createCertificate(
  authority: Certificate,
  hosts: readonly string[],
): Promise<Certificate> {
  const { SubjectAlternativeNameExtension } = await library();
  const names = [...new Set([...hosts, ...loopback].map(normalizeHost))].map((value) => {
    return { type: isIpAddress(value) ? "ip" as const : "dns" as const, value };
  });
  return await sign(authority, new SubjectAlternativeNameExtension(names));
}

/**
 * Creates a new certificate for the hosts of an old one.
 *
 * @throws {SyntaxError} If the CA cannot sign, or the old certificate names no hosts.
 */
export async function renewCertificate(authority: Certificate, old: string): Promise<Certificate> {
  const names = await subjectAltNamesOf(old);
  if (names === null) throw new SyntaxError("the old certificate names no hosts");
  return await sign(authority, names);
}

/** Returns the hosts of a certificate, normalized by {@linkcode normalizeHost}. */
export async function hostsOf(cert: string): Promise<string[]> {
  const names = await subjectAltNamesOf(cert);
  return (names?.names.items ?? []).map(({ value }) => normalizeHost(value));
}

/** Whether a certificate is valid for a host. A wildcard matches one label. */
export async function isValidForHost(cert: string, host: string): Promise<boolean> {
  const name = normalizeHost(host).replace(/\.$/, "");
  const accepted = isIpAddress(name) ? [name] : [name, name.replace(/^[^.]+/, "*")];
  return (await hostsOf(cert)).some((one) => accepted.includes(one));
}

/**
 * Returns why a certificate is not valid for a host, regardless of its issuer. Returns `undefined`
 * if it is valid, or has no subject alternative names.
 */
export async function hostMismatch(cert: string, host: string): Promise<string | undefined> {
  const names = (await subjectAltNamesOf(cert))?.names.items ?? [];
  const isValid = isIpAddress(normalizeHost(host))
    ? names.some(({ type, value }) => type === "ip" && normalizeHost(value) === normalizeHost(host))
    : await isValidForHost(cert, host);
  return isValid || names.length === 0 ? undefined : wrongHostReason(await hostsOf(cert), host);
}

/** Normalizes a host for use in a certificate. The library would misparse some IPv6 forms. */
export function normalizeHost(host: string): string {
  return host.includes(":")
    ? new URL(`http://[${host}]`).hostname.slice(1, -1)
    : host.toLowerCase();
}

async function subjectAltNamesOf(cert: string) {
  const { SubjectAlternativeNameExtension, X509Certificate } = await library();
  return new X509Certificate(cert).getExtension(SubjectAlternativeNameExtension);
}

async function sign(authority: Certificate, hosts: Extension): Promise<Certificate> {
  const x509 = await library();
  const { issuer, signingKey, signingAlgorithm } = await signerOf(authority);
  const { notBefore, notAfter } = validFor(365);
  const keys = await generateKeys();
  const cert = await x509.X509CertificateGenerator.create({
    subject: [{ CN: ["FlowMQ node"] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey,
    signingAlgorithm,
    notBefore,
    // Some systems reject certificates that are valid for much more than a year, or that outlive
    // their CA.
    notAfter: notAfter < issuer.notAfter ? notAfter : issuer.notAfter,
    extensions: [
      // Deno rejects a server certificate that is also a CA.
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([
        x509.ExtendedKeyUsage.serverAuth,
        x509.ExtendedKeyUsage.clientAuth,
      ]),
      hosts,
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return { cert: cert.toString("pem") + "\n", key: await exportKey(x509, keys) };
}

/** The signature hash for each curve that needs more than SHA-256. */
const hashes: Readonly<Record<string, string>> = { "P-384": "SHA-384", "P-521": "SHA-512" };

/**
 * Derives the signing parameters of a CA, which may be user-supplied and have a different key type.
 */
async function signerOf({ cert, key }: Certificate) {
  const x509 = await library();
  const { createPrivateKey } = await import("node:crypto");
  try {
    const issuer = new x509.X509Certificate(certificateForKey(key, certificatesIn(cert)));
    const { notAfter, publicKey } = issuer;
    if (notAfter.getTime() < Date.now()) {
      throw new Error(`it expired on ${notAfter.toISOString()}`);
    }
    const kind: { readonly name: string; readonly namedCurve?: string } = publicKey.algorithm;
    const signingAlgorithm = { ...kind, hash: hashes[kind.namedCurve ?? ""] ?? "SHA-256" };
    const bytes = new Uint8Array(createPrivateKey(key).export({ type: "pkcs8", format: "der" }));
    const uses: KeyUsage[] = ["sign"];
    const signingKey = await crypto.subtle.importKey("pkcs8", bytes, signingAlgorithm, false, uses);
    return { issuer, signingKey, signingAlgorithm };
  } catch (error) {
    throw new SyntaxError(messageOf(error), { cause: error });
  }
}

type Library = Awaited<ReturnType<typeof library>>;

/** Loads the X.509 library lazily, because few commands create certificates. */
async function library() {
  // The library needs this polyfill to load.
  await import("npm:reflect-metadata@0.2.2");
  return await import("npm:@peculiar/x509@3.2.0");
}

/** Validity starts an hour in the past, to tolerate clock skew. */
function validFor(days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  const nowMs = Date.now();
  return { notBefore: new Date(nowMs - 3_600_000), notAfter: new Date(nowMs + days * dayMs) };
}

async function generateKeys(): Promise<CryptoKeyPair> {
  return await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]) as CryptoKeyPair;
}

async function exportKey(x509: Library, { privateKey }: CryptoKeyPair): Promise<string> {
  const bytes = await crypto.subtle.exportKey("pkcs8", privateKey);
  return x509.PemConverter.encode(bytes, "PRIVATE KEY") + "\n";
}
