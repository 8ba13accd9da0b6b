/**
 * Checks in advance whether clients would accept a server's certificate.
 *
 * @module
 */

import { denoDialers } from "./deno_client_runtime.ts";
import type { ServerTls } from "../runtime.ts";
import { TlsError, tlsFailure } from "../tls_failure.ts";

/**
 * Finds the certificate that matches a key. Some files list the CA's certificate first.
 *
 * @throws {Error} If none is usable with this key. The message gives the reason.
 */
export function certificateForKey(key: string, certs: readonly string[]): string {
  let failure: unknown;
  for (const cert of certs) {
    try {
      Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert, key }).close();
      return cert;
    } catch (error) {
      failure ??= error;
    }
  }
  throw tlsFailure(failure, "");
}

/**
 * Returns why clients that dial a host would reject its certificate, or `undefined` if they would
 * accept it. Starts a local server with the certificate and connects to it as a client would.
 *
 * @param caCerts The CAs that those clients trust in addition to the public ones.
 * @throws {Error} If the certificate is not usable with this key.
 */
export async function certificateRejectionReason(
  { cert, key }: Pick<ServerTls, "cert" | "key">,
  hostname: string,
  caCerts: readonly string[],
): Promise<string | undefined> {
  const listener = Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert, key });
  const serveHandshake = async () => {
    using conn = await listener.accept();
    await conn.handshake();
  };
  // A rejected handshake fails on both sides. Only the client's error is reported.
  const served = serveHandshake().catch(() => {});
  const { port } = listener.addr as Deno.NetAddr;
  const { tlsDialer } = denoDialers({
    connect: () => Deno.connect({ hostname: "127.0.0.1", port }),
  });
  try {
    (await tlsDialer({ caCerts }).connect({ hostname, port })).close();
    return undefined;
  } catch (error) {
    return error instanceof TlsError ? error.message : undefined;
  } finally {
    listener.close();
    await served;
  }
}
