/**
 * Authenticates requests, and gives each token a client of the cluster.
 *
 * Each client connects through this node, which relays its requests to the leaders, so HTTP
 * requests are authorized by the same rules as the client protocol. A token is verified before it
 * gets a client, so an invalid one uses no resources beyond its connection.
 *
 * @module
 */

import type { RunningNode } from "../../broker/mod.ts";
import { FlowMQError } from "../../../client/basics.ts";
import type { Client } from "../../../client/mod.ts";
import { covers, MANAGEMENT_LOGIN } from "../../../format/rules/permissions.ts";
import { localDialer } from "../../../lib/runtime/local_streams.ts";
import type { Clock, Dialer, NodeRuntime, TimerId } from "../../../lib/runtime/runtime.ts";
import { ErrorCode } from "../../../lib/wire/format/error_codes.ts";
import type { HttpRequest } from "./common/host.ts";
import { httpLimits } from "./common/limits.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import type { MemoryAccount } from "./transport/memory.ts";
import type { Exchange } from "./transport/exchange.ts";

/**
 * At this many cached clients, adding one closes an idle one, preferably one that was not used
 * since the last sweep.
 */
const CACHED_CLIENTS_MAX = 256;

/** How often unused clients are closed, in milliseconds. */
const SWEEP_MS = 300_000;

/** How long a request waits for a node that has not loaded the users yet, in milliseconds. */
const CONNECT_MS = 5_000;

/** The memory charged for a private client: its buffers and those of its in-process connection. */
const CLIENT_BYTES = 128 * 1024;

/** A token may have one read in flight for this much of the node's buffers. */
const READ_BYTES = 8 * 1024;

/** Busy publishers cannot be trimmed, so each request would otherwise visit all of them. */
const TRIM_PAUSE_MS = 250;

interface Entry {
  readonly tokenHash: string | undefined;
  readonly client: Promise<Client>;
  /** The in-flight requests that use the client. */
  readonly users: Set<Exchange>;
  /** Whether it was used since the last sweep. */
  wasUsed: boolean;
}

type Runtime = Pick<NodeRuntime, "clock" | "random" | "secureRandom">;

/** Loaded on first use, because the port is open by default, and many nodes never get a request. */
let clientModules: ReturnType<typeof loadClient> | undefined;

/** Reading pauses while the unsent responses take this fraction of the port's buffers. */
const UNSENT_FRACTION = 1 / 8;

/** The pauses are bounded per step, because small responses wait behind them. */
const STEP_BYTES = 1 << 20;
const PAUSE_MS = 2;
const PAUSES_MAX = 50;

type Requests = Iterable<{ readonly account: MemoryAccount }>;

/**
 * Applies the backpressure of HTTP responses to the in-process connection that they come from.
 * Otherwise it reads messages faster than any socket takes them, and most responses are built only
 * to be rejected for lack of buffers.
 *
 * @param requests Those that currently use the connection.
 */
function pacedDialer(dialer: Dialer, requests: Requests, clock: Clock): Dialer {
  return {
    ...dialer,
    async connect(...args) {
      const stream = await dialer.connect(...args);
      let bytes = 0;
      return {
        ...stream,
        async read(buffer) {
          for (; bytes >= STEP_BYTES; bytes -= STEP_BYTES) {
            for (let i = 0; i < PAUSES_MAX && isBehind(requests); i++) await sleep(clock, PAUSE_MS);
          }
          const count = await stream.read(buffer);
          bytes += count ?? 0;
          return count;
        },
      };
    },
  };
}

function isBehind(requests: Requests): boolean {
  let fraction = 0;
  for (const { account } of requests) {
    if (account.isResponding) fraction += account.bytes / account.pool.bytesMax;
  }
  return fraction > UNSENT_FRACTION;
}

function loadClient() {
  return Promise.all([import("../../../client/mod.ts"), import("../../../client/internal.ts")]);
}

/** The clients of one port. */
export class Clients {
  readonly #node: RunningNode;
  readonly #runtime: Runtime;
  readonly #isCongested: () => boolean;
  /** The shared clients by token, oldest first. */
  readonly #entries = new Map<string, Entry>();
  /** Each limits what a client keeps for the queues that it has used. */
  readonly #trimmers = new WeakMap<Client, () => void>();
  #timer: TimerId | undefined;
  #isClosed = false;

  /** @param isCongested Whether waiting requests may keep others from the port's buffers. */
  constructor(node: RunningNode, runtime: Runtime, isCongested: () => boolean) {
    this.#isCongested = isCongested;
    this.#node = node;
    this.#runtime = runtime;
  }

  /** See `HttpHost.clientOf()`. */
  async of(token: string, exchange: Exchange): Promise<Client> {
    const { logins, isOpen } = this.#node;
    // A cluster without users accepts any string as a token. To bound the cache, new tokens share
    // the anonymous client once it is full.
    if (isOpen && this.#entries.size >= CACHED_CLIENTS_MAX && !this.#entries.has(token)) token = "";
    const tokenHash = this.#entries.get(token)?.tokenHash ?? this.#hashOf(token);
    if (!logins.accepts(tokenHash)) await this.#authenticate(tokenHash, exchange);
    exchange.logIn(logins.userOf(tokenHash));
    const entry = this.#entries.get(token) ?? this.#add(token, tokenHash);
    entry.wasUsed = true;
    if (!entry.users.has(exchange)) {
      entry.users.add(exchange);
      exchange.defer(() => entry.users.delete(exchange));
    }
    const client = await entry.client;
    this.#trimmers.get(client)!();
    return client;
  }

  /** See `HttpHost.ownClientFor()`. */
  async open(token: string, exchange: Exchange): Promise<Client> {
    const tokenHash = this.#hashOf(token);
    if (!this.#node.logins.accepts(tokenHash)) await this.#authenticate(tokenHash, exchange);
    exchange.logIn(this.#node.logins.userOf(tokenHash));
    exchange.hold(CLIENT_BYTES);
    return await this.#connect(token, `http ${exchange.remoteAddress}`, [exchange]);
  }

  /**
   * Exchanges the credentials of HTTP Basic authentication for a token that {@linkcode of} accepts.
   * The same credentials get the same token, and so share a client. Never send it to the caller.
   *
   * @throws {FlowMQError} If the credentials are rejected.
   */
  async tokenOfLogin(name: string, password: string, { remoteAddress }: Exchange): Promise<string> {
    const { logins } = this.#node;
    const login = await logins.authenticate(name, password, remoteAddress);
    if (!("token" in login)) throw new FlowMQError(login.message, { code: ErrorCode[login.name] });
    const { token = "" } = login;
    const permissions = logins.passwordPermissions(logins.hashOf(token));
    if (permissions?.some((one) => covers(one, "login", MANAGEMENT_LOGIN)) ?? true) return token;
    throw new FlowMQError(
      `User ${name} is not allowed to use a password for these routes: this requires the ` +
        `permission login=${MANAGEMENT_LOGIN}`,
      { code: ErrorCode.permissionDenied },
    );
  }

  /** Closes all clients, waiting up to `timeoutMs` for pending responses. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true;
    if (this.#timer !== undefined) this.#runtime.clock.clearTimeout(this.#timer);
    await Promise.all([...this.#entries.keys()].map((token) => this.#end(token, timeoutMs)));
  }

  /**
   * Checks a token that the node does not recognize, waiting in case it was just created.
   *
   * @throws {FlowMQError} If the token is rejected.
   */
  async #authenticate(tokenHash: string | undefined, { remoteAddress }: Exchange): Promise<void> {
    const { clock } = this.#runtime;
    const endMs = clock.monotonic() + CONNECT_MS;
    for (;;) {
      const denial = await this.#node.logins.denial(tokenHash, remoteAddress);
      if (denial === undefined) return;
      if (denial.name === "noLeader" && clock.monotonic() < endMs && !this.#isClosed) continue;
      throw new FlowMQError(denial.message, { code: ErrorCode[denial.name] });
    }
  }

  #hashOf(token: string): string | undefined {
    return token === "" ? undefined : this.#node.logins.hashOf(token);
  }

  #add(token: string, tokenHash: string | undefined): Entry {
    if (this.#entries.size >= CACHED_CLIENTS_MAX) {
      const unused = [...this.#entries].filter(([, { users }]) => users.size === 0);
      const [oldest] = unused.find(([, { wasUsed }]) => !wasUsed) ?? unused[0] ?? [];
      if (oldest !== undefined) void this.#end(oldest);
    }
    const users = new Set<Exchange>();
    const client = this.#connect(token, "http", users);
    const entry: Entry = { tokenHash, client, users, wasUsed: true };
    this.#entries.set(token, entry);
    // Remove a client whose login failed, so that the next request retries it.
    client.catch(() => this.#entries.get(token) === entry && this.#entries.delete(token));
    if (this.#timer === undefined && !this.#isClosed) this.#sweepLater();
    return entry;
  }

  /** @param name The connection name that the node reports. */
  async #connect(token: string, name: string, users: Iterable<Exchange>): Promise<Client> {
    const [{ connect }, { coreOf, hostOf }] = await (clientModules ??= loadClient());
    if (this.#isClosed) {
      throw new FlowMQError("The node is shutting down", { code: ErrorCode.shuttingDown });
    }
    const { clock, random, secureRandom } = this.#runtime;
    const dialer = localDialer(name, (stream) => void this.#node.serveClient(stream));
    const client = await connect("127.0.0.1:7400", {
      name: "http",
      connectTimeoutMs: CONNECT_MS,
      ...(token === "" ? {} : { token }),
      runtime: { clock, random, secureRandom, dialer: pacedDialer(dialer, users, clock) },
    });
    coreOf(client).isGateway = true;
    coreOf(client).timeoutInShortage = (ms) => this.#isCongested() ? congestedTimeout(ms) : ms;
    coreOf(client).shards.readsMax = Math.floor(this.#node.buffers.bytesMax / READ_BYTES);
    let trimAtMs = 0;
    this.#trimmers.set(client, () => {
      if (hostOf(client).bytes < this.#node.buffers.bytesMax || clock.monotonic() < trimAtMs) {
        return;
      }
      trimAtMs = clock.monotonic() + TRIM_PAUSE_MS;
      hostOf(client).trim();
    });
    return client;
  }

  #sweepLater(): void {
    this.#timer = this.#runtime.clock.setTimeout(() => {
      this.#timer = undefined;
      for (const [token, entry] of this.#entries) {
        if (entry.wasUsed || entry.users.size > 0) entry.wasUsed = false;
        else void this.#end(token);
      }
      if (this.#entries.size > 0) this.#sweepLater();
    }, SWEEP_MS);
  }

  async #end(token: string, timeoutMs?: number): Promise<void> {
    const entry = this.#entries.get(token);
    this.#entries.delete(token);
    await entry?.client.then((client) => client.close({ timeoutMs }), () => {});
  }
}

/** A request that has raised its timeout wants to wait. */
function congestedTimeout(timeoutMs: number): number {
  const { timeoutMsDefault, shortageMsMax } = httpLimits;
  return timeoutMs > timeoutMsDefault ? timeoutMs : Math.min(timeoutMs, shortageMsMax);
}

/** The token in `Authorization: Bearer`, or an empty string. */
export function tokenOf({ headers }: HttpRequest): string {
  const authorization = headers.get("authorization");
  return authorization === null ? "" : /^Bearer +(\S+) *$/i.exec(authorization)?.[1] ?? "";
}
