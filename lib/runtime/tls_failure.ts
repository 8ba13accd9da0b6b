/**
 * Translates the TLS errors of Deno and Node, which differ in text and code, into readable
 * explanations.
 *
 * @module
 */

import { isError } from "./realms.ts";

const closedDuringHandshake = "it closed the connection during the TLS handshake";
const withoutTls = "it does not use TLS";

/** A TLS connection failed. The message is phrased to follow the peer's name. */
export class TlsError extends Error {
  override readonly name = "TlsError";

  /** Whether the failure may be transient: the peer may just be shutting down. */
  get isTransient(): boolean {
    return this.message === closedDuringHandshake;
  }

  /** Whether the peer responded in plaintext. */
  get isPlaintext(): boolean {
    return this.message === withoutTls;
  }
}

/**
 * Patterns in Deno's and Node's errors, each with its explanation for users. When a node reports
 * one to a peer, it replaces the word "here" with its own id.
 */
const failures: readonly (readonly [RegExp, string])[] = [
  [
    // A different CA with the same name causes a signature error.
    /UnknownIssuer|BadSignature|UNABLE_TO_|SELF_SIGNED|CERT_SIGNATURE_FAILURE/,
    "its certificate is from a CA that is not trusted here: set the CA with --tls-ca " +
    "(caCerts in the client library, --peer-tls-ca between nodes)",
  ],
  [/CaUsedAsEndEntity/, "it presented a CA certificate instead of a certificate issued by that CA"],
  [
    /certificate expired|CERT_HAS_EXPIRED/,
    "its certificate has expired, or the clock here is wrong",
  ],
  [
    /not valid yet|CERT_NOT_YET_VALID/,
    "its certificate is not valid yet, or the clock here is wrong",
  ],
  [
    /CertificateRequired|CERTIFICATE_REQUIRED/,
    "it requires a client certificate: set --tls-cert and --tls-key",
  ],
  [
    /fatal alert: \w*(?:CA|Certificate)|ALERT_\w*(?:CA|CERTIFICATE)/,
    "it rejected the certificate that was presented",
  ],
  [
    /UnsupportedCertVersion/,
    "its certificate is X.509 v1, which cannot list hosts: use a v3 certificate with a " +
    "subjectAltName",
  ],
  [/KeyMismatch|KEY_VALUES_MISMATCH/, "the key does not match the certificate"],
  [/No certificates found/, "the certificate file contains no certificate"],
  [/No keys found|NO_START_LINE/, "the key file contains no key, or the key is encrypted"],
  [
    /Unable to decode key|failed to parse private key/,
    "the private key is corrupt or of an unsupported type: use EC, Ed25519, or RSA with at least 2048 bits",
  ],
  [/corrupt message|WRONG_VERSION_NUMBER/, withoutTls],
  [/unexpected end of file|before secure TLS/, closedDuringHandshake],
];

/**
 * Converts a TLS failure into a {@linkcode TlsError}. Returns other errors, such as network errors,
 * unchanged.
 */
export function tlsFailure(error: unknown, hostname: string): unknown {
  if (!isError(error)) return error;
  const text = `${(error as { code?: unknown }).code} ${error.message}`;
  const explanation = explainHostMismatch(error, hostname) ??
    failures.find(([pattern]) => pattern.test(text))?.[1];
  return explanation === undefined ? error : new TlsError(explanation, { cause: error });
}

/** For a host name mismatch, explains which hosts the certificate is valid for. */
function explainHostMismatch(
  error: Error & { cert?: { subjectaltname?: string } },
  hostname: string,
) {
  const isDenoError = /not valid for name/.test(error.message);
  if (!isDenoError && error.cert === undefined) return undefined;
  const names = isDenoError
    ? Array.from(error.message.matchAll(/\w\("?([^")]+)"?\)/g), ([, name]) => name!)
    : (error.cert?.subjectaltname?.split(", ") ?? []).map((name) => name.replace(/^.*?:/, ""));
  return wrongHostReason(names, hostname);
}

/** Explains why a certificate that lists `names` is not valid for a host. */
export function wrongHostReason(names: readonly string[], hostname: string): string {
  if (names.length === 0) {
    return `its certificate lists no hosts: ${hostname} must be in its subjectAltName, not ` +
      `only in its common name`;
  }
  return names.includes(hostname)
    ? `its certificate lists ${hostname} as a DNS name, but it must be listed as an IP address`
    : `its certificate is for ${names.join(", ")}, not for ${hostname}`;
}
