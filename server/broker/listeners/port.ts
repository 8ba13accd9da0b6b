/**
 * The layer that every listener of a node shares: it accepts connections, bounds their number, and
 * hands them to a protocol.
 *
 * A connection is **anonymous** until its protocol reports a login. A new connection is always
 * accepted. At the limit it evicts the oldest anonymous connection of the host that has the most:
 * legitimate clients log in at once, so a flood only evicts itself. Logged-in connections are
 * shared fairly among users (`lib/runtime/fair_share.ts`).
 *
 * @module
 */

import { FairShare, type Holder } from "../../../lib/runtime/fair_share.ts";
import type { AcceptedStream, Clock, Listener } from "../../../lib/runtime/runtime.ts";
import { TlsError } from "../../../lib/runtime/tls_failure.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import { ANONYMOUS_LIMITS, CLIENTS_MAX } from "../common/config.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";
import { acceptAll } from "./accept.ts";
import { ConnectionCharge, type ConnectionLedger } from "./connection_ledger.ts";
import {
  cleanClientName,
  type ClientDescription,
  type ConnectionRegistry,
} from "./connection_registry.ts";

/**
 * Logged-in connections leave a quarter of a port's capacity to anonymous ones, up to this number.
 */
const ANONYMOUS_RESERVED = 128;

/**
 * A new connection is not evicted for this long, in milliseconds. At the limit, further connections
 * wait in the kernel's backlog meanwhile.
 */
const GRACE_MS = 100;

/** A connection that a port has accepted. */
export interface PortConnection {
  /** See `PortHost.name`. */
  readonly portName: string;
  readonly stream: AcceptedStream;
  /**
   * Set if the client's certificate was rejected: the reason. The protocol must report it, and
   * grant no access.
   */
  readonly rejection: string | undefined;
  /**
   * The user (or host, in a cluster without users) whose connection limit this counts against.
   * `undefined` until it authenticates.
   */
  readonly owner: string | undefined;
  readonly charge: ConnectionCharge;
  /**
   * Set by the protocol while the connection is idle, on the monotonic clock: idle connections are
   * evicted first.
   */
  waitingSinceMs: number | undefined;
  /** Called before the port closes the stream to make space for another connection. */
  onEvicted: ((reason: string) => void) | undefined;
  /**
   * Called when an operator closes the connection. The protocol must close the stream within
   * seconds, even if the client does not read.
   */
  onCloseRequest: ((reason: string) => void) | undefined;
  /** Set by a protocol that has virtual hosts. */
  virtualHost: string | undefined;
  /**
   * Counts the connection as a user's from now on; in a cluster without users, as its host's.
   *
   * @param client Lists the connection for operators. Its name is read only when the user or the
   *   protocol changes, because HTTP logs in with every request.
   * @returns An error message if the port or the user is at its limit, in which case the connection
   *   keeps its owner.
   */
  logIn(user: string | undefined, client?: ClientDescription): string | undefined;
  /** Logs a warning about the client, at most once a minute for each host and message. */
  warn(message: string, reason: string): void;
}

/**
 * Serves a connection until it ends, and resolves with the error that ended it, if any. Never
 * rejects.
 */
export type Protocol = (connection: PortConnection) => Promise<unknown>;

export interface PortHost {
  /** For logs, errors and metrics: `client`, `http` or `amqp`. */
  readonly name: string;
  readonly nodeId: number;
  /** How many connections the port may have now. */
  capacity(): number;
  readonly registry: ConnectionRegistry;
  readonly ledger: ConnectionLedger;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The state of a port, for metrics. */
export interface PortMeasures {
  readonly name: string;
  readonly anonymous: number;
  readonly loggedIn: number;
  readonly capacity: number;
  /** Connections that were closed or refused because of a limit, since the start. */
  readonly rejected: { readonly anonymous: number; readonly loggedIn: number };
}

interface Connection extends PortConnection, Holder {
  waitingSinceMs: number | undefined;
  owner: string | undefined;
  user: string | undefined;
  protocol: ClientDescription["protocol"];
  clientName: string;
  tokenHash: string | undefined;
  /** Its number in the registry; 0 until it is listed. */
  number: number;
  hasEnded: boolean;
  /** On the wall clock, whereas `acceptedAtMs` is monotonic. */
  readonly connectedAtMs: number;
  readonly acceptedAtMs: number;
  /** The owner in a cluster without users. User names have no spaces, so none collides with it. */
  readonly hostOwner: string;
}

/** The host part of `host:port`. */
export function hostOf(address: string): string {
  return address.replace(/:\d+$/, "");
}

/** The connections of a protocol, from one or more listeners. */
export class Port {
  readonly protocol: Protocol;
  readonly #host: PortHost;
  readonly #throttle: LogThrottle;
  readonly #anonymous = new FairShare<Connection>();
  readonly #loggedIn = new FairShare<Connection>();
  readonly #rejected = { anonymous: 0, loggedIn: 0 };

  constructor(host: PortHost, protocol: Protocol) {
    this.#host = host;
    this.protocol = protocol;
    this.#throttle = new LogThrottle(host.clock);
  }

  get connections(): number {
    return this.#anonymous.total + this.#loggedIn.total;
  }

  measure(): PortMeasures {
    return {
      name: this.#host.name,
      anonymous: this.#anonymous.total,
      loggedIn: this.#loggedIn.total,
      capacity: Math.min(this.#host.capacity(), CLIENTS_MAX + ANONYMOUS_LIMITS.countMax),
      rejected: { ...this.#rejected },
    };
  }

  /** Accepts the connections of a listener until it is closed. */
  async accept(listener: Listener): Promise<void> {
    const { clock, log, name } = this.#host;
    for await (const { stream, rejection } of acceptAll(listener, name, clock, log)) {
      void this.#serve(stream, rejection);
      const graceMs = this.#graceLeftMs();
      if (graceMs > 0) await sleep(clock, graceMs);
    }
  }

  async #serve(stream: AcceptedStream, rejection: string | undefined): Promise<void> {
    const client = hostOf(stream.remoteAddress);
    const connection: Connection = {
      portName: this.#host.name,
      stream,
      rejection,
      charge: new ConnectionCharge(this.#host.ledger),
      waitingSinceMs: undefined,
      onEvicted: undefined,
      onCloseRequest: undefined,
      virtualHost: undefined,
      owner: undefined,
      user: undefined,
      protocol: "native",
      clientName: "",
      tokenHash: undefined,
      number: 0,
      hasEnded: false,
      connectedAtMs: Math.floor(this.#host.clock.now()),
      acceptedAtMs: this.#host.clock.monotonic(),
      hostOwner: `host ${client}`,
      logIn: (user, description) => {
        const rejection = this.#logIn(connection, user, description);
        if (rejection === undefined && description) this.#register(connection, user, description);
        return rejection;
      },
      warn: (message, reason) => this.#warn(message, client, reason, `${client} ${message}`),
    };
    this.#makeSpace();
    this.#anonymous.set(connection, client, 1);
    const failure = await this.protocol(connection);
    this.#forget(connection);
    connection.charge.release();
    if (failure instanceof TlsError) {
      this.#warn("TLS handshake with a client failed", client, failure.message);
    }
  }

  get #anonymousMax(): number {
    return Math.max(
      1,
      Math.min(ANONYMOUS_LIMITS.countMax, this.#host.capacity() - this.#loggedIn.total),
    );
  }

  /**
   * Picks from the host with the most connections: the oldest idle one past its grace period, or
   * else the oldest.
   */
  #nextToEvict(): Connection {
    const graceStartMs = this.#host.clock.monotonic() - GRACE_MS;
    let oldest: Connection | undefined;
    for (const connection of this.#anonymous.holdersOfLargest()) {
      oldest ??= connection;
      if (connection.acceptedAtMs > graceStartMs) break;
      if (connection.waitingSinceMs !== undefined) return connection;
    }
    return oldest!;
  }

  /**
   * How long to pause accepting: the remaining grace period of the connection that would be evicted
   * next.
   */
  #graceLeftMs(): number {
    if (this.#anonymous.total < this.#anonymousMax) return 0;
    return this.#nextToEvict().acceptedAtMs + GRACE_MS -
      this.#host.clock.monotonic();
  }

  /** Evicts anonymous connections until one more fits. */
  #makeSpace(): void {
    const limit = this.#anonymousMax;
    while (this.#anonymous.total >= limit) {
      const oldest = this.#nextToEvict();
      this.#rejected.anonymous++;
      this.#warn("Too many unauthenticated connections", "", `the limit is ${limit}`);
      const reason = `Node ${this.#host.nodeId} reached its limit of ${limit} unauthenticated ` +
        "connections and closed the oldest. Reconnect";
      this.#evict(oldest, reason);
    }
  }

  #logIn(
    connection: Connection,
    user: string | undefined,
    client?: ClientDescription,
  ): string | undefined {
    const owner = user ?? connection.hostOwner;
    if (connection.hasEnded) return undefined;
    const refusal = connection.charge.logIn(owner, user, client);
    if (refusal !== undefined) {
      this.#rejected.loggedIn++;
      this.#warn("Too many clients", "", refusal);
    }
    if (refusal !== undefined || connection.owner === owner) return refusal;
    const { nodeId, clock } = this.#host;
    const limit = loggedInMax(this.#host.capacity());
    if (connection.owner === undefined && this.#loggedIn.total >= limit) {
      const wanted = this.#loggedIn.totalOf(owner) + 1;
      const victim = this.#loggedIn.victimFor(owner, wanted, clock.monotonic());
      const reason = `Node ${nodeId} has reached its limit of ${limit} client connections`;
      this.#rejected.loggedIn++;
      this.#warn("Too many clients", "", `the limit is ${limit}`);
      if (victim === undefined) {
        connection.charge.release();
        connection.charge.ledger.record({
          ...{ resource: "connections", owner: { kind: "user", name: owner } },
          ...{ used: wanted - 1, limit: wanted - 1, problem: reason },
          fix: "Close unused ones (flowmq connection ls)",
        });
        return `${reason}: close unused ones`;
      }
      this.#evict(victim, reason);
    }
    this.#anonymous.delete(connection);
    this.#loggedIn.set(connection, owner, 1);
    connection.owner = owner;
    return undefined;
  }

  #register(connection: Connection, user: string | undefined, client: ClientDescription): void {
    const { number, hasEnded, protocol } = connection;
    if (hasEnded || number > 0 && connection.user === user && protocol === client.protocol) return;
    connection.user = user;
    connection.protocol = client.protocol;
    connection.clientName = cleanClientName(client.clientName);
    connection.tokenHash = client.tokenHash;
    connection.number ||= this.#host.registry.add(connection);
  }

  #evict(connection: Connection, reason: string): void {
    this.#forget(connection);
    connection.onEvicted?.(reason);
    connection.stream.close();
  }

  #forget(connection: Connection): void {
    connection.hasEnded = true;
    this.#host.registry.delete(connection.number);
    this.#anonymous.delete(connection);
    this.#loggedIn.delete(connection);
  }

  /**
   * Logs a warning at most once a minute for each host and reason, because clients retry in a loop.
   */
  #warn(
    message: string,
    client: string,
    reason: string,
    key = client === "" ? message : `${client} ${reason}`,
  ): void {
    if (!this.#throttle.allows(key)) return;
    this.#host.log.warn(message, { port: this.#host.name, ...(client && { client }), reason });
  }
}

/** How many logged-in connections a port with this capacity serves. */
function loggedInMax(capacity: number): number {
  const reserved = Math.min(ANONYMOUS_RESERVED, Math.ceil(capacity / 4));
  return Math.max(1, Math.min(CLIENTS_MAX, capacity - reserved));
}
