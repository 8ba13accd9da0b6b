/**
 * Translates the TLS errors of Deno and Node, which differ in text and code, into readable
 * explanations.
 *
 * @module
 */

import { isError } from "./realms.ts";

const hungUp = "it hung up when it was to speak TLS";

/** A TLS connection failed. The message is phrased to follow the peer's name. */
export class TlsError extends Error {
  override readonly name = "TlsError";

  /** Whether the failure may be transient: the peer may just be shutting down. */
  get mayPass(): boolean {
    return this.message === hungUp;
  }
}

/** Patterns in Deno's and Node's errors, each with its explanation for users. */
const failures: readonly (readonly [RegExp, string])[] = [
  [
    // A different CA with the same name causes a signature error.
    /UnknownIssuer|BadSignature|UNABLE_TO_|SELF_SIGNED|CERT_SIGNATURE_FAILURE/,
    "its certificate is from a CA that is not known here: --tls-ca names the CA (in programs caCerts, between " +
    "nodes --peer-tls-ca)",
  ],
  [/CaUsedAsEndEntity/, "it shows the certificate of a CA, and not one that a CA has made for it"],
  [/certificate expired|CERT_HAS_EXPIRED/, "its certificate has ended, or the clock here is wrong"],
  [
    /not valid yet|CERT_NOT_YET_VALID/,
    "its certificate is only valid later, or the clock here is wrong",
  ],
  [
    /CertificateRequired|CERTIFICATE_REQUIRED/,
    "it asks for a certificate: --tls-cert and --tls-key name one",
  ],
  [
    /fatal alert: \w*(?:CA|Certificate)|ALERT_\w*(?:CA|CERTIFICATE)/,
    "it does not take the certificate that it was shown",
  ],
  [
    /UnsupportedCertVersion/,
    "its certificate is of version 1, which names no hosts: one of version 3 does, by its subjectAltName",
  ],
  [/KeyMismatch|KEY_VALUES_MISMATCH/, "the key does not belong to the certificate"],
  [/No certificates found/, "there is no certificate in its file"],
  [/No keys found|NO_START_LINE/, "there is no key in its file, or it is encrypted"],
  [
    /Unable to decode key|failed to parse private key/,
    "its key is damaged, or of a kind that is not used here: EC, Ed25519 and RSA with 2048 bits or more are",
  ],
  [/corrupt message|WRONG_VERSION_NUMBER/, "it does not speak TLS"],
  [/unexpected end of file|before secure TLS/, hungUp],
];

/**
 * Converts a TLS failure into a {@linkcode TlsError}. Returns other errors, such as network errors,
 * unchanged.
 */
export function tlsFailure(error: unknown, hostname: string): unknown {
  if (!isError(error)) return error;
  const text = `${(error as { code?: unknown }).code} ${error.message}`;
  const words = wrongHost(error, hostname) ?? failures.find(([sign]) => sign.test(text))?.[1];
  return words === undefined ? error : new TlsError(words, { cause: error });
}

/** For a host name mismatch, explains which hosts the certificate is valid for. */
function wrongHost(error: Error & { cert?: { subjectaltname?: string } }, hostname: string) {
  const isOfDeno = /not valid for name/.test(error.message);
  if (!isOfDeno && error.cert === undefined) return undefined;
  const names = isOfDeno
    ? Array.from(error.message.matchAll(/\w\("?([^")]+)"?\)/g), ([, name]) => name!)
    : (error.cert?.subjectaltname?.split(", ") ?? []).map((name) => name.replace(/^.*?:/, ""));
  if (names.length === 0) {
    return `its certificate names no host: ${hostname} has to be in its subjectAltName, not only in its common name`;
  }
  return names.includes(hostname)
    ? `its certificate has ${hostname} as a name (DNS), where it has to be an address (IP)`
    : `its certificate is for ${names.join(", ")}, and not for ${hostname}`;
}
