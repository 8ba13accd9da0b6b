/**
 * Lists and closes the client connections of one thread. Thread 0 has checked the request's
 * permission, and routed it here (`node_requests.ts`).
 *
 * @module
 */

import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import {
  type ConnectionInfo,
  connectionPageMax,
  formatConnectionId,
  parseConnectionId,
} from "../../../lib/wire/messages/connection_messages.ts";
import type { Frame, ReplyOf, RequestOf } from "../../../lib/wire/mod.ts";
import { ResponseBudget } from "../clients/response_budget.ts";
import { rejectRequest, respond } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { NodeConfig } from "../common/config.ts";
import type { Logins } from "../connections/logins.ts";
import type { ConnectionRegistry, RegisteredConnection } from "../listeners/connection_registry.ts";

export type ConnectionRequest = RequestOf<"listConnections" | "closeConnection">;

/** The most connections that one request examines, so that a rare match takes no longer. */
const EXAMINED_MAX = 2_000;

/** The permissions that show the connections of other users. A narrower `monitor` is a tenant's. */
export const SEES_ALL: ReadonlySet<string> = new Set(["admin", "monitor", "monitor=*"]);

export interface ConnectionHandlerHost {
  readonly thread: number;
  readonly registry: ConnectionRegistry;
  readonly logins: Pick<Logins, "userOf" | "whoAmI">;
}

export class ConnectionHandler {
  readonly #config: NodeConfig;
  readonly #random: () => number;
  readonly #host: ConnectionHandlerHost;
  readonly #responses: ResponseBudget;
  #run: string | undefined;

  constructor(config: NodeConfig, { clock, random }: NodeRuntime, host: ConnectionHandlerHost) {
    this.#config = config;
    this.#random = random;
    this.#host = host;
    this.#responses = new ResponseBudget(clock);
  }

  serve(link: ClientLink, frame: Frame, request: ConnectionRequest): void {
    if (request.kind === "closeConnection") return this.#close(link, frame, request.id);
    this.#responses.whenFits(link, frame, "connectionList", (end) => {
      this.#responses.send(link, frame, this.#list(link, request));
      end();
    });
  }

  #list(link: ClientLink, request: RequestOf<"listConnections">): ReplyOf<"connectionList"> {
    const { nodeId, threads = 1 } = this.#config;
    const { thread, registry } = this.#host;
    const matches = this.#filterOf(link, request);
    const limit = Math.min(request.limit, connectionPageMax);
    const connections: ConnectionInfo[] = [];
    // A position from before a restart starts over.
    let last = this.#parseConnectionNumber(request.after ?? "") ?? 0;
    let examined = 0;
    for (const [number, connection] of registry.after(last)) {
      if (connections.length >= limit || examined++ >= EXAMINED_MAX) {
        return { kind: "connectionList", connections, next: this.#idOf(last) };
      }
      if (matches(connection)) connections.push(this.#infoOf(number, connection));
      last = number;
    }
    return lastPageOf(nodeId, thread, threads, connections);
  }

  #filterOf(
    link: ClientLink,
    { user, protocol, search }: RequestOf<"listConnections">,
  ): (connection: RegisteredConnection) => boolean {
    const { user: caller, allow } = this.#host.logins.whoAmI(link.tokenHash);
    const seesAll = allow.some((permission) => SEES_ALL.has(permission));
    const wanted = search?.toLowerCase();
    return (one) => {
      const owner = this.#userOf(one);
      return (seesAll || caller !== undefined && owner === caller) &&
        (user === undefined || owner === user) &&
        (protocol === undefined || one.protocol === protocol) &&
        (wanted === undefined ||
          [owner, one.stream.remoteAddress, one.clientName, one.virtualHost, one.protocol]
            .some((field) => field?.toLowerCase().includes(wanted)));
    };
  }

  #userOf({ user, tokenHash }: RegisteredConnection): string | undefined {
    return user ?? this.#host.logins.userOf(tokenHash);
  }

  #close(link: ClientLink, frame: Frame, id: string): void {
    const { registry } = this.#host;
    const number = this.#parseConnectionNumber(id) ?? 0;
    const connection = registry.get(number);
    if (connection === undefined) return rejectNoConnection(link, frame, id);
    // The response goes first, because it may need the connection that is closed.
    respond(link, frame, {
      kind: "connectionClosed",
      connection: this.#infoOf(number, connection),
    });
    registry.close(number);
  }

  /** The number in an id that this run of the thread has issued. */
  #parseConnectionNumber(id: string): number | undefined {
    const place = parseConnectionId(id);
    return place !== undefined && place.run === this.#run ? place.number : undefined;
  }

  #idOf(number: number): string {
    const { nodeId } = this.#config;
    const run = this.#run ??= (1 + Math.floor(this.#random() * 2 ** 46)).toString(36);
    return formatConnectionId({ nodeId, thread: this.#host.thread, run, number });
  }

  #infoOf(number: number, connection: RegisteredConnection): ConnectionInfo {
    const { protocol, stream, clientName, virtualHost, connectedAtMs } = connection;
    const user = this.#userOf(connection);
    return {
      id: this.#idOf(number),
      nodeId: this.#config.nodeId,
      protocol,
      isTls: stream.isTls === true,
      ...(user !== undefined && { user }),
      address: stream.remoteAddress,
      clientName,
      ...(virtualHost !== undefined && { virtualHost }),
      connectedAtMs,
    };
  }
}

/** The reply that ends the list of a thread, and continues with the node's next thread. */
export function lastPageOf(
  nodeId: number,
  thread: number,
  threads: number,
  connections: readonly ConnectionInfo[] = [],
): ReplyOf<"connectionList"> {
  const next = formatConnectionId({ nodeId, thread: thread + 1, run: "0", number: 0 });
  return { kind: "connectionList", connections, ...(thread + 1 < threads && { next }) };
}

export function rejectNoConnection(link: ClientLink, frame: Frame, id: string): void {
  const message = `Connection ${JSON.stringify(id)} not found. ` +
    "List the open connections with: flowmq connection ls";
  rejectRequest(link, frame, "connectionNotFound", message);
}
