/**
 * Charges connections, channels and consumers to their users, and admits new ones. Their memory has
 * its own pool, so idle ones never take the buffers that deliveries need.
 *
 * @module
 */

import { USER_LIMITS, type UserRecord } from "../../../format/users.ts";
import type { Verdict } from "../../../format/resources.ts";
import { Counts } from "../../queue/structures/counts.ts";
import { RESERVES } from "../../../lib/runtime/fair_share.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { formatBytes } from "../../../lib/text/sizes.ts";
import { refusalMessage } from "../common/demand.ts";
import { type BufferAccount, BufferPool } from "./buffer_pool.ts";
import type { ClientDescription } from "./connection_registry.ts";

const KIB = 1024;

/** The measured size of an idle connection. */
export const CONNECTION_BYTES: Readonly<Record<ClientDescription["protocol"], number>> = {
  native: 12 * KIB,
  http: 12 * KIB,
  sqs: 12 * KIB,
  websocket: 56 * KIB,
  amqp: 20 * KIB,
};

/** The measured size of an HTTP request that waits or streams. */
const REQUEST_BYTES = 14 * KIB;

/** For operators whose user is at its limit, as when applications share it. */
const RESERVED_CONNECTIONS = 256;

/**
 * A connection with more channels or consumers than this is refused a little earlier, so that a
 * user who leaks them can still start a worker.
 */
const FEW = 8;
const EARLY_FACTOR = 1.02;

/**
 * While connections borrow memory, a factor such as `EARLY_FACTOR` shifts their limit by at most
 * this fraction of the pool. Deliveries would otherwise wait while half of the node's memory is
 * free.
 */
const MARGIN_FRACTION = 1 / 8;

/** A refusal can close the connection and so end the shortage, but it is reported for this long. */
const REPORTED_MS = 15_000;
const REPORTED_MAX = 20;

export type CountedResource = keyof typeof USER_LIMITS;

export interface LedgerHost {
  readonly nodeId: number;
  readonly bytesMax: number;
  readonly clock: Pick<Clock, "monotonic">;
  findUser(name: string): UserRecord | undefined;
  /** Whether the pool may have this size, beyond the shares. */
  canBorrow?(bytes: number, isAdding: boolean): boolean;
}

interface Refused {
  readonly verdict: Verdict;
  readonly atMs: number;
  /** Repeats the decision. */
  readonly decide: () => Verdict | undefined;
}

/** The connections of all ports of one thread. An owner is a user, or without users a host. */
export class ConnectionLedger {
  readonly pool: BufferPool;
  readonly counts: Readonly<Record<CountedResource, Counts<string>>> = {
    connections: new Counts(),
    channels: new Counts(),
    consumers: new Counts(),
  };
  readonly #host: LedgerHost;
  /** By owner, oldest first. */
  readonly #refused = new Map<string, Refused>();

  constructor(host: LedgerHost) {
    this.#host = host;
    this.pool = new BufferPool(host.bytesMax);
  }

  /** Whether a user may monitor the whole cluster. Without users, every client may. */
  isOperator(user: string | undefined): boolean {
    const allow = user === undefined ? ["admin"] : this.#host.findUser(user)?.allow ?? [];
    return allow.some((permission) => /^(admin|monitor(=\*)?)$/.test(permission));
  }

  /** The owners that are refused now, or were a moment ago. */
  blocked(): Verdict[] {
    const sinceMs = this.#host.clock.monotonic() - REPORTED_MS;
    return [...this.#refused].flatMap(([owner, { verdict, atMs, decide }]) => {
      const current = decide() ?? (atMs > sinceMs ? verdict : undefined);
      if (current === undefined) this.#refused.delete(owner);
      return current ?? [];
    });
  }

  /** Decides, and records a refusal for the node's status. */
  admit(decide: () => Verdict | undefined): Verdict | undefined {
    const verdict = decide();
    if (verdict !== undefined) this.record(verdict, decide);
    return verdict;
  }

  record(verdict: Verdict, decide: Refused["decide"] = () => undefined): void {
    this.#refused.delete(verdict.owner.name);
    this.#refused.set(verdict.owner.name, { verdict, atMs: this.#host.clock.monotonic(), decide });
    if (this.#refused.size > REPORTED_MAX) this.#refused.delete(this.#refused.keys().next().value!);
  }

  /** Refuses `count` more beyond the limit that the user's record states. */
  checkCount(
    name: string,
    resource: CountedResource,
    count: number,
    used: number = this.counts[resource].of(name),
  ): Verdict | undefined {
    const limit = this.#host.findUser(name)?.[USER_LIMITS[resource]] ?? Infinity;
    if (count === 0 || used + count <= limit) return undefined;
    const problem = `User ${name} has ${used} of at most ${limit} ${resource} on node ` +
      this.#host.nodeId;
    const fix = `Close some, or raise the limit: flowmq user edit ${name} --max-${resource} N`;
    return { resource, owner: { kind: "user", name }, used, limit, problem, fix };
  }

  /** Refuses `bytes` more if the owner's memory times `factor` would exceed its share. */
  checkMemory(name: string, bytes: number, factor: number): Verdict | undefined {
    const used = this.pool.bytesOf(name);
    const limit = Math.floor((used + this.pool.availableTo(name)) / factor);
    if (used + bytes <= limit) return undefined;
    const total = this.pool.bytes + bytes;
    const marginMax = MARGIN_FRACTION * this.pool.bytesMax;
    const margin = Math.max(-marginMax, Math.min(marginMax, (factor - 1) * total));
    if (this.#host.canBorrow?.(total + margin, bytes > 0)) return undefined;
    const counts = Object.entries(this.counts).filter(([, one]) => one.of(name) > 0)
      .map(([resource, one]) => `${resource}: ${one.of(name)}`).join(", ");
    const subject = name.startsWith("host ") ? `The ${name}` : `User ${name}`;
    // An AMQP reply text has at most 255 bytes.
    const problem = `${subject} uses ${formatBytes(used)} of its ${formatBytes(limit)} for ` +
      `connections on node ${this.#host.nodeId}${counts && ` (${counts})`}`;
    const fix = "Close unused ones (flowmq connection ls), ack messages, or raise --memory-limit";
    return { resource: "memory", owner: { kind: "user", name }, used, limit, problem, fix };
  }
}

/** What one connection has. It is charged from its login on. */
export class ConnectionCharge {
  readonly ledger: ConnectionLedger;
  #requests = 0;
  #account: BufferAccount | undefined;
  #baseBytes = 0;
  #extraBytes = 0;
  readonly #counts = { connections: 1, channels: 0, consumers: 0 };

  constructor(ledger: ConnectionLedger) {
    this.ledger = ledger;
  }

  /** Charges the connection to an owner, or returns an error message. */
  logIn(owner: string, user: string | undefined, client?: ClientDescription): string | undefined {
    const baseBytes = CONNECTION_BYTES[client?.protocol ?? "native"];
    const current = this.#account?.owner;
    if (current === owner && baseBytes === this.#baseBytes) {
      // HTTP logs in with each request, and with HTTP/2 many share a connection.
      return this.#requests < FEW ? undefined : this.admit("connections", 0, REQUEST_BYTES);
    }
    const { ledger } = this;
    const count = Number(current !== owner);
    const decide = decision(ledger, owner, "connections", count, baseBytes + this.#extraBytes, 1);
    if (decide() !== undefined) {
      const hasReserve = client?.isManagement && ledger.isOperator(user) &&
        ledger.counts.connections.of(RESERVES.operators) < RESERVED_CONNECTIONS;
      if (!hasReserve) return refusalMessage(ledger.admit(decide)!);
      owner = RESERVES.operators;
    }
    this.release();
    this.#account = Object.assign(ledger.pool.open(), { owner });
    this.#baseBytes = baseBytes;
    this.#account.set(baseBytes + this.#extraBytes);
    this.#addCounts(1);
    return undefined;
  }

  /** Returns an error message if the owner may not add these. `set()` charges them. */
  admit(
    resource: CountedResource,
    count: number,
    bytes: number,
    factor?: number,
  ): string | undefined {
    if (this.#account === undefined) return undefined;
    const { ledger } = this;
    factor ??= this.#counts[resource] < FEW ? 1 : EARLY_FACTOR;
    const verdict = ledger.admit(
      decision(ledger, this.#account.owner, resource, count, bytes, factor),
    );
    return verdict && refusalMessage(verdict);
  }

  /** Records all that the connection has in addition to an idle one. */
  set(bytes: number, channels = 0, consumers = 0): void {
    this.#account?.set(this.#baseBytes + bytes);
    this.#extraBytes = bytes;
    if (channels === this.#counts.channels && consumers === this.#counts.consumers) return;
    this.#addCounts(-1);
    Object.assign(this.#counts, { channels, consumers });
    this.#addCounts(1);
  }

  /** Charges a long HTTP request until the returned function is called. */
  holdRequest(): () => void {
    const add = (count: number): void => {
      this.#requests += count;
      this.set(this.#extraBytes + count * REQUEST_BYTES);
    };
    add(1);
    return () => add(-1);
  }

  release(): void {
    this.#addCounts(-1);
    this.#account?.close();
    this.#account = undefined;
  }

  #addCounts(sign: number): void {
    if (this.#account === undefined) return;
    for (const [resource, count] of Object.entries(this.#counts)) {
      this.ledger.counts[resource as CountedResource].add(this.#account.owner, sign * count);
    }
  }
}

function decision(
  ledger: ConnectionLedger,
  owner: string,
  resource: CountedResource,
  count: number,
  bytes: number,
  factor: number,
): () => Verdict | undefined {
  return () =>
    ledger.checkCount(owner, resource, count) ?? ledger.checkMemory(owner, bytes, factor);
}
