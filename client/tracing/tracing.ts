/**
 * Creates the spans of a client, by the OpenTelemetry semantic conventions for messaging. A client
 * without the `telemetry` option has no `Tracing`. See docs/internals/design/tracing.md.
 *
 * @module
 */

import type { Address } from "../../lib/runtime/runtime.ts";
import { isReplyQueue, type MessageHeaders, SettleOperation } from "../../lib/wire/mod.ts";
import type {
  Telemetry,
  TelemetryContext,
  TelemetrySpanContext,
  TelemetryTracer,
} from "../common/telemetry.ts";
import {
  type Attributes,
  guarded,
  GuardedSpan,
  type Link,
  runInContext,
  SpanKind,
} from "./guarded_span.ts";
import { privateSlot } from "./private_slot.ts";
import { acceptsHeaders, TraceHeaders, type WithHeaders } from "./trace_headers.ts";

/** A received message. */
export interface TracedMessage {
  readonly id: string;
  readonly queue: string;
  readonly partition: number;
  readonly headers: MessageHeaders;
  readonly deliveryCount?: number;
}

/** What a span records of a receipt. */
interface Stored {
  readonly id: string;
  readonly partition: number;
  readonly duplicate: boolean;
}

/** The `messaging.operation.type` of each operation name. */
const OPERATION_TYPES = {
  create: "create",
  publish: "send",
  request: "send",
  reply: "send",
  receive: "receive",
  process: "process",
  ack: "settle",
  nack: "settle",
  release: "settle",
  reject: "settle",
  settle: "settle",
} as const;

type Operation = keyof typeof OPERATION_TYPES;

/** The SDK's default limit of links per span. */
const LINKS_MAX = 128;

/** The context key of the `Processing` that the code runs in. */
const PROCESSING = Symbol("FlowMQ processing");

/** The context key that the SDK and its instrumentations check before they create a span. */
const SUPPRESS_TRACING = Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");

/** The messages of a process span. */
interface Processing {
  readonly messages: readonly TracedMessage[];
  /**
   * Their headers, by the span id of their creation context. Built at the first publish with a
   * context.
   */
  copyable?: Map<string | undefined, MessageHeaders>;
  /** Set when the function of `Queue.trace()` has ended. */
  isOver?: true;
}

/** The process span of each delivery, for a settle that starts outside it, as after a timeout. */
const processSpans = privateSlot<TracedMessage, GuardedSpan>();

export class Tracing {
  readonly #api: Telemetry;
  readonly #headers: TraceHeaders;
  readonly #clientName: string;
  readonly #server: Address | undefined;
  /** The context around each `work()`, without its span and its baggage. */
  readonly #jobBases = new WeakMap<TelemetryContext, TelemetryContext>();
  #tracer: TelemetryTracer | undefined;

  constructor(api: Telemetry, clientName: string, server: Address | undefined) {
    this.#api = api;
    this.#headers = new TraceHeaders(api);
    this.#clientName = clientName;
    this.#server = server;
  }

  /** Traces the publish of one message. `publish` gets the message with its trace headers. */
  publish<Message extends WithHeaders, Receipt extends Stored | undefined>(
    queue: string,
    message: Message,
    publish: (message: Message) => Promise<Receipt>,
  ): Promise<Receipt> {
    const { span, traced } = this.#startSend("publish", queue, [message]);
    return span.endWith(() => publish(traced[0]!), (receipt) => {
      if (receipt !== undefined) span.set(() => receiptAttributes(receipt));
    });
  }

  /** Traces a `publishBatch()`. Its span is the creation context of all messages. */
  publishBatch<Message extends WithHeaders, Result>(
    queue: string,
    messages: readonly Message[],
    publish: (messages: readonly Message[]) => Promise<Result>,
  ): Promise<Result> {
    const { span, traced } = this.#startSend("publish", queue, messages, true);
    return span.endWith(() => publish(traced));
  }

  /**
   * Traces a batch of unrelated messages. Each one that has a context gets a span in that trace.
   */
  relay<Result>(
    queue: string,
    messages: readonly WithHeaders[],
    publish: () => Promise<Result>,
  ): Promise<Result> {
    const spans = messages.flatMap((message) =>
      message.headers && guarded(() => {
        const parent = this.#headers.extract(this.#api.context.active(), message);
        if (this.#headers.spanOf(parent) === undefined) return undefined;
        return this.#start("publish", queue, SpanKind.client, parent, {}, []);
      }) || []
    );
    return spans.reduce((result, span) => span.endWith(() => result), publish());
  }

  /** Traces a call that hands a message to the cluster, which publishes it later. */
  create<Message extends WithHeaders, Result>(
    queue: string,
    message: Message,
    create: (message: Message) => Promise<Result>,
  ): Promise<Result> {
    const { span, traced } = this.#startSend("create", queue, [message]);
    return span.endWith(() => create(traced[0]!));
  }

  /**
   * Traces a request until its reply arrives. The correlation id is a secret, and is not recorded.
   */
  request<Message extends WithHeaders, Reply extends TracedMessage>(
    queue: string,
    message: Message,
    request: (message: Message) => Promise<Reply>,
  ): Promise<Reply> {
    const { span, traced } = this.#startSend("request", queue, [message]);
    return span.endWith(
      () => request(traced[0]!),
      (reply) => span.link(() => this.#linksTo([reply], false)),
    );
  }

  receive<Message extends TracedMessage>(
    queue: string,
    receive: () => Promise<Message[]>,
  ): Promise<Message[]> {
    const span = this.#start("receive", queue, SpanKind.client, this.#active(), {}, []);
    return span.endWith(receive, (messages) => {
      span.set(() => ({ "messaging.batch.message_count": messages.length }));
      span.link(() => this.#linksTo(messages, true));
    });
  }

  /** Starts the process span of a worker's job. Its parent is the message's creation context. */
  startJob(message: TracedMessage): GuardedSpan {
    return this.#startProcess(message.queue, [message], "job");
  }

  /** See `Queue.trace()`. */
  async process<Result>(
    queue: string,
    messages: TracedMessage | Iterable<TracedMessage>,
    handler: () => Result,
  ): Promise<Awaited<Result>> {
    const span = Symbol.iterator in messages
      ? this.#startProcess(queue, [...messages], "batch")
      : this.#startProcess(queue, [messages], "message");
    try {
      return await this.run(span, handler);
    } catch (error) {
      span.failWithException(error);
      throw error;
    } finally {
      guarded(() => {
        const processing = span.context && processingOf(span.context);
        if (processing !== undefined) processing.isOver = true;
      });
      span.end();
    }
  }

  /** Calls `task` with `span` as the active span. */
  run<Result>(span: GuardedSpan, task: () => Result): Result {
    return runInContext(this.#api, span.context, task);
  }

  /** Calls a long-running `task` outside the active trace, which would otherwise never end. */
  detach<Result>(task: () => Result): Result {
    const context = guarded(() => this.#api.trace.deleteSpan(this.#api.context.active()));
    return runInContext(this.#api, context, task);
  }

  /** Calls `task` in a context in which instrumented libraries create no spans. */
  suppress<Result>(task: () => Result): Result {
    const context = guarded(() => this.#api.context.active().setValue(SUPPRESS_TRACING, true));
    return runInContext(this.#api, context, task);
  }

  /** Binds a function to the context that is active now. */
  bind<Argument, Result>(task: (argument: Argument) => Result): (argument: Argument) => Result {
    const context = this.#active();
    return (argument) => runInContext(this.#api, context, () => task(argument));
  }

  /** Traces an ack, nack, release or reject. */
  settle<Result>(
    operation: SettleOperation,
    message: TracedMessage,
    settle: () => Promise<Result>,
  ): Promise<Result> {
    // Extensions settle nothing, and the acks of replies are internal.
    if (operation === SettleOperation.extend || isReplyQueue(message.queue)) return settle();
    const parent = this.#settleContext(message);
    const process = processSpans.get(message);
    // A settle span would be of no use without its parent, so the sampler is not consulted.
    if (process?.isDropped && parent === process.context) return settle();
    return this.#startSettle(operation, message, parent).endWith(settle);
  }

  /** Starts the span of a call that settles several messages of a queue. */
  startSettleAll(queue: string, count: number, operation?: SettleOperation): GuardedSpan {
    const name = operation === undefined ? "settle" : nameOf(operation);
    const attributes = { "messaging.batch.message_count": count };
    return this.#start(name, queue, SpanKind.client, this.#active(), attributes, []);
  }

  /** Traces an ack that publishes: one span for the ack, and one for each target queue. */
  ackAndPublish<Message extends WithHeaders & { readonly queue: string }, Result>(
    message: TracedMessage,
    outgoing: readonly Message[],
    ack: (outgoing: readonly Message[]) => Promise<Result>,
  ): Promise<Result> {
    const parent = this.#settleContext(message);
    const chosen = this.#chosenContext(message);
    const all = [...outgoing];
    const spans = [this.#startSettle(SettleOperation.ack, message, parent)];
    for (const [queue, positions] of Map.groupBy([...all.keys()], (at) => all[at]?.queue)) {
      if (typeof queue !== "string") continue;
      const operation = isReplyQueue(queue) ? "reply" : "publish";
      const own = positions.map((at) => all[at]!);
      const context = operation === "publish" && chosen || parent;
      const { span, traced } = this.#startSend(operation, queue, own, own.length > 1, context);
      if (context !== parent) span.link(() => this.#linkToSpanOf(parent!));
      for (const [i, at] of positions.entries()) all[at] = traced[i]!;
      spans.push(span);
    }
    const [ackSpan, ...others] = spans;
    const result = ackSpan!.endWith(() => ack(all));
    return others.reduce((result, span) => span.endWith(() => result), result);
  }

  /**
   * Returns a message without the trace headers that were added, or `undefined` if there are none.
   */
  untraced<Message extends WithHeaders>(message: Message): Message | undefined {
    return this.#headers.remove(message);
  }

  #active(): TelemetryContext | undefined {
    return guarded(() => this.#api.context.active());
  }

  #start(
    operation: Operation,
    queue: string,
    kind: number,
    parent: TelemetryContext | undefined,
    own: Attributes,
    links: readonly Link[],
  ): GuardedSpan {
    if (parent === undefined) return new GuardedSpan();
    // The name of a reply queue is random, and should not be known to other users.
    const isTemporary = isReplyQueue(queue);
    const attributes: Attributes = {
      "messaging.system": "flowmq",
      "messaging.client.id": this.#clientName,
      "messaging.operation.name": operation,
      "messaging.operation.type": OPERATION_TYPES[operation],
    };
    if (this.#server !== undefined) {
      attributes["server.address"] = this.#server.hostname;
      attributes["server.port"] = this.#server.port;
    }
    if (isTemporary) attributes["messaging.destination.temporary"] = true;
    else attributes["messaging.destination.name"] = queue;
    Object.assign(attributes, own);
    const name = isTemporary ? operation : `${operation} ${queue}`;
    const { trace } = this.#api;
    const span = guarded(() =>
      (this.#tracer ??= trace.getTracer("@flowmq/flowmq"))
        .startSpan(name, { kind, attributes, links }, parent)
    );
    return new GuardedSpan(this.#api, parent, span);
  }

  /**
   * Starts a send span, and makes it the creation context of the messages. A message keeps a
   * context that the application gave it, unless that was copied with the headers of the running
   * job.
   */
  #startSend<Message extends WithHeaders>(
    operation: Operation,
    queue: string,
    messages: readonly Message[],
    isBatch = false,
    parent = this.#active(),
  ): { readonly span: GuardedSpan; readonly traced: readonly Message[] } {
    let links: Map<string, Link> | undefined;
    /**
     * By position: set if a message gets the span's context, with the headers that it has copied.
     */
    const targets: { readonly copied: MessageHeaders | undefined }[] = [];
    guarded(() => {
      for (let at = 0; at < messages.length; at++) {
        const message = messages[at]!;
        if (parent === undefined || !acceptsHeaders(message)) continue;
        const context = message.headers && this.#creationOf(parent, message);
        const copied = context && this.#copiedHeaders(parent, context);
        if (context === undefined || copied !== undefined) targets[at] = { copied };
        else if ((links ??= new Map()).size < LINKS_MAX) links.set(context.spanId, { context });
      }
    });
    const kind = targets.length === 0 && links !== undefined ? SpanKind.client : SpanKind.producer;
    const attributes = isBatch ? { "messaging.batch.message_count": messages.length } : {};
    const all = links === undefined ? [] : [...links.values()];
    guarded(() => {
      if (parent === undefined || !isNextRun(parent, queue, messages)) return;
      all.unshift(...this.#linkToSpanOf(parent));
      parent = this.#api.trace.deleteSpan(parent);
    });
    const span = this.#start(operation, queue, kind, parent, attributes, all);
    const trace = targets.length === 0 ? undefined : this.#headers.of(span.context);
    const traced = trace &&
      guarded(() =>
        messages.map((message, at) =>
          targets[at] ? this.#headers.add(message, trace, targets[at].copied) : message
        )
      );
    return { span, traced: traced ?? messages };
  }

  /**
   * The headers of the message with this creation context, if it is being processed in `context`.
   */
  #copiedHeaders(
    context: TelemetryContext,
    { spanId }: TelemetrySpanContext,
  ): MessageHeaders | undefined {
    const processing = processingOf(context);
    if (processing === undefined) return undefined;
    processing.copyable ??= new Map(
      processing.messages.map((one) => [this.#creationOf(context, one)?.spanId, one.headers]),
    );
    return processing.copyable.get(spanId);
  }

  #startProcess(
    queue: string,
    messages: readonly TracedMessage[],
    of: "job" | "message" | "batch",
  ): GuardedSpan {
    const start = guarded(() => {
      const active = this.#api.context.active();
      if (of === "batch") {
        const attributes = { "messaging.batch.message_count": messages.length };
        const parent = active.setValue(PROCESSING, { messages });
        return { parent, attributes, links: this.#linksTo(messages, true) };
      }
      const ambient = this.#headers.spanOf(active);
      const base = of === "job" ? this.#jobBaseOf(active) : active;
      let parent = this.#headers.extract(base, messages[0]!).setValue(PROCESSING, { messages });
      const creation = this.#headers.spanOf(parent);
      const links: Link[] = creation === undefined ? [] : [{ context: creation }];
      if (ambient !== undefined) {
        // The span around `work()`, such as one for startup, would collect every job in one trace.
        if (of === "job") links.push({ context: ambient });
        else parent = this.#api.trace.setSpanContext(parent, ambient);
      }
      return { parent, attributes: messageAttributes(messages[0]!), links };
    });
    if (start === undefined) return new GuardedSpan();
    const { parent, attributes, links } = start;
    const span = this.#start("process", queue, SpanKind.consumer, parent, attributes, links);
    guarded(() => messages.forEach((message) => processSpans.set(message, span)));
    return span;
  }

  /** The span and the baggage around `work()` belong to none of its jobs. */
  #jobBaseOf(active: TelemetryContext): TelemetryContext {
    let base = this.#jobBases.get(active);
    if (base === undefined) {
      base = this.#api.trace.deleteSpan(this.#api.propagation.deleteBaggage?.(active) ?? active);
      this.#jobBases.set(active, base);
    }
    return base;
  }

  /**
   * The parent of a message's settle span: its process span, else the active span, else its
   * creation context.
   */
  #settleContext(message: TracedMessage): TelemetryContext | undefined {
    return guarded(() => {
      const active = this.#api.context.active();
      const process = processSpans.get(message)?.context;
      if (process !== undefined) {
        return active.getValue(PROCESSING) === process.getValue(PROCESSING) ? active : process;
      }
      const hasSpan = this.#headers.spanOf(active) !== undefined;
      return (hasSpan ? active : this.#headers.extract(active, message))
        .setValue(PROCESSING, { messages: [message] });
    });
  }

  /**
   * The active context, if a running handler has left the context of its job, as with
   * `context.with(ROOT_CONTEXT, …)`. What its ack publishes belongs there, as with `publish()`.
   */
  #chosenContext(message: TracedMessage): TelemetryContext | undefined {
    return guarded(() => {
      const process = processSpans.get(message)?.context;
      const processing = process && processingOf(process);
      if (processing === undefined || processing.isOver) return undefined;
      const isActive = () => processingOf(this.#api.context.active()) === processing;
      // Without a context manager, no context is ever active.
      if (isActive() || !runInContext(this.#api, process, isActive)) return undefined;
      return this.#api.context.active().setValue(PROCESSING, processing);
    });
  }

  #linkToSpanOf(parent: TelemetryContext): Link[] {
    const context = this.#headers.spanOf(parent);
    return context === undefined ? [] : [{ context }];
  }

  #startSettle(
    operation: SettleOperation,
    message: TracedMessage,
    parent: TelemetryContext | undefined,
  ): GuardedSpan {
    const attributes = messageAttributes(message);
    return this.#start(nameOf(operation), message.queue, SpanKind.client, parent, attributes, []);
  }

  #creationOf(base: TelemetryContext, message: WithHeaders): TelemetrySpanContext | undefined {
    return this.#headers.spanOf(this.#headers.extract(base, message));
  }

  /** Links to the creation contexts of messages. */
  #linksTo(messages: readonly TracedMessage[], withIds: boolean): Link[] {
    const active = this.#api.context.active();
    return messages.slice(0, LINKS_MAX).flatMap((message) => {
      const context = this.#creationOf(active, message);
      if (context === undefined) return [];
      return withIds ? { context, attributes: messageAttributes(message) } : { context };
    });
  }
}

function processingOf(context: TelemetryContext): Processing | undefined {
  return context.getValue(PROCESSING) as Processing | undefined;
}

/** Whether a job schedules its own next run: it publishes delayed messages to its own queue. */
function isNextRun(
  context: TelemetryContext,
  queue: string,
  messages: readonly WithHeaders[],
): boolean {
  if (processingOf(context)?.messages[0]?.queue !== queue) return false;
  return messages.every((message) => {
    const { delayMs, at, atMs, debounceMs } = message as Record<string, unknown> | null ?? {};
    return Boolean(delayMs || at || atMs || debounceMs);
  });
}

function nameOf(operation: SettleOperation): Operation {
  if (operation === SettleOperation.ack) return "ack";
  if (operation === SettleOperation.reject) return "reject";
  return operation === SettleOperation.nack ? "nack" : "release";
}

function messageAttributes({ id, partition, deliveryCount }: TracedMessage): Attributes {
  const attributes: Attributes = {
    "messaging.message.id": id,
    "messaging.destination.partition.id": `${partition}`,
  };
  if (deliveryCount !== undefined) {
    attributes["messaging.flowmq.message.delivery_count"] = deliveryCount;
  }
  return attributes;
}

function receiptAttributes({ id, partition, duplicate }: Stored): Attributes {
  const attributes: Attributes = {
    "messaging.message.id": id,
    "messaging.destination.partition.id": `${partition}`,
  };
  if (duplicate) attributes["messaging.flowmq.message.duplicate"] = true;
  return attributes;
}
