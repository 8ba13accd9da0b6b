/**
 * The client's cache of the queue catalog, and the requests that read and change the catalog.
 *
 * @module
 */

import type { GivenSettings } from "../../format/settings.ts";
import {
  ErrorCode,
  QUEUE_SETTINGS,
  type QueueInfo,
  type ReplyTo,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import { closestWord } from "../../lib/text/edit_distance.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import {
  ClientClosedError,
  FlowMQError,
  hasCode,
  QueueNotFoundError,
  RequestTimeoutError,
  withPermission,
} from "../common/errors.ts";
import { checkOptions, type WaitOptions } from "../common/options.ts";
import type { Tags } from "../../format/tags.ts";
import { topicNameOf } from "../../format/topic.ts";
import type { Verb } from "../../format/rules/permissions.ts";
import { isReplyQueue } from "../../lib/wire/commands/request_headers.ts";
import { TopicNotFoundError } from "../common/topic_not_found.ts";
import type { QueueTable, QueueTables } from "./queue_tables.ts";
import type { Shards } from "./shards.ts";

/** Options for `Client.queues()` and `Client.queueReports()`. */
export interface ListQueuesOptions extends WaitOptions {
  /** Only queues that have all of these tags. */
  readonly tags?: Tags | undefined;
}

type ListScope = Pick<TypedRequest<"listQueues">, "withTopics">;

/** Options of a request that sets settings. */
export interface SettingsOptions extends WaitOptions {
  /** Set by the SQS port: reserved names in `changeTags` edit single attributes. */
  readonly portTags?: boolean;
  /** The settings that a port has filled in for a new queue. A policy may replace them. */
  readonly implied?: readonly string[];
  /** Set by `ensureQueue()`: settings that repeat an earlier declaration undo no edit. */
  readonly isDeclaration?: boolean;
  /** Set by `ensureQueue()`: a creation may delete messages of its dead-letter queue. */
  readonly acceptLoss?: boolean | undefined;
}

/** A request about one queue, whose response contains the queue's info. */
type QueueRequest = TypedRequest<
  "findQueue" | "createQueue" | "createTemporaryQueue" | "editQueue" | "moveQueue" | "cancelMove"
>;

function unknownSettingIn(message: string): string | undefined {
  return /A queue has no setting "(\w+)"$/.exec(message)?.[1];
}

/** Setting names from other queue systems, with their FlowMQ equivalents. */
const foreignSettings: ReadonlyMap<string, keyof typeof QUEUE_SETTINGS> = new Map([
  ["attempts", "maxDeliveries"],
  ["maxAttempts", "maxDeliveries"],
  ["maxReceiveCount", "maxDeliveries"],
  ["maxRetries", "maxDeliveries"],
  ["visibilityTimeout", "leaseMs"],
]);

/** Returns the text to append to the rejection of an unknown setting; empty for other messages. */
function settingSuggestion(message: string): string {
  const name = unknownSettingIn(message);
  if (name === undefined) return "";
  const setting = foreignSettings.get(name) ?? closestWord(name, Object.keys(QUEUE_SETTINGS));
  return setting === undefined ? "" : `: did you mean ${setting}?`;
}

interface Entry {
  readonly info: QueueInfo;
  readonly atMs: number;
  isRefreshing?: boolean;
}

export class QueueCache {
  /** Set by a front end that publishes to other users' reply queues, and never consumes them. */
  findsForReply = false;
  readonly #shards: Shards;
  readonly #clock: Clock;
  readonly #entries: QueueTable<Entry>;
  #partitionCount = 0;

  constructor(shards: Shards, clock: Clock, tables: QueueTables) {
    this.#shards = shards;
    this.#clock = clock;
    this.#entries = tables.create(({ info }) => this.#partitionCount -= info.partitions.length);
  }

  /** The number of cached queues, and of their partitions. */
  get sizes(): readonly [queues: number, partitions: number] {
    return [this.#entries.size, this.#partitionCount];
  }

  /** The cached info of a queue, which may be stale. */
  cached(name: string): QueueInfo | undefined {
    return this.#entries.get(name)?.info;
  }

  /** Finds a queue. The result may be cached and stale. */
  async find(name: string, options: WaitOptions = {}, ...needs: Verb[]): Promise<QueueInfo> {
    return this.#entries.get(name)?.info ?? await this.refresh(name, options, ...needs);
  }

  /**
   * Fetches a queue from the cluster. Throws a `QueueNotFoundError` if it does not exist.
   *
   * @param needs The verbs that allow the caller's operation, for a denial to name. Omit them if
   *   any permission is enough.
   */
  async refresh(name: string, options: WaitOptions = {}, ...needs: Verb[]): Promise<QueueInfo> {
    const purpose = this.findsForReply && isReplyQueue(name) && { forReply: true };
    const request = {
      kind: "findQueue",
      name,
      ...purpose,
      ...needs.length > 0 && { needs },
    } as const;
    const queue = await this.request("look up", request, options);
    if (queue.state === "deleting") throw new QueueNotFoundError(name);
    // The queue is not ready yet. Send a `createQueue` too, because its response waits until it is.
    if (queue.state === "creating") return await this.#createImplicitly(name, options);
    return this.#store(queue);
  }

  /**
   * Refreshes an entry in the background if it is at least `ageMs` old. Errors leave it as it is.
   */
  refreshIfOlder(name: string, ageMs: number): void {
    const known = this.#entries.get(name);
    if (known === undefined || known.isRefreshing || this.#clock.monotonic() - known.atMs < ageMs) {
      return;
    }
    known.isRefreshing = true;
    this.request("look up", { kind: "findQueue", name }, {}).then((queue) => {
      if (this.#entries.get(name) === known && queue.id === known.info.id) this.#store(queue);
    }, () => {}).finally(() => known.isRefreshing = false);
  }

  /** Like `cached`, if the entry was fetched at or after a time on the monotonic clock. */
  cachedSince(name: string, sinceMs: number): QueueInfo | undefined {
    const known = this.#entries.get(name);
    return known !== undefined && known.atMs >= sinceMs ? this.cached(name) : undefined;
  }

  /**
   * Like `refresh`, for reports. The partition of a topic would look like an empty queue in them.
   */
  async refreshQueueOnly(name: string, options: WaitOptions, ...needs: Verb[]): Promise<QueueInfo> {
    const queue = await this.refresh(name, options, ...needs);
    if (queue.topic === undefined) return queue;
    throw new QueueNotFoundError(name, {
      detail: "it is a topic. Inspect it with: flowmq topic info",
    });
  }

  /** Sends a catalog request. `verb` is for the error: "Cannot {verb} queue …". */
  async request(verb: string, request: QueueRequest, options: SettingsOptions): Promise<QueueInfo> {
    const what = `${verb} queue ${JSON.stringify(request.name)}`;
    try {
      const { portTags, implied, acceptLoss, ...wait } = options;
      const sent = { ...request, ...omitUndefined({ portTags, implied, acceptLoss }) };
      return (await this.#shards.request(what, sent, wait)).queue;
    } catch (error) {
      if (hasCode(error, ErrorCode.settingsInvalid)) {
        error.message += settingSuggestion(error.message);
      }
      throw error;
    }
  }

  /** Finds a queue, or creates it with the default settings. It never creates a topic. */
  async findOrCreate(
    name: string,
    options: WaitOptions = {},
    need: "publish" | "consume" = "publish",
  ): Promise<QueueInfo> {
    try {
      return await this.find(name, options, need);
    } catch (error) {
      if (!(error instanceof QueueNotFoundError)) throw error;
      const topic = topicNameOf(name);
      if (topic !== undefined) throw new TopicNotFoundError(topic, { cause: error });
    }
    return await this.#createImplicitly(name, options).catch((error) => {
      // Several verbs allow the creation, but only one allows the caller's operation too.
      throw isReplyQueue(name) ? error : withPermission(error, "create", need, name);
    });
  }

  /**
   * Creates a queue for another operation, such as a publish. Errors have `maybeApplied: false`,
   * because that operation has not started.
   */
  async #createImplicitly(name: string, options: WaitOptions): Promise<QueueInfo> {
    try {
      return await this.create(name, {}, true, options);
    } catch (error) {
      if (!(error instanceof FlowMQError && error.maybeApplied)) throw error;
      const notApplied = { maybeApplied: false, cause: error };
      if (error instanceof ClientClosedError) throw new ClientClosedError();
      if (!(error instanceof RequestTimeoutError)) {
        throw new FlowMQError(error.message, { code: error.code, ...notApplied });
      }
      throw new RequestTimeoutError(
        `create queue ${JSON.stringify(name)}`,
        error.timeoutMs,
        notApplied,
      );
    }
  }

  /**
   * Creates a queue. With `acceptExisting`, an existing queue is accepted whatever its settings.
   */
  async create(
    name: string,
    settings: GivenSettings,
    acceptExisting: boolean,
    options: SettingsOptions = {},
  ): Promise<QueueInfo> {
    const { isDeclaration = false, ...others } = options;
    const request = { kind: "createQueue", name, settings, acceptExisting, isDeclaration } as const;
    try {
      return this.#store(await this.request("create", request, others));
    } catch (error) {
      if (!(error instanceof QueueNotFoundError)) throw error;
      const detail = "the cluster does not create queues automatically";
      throw new QueueNotFoundError(name, { cause: error.cause, detail });
    }
  }

  /** Creates a queue that belongs to a session: see `temporary_queues.ts`. */
  async createTemporary(
    name: string,
    settings: GivenSettings,
    sessionId: number,
    options: SettingsOptions,
  ): Promise<QueueInfo> {
    const request = { kind: "createTemporaryQueue", name, settings, sessionId } as const;
    return this.#store(await this.request("create", request, options));
  }

  /** Changes settings of a queue, pauses it or resumes it. */
  async edit(
    name: string,
    change: Partial<Pick<TypedRequest<"editQueue">, "settings" | "paused" | "acceptLoss">>,
    { isDeclaration = false, ...options }: SettingsOptions = {},
  ): Promise<QueueInfo> {
    const request = { kind: "editQueue", name, settings: {}, isDeclaration, ...change } as const;
    return this.#store(await this.request("change", request, options));
  }

  /** Lists queues in pages, sorted by name. */
  async *pages(
    options: ListQueuesOptions,
    scope: ListScope = {},
  ): AsyncGenerator<readonly QueueInfo[]> {
    const wait = checkOptions("list queues", options, ["tags"]);
    const wanted = Object.entries(options.tags ?? {});
    let after: string | undefined = "";
    while (after !== undefined) {
      const request = { kind: "listQueues", after, ...scope } as const;
      const page: ReplyTo<"listQueues"> = await this.#shards.request(
        "list queues",
        request,
        wait,
      );
      yield page.queues.filter(({ settings }) =>
        wanted.every(([name, text]) => settings.tags[name] === text)
      );
      after = page.next;
    }
  }

  /** Lists queues, sorted by name. */
  async list(options: ListQueuesOptions, scope: ListScope = {}): Promise<QueueInfo[]> {
    const queues: QueueInfo[] = [];
    for await (const page of this.pages(options, scope)) queues.push(...page);
    return queues;
  }

  /** Evicts a queue from the cache if its entry is at least `ageMs` old. */
  evict(name: string, ageMs = 0): void {
    const known = this.#entries.get(name);
    if (known !== undefined && this.#clock.monotonic() - known.atMs >= ageMs) {
      this.#entries.delete(name);
    }
  }

  #store(info: QueueInfo): QueueInfo {
    this.#partitionCount += info.partitions.length;
    this.#entries.set(info.name, { info, atMs: this.#clock.monotonic() });
    return info;
  }
}
