/**
 * Proxies one client's requests from a partition's old shard to its new one. See
 * `moved_partitions.ts`.
 *
 * The new shard sees an ordinary client. Its responses and deliveries reach the real client as if
 * they came from the old shard.
 *
 * @module
 */

import { type CommandOf, type SessionInfo, translateId } from "../../queue/mod.ts";
import {
  type ClientRequest,
  concatBytes,
  decodeFrame,
  decodePush,
  decodeReply,
  deliverConsumerId,
  encodeError,
  encodePush,
  encodeRequest,
  ErrorCode,
  type Frame,
  isFromFormerLeader,
  PushType,
  readdressFrame,
  type ReplyOf,
  ReplyType,
  type ServerReply,
  setDeliverTerm,
  setSessionId,
} from "../../../lib/wire/mod.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { closeOnError, rejectRequest } from "./responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";

/** A request to forward. */
interface ForwardedRequest {
  readonly frame: Frame;
  readonly request: ClientRequest;
  readonly sessionId: number | undefined;
}

/**
 * Errors about the new shard or the session there. The client would attribute them to the old
 * shard, which is healthy, so they are mapped to a retryable error.
 */
const TRANSIENT_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.notLeader,
  ErrorCode.noLeader,
  ErrorCode.leadershipLost,
  ErrorCode.sessionNotFound,
  ErrorCode.sessionConflict,
]);

export class MovedLink implements ClientLink {
  readonly relayed = false;
  readonly #client: ClientLink;
  readonly #from: RunningShard;
  readonly #to: number;
  readonly #host: ShardHost;
  #lastId = 0;
  /** Response handlers, by correlation ID. */
  readonly #pending = new Map<number, (reply: Frame) => void>();
  /**
   * The sessions attached in the new shard. While an attach is in flight: the requests waiting for
   * it.
   */
  readonly #sessions = new Map<number, ForwardedRequest[] | "attached">();
  /**
   * By consumer attached in the new shard: its session. A reattach removes the session's consumers,
   * so that frames still in flight for them are dropped: the client has missed the frames before
   * those.
   */
  readonly #consumers = new Map<number, number>();
  #waitingBytes = 0;
  /**
   * The newest Raft term of the new shard in which a session was attached. Frames from earlier
   * leaders are stale.
   */
  #term = 0;
  #hasEnded = false;

  constructor(client: ClientLink, from: RunningShard, to: number, host: ShardHost) {
    this.#client = client;
    this.#from = from;
    this.#to = to;
    this.#host = host;
  }

  // The `ClientLink` that the new shard sees.

  get name(): string {
    return `${this.#client.name} via shard ${this.#from.id}`;
  }

  get closed(): boolean {
    return this.#hasEnded || this.#client.closed;
  }

  get tokenHash(): string | undefined {
    return this.#client.tokenHash;
  }

  get waitingBytes(): number {
    return this.#client.waitingBytes;
  }

  get credit(): ClientLink["credit"] {
    return this.#client.credit;
  }

  flushed(): Promise<void> {
    return this.#client.flushed();
  }

  close(): void {
    this.#client.close();
  }

  send(head: Uint8Array, body?: Uint8Array): void {
    const frame = decodeFrame(body === undefined ? head : concatBytes([head, body]));
    if (frame.correlationId === 0) return this.#push(frame);
    const onResponse = this.#pending.get(frame.correlationId);
    this.#pending.delete(frame.correlationId);
    onResponse?.(frame);
  }

  #push(frame: Frame): void {
    const { id: shard, term } = this.#from;
    if (frame.type === PushType.deliver) {
      if (isFromFormerLeader(frame.payload, this.#term)) return;
      if (!this.#consumers.has(deliverConsumerId(frame.payload))) return;
      setDeliverTerm(frame.payload, term);
    }
    const push = decodePush(frame.type, frame.payload);
    if (push?.kind === "drained") {
      if (push.term < this.#term || !this.#consumers.has(push.consumerId)) return;
      this.#client.send(encodePush({ ...push, term }, shard));
    } else if (push?.kind === "sessionEnded") {
      const sessionId = translateId(shard, push.sessionId, this.#to);
      // Requests that are waiting for the next attach still get their responses.
      this.forget(sessionId);
      // The client may have connected to the new shard directly, so its session must not be ended.
      if (push.reason === "attachedElsewhere") return;
      this.#client.send(encodePush({ ...push, sessionId }, shard));
    } else {
      this.#client.send(readdressFrame(frame, shard, 0));
    }
  }

  // Requests from the client.

  /** Forwards a client request once its session is attached. */
  forward(frame: Frame, request: ClientRequest, sessionId: number | undefined): void {
    const forwarded = { frame, request, sessionId };
    const waiting = sessionId === undefined ? "attached" : this.#sessions.get(sessionId);
    if (waiting === "attached") return this.#forward(forwarded);
    if (this.#waitingBytes > WAITING_BYTES_MAX.relayed) {
      return rejectRequest(
        this.#client,
        frame,
        "overloaded",
        `Too many requests are waiting for shard ${this.#to}`,
      );
    }
    this.#waitingBytes += frame.payload.length;
    if (waiting !== undefined) return void waiting.push(forwarded);
    this.#sessions.set(sessionId!, [forwarded]);
    void this.#attach(sessionId!);
  }

  #forward({ frame, request, sessionId }: ForwardedRequest): void {
    const encode = (id: number): Uint8Array => {
      if ("command" in request) {
        if (sessionId !== undefined) setSessionId(request.command, this.#idOf(sessionId));
        return readdressFrame(frame, this.#to, id);
      }
      const known = sessionId === undefined ? {} : { sessionId: this.#idOf(sessionId) };
      return encodeRequest({ ...request, ...known }, this.#to, id);
    };
    const { correlationId } = frame;
    this.#send(encode, (reply) => {
      const isAttached = reply.type !== ReplyType.error &&
        this.#sessions.get(sessionId!) === "attached";
      if ((request.kind === "attachConsumer" || request.kind === "controlConsumer") && isAttached) {
        this.#consumers.set(request.consumerId, request.sessionId);
      }
      this.#respond(correlationId, reply, sessionId);
    });
  }

  #respond(correlationId: number, reply: Frame, sessionId: number | undefined): void {
    if (reply.type === ReplyType.error) {
      const error = decodeReply(reply.type, reply.payload) as ReplyOf<"error">;
      if (TRANSIENT_ERRORS.has(error.code) && !this.#isReplaced(sessionId, error.code)) {
        const { message, maybeApplied } = error;
        if (sessionId !== undefined) this.forget(sessionId);
        const transient = { code: ErrorCode.overloaded, message, maybeApplied };
        return this.#client.send(encodeError(transient, this.#from.id, correlationId));
      }
    }
    // The reply's shard field lets a move-aware client learn the partition's new location.
    this.#client.send(readdressFrame(reply, reply.shard, correlationId));
  }

  /**
   * Sends a request that originates in the proxy, not in the client. Error replies go to the
   * callback too.
   */
  request(request: ClientRequest, onResponse: (reply: ServerReply) => void): void {
    this.#send(
      (id) => encodeRequest(request, this.#to, id),
      ({ type, payload }) => onResponse(decodeReply(type, payload)),
    );
  }

  #send(encode: (correlationId: number) => Uint8Array, onResponse: (reply: Frame) => void): void {
    const id = this.#lastId = this.#lastId % 0xffff_ffff + 1;
    this.#pending.set(id, onResponse);
    try {
      this.#host.client.router.request(this, decodeFrame(encode(id)));
    } catch (error) {
      closeOnError(this.#client, error, this.#host.log);
    }
  }

  // Sessions.

  #idOf(sessionId: number): number {
    return translateId(this.#to, sessionId, this.#from.id);
  }

  /** Registers and attaches a session in the new shard, then forwards the waiting requests. */
  async #attach(sessionId: number): Promise<void> {
    const session = this.#from.machine.session(sessionId);
    if (session === undefined) {
      return this.#rejectAll(sessionId, "sessionNotFound", `Session ${sessionId} not found`);
    }
    const known = { ...sessionFieldsOf(session), sessionId: this.#idOf(sessionId) };
    try {
      await this.#host.client.openSession(this.#to, known);
    } catch (error) {
      return this.#rejectAll(sessionId, "overloaded", messageOf(error));
    }
    // The client may have disconnected meanwhile. A session attached now would never be detached,
    // and its deliveries would be lost.
    if (this.#hasEnded) return;
    this.request({ kind: "attachSession", sessionId: known.sessionId }, (reply) => {
      if (reply.kind === "done") {
        this.#term = Math.max(this.#term, reply.term);
        const waiting = this.#takeWaiting(sessionId);
        this.#sessions.set(sessionId, "attached");
        for (const forwarded of waiting) this.#forward(forwarded);
        return;
      }
      const { code, message } = reply as ReplyOf<"error">;
      const isReplaced = this.#isReplaced(sessionId, code);
      this.#rejectAll(sessionId, isReplaced ? "sessionNotFound" : "overloaded", message);
    });
  }

  /** Whether a registered session is missing because another producer has taken over its name. */
  #isReplaced(sessionId: number | undefined, code: number): boolean {
    if (sessionId === undefined || code !== ErrorCode.sessionNotFound) return false;
    return this.#from.machine.session(sessionId)?.producer !== undefined;
  }

  #rejectAll(sessionId: number, name: "sessionNotFound" | "overloaded", message: string): void {
    for (const { frame } of this.#takeWaiting(sessionId)) {
      rejectRequest(this.#client, frame, name, message);
    }
  }

  /** Removes and returns the requests that are waiting for a session. */
  #takeWaiting(sessionId: number): readonly ForwardedRequest[] {
    const waiting = this.#sessions.get(sessionId);
    this.#sessions.delete(sessionId);
    if (waiting === undefined || waiting === "attached") return [];
    for (const { frame } of waiting) this.#waitingBytes -= frame.payload.length;
    return waiting;
  }

  /** Forces a session to reattach before its next request. */
  forget(sessionId: number): void {
    if (this.#sessions.get(sessionId) !== "attached") return;
    this.#sessions.delete(sessionId);
    for (const [consumerId, owner] of this.#consumers) {
      if (owner === sessionId) this.#consumers.delete(consumerId);
    }
  }

  /** Closes a session in the new shard, if it is attached, then calls back. */
  closeSession(sessionId: number, callback: () => void): void {
    if (this.#sessions.get(sessionId) !== "attached") return callback();
    this.#sessions.delete(sessionId);
    this.request({ kind: "closeSession", sessionId: this.#idOf(sessionId) }, callback);
  }

  /**
   * Fails all pending requests, because the client has disconnected or the old shard's leader has
   * changed.
   */
  end(): void {
    this.#hasEnded = true;
    this.#host.client.router.closed(this);
    const error = {
      code: ErrorCode.leadershipLost,
      message: `Shard ${this.#from.id} lost its leader during the request`,
      maybeApplied: true,
    };
    for (const [id, onResponse] of this.#pending) {
      this.#pending.delete(id);
      onResponse(decodeFrame(encodeError(error, this.#to, id)));
    }
    for (const sessionId of this.#sessions.keys()) {
      this.#rejectAll(sessionId, "overloaded", error.message);
    }
  }
}

/** The fields needed to register a session in another shard. */
export function sessionFieldsOf(
  { timeoutMs, clientName, producer, user }: SessionInfo,
): Pick<CommandOf<"openSession">, "timeoutMs" | "clientName" | "producer" | "user"> {
  return {
    timeoutMs,
    clientName,
    ...(producer === undefined ? {} : { producer }),
    ...(user === undefined ? {} : { user }),
  };
}
