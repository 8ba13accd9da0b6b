/**
 * Creates the certificate for the TLS checks.
 *
 * @module
 */

import { createAuthority, createCertificate } from "../../cli/node/certificates.ts";
import type { Credentials } from "./real.ts";

export async function createCredentials(): Promise<Credentials> {
  const authority = await createAuthority();
  const { cert, key } = await createCertificate(authority, ["127.0.0.1"]);
  return { ca: authority.cert, cert, key, endsAtMs: Number.MAX_SAFE_INTEGER };
}
