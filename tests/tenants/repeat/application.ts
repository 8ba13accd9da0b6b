/**
 * A tenant's application, which releases nothing until it is disposed.
 *
 * @module
 */

import { AwsV4Signer } from "npm:aws4fetch@1.0.20";
import { sleep } from "../../../cli/terminal/waiting.ts";
import { parseServer } from "../../../client/internal.ts";
import {
  type ActionName,
  type InputOf,
  type OutputOf,
  serviceOf,
} from "../../../server/ports/http/sqs/protocol/shapes.ts";
import { type Client, connect } from "../../../mod.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { type ClientRequest, visitDeliveries } from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { RawAmqp } from "../../cluster/raw_amqp.ts";
import type { Tenant } from "../shared_cluster.ts";
import { AmqpChannel, type NativeReply, NativeSocket, Rejection, rejectionOf } from "./ports.ts";

export const DAY_MS = 86_400_000;
export const KILOBYTE: string = "x".repeat(1_000);
export const LARGE_BODY: string = KILOBYTE.repeat(200);

/** Nothing that such a queue stores expires during a run. */
export const RETAINING: Partial<QueueSettings> = {
  leaseMs: DAY_MS,
  historyMs: DAY_MS,
  resultTtlMs: DAY_MS,
  backoffFirstMs: DAY_MS,
  backoffMaxMs: DAY_MS,
};

/** One repetition. `n` counts the repetitions of all callers. */
export type Step = (caller: Caller, n: number) => Promise<unknown>;

/** A step that must succeed, or one that must be denied. */
export type Sample = Step | { readonly denied: Step };

/** A queue with one partition. */
export interface Target {
  readonly name: string;
  readonly partitionId: number;
  readonly shard: number;
}

export interface Leases {
  readonly offsets: number[];
  readonly deliveryCounts: number[];
}

type Messages = Parameters<typeof encodePublishCommand>[1];

let lastName = 0;

class Fixtures {
  readonly #values = new Map<string, Promise<unknown>>();

  /** Creates a value on first use. A failed attempt is not cached. */
  once<T>(key: string, create: () => Promise<T>): Promise<T> {
    if (!this.#values.has(key)) {
      const value = create();
      this.#values.set(key, value);
      value.catch(() => this.#values.delete(key));
    }
    return this.#values.get(key) as Promise<T>;
  }

  forget(prefix: string): void {
    for (const key of this.#values.keys()) if (key.startsWith(prefix)) this.#values.delete(key);
  }
}

export class Application extends Fixtures implements AsyncDisposable {
  /** The errors of requests that no step waits for. */
  lateErrors: unknown[] = [];
  readonly #sessions: { readonly sessionId: number; readonly shard: number }[] = [];
  #socket: NativeSocket | undefined;
  readonly #closers: (() => unknown)[] = [];

  /** @param node The index of the node that it connects to. */
  constructor(readonly tenant: Tenant, readonly node: number) {
    super();
  }

  get httpUrl(): string {
    return this.tenant.httpUrls[this.node]!;
  }

  /** Valid for queues and topics on every port. */
  freshName(): string {
    return `${this.tenant.name}-${++lastName}`;
  }

  onDisconnect(close: () => unknown): void {
    this.#closers.push(close);
  }

  /** Leaves a request pending, such as a long poll. */
  abandon(request: Promise<unknown>): void {
    const { lateErrors } = this;
    request.catch((error) => lateErrors.push(error));
  }

  async connectNative(): Promise<NativeSocket> {
    const socket = await Deno.connect({ ...parseServer(this.tenant.servers[this.node]!) });
    this.onDisconnect(() => socket.close());
    const native = new NativeSocket(socket);
    const { token } = this.tenant;
    await native.request({ kind: "hello", protocol: 1, clientName: this.freshName(), token });
    return native;
  }

  async request<R extends ClientRequest>(request: R, shard = 0): Promise<NativeReply<R["kind"]>> {
    if (this.#socket?.isClosed) {
      this.#socket = undefined;
      this.forget("port native");
    }
    const socket = this.#socket = await this.once("port native", () => this.connectNative());
    for (let attempt = 0;; attempt++) {
      try {
        return await socket.request(request, shard);
      } catch (error) {
        // Every client waits for an election.
        if (attempt === 100 || !/^not?Leader/.test((error as Error).message)) throw error;
        await sleep(100);
      }
    }
  }

  client(): Promise<Client> {
    return this.once("port client", async () => {
      const { servers, token } = this.tenant;
      const client = await connect(servers, { token, requestTimeoutMs: 3_000 });
      this.onDisconnect(() => client.close());
      return client;
    });
  }

  /** Stops in the handshake, after `connection.tune`. */
  async logInAmqp(): Promise<AmqpChannel> {
    const { hostname, port, username, password } = new URL(this.tenant.amqpUrls[this.node]!);
    const connection = await RawAmqp.logIn(
      { hostname, port: Number(port) },
      {
        response: new TextEncoder().encode(`\0${username}\0${password}`),
        clientProperties: new Map([["capabilities", new Map([["connection.blocked", true]])]]),
      },
    );
    this.onDisconnect(() => connection[Symbol.dispose]());
    (connection.socket as Deno.TcpConn).setNoDelay(true);
    const channel = new AmqpChannel(connection, 1);
    await channel.expect("connection.tune");
    return channel;
  }

  async connectAmqp(): Promise<AmqpChannel> {
    const channel = await this.logInAmqp();
    await channel.send("connection.tune-ok");
    await channel.call("connection.open");
    await channel.call("channel.open");
    return channel;
  }

  /** Resolves with the unread response, if it reports success or only skipped dead letters. */
  async fetch(path: string, init: RequestInit = {}): Promise<Response> {
    const pool = await this.once("port http", () => {
      const [client, stop] = [Deno.createHttpClient({}), new AbortController()];
      this.onDisconnect(() => (stop.abort(), client.close()));
      return Promise.resolve({ client, signal: stop.signal });
    });
    const headers = { authorization: `Bearer ${this.tenant.token}` };
    const response = await fetch(this.httpUrl + path, { headers, ...pool, ...init });
    if (response.ok) return response;
    const { name, detail, __type, message, left } = await response.clone().json();
    if (left !== undefined) return response;
    throw rejectionOf(name ?? __type?.split("#").at(-1), detail ?? message);
  }

  /** @param route A method and a path. */
  async http<T>(route: string, body?: object | string): Promise<T> {
    const [method, path] = route.split(" ") as [string, string];
    const text = typeof body === "object" ? JSON.stringify(body) : body ?? null;
    const response = await this.fetch(path, { method, body: text });
    const isJson = response.headers.get("content-type") === "application/json";
    return isJson ? await response.json() : await response.text() as T;
  }

  async sqs<A extends ActionName>(action: A, input: InputOf<A>): Promise<OutputOf<A>> {
    const service = serviceOf(action);
    const body = service === "sqs" ? JSON.stringify(input) : `Action=${action}&Version=2011-06-15`;
    const { method, headers } = await new AwsV4Signer({
      ...this.tenant.sqsKey,
      url: this.httpUrl,
      service,
      region: "us-east-1",
      cache: await this.once("signing keys", () => Promise.resolve(new Map())),
      body,
      headers: service === "sqs"
        ? { "x-amz-target": `AmazonSQS.${action}`, "content-type": "application/x-amz-json-1.0" }
        : { "content-type": "application/x-www-form-urlencoded" },
    }).sign();
    const text = await (await this.fetch("/", { method, headers, body })).text();
    const output = service === "sqs" ? JSON.parse(text) : {};
    for (const { Code, Message } of output.Failed ?? []) throw rejectionOf(Code, Message);
    return output;
  }

  async createQueue(settings = RETAINING, name = this.freshName()): Promise<Target> {
    const request = { kind: "createQueue", name, settings, acceptExisting: true } as const;
    const { id, shard } = (await this.request(request)).queue.partitions[0]!;
    return { name, partitionId: id, shard };
  }

  async createTopic(): Promise<string> {
    const topic = this.freshName();
    await this.request({ kind: "createTopic", topic, options: {}, ifExists: "reject" });
    return topic;
  }

  /** With `n`, the queue changes before the fixed limit of one queue can end the repetition. */
  queue(n = 0): Promise<Target> {
    return this.once(`data queue ${Math.floor(n / 900)}`, () => this.createQueue());
  }

  topic(n = 0): Promise<string> {
    return this.once(`data topic ${Math.floor(n / 900)}`, () => this.createTopic());
  }

  /** The queue that is filled until the tenant is refused. It outlives the application. */
  backlog(): Promise<Target> {
    const settings = { ...RETAINING, historyMs: 0 };
    return this.once("data backlog", () => this.createQueue(settings, backlogOf(this.tenant)));
  }

  async openSession(shard: number, fields: { producer?: string } = {}): Promise<number> {
    const session = { timeoutMs: DAY_MS, clientName: this.freshName(), ...fields };
    const { sessionId } = await this.request({ kind: "openSession", ...session }, shard);
    this.#sessions.push({ sessionId, shard });
    return sessionId;
  }

  /** Closes its sessions, and then all connections at once. */
  async disconnect(): Promise<void> {
    await inParallel(
      this.#sessions.splice(0),
      ({ sessionId, shard }) =>
        this.request({ kind: "closeSession", sessionId }, shard).catch(() => {}),
    );
    this.forget("port");
    this.lateErrors = [];
    await Promise.allSettled(this.#closers.splice(0).map((close) => Promise.try(close)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.disconnect();
  }
}

/** One of an application's concurrent loops. It is replaced after an error. */
export class Caller extends Fixtures {
  readonly #counts = new Map<string, number>();

  constructor(readonly app: Application) {
    super();
  }

  /** Advances a counter, and returns its previous value. */
  next(key: string, step = 1): number {
    const count = this.#counts.get(key) ?? 0;
    this.#counts.set(key, count + step);
    return count;
  }

  session(shard: number): Promise<number> {
    return this.once(`session ${shard}`, () => this.app.openSession(shard));
  }

  channel(): Promise<AmqpChannel> {
    return this.once("channel", () => this.app.connectAmqp());
  }

  /** Returns the first offset. */
  async publish({ partitionId, shard }: Target, messages: Messages = plain(1)): Promise<number> {
    const sessionId = await this.session(shard);
    const baseSequence = this.next(`sequence ${partitionId}`, messages.length);
    const command = encodePublishCommand({ sessionId, partitionId, baseSequence }, messages);
    return (await this.app.request({ kind: "publish", command }, shard)).firstOffset;
  }

  /** Calls `receive`, and publishes more messages if it returns none. */
  async supplied<T>(queue: Target, receive: () => Promise<T | undefined>): Promise<T> {
    for (let attempt = 0; attempt < 3; attempt++) {
      if (attempt > 0) await this.publish(queue, plain(200));
      const received = await receive();
      if (received !== undefined) return received;
    }
    // Withheld deliveries have no error message.
    throw new Rejection("refused", "");
  }

  lease(queue: Target, countMax: number): Promise<Leases> {
    const { partitionId, shard } = queue;
    return this.supplied(queue, async () => {
      const request = { kind: "receive", partitionId, countMax, leaseMs: DAY_MS } as const;
      const { deliveries } = await this.app.request(request, shard);
      if (deliveries.length === 0) return undefined;
      const leases: Leases = { offsets: [], deliveryCounts: [] };
      visitDeliveries(deliveries, (offset, deliveryCount) => {
        leases.offsets.push(offset);
        leases.deliveryCounts.push(deliveryCount);
      });
      return leases.offsets.length > 0 ? leases : undefined;
    });
  }
}

export function backlogOf({ name }: Tenant): string {
  return `${name}-backlog`;
}

export function plain(count: number): Messages {
  return Array(count).fill({ body: "a" });
}

/** Messages with long deduplication keys, which fill memory with little CPU time. */
export function heavy(app: Application, count: number): Messages {
  return plain(count).map((one) => ({ ...one, options: { unique: app.freshName() + KILOBYTE } }));
}

export async function inParallel<T>(items: T[], use: (item: T) => Promise<unknown>): Promise<void> {
  await Promise.all(Array.from({ length: 128 }, async () => {
    while (items.length > 0) await use(items.pop()!);
  }));
}
