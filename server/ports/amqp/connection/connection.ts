/**
 * One AMQP connection: the handshake, its channels, and the ways it ends.
 *
 * Every ending takes the same steps: run the methods that have arrived, close the channels, which
 * confirms publishes and requeues unacked messages, and close the client. Only then does the node
 * send `close` or `close-ok`.
 *
 * @module
 */

import type { PortConnection, RunningNode } from "../../../broker/mod.ts";
import { type ClientCore, coreOf, hostOf, isForbidden } from "../../../../client/internal.ts";
import type { Client } from "../../../../client/mod.ts";
import { withoutSizes } from "../../../../lib/text/memory_use.ts";
import type { TimerId } from "../../../../lib/runtime/runtime.ts";
import { withTimeout } from "../../../../lib/runtime/waiting.ts";
import {
  AmqpError,
  EMPTY_TABLE,
  type FieldTable,
  type FrameParser,
  FrameType,
  isTable,
  type Method,
  type MethodKind,
  type MethodOf,
  readMethod,
  ReplyCode,
} from "../codec/mod.ts";
import type {
  AccessRules,
  ConnectionContext,
  CopyMemory,
  DeliveryMemory,
} from "../common/context.ts";
import { amqpErrorOf } from "../common/errors.ts";
import { type PartClass, Parts } from "../common/parts.ts";
import { VirtualHost } from "../common/virtual_host.ts";
import { Channel, type ChannelOwner } from "./channel.ts";
import { closeArguments } from "./close_arguments.ts";
import { ConnectionQuota } from "./connection_quota.ts";
import { labelOf, negotiate, startMethod, TUNE_METHOD, virtualHostOf } from "./handshake.ts";
import type { ConnectionHost } from "./host.ts";
import { shovelQueueOf } from "../common/shovel.ts";
import { Login } from "./login.ts";
import { Transport } from "./transport.ts";

/** During the handshake, the method that must come next. */
type State =
  | "protocol header"
  | `connection.${"start-ok" | "tune-ok" | "open"}`
  | "open"
  | "ending";

/**
 * Ties a connection to the sessions that hold its consumers, unacked messages and exclusive queues.
 *
 * A native client replaces a lost session and continues. AMQP clients declare and consume again
 * only after a reconnect, so their connection must end. Sessions of publishers are not watched:
 * they are revived with their sequence numbers, and hold nothing else.
 */
class SessionGuard {
  readonly #core: ClientCore;
  readonly #login: Login;
  /** Sessions that still exist, although the client may no longer attach them. */
  readonly #denied: { readonly shard: number; readonly id: number }[] = [];

  constructor(core: ClientCore, login: Login, fail: (error: AmqpError) => void) {
    this.#core = core;
    this.#login = login;
    core.sessions.onLost = ({ shard, id, memberCount }, error) => {
      if (isForbidden(error)) {
        this.#denied.push({ shard, id });
        // The leader may know of the revocation before this node does.
        fail(login.revocation());
      } else if (memberCount > 0) {
        const reason = `the session expired while this node could not reach shard ${shard}: ` +
          "reconnect, and declare exclusive queues and consumers again";
        fail(new AmqpError("CONNECTION_FORCED", reason));
      }
    };
  }

  /** If the token is no longer valid, has the node close the sessions. On failure, they expire. */
  async closeIfRevoked(node: RunningNode): Promise<void> {
    if (this.#denied.length === 0 && this.#login.check() === undefined) return;
    const sessions = [...this.#denied, ...this.#core.sessions.watched()];
    await Promise.allSettled(sessions.map(({ shard, id }) => node.closeSession(shard, id)));
  }
}

export class Connection implements ChannelOwner {
  readonly port: ConnectionHost;
  readonly transport: Transport;
  readonly quota: ConnectionQuota;
  readonly remoteAddress: string;
  virtualHost: VirtualHost = new VirtualHost("/");
  readonly #socket: PortConnection;
  shovelQueue: string | undefined;
  readonly #login: Login;
  readonly #acceptedAtMs: number;
  readonly #channels = new Map<number, Channel>();
  readonly #parts = new Parts<ConnectionContext>(this);
  #state: State = "protocol header";
  /** Private, because only the capabilities may affect behavior, and never the client's name. */
  #clientProperties: FieldTable = EMPTY_TABLE;
  #client: Client | undefined;
  #sessions: SessionGuard | undefined;
  #channelMax = 0;
  #hasReceivedClose = false;
  #failure: MethodOf<"connection.close"> | undefined;
  /** Set once the node has sent `close` or `close-ok`. */
  #hasSentLast = false;
  /** Resolves when the channels and the client have closed. */
  #releasePromise: Promise<void> | undefined;
  /** Resolves when the ending may no longer wait for the cluster. */
  readonly #overdue = Promise.withResolvers<void>();
  #overdueTimer: TimerId | undefined;
  #lingerTimer: TimerId | undefined;

  constructor(socket: PortConnection, host: ConnectionHost) {
    this.port = host;
    this.remoteAddress = socket.stream.remoteAddress;
    this.#socket = socket;
    this.#login = new Login(host, this.remoteAddress);
    this.#acceptedAtMs = socket.waitingSinceMs = host.clock.monotonic();
    this.transport = new Transport(socket, host, {
      started: () => {
        this.#state = "connection.start-ok";
        this.#send(startMethod(host.node));
      },
      frame: (frame) => this.#receive(frame),
      fail: (error) => this.fail(error),
    });
    this.quota = new ConnectionQuota(socket.charge, this);
    socket.onEvicted = () => this.transport.close();
    socket.onCloseRequest = (reason) => this.fail(new AmqpError("CONNECTION_FORCED", reason));
  }

  get client(): Client {
    return this.#client!;
  }

  get core(): ClientCore {
    return coreOf(this.client);
  }

  get deliveryMemory(): DeliveryMemory {
    return this.transport.memory;
  }

  get copyMemory(): CopyMemory {
    return this.transport.memory;
  }

  get frameMax(): number {
    return this.transport.frameMax;
  }

  get user(): string {
    // A password's user may have another name than its login (`IMPORTED_ADMIN`).
    const { user, claimedName, rules } = this.#login;
    return rules === undefined && user || claimedName;
  }

  get rules(): AccessRules | undefined {
    return this.#login.rules;
  }

  get channelCount(): number {
    return this.#channels.size;
  }

  get clientBytes(): number {
    return this.#client === undefined ? 0 : hostOf(this.#client).bytes;
  }

  get canSend(): boolean {
    return !this.#hasSentLast && !this.transport.isClosed;
  }

  hasCapability(name: string): boolean {
    const capabilities = this.#clientProperties.get("capabilities");
    return isTable(capabilities) && capabilities.get(name) === true;
  }

  part<T extends object>(type: PartClass<ConnectionContext, T>): T {
    return this.#parts.get(type);
  }

  remove({ number, isReopened, partCount }: Channel): void {
    if (this.#channels.delete(number)) this.quota.channelParts -= partCount;
    if (isReopened && this.#state === "open") this.#addChannel(number);
    this.quota.update();
  }

  report(error: unknown, cause: MethodKind | undefined): AmqpError {
    const reported = this.#translate(error);
    if (reported.scope === "connection") this.fail(reported, cause);
    else this.#record("channel", reported);
    return reported;
  }

  /**
   * Serves the connection until it has ended, and returns the socket's error, if any. Never
   * rejects.
   */
  async run(): Promise<unknown> {
    const { clock, log } = this.port;
    const failure = await this.transport.run();
    this.#limitEnding();
    await this.#release();
    for (const timer of [this.#overdueTimer, this.#lingerTimer]) {
      if (timer !== undefined) clock.clearTimeout(timer);
    }
    if (this.#client !== undefined) {
      log.debug("AMQP connection closed", { client: this.remoteAddress });
    }
    return failure;
  }

  /** Enforces the timeouts and the validity of the token. Call every `checkMs`. */
  check(nowMs: number): void {
    const { handshakeMs } = this.port.timeouts;
    // Also while ending: `close-ok` waits for publishes, which may never be stored.
    if (this.#client !== undefined) {
      const error = this.port.unavailable ?? this.#login.check() ??
        this.quota.check();
      if (error !== undefined) this.fail(error);
    } else if (this.#state !== "ending" && nowMs - this.#acceptedAtMs > handshakeMs) {
      // Health checks of load balancers connect and send nothing.
      if (this.#state === "protocol header") return this.transport.close();
      return this.transport.abort(`no ${this.#state} within ${handshakeMs} ms`);
    }
    this.transport.check(nowMs);
  }

  /** Closes the connection with an error. */
  fail(error: unknown, cause?: MethodKind): void {
    if (this.transport.isClosed) return;
    if (this.#state === "protocol header") return this.transport.close();
    this.#limitEnding();
    // An error while the client waits for `close-ok` is still reported: a publish may have failed.
    if (this.#failure !== undefined || this.#hasSentLast) return;
    const reported = this.#translate(error);
    this.#record("connection", reported);
    this.#failure = { kind: "connection.close", ...closeArguments(reported, cause) };
    void Promise.race([this.#release(), this.#overdue.promise]).then(() => this.#sendLast());
  }

  #send(method: Method, channel = 0): void {
    if (this.canSend) this.transport.output.frames().method(channel, method);
  }

  #receive(frame: FrameParser): Promise<void> | undefined {
    try {
      if (this.#state === "ending") this.#receiveWhileEnding(frame);
      else if (frame.channel !== 0) {
        const channel = this.#channels.get(frame.channel);
        if (channel === undefined) this.#openChannel(frame);
        else channel.receive(frame);
      } else if (frame.type === FrameType.method) {
        const method = readMethod(frame.payload);
        return this.#handle(method).catch((error) => this.fail(error, method.kind));
      } else throw new AmqpError("UNEXPECTED_FRAME", "content frame on channel 0");
    } catch (error) {
      this.fail(error);
    }
    return undefined;
  }

  #receiveWhileEnding({ type, channel, payload }: FrameParser): void {
    if (type !== FrameType.method || channel !== 0) return;
    const { kind } = readMethod(payload);
    if (kind === "connection.close-ok" && this.#hasSentLast) {
      this.transport.output.whenFlushed(() => this.transport.close());
    } else if (kind === "connection.close" && !this.#hasReceivedClose) {
      this.#hasReceivedClose = true;
      if (this.#hasSentLast) {
        this.transport.output.frames().method(0, { kind: "connection.close-ok" });
      }
    }
  }

  #openChannel({ type, channel: number, payload }: FrameParser): void {
    if (this.#state !== "open") {
      throw new AmqpError("COMMAND_INVALID", `expected '${this.#state}' on channel 0`);
    }
    const kind = type === FrameType.method ? readMethod(payload).kind : undefined;
    // These are left over when both sides close a channel at once.
    if (kind === "channel.close-ok") return;
    if (kind === "channel.close") return this.#send({ kind: "channel.close-ok" }, number);
    if (kind !== "channel.open") {
      return this.fail(new AmqpError("CHANNEL_ERROR", "expected 'channel.open'"), kind);
    }
    if (number > this.#channelMax) {
      const text = `channel ${number} exceeds the negotiated channel_max of ${this.#channelMax}`;
      return this.fail(new AmqpError("NOT_ALLOWED", text), kind);
    }
    try {
      this.quota.admit("channels", 1);
    } catch (error) {
      return this.fail(error, kind);
    }
    this.#addChannel(number);
    this.quota.update();
  }

  #addChannel(number: number): void {
    this.#channels.set(number, new Channel(number, this));
    this.#send({ kind: "channel.open-ok" }, number);
  }

  /** Handles a method on channel 0. Reading waits meanwhile. */
  async #handle(method: Method): Promise<void> {
    if (method.kind === "connection.close") {
      this.#hasReceivedClose = true;
      return void this.#release().then(() => this.#sendLast());
    }
    if (method.kind === "connection.update-secret" && this.#state === "open") {
      await this.#login.update(method.newSecret, this.client);
      return this.#send({ kind: "connection.update-secret-ok" });
    }
    if (method.kind !== this.#state) {
      const expected = this.#state === "open" ? "" : `: expected '${this.#state}'`;
      throw new AmqpError("COMMAND_INVALID", `unexpected '${method.kind}' on channel 0${expected}`);
    }
    if (method.kind === "connection.start-ok") {
      this.#clientProperties = method.clientProperties;
      const { rejection } = this.#socket;
      if (rejection !== undefined) throw new AmqpError("ACCESS_REFUSED", rejection, "connection");
      await this.#login.start(method);
      if (this.#releasePromise !== undefined) return;
      this.shovelQueue = shovelQueueOf(this.#login.claimedName);
      const clientName = labelOf(this.#clientProperties) ?? "";
      const { user, tokenHash } = this.#login;
      const full = this.#socket.logIn(user, { protocol: "amqp", clientName, tokenHash });
      if (full !== undefined) throw new AmqpError("NOT_ALLOWED", full);
      this.#socket.waitingSinceMs = undefined;
      this.#state = "connection.tune-ok";
      this.#send(TUNE_METHOD);
    } else if (method.kind === "connection.tune-ok") {
      const { channelMax, frameMax } = negotiate(method);
      this.#channelMax = channelMax;
      this.transport.frameMax = frameMax;
      this.transport.heartbeatMs = method.heartbeat * 1_000;
      this.#state = "connection.open";
    } else if (method.kind === "connection.open") await this.#open(method.virtualHost);
  }

  async #open(virtualHost: string): Promise<void> {
    if (this.port.unavailable !== undefined) throw this.port.unavailable;
    this.virtualHost = this.#login.enter(virtualHostOf(virtualHost));
    this.#socket.virtualHost = this.virtualHost.name;
    const { parent } = this.virtualHost;
    if (parent !== undefined) {
      this.#socket.warn(
        "An AMQP virtual host is not isolated from another",
        `vhost '${virtualHost}' is part of vhost '${parent}', and permissions on ${parent}/* ` +
          "cover it: use a name without '/'",
      );
    }
    const label = labelOf(this.#clientProperties);
    const client = await this.#login.connect(label, {
      // A reason ends after 255 bytes, which would cut off the advice.
      onBlocked: (reason) => this.#reportBlocked(reason),
    });
    if (this.#releasePromise !== undefined) return await client.close();
    this.#client = client;
    this.quota.update();
    this.core.queues.findsForReply = true;
    this.#sessions = new SessionGuard(this.core, this.#login, (error) => this.fail(error));
    this.#state = "open";
    this.#send({ kind: "connection.open-ok" });
    this.port.log.debug("AMQP connection opened", {
      client: this.remoteAddress,
      user: this.#login.user,
      vhost: this.virtualHost.name,
      name: label,
    });
  }

  /** The client reports only the changes between blocked and unblocked. */
  #reportBlocked(reason: Error | undefined): void {
    if (!this.hasCapability("connection.blocked")) return;
    if (reason === undefined) this.#send({ kind: "connection.unblocked" });
    else this.#send({ kind: "connection.blocked", reason: withoutSizes(reason.message) });
  }

  /** From now on, waits for the cluster no longer than `drainMs`. */
  #limitEnding(): void {
    const { clock, timeouts } = this.port;
    this.#overdueTimer ??= clock.setTimeout(this.#overdue.resolve, timeouts.drainMs);
  }

  #release(): Promise<void> {
    this.#state = "ending";
    this.transport.beginEnding();
    return this.#releasePromise ??= this.#closeAll();
  }

  async #closeAll(): Promise<void> {
    const { clock, log, timeouts: { drainMs, lingerMs } } = this.port;
    const onError = (error: unknown): void =>
      log.debug("Cannot close an AMQP connection cleanly", { error: String(error) });
    const overdue = this.#overdue.promise;
    const ended = Promise.all(Array.from(this.#channels.values(), (one) => one.end(overdue)));
    const isLate = await Promise.race([ended.then(() => false), overdue.then(() => true)]);
    const stepMs = isLate ? lingerMs : drainMs;
    // Channels that had to drop waiting methods have only just begun to requeue.
    await withTimeout(ended, clock, stepMs, undefined);
    await withTimeout(this.#parts.close(onError), clock, stepMs, undefined);
    if (this.#sessions !== undefined) {
      await withTimeout(this.#sessions.closeIfRevoked(this.port.node), clock, stepMs, undefined);
    }
    await this.#client?.close({ timeoutMs: stepMs }).catch(onError);
    this.#channels.clear();
    // Before the last method, so that a client at its limit can reconnect at once.
    this.#socket.charge.release();
  }

  #sendLast(): void {
    if (!this.canSend) return;
    const failure = this.#failure;
    const isRefusedLogin = this.#client === undefined &&
      failure?.replyCode === ReplyCode.ACCESS_REFUSED;
    // The specification has no reply to a failed login. Clients opt in to RabbitMQ's.
    if (isRefusedLogin && !this.hasCapability("authentication_failure_close")) {
      return this.transport.close();
    }
    if (failure !== undefined) this.#send(failure);
    if (this.#hasReceivedClose) this.#send({ kind: "connection.close-ok" });
    this.#hasSentLast = true;
    this.transport.heartbeatMs = 0;
    const { clock, timeouts } = this.port;
    this.#lingerTimer = clock.setTimeout(() => this.transport.close(), timeouts.lingerMs);
  }

  #translate(error: unknown): AmqpError {
    const reported = amqpErrorOf(error);
    if (reported !== error && reported.code === ReplyCode.INTERNAL_ERROR) {
      this.port.log.error("Internal error in an AMQP connection", {
        client: this.remoteAddress,
        error: String(error),
        stack: error instanceof Error ? error.stack : "",
      });
    }
    return reported;
  }

  #record(scope: string, error: AmqpError): void {
    const { counters: { errors }, log, unavailable } = this.port;
    errors.set(error.code, (errors.get(error.code) ?? 0) + 1);
    if (error === unavailable) return;
    const message = `Closed an AMQP ${scope} with error ${error.code}`;
    // Clients use passive declarations to test whether a queue exists.
    if (error.code !== ReplyCode.NOT_FOUND) this.#socket.warn(message, error.message);
    else log.debug(message, { client: this.remoteAddress, reason: error.message });
  }
}
