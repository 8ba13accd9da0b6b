/**
 * The authenticated connections of all ports of one thread, for operators to list and close.
 * In-process clients and relays have no port, so they are never in it.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { AcceptedStream } from "../../../lib/runtime/runtime.ts";
import type { CONNECTION_PROTOCOLS } from "../../../lib/wire/messages/connection_messages.ts";

/** How a client introduces itself. */
export interface ClientDescription {
  readonly protocol: (typeof CONNECTION_PROTOCOLS)[number];
  readonly clientName: string;
  /** Set for monitoring and administration, for which operators have a reserve. */
  readonly isManagement?: boolean;
  /** Identifies the user of a client that connected before the node had any users. */
  readonly tokenHash?: string | undefined;
}

export interface RegisteredConnection extends ClientDescription {
  readonly stream: AcceptedStream;
  readonly user: string | undefined;
  readonly virtualHost: string | undefined;
  readonly connectedAtMs: number;
  readonly onCloseRequest: ((reason: string) => void) | undefined;
}

/** Connections by number. Numbers ascend from 1, and are not reused. */
export class ConnectionRegistry {
  readonly #connections = new Map<number, RegisteredConnection>();
  #lastNumber = 0;

  /** Returns the connection's number. */
  add(connection: RegisteredConnection): number {
    this.#connections.set(++this.#lastNumber, connection);
    return this.#lastNumber;
  }

  get(number: number): RegisteredConnection | undefined {
    return this.#connections.get(number);
  }

  delete(number: number): void {
    this.#connections.delete(number);
  }

  /** The connections with a higher number, in ascending order. */
  *after(last: number): Generator<readonly [number, RegisteredConnection]> {
    for (const number of this.#connections.keys()) {
      if (number > last) yield [number, this.#connections.get(number)!];
    }
  }

  /** Starts closing a connection, and removes it. */
  close(number: number): void {
    const connection = this.#connections.get(number);
    this.#connections.delete(number);
    if (connection?.onCloseRequest === undefined) connection?.stream.close();
    else connection.onCloseRequest("An administrator closed this connection");
  }
}

/** Truncates a client's name, and blanks the characters that could disguise the text around it. */
export function cleanClientName(name: string): string {
  const clean = name.slice(0, COMMAND_BOUNDS.clientNameLengthMax).toWellFormed()
    .replace(/[\p{Cc}\p{Bidi_Control}]/gu, " ");
  // Copied, because a substring would keep a whole HTTP request head in memory.
  return clean.split("").join("");
}
