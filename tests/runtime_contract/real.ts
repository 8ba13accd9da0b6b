/**
 * Binds the contract to the real implementations.
 *
 * @module
 */

import type { ClientRuntime, Listener, ServerTls } from "../../lib/runtime/runtime.ts";
import * as contract from "./contract.ts";

/** A certificate for 127.0.0.1, and its issuer. */
export interface Credentials extends ServerTls {
  readonly ca: string;
}

export function runtimeChecks(
  name: string,
  runtime: ClientRuntime,
  listen: (tls?: ServerTls) => Listener | Promise<Listener>,
  credentials: Credentials,
): contract.Check[] {
  const { checksOf, withConnection } = contract;
  const { ca, cert, key } = credentials;
  const tcp = { ...runtime, listen: () => listen() };
  const tls = {
    ...runtime,
    dialer: runtime.tlsDialer!({ caCerts: [ca] }),
    listen: () => listen(credentials),
    races: 9,
  };
  const withCertificate = { ...tls, dialer: runtime.tlsDialer!({ caCerts: [ca], cert, key }) };
  return [
    ...checksOf(name, contract.clockContract, (check) => withConnection(tcp, check)),
    ...checksOf(name, contract.randomContract, (check) => check(runtime)),
    ...checksOf(`${name}, TCP`, contract.streamContract, (check) => withConnection(tcp, check)),
    ...checksOf(`${name}, TLS`, contract.streamContract, (check) => withConnection(tls, check)),
    ...checksOf(`${name}, TCP`, contract.networkContract, (check) => check(tcp)),
    ...Object.entries({ TLS: tls, "client certificate": withCertificate }).flatMap((
      [kind, host],
    ) => [
      ...checksOf(`${name}, ${kind}`, contract.networkContract, (check) => check(host)),
      ...checksOf(
        `${name}, ${kind}`,
        contract.handshakeContract,
        (check) => check({ ...host, listen: tcp.listen }),
      ),
    ]),
  ];
}

/** Runs checks without a test runner, prints the failures, and exits. */
export async function runAndExit(checks: readonly contract.Check[]): Promise<never> {
  let failedCount = 0;
  for (const [name, run] of checks) {
    const hung = new Promise((_, reject) => setTimeout(reject, 30_000, new Error("Timed out")));
    await Promise.race([run(), hung]).catch((error) => {
      failedCount++;
      console.error(`${name}: ${error}`);
    });
  }
  console.log(`${checks.length - failedCount} passed, ${failedCount} failed`);
  process.exit(failedCount === 0 ? 0 : 1);
}
