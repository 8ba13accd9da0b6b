/**
 * Explains why a node cannot listen on an address, and which flag to change.
 *
 * @module
 */

import type { ListenError } from "../../server/broker/mod.ts";
import type { NodePort } from "../../server/broker/listeners/port_security.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";

const HTTP_PORT_DEFAULT = 7401;

function reasonOf({ cause, message }: ListenError): string {
  if (cause instanceof Deno.errors.AddrInUse) return "it is in use by another program";
  if (cause instanceof Deno.errors.AddrNotAvailable) return "it is not an address of this machine";
  if (cause instanceof Deno.errors.PermissionDenied) return "permission was denied";
  return cause instanceof Error ? cause.message : message;
}

export function listenFailure(
  error: ListenError,
  ports: readonly NodePort[],
): CommandError {
  const flag = ports.find(({ address }) => address === error.address)!.name;
  const isHttpDefault = flag !== "--http" && error.address.port === HTTP_PORT_DEFAULT &&
    error.cause instanceof Deno.errors.AddrInUse;
  const hint = isHttpDefault
    ? `. A FlowMQ node at port ${HTTP_PORT_DEFAULT - 1} uses this port for HTTP: start that node ` +
      "with --http or --no-http"
    : "";
  return new CommandError(
    `cannot listen on ${formatAddress(error.address)} because ${reasonOf(error)}: choose another ` +
      `address with ${flag}${hint}`,
    ExitCode.addressInUse,
    { cause: error },
  );
}
