/**
 * The address of a broker: `amqp[s]://[USER@]HOST[:PORT][,HOST[:PORT]…][/VHOST]`.
 *
 * @module
 */

import { formatAddress, parseAddress } from "../../lib/runtime/address.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import { UsageError } from "../terminal/failures.ts";

export interface BrokerUrl {
  readonly usesTls: boolean;
  readonly user: string | undefined;
  readonly addresses: readonly Address[];
  readonly vhost: string | undefined;
  /** The addresses, for messages. */
  readonly label: string;
}

/** An error never repeats the text, which may contain a password. */
export function parseBrokerUrl(text: string, argument: "FROM" | "TO"): BrokerUrl {
  const [, scheme, user, hosts, path] =
    /^(amqps?):\/\/(?:(.*)@)?([^/?#@]+)(?:\/([^/?#]*))?$/is.exec(text) ?? [];
  if (user?.includes(":")) {
    throw new UsageError(
      `${argument} contains a password, which other users of this machine can see: remove it, and ` +
        "pass --rabbitmq-password-file for RabbitMQ, or --token-file for FlowMQ",
    );
  }
  const usesTls = scheme?.toLowerCase() === "amqps";
  try {
    const addresses = hosts!.split(",")
      .map((one) => parseAddress(/:\d+$/.test(one) ? one : `${one}:${usesTls ? 5671 : 5672}`));
    return {
      usesTls,
      user: user ? decodeURIComponent(user) : undefined,
      addresses,
      vhost: path ? decodeURIComponent(path) : undefined,
      label: addresses.map(formatAddress).join(","),
    };
  } catch {
    throw new UsageError(
      `${argument} is not an AMQP address: write amqp://USER@HOST:PORT or amqps://USER@HOST:PORT, ` +
        "with commas between several HOST:PORT, and optionally /VHOST",
    );
  }
}
