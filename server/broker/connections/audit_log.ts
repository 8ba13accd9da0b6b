/**
 * Logs the administrative requests of the clients that are connected to this thread. Relayed
 * requests and those of the internal client do not pass through here, so an action is logged once,
 * by the node that has the caller's address.
 *
 * Each audited request is served over a link of its own. Its reply is therefore identified without
 * the correlation ID, which a client could reuse to forge the outcome. The reply also reaches the
 * log if the client disconnects.
 *
 * Routine requests are sampled and counted, so that the log does not grow with an application's
 * work.
 *
 * @module
 */

import { isReplyQueue } from "../../../format/reply_queue.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { soon } from "../../../lib/runtime/soon.ts";
import {
  type ClientRequest,
  decodeFrame,
  decodeReply,
  decodeRequest,
  encodeError,
  ErrorCode,
  type Frame,
  MalformedFrameError,
  RequestType,
  type ServerReply,
} from "../../../lib/wire/mod.ts";
import {
  isNoAction,
  outcomeOf,
  replyDetails,
  requestDetails,
  targetOf,
} from "../clients/audited_request.ts";
import type { ClientLink, RequestRouter } from "../cluster/client_link.ts";
import { type AuditOutcome, logAudit } from "../common/audit_entry.ts";
import type { Logger } from "../common/logger.ts";

export interface AuditHost {
  /** The requests to log. */
  readonly kinds: readonly ClientRequest["kind"][];
  readonly router: RequestRouter;
  readonly clock: Clock;
  readonly log: Logger;
  userOf(tokenHash: string | undefined): string | undefined;
  /** The queue of a partition, if this thread has its shard or the catalog. */
  queueOf(shard: number, partitionId: number): string | undefined;
  /** Whether a queue belongs to a session; `false` if this thread does not have the catalog. */
  isTemporary(queue: string): boolean;
}

/** How long to wait for the outcome of a request after its client has disconnected. */
export const ORPHAN_MS_MAX = 5_000;

/** The rate limit of denied and failed requests. Callers beyond `callersMax` share one budget. */
export const REJECTIONS = { windowMs: 60_000, perCaller: 10, callersMax: 100 } as const;

/** The rate limit of the routine requests that succeed, for each kind. */
export const ROUTINE = { windowMs: 3_600_000, perCaller: 10, callersMax: 100 } as const;

/** The link of one audited request. */
class AuditedLink implements ClientLink {
  readonly name: string;
  readonly relayed = false;
  readonly tokenHash: string | undefined;
  readonly localAddress: string | undefined;
  closed = false;
  isLogged = false;
  orphanTimer: TimerId | undefined;

  constructor(
    readonly client: ClientLink,
    readonly user: string | null,
    readonly request: ClientRequest,
    readonly isRoutine: boolean,
    readonly shard: number,
    readonly correlationId: number,
    private readonly onReply: (link: AuditedLink, reply: ServerReply) => void,
  ) {
    this.name = client.name;
    this.tokenHash = client.tokenHash;
    this.localAddress = client.localAddress;
  }

  get waitingBytes(): number {
    return this.client.waitingBytes;
  }

  flushed(): Promise<void> {
    return this.client.flushed();
  }

  /**
   * Takes no `body` argument, because only deliveries are sent in two parts, and they are never
   * audited.
   */
  send(frame: Uint8Array): void {
    if (this.closed) return;
    const { type, payload } = decodeFrame(frame);
    this.onReply(this, decodeReply(type, payload));
    this.client.send(frame);
  }

  close(): void {
    if (!this.closed) this.client.close();
  }
}

/** The requests of one user from one host in the current window. */
interface Caller {
  readonly user: string | null;
  readonly client: string;
  readonly request: string | undefined;
  count: number;
}

/** Limits the lines of each caller in a window, and logs the number of the others at its end. */
class LineLimiter {
  readonly #callers = new Map<string, Caller>();
  #timer: TimerId | undefined;

  constructor(
    private readonly host: Pick<AuditHost, "clock" | "log">,
    private readonly limit: Readonly<Record<keyof typeof REJECTIONS, number>>,
    private readonly outcome: AuditOutcome,
  ) {}

  /** Counts a request, and returns whether it gets a line. Each `request` has its own budget. */
  allows({ user, name }: AuditedLink, request?: string): boolean {
    const all = this.#callers;
    this.#timer ??= this.host.clock.setTimeout(() => this.endWindow(), this.limit.windowMs);
    const client = name.replace(/:\d+$/, "");
    const own = `${request ?? ""} ${user ?? ""} ${client}`;
    const key = all.has(own) || all.size < this.limit.callersMax ? own : request ?? "";
    const caller = all.get(key) ??
      { ...key === own ? { user, client } : { user: null, client: "others" }, request, count: 0 };
    all.set(key, caller);
    return ++caller.count <= this.limit.perCaller;
  }

  endWindow(): void {
    const { host: { clock, log }, limit: { perCaller }, outcome } = this;
    if (this.#timer !== undefined) clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const { user, client, request, count } of this.#callers.values()) {
      if (count <= perCaller) continue;
      const entry = { user, client, action: "suppressed", target: "cluster", outcome };
      logAudit(log, entry, { request, count: count - perCaller });
    }
    this.#callers.clear();
  }
}

/** A router for client connections that logs audited requests and passes all others through. */
export class AuditLog implements RequestRouter {
  readonly #host: AuditHost;
  /** Indexed by frame type, so that a publish or an ack pays for one array read. */
  readonly #isAudited = new Uint8Array(256);
  /** The open links of each client. */
  readonly #links = new Map<ClientLink, Set<AuditedLink>>();
  readonly #rejections: LineLimiter;
  readonly #routine: LineLimiter;
  readonly #debugLog: Pick<Logger, "info"> = { info: (...line) => this.#host.log.debug(...line) };

  constructor(host: AuditHost) {
    this.#host = host;
    this.#rejections = new LineLimiter(host, REJECTIONS, "failed");
    this.#routine = new LineLimiter(host, ROUTINE, "success");
    for (const kind of host.kinds) this.#isAudited[RequestType[kind]] = 1;
  }

  request(client: ClientLink, frame: Frame): void {
    const { router } = this.#host;
    const request = this.#isAudited[frame.type] === 1 ? decoded(frame) : undefined;
    if (request === undefined) return router.request(client, frame);
    if (isCapture(request)) this.#endCapture(client, frame.shard);
    const user = this.#host.userOf(client.tokenHash) ?? null;
    const link = new AuditedLink(
      client,
      user,
      request,
      this.#isRoutine(request),
      frame.shard,
      frame.correlationId,
      this.#onReply,
    );
    this.#links.set(client, (this.#links.get(client) ?? new Set<AuditedLink>()).add(link));
    router.request(link, frame);
  }

  closed(client: ClientLink): void {
    const { router, clock } = this.#host;
    router.closed(client);
    for (const link of this.#links.get(client) ?? []) {
      if (isCapture(link.request)) this.#end(link);
      else link.orphanTimer ??= clock.setTimeout(() => this.#end(link), ORPHAN_MS_MAX);
    }
  }

  /** Logs the requests in flight as `unknown`, and the counts of suppressed lines. */
  close(): void {
    for (const links of this.#links.values()) for (const link of links) this.#end(link);
    this.#rejections.endWindow();
    this.#routine.endWindow();
  }

  /**
   * Whether an application sends a request for each job or channel. Anything that affects a lasting
   * queue as a whole is never routine. Decided on arrival, because a deleted queue leaves the
   * catalog.
   */
  #isRoutine(request: ClientRequest): boolean {
    switch (request.kind) {
      case "cancelJob":
      case "createTemporaryQueue":
        return true;
      case "createQueue":
        return isReplyQueue(request.name) || request.settings.autoDelete === true;
      case "deleteQueue":
        return isReplyQueue(request.name) || this.#host.isTemporary(request.name);
      case "subscribe":
      case "unsubscribe":
        return this.#host.isTemporary(request.subscription.target);
      default:
        return false;
    }
  }

  readonly #onReply = (link: AuditedLink, reply: ServerReply): void => {
    this.#log(link, reply);
    if (reply.kind !== "stateCaptured") this.#end(link);
  };

  /**
   * Closes the link of a client's previous backup capture of a shard, because a client reads only
   * one at a time.
   */
  #endCapture(client: ClientLink, shard: number): void {
    for (const link of this.#links.get(client) ?? []) {
      if (!isCapture(link.request) || link.shard !== shard) continue;
      const isAnswered = link.isLogged;
      this.#end(link);
      if (isAnswered) continue;
      // A closed link sends nothing, and the client would wait forever.
      const message = "A newer backup on the same connection replaced this one";
      const error = { code: ErrorCode.overloaded, message, maybeApplied: false };
      client.send(encodeError(error, shard, link.correlationId));
    }
  }

  #end(link: AuditedLink): void {
    const { router, clock } = this.#host;
    this.#log(link, undefined);
    link.closed = true;
    if (link.orphanTimer !== undefined) clock.clearTimeout(link.orphanTimer);
    const links = this.#links.get(link.client)!;
    links.delete(link);
    if (links.size === 0) this.#links.delete(link.client);
    // Deferred, so that the shard or the relay that is sending the reply is not reentered.
    soon(() => router.closed(link));
  }

  #log(link: AuditedLink, reply: ServerReply | undefined): void {
    if (link.isLogged) return;
    link.isLogged = true;
    const { user, name: client, request, shard } = link;
    if (reply !== undefined && isNoAction(request, reply)) return;
    const outcome = reply === undefined ? "unknown" : outcomeOf(reply);
    if ((outcome === "denied" || outcome === "failed") && !this.#rejections.allows(link)) return;
    const isCounted = link.isRoutine && outcome === "success" &&
      !this.#routine.allows(link, request.kind);
    const log = isCounted ? this.#debugLog : this.#host.log;
    const target = targetOf(request, shard, (id) => this.#host.queueOf(shard, id));
    const entry = { user, client, action: request.kind, target, outcome };
    logAudit(log, entry, requestDetails(request), reply ? replyDetails(reply) : {});
  }
}

/**
 * Whether a request captures state for a backup. Its link must stay open after the reply, because
 * the shard drops the capture when that link closes.
 */
function isCapture({ kind }: ClientRequest): boolean {
  return kind === "captureState";
}

/** `undefined` for a malformed request, which the router rejects. */
function decoded({ type, payload }: Frame): ClientRequest | undefined {
  try {
    return decodeRequest(type, payload);
  } catch (error) {
    if (error instanceof MalformedFrameError) return undefined;
    throw error;
  }
}
