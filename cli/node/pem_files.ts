/**
 * Reads certificates and keys from PEM files. Errors for other formats and truncated files include
 * the command that fixes them.
 *
 * @module
 */

import { certificatesIn, formatPem, pemBlocks } from "../../lib/runtime/pem.ts";
import { UsageError } from "../terminal/failures.ts";
import { readBytes, readFile, readSecretLines } from "./secret_file.ts";

/**
 * Returns each certificate in a file as a separate PEM string.
 *
 * @throws {UsageError} If there is none, or one is truncated.
 */
export function readCertificates(path: string): string[] {
  return readPem(path, readFile, "certificate", certificatesIn);
}

/**
 * Reads the private key in a file.
 *
 * @throws {UsageError} If there is no unencrypted key, or other users can read the file.
 */
export function readKey(path: string): string {
  const [key] = readPem(path, readSecretLines, "private key", (text) => {
    return pemBlocks(text).filter(({ label }) => label.endsWith("PRIVATE KEY")).map((block) => {
      // The legacy encryption format is marked by a `Proc-Type` header instead of its label.
      const isEncrypted = block.label.startsWith("ENCRYPTED") || block.body.startsWith("Proc-Type");
      if (!isEncrypted) return formatPem(block);
      throw new SyntaxError(`it is encrypted: decrypt it with openssl pkey -in ${path} -out NEW`);
    });
  });
  return key!;
}

type Wanted = "certificate" | "private key";

function readPem(
  path: string,
  readText: (path: string) => string,
  wanted: Wanted,
  read: (text: string) => string[],
): string[] {
  const binary = describeBinary(path, wanted);
  if (binary !== undefined) throw new UsageError(`no ${wanted} found in ${path}: ${binary}`);
  const text = readText(path);
  try {
    const found = read(text);
    if (found.length > 0) return found;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new UsageError(`cannot use the ${wanted} in ${path}: ${error.message}`);
  }
  throw new UsageError(`no ${wanted} found in ${path}: ${describeContents(path, text)}`);
}

/** Describes what a file contains instead, and how to convert it to PEM. */
function describeContents(path: string, text: string): string {
  if (text.trim() === "") return "the file is empty";
  const labels = pemBlocks(text).map(({ label }) => label);
  if (labels.includes("PKCS7")) {
    return `it is PKCS#7; convert it to PEM with openssl pkcs7 -print_certs -in ${path} -out NEW`;
  }
  if (labels.length > 0) return `it contains a ${labels.join(" and a ")}`;
  return "it is not PEM, which starts with -----BEGIN";
}

/** Describes how to convert a file to PEM, if it is in one of the binary formats. */
function describeBinary(path: string, wanted: Wanted): string | undefined {
  const head = readBytes(path).subarray(0, 7).toHex();
  // DER starts with the tag 0x30 and the long form of a length. PKCS#12 is DER that continues with
  // the version number 3.
  if (!head.startsWith("308")) return undefined;
  if (head.includes("020103")) {
    return `it is PKCS#12; convert it to PEM with openssl pkcs12 -nodes -in ${path} -out NEW`;
  }
  const program = wanted === "certificate" ? "x509" : "pkey";
  return `it is DER; convert it to PEM with openssl ${program} -inform der -in ${path} -out NEW`;
}
