/**
 * The rules for a node's two AMQP addresses, which `serve`, `dev` and `config check` share.
 *
 * @module
 */

import { formatAddress } from "../../lib/runtime/address.ts";
import type { Address } from "../../lib/runtime/runtime.ts";

interface AmqpFlags {
  readonly amqp?: Address | undefined;
  readonly amqpPlaintext?: Address | undefined;
  readonly tlsClientCa?: string | undefined;
}

/**
 * Returns why a node cannot serve `--amqp-plaintext` with these settings, if so.
 *
 * @param hasTls Whether the client port uses TLS; `undefined` if that is not known.
 */
export function plaintextAmqpProblem(
  { amqp, amqpPlaintext, tlsClientCa }: AmqpFlags,
  hasTls?: boolean,
): string | undefined {
  if (amqpPlaintext === undefined) return undefined;
  if (tlsClientCa !== undefined) {
    return "--amqp-plaintext would admit clients without the certificate that --tls-client-ca " +
      "requires: remove one of them";
  }
  if (amqp === undefined) return undefined;
  if (amqp.port !== 0 && formatAddress(amqp) === formatAddress(amqpPlaintext)) {
    return `--amqp and --amqp-plaintext are both ${formatAddress(amqp)}: use two ports, such as ` +
      "5671 and 5672";
  }
  if (hasTls !== false) return undefined;
  return "--amqp and --amqp-plaintext are both set, but TLS is not enabled, so both would be " +
    "plaintext: enable TLS, or remove one of them";
}
