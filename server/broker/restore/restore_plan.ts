/**
 * Which queues of a backup are restored, and under which names.
 *
 * A queue is restored with its dead letters. If it is renamed, so is its dead-letter queue, along
 * with all settings and headers that name either.
 *
 * @module
 */

import { renameBatchId } from "../../../format/job_batch.ts";
import {
  deadLetterQueueOf,
  isDeadLetterQueue,
  isReplyQueue,
  type QueueInfo,
  type QueueSettings,
  replacementProblem,
  type Subscription,
} from "../../queue/mod.ts";
import { restoredKindProblem } from "../../queue/topics/entry_kinds.ts";
import { type TopicSettings, topicSettings, topicTarget } from "../../../format/topic.ts";
import { namesOf } from "./name_list.ts";
import { restoredSubscriptions } from "./restored_subscriptions.ts";
import { queueNameProblem } from "../../../format/queue_name.ts";
import { queueSelector, unmatchedPatterns } from "../backup/queue_selection.ts";
import {
  DeadLetterHeader,
  decodeMessage,
  encodeHeaders,
  encodeMessageOptions,
  type MessageBounds,
  type MessageHeaders,
  type PublishBatch,
  renamedBatchHeaders,
  restoredJobHeaders,
} from "../../../lib/wire/mod.ts";
import { forwardPrefixOf, routeTargetOf } from "../../../format/rules/dead_letter_route.ts";
import { renamedDeathHistory } from "../../queue/routing/death_history.ts";

/** The selection and options of a restore. */
export interface RestoreChoice {
  /**
   * Names and patterns, in which `*` matches any characters. If absent, all queues are restored.
   */
  readonly queues?: readonly string[];
  /** A new name for the single selected queue. */
  readonly as?: string;
  /** Whether to pause all restored queues and their schedules. */
  readonly isPaused?: boolean;
  /**
   * The cluster's existing queues. A dead-letter queue that they may share is replaced only if it
   * is named explicitly.
   */
  readonly current?: readonly QueueInfo[];
  /** The keys of the cluster's subscriptions. */
  readonly subscribed?: ReadonlySet<string>;
}

/** The requested selection is impossible. */
export class RestoreChoiceError extends Error {
  override readonly name = "RestoreChoiceError";
}

/** A queue or topic as it will be restored. */
export interface PlannedQueue {
  readonly saved: QueueInfo;
  readonly name: string;
  readonly settings: QueueSettings;
  readonly paused: boolean;
  readonly topic?: TopicSettings;
}

export class RestorePlan {
  readonly queues: readonly PlannedQueue[];
  /** The subscriptions to stage with each of them, by its new name. */
  readonly subscriptions: ReadonlyMap<string, readonly Subscription[]>;
  readonly pausesSchedules: boolean;
  /**
   * Warnings about skipped queues, and about restored queues that send messages to queues outside
   * the restore.
   */
  readonly warnings: readonly string[];
  /** The new names of renamed queues, by their names in the backup. */
  readonly #names: ReadonlyMap<string, string>;
  /** The queues that a `deadLetterQueue` setting names. */
  readonly #deadLetterTargets: ReadonlySet<string>;

  /**
   * @param saved The queues and topics of the backup.
   * @throws {RestoreChoiceError} If a name matches no queue, or `as` applies to several.
   */
  constructor(
    saved: readonly QueueInfo[],
    choice: RestoreChoice,
    subscriptions: Iterable<Subscription> = [],
  ) {
    const { queues, as, isPaused = false } = choice;
    // Skip reply queues and temporary queues: their clients are gone.
    const isTemporary = ({ name, owner }: QueueInfo) => isReplyQueue(name) || owner !== undefined;
    const usable = saved.filter((queue) => queue.state !== "deleting" && !isTemporary(queue));
    const all = usable.filter(({ restoration }) => restoration === undefined);
    const isWanted = queues === undefined ? () => true : queueSelector(queues, all);
    const [missing] = unmatchedPatterns(queues ?? [], all);
    if (missing !== undefined) {
      throw new RestoreChoiceError(
        `There is no queue ${JSON.stringify(missing)} in the backup: it has ${namesOf(all)}`,
      );
    }
    const wanted = all.filter(({ name }) => isWanted(name));
    this.#names = as === undefined ? new Map() : newNames(wanted, as);
    this.#deadLetterTargets = new Set(saved.map(({ settings }) => settings.deadLetterQueue));
    const kept = this.#sharedWithOthers(wanted, choice);
    const chosen = wanted.filter(({ name }) => !kept.includes(this.#renamed(name)));
    this.pausesSchedules = isPaused;
    const names = new Map(chosen.map(({ name }) => [name, this.#renamed(name)]));
    this.queues = chosen.map((queue) => ({
      saved: queue,
      name: this.#renamed(queue.name),
      settings: this.#settingsOf(queue.settings),
      paused: queue.topic === undefined && (isPaused || queue.paused),
      ...(queue.topic && { topic: restoredTopic(queue.name, queue.topic, names) }),
    }));
    const links = restoredSubscriptions({ entries: saved, subscriptions }, names, choice);
    this.subscriptions = links.byEntry;
    const restored = new Set(this.queues.map(({ name }) => name));
    this.warnings = [
      ...links.warnings,
      ...this.queues.flatMap((queue) => renamedTopicWarnings(queue, choice.current)),
      ...this.queues.flatMap((queue) => missingFallbackWarnings(queue, restored, choice.current)),
      ...warningAbout(
        // In any state: closing the saved sessions has begun to delete their queues.
        saved.filter((queue) => isTemporary(queue) && isWanted(queue.name)),
        "skipped temporary and reply queues, with their messages, because they belong to a connection",
      ),
      ...warningAbout(
        this.queues.filter(({ settings }) => settings.autoDelete),
        "auto-delete queues are restored without consumers, and stay until one comes and leaves. " +
          "Delete those that no client will use",
      ),
      ...usable.filter(({ name, restoration }) => restoration !== undefined && isWanted(name))
        .map(({ name }) =>
          `skipped queue ${JSON.stringify(name)}: it was being restored when the backup was taken`
        ),
      ...kept.map((name) =>
        `skipped dead-letter queue ${JSON.stringify(name)}, because other queues may use it. ` +
        (as === undefined
          ? "To replace it with all their dead letters, give its full name with --queue"
          : "To restore the dead letters too, choose another name with --as")
      ),
      ...this.queues.filter(({ settings, paused }) => paused && settings.removeUnusedMs > 0)
        .map(({ name }) =>
          `queue ${
            JSON.stringify(name)
          } is deleted when unused, even while paused. To keep it, run ` +
          "flowmq queue edit NAME --remove-unused 0"
        ),
      ...this.queues.flatMap((queue) =>
        [
          ...queue.settings.feeds.map((feed) => feed.queue),
          // A template names no queue until a dead letter's routing key fills it in.
          forwardPrefixOf(queue.settings.deadLetterForward) === undefined
            ? routeTargetOf(queue.settings) ?? queue.settings.deadLetterQueue
            : "",
        ]
          .filter((target) => target !== "" && !restored.has(target) && !kept.includes(target))
          .map((target) => outsideTargetWarning(queue, target))
      ),
    ];
  }

  /**
   * Why the cluster would reject these queues beside its current ones; `undefined` if it would not.
   */
  conflictWith(current: readonly QueueInfo[]): string | undefined {
    const restored = this.queues.map(({ saved, name, settings }) => ({ ...saved, name, settings }));
    const existing = new Map(current.map((queue) => [queue.name, queue]));
    const problemOf = (queue: QueueInfo) =>
      queueNameProblem(queue.name) ??
        restoredKindProblem(queue, queue.topic, existing.get(queue.name));
    return restored.map(problemOf).find((one) => one !== undefined) ??
      replacementProblem(current, restored);
  }

  /** The restored name of a queue in the backup; `undefined` if it is not restored. */
  readonly nameOf = (queue: string): string | undefined =>
    this.queues.find(({ saved }) => saved.name === queue)?.name;

  /**
   * Returns a function that adds a message of `queue` to a batch, updating the headers that name a
   * renamed queue or a restored partition.
   *
   * @param idOf The new id of a restored partition.
   */
  messageAdder(
    queue: QueueInfo,
    idOf: (partitionId: number) => number | undefined,
  ): (messages: PublishBatch, data: Uint8Array, bounds: MessageBounds) => void {
    const mayChange = this.#names.size > 0 || isDeadLetterQueue(queue.name, queue.settings) ||
      this.#deadLetterTargets.has(queue.name);
    return (messages, data, { start, end }) => {
      const message = mayChange ? decodeMessage(data, start, end) : undefined;
      const renamed = message &&
        restoredJobHeaders(
          this.#renamedHeaders(message.headers),
          (name) => this.#renamed(name),
          idOf,
        );
      if (message === undefined || renamed === message.headers) {
        return void messages.addRecord(data.subarray(start, end));
      }
      const headers = encodeHeaders(renamed!);
      messages.add(message.body, message.key, headers, encodeMessageOptions(message.options));
    };
  }

  /** Returns the same object if no header changes. */
  #renamedHeaders(given: MessageHeaders): MessageHeaders {
    const headers = renamedDeathHistory(
      renamedBatchHeaders(given, this.nameOf),
      (queue) => this.#renamed(queue),
    );
    const diedIn = headers[DeadLetterHeader.queue] ?? "";
    const name = this.#renamed(diedIn);
    const batch = headers[DeadLetterHeader.batch];
    const newBatch = batch && renameBatchId(batch, this.nameOf);
    if (name === diedIn && newBatch === batch) return headers;
    return {
      ...headers,
      ...name !== diedIn && { [DeadLetterHeader.queue]: name },
      ...newBatch && { [DeadLetterHeader.batch]: newBatch },
    };
  }

  /**
   * The cluster's queues that may hold dead letters of other queues, and that the restore would
   * replace although they were not named.
   */
  #sharedWithOthers(wanted: readonly QueueInfo[], choice: RestoreChoice): string[] {
    const { queues: patterns = [], as, current = [] } = choice;
    const names = new Set(wanted.map(({ name }) => this.#renamed(name)));
    const existing = new Set(current.map(({ name }) => name));
    const usedByOthers = new Set(
      current.filter(({ name }) => !names.has(name)).map(({ settings }) =>
        settings.deadLetterQueue
      ),
    );
    const own = new Set(wanted.map(({ name }) => deadLetterQueueOf(name)));
    return wanted.filter((queue) => {
      const name = this.#renamed(queue.name);
      if (!existing.has(name) || name === as) return false;
      if (usedByOthers.has(name)) return as !== undefined || !patterns.includes(name);
      // Also keep a shared dead-letter queue that no pattern matches, because other queues may have
      // used it in the past.
      return as === undefined && patterns.length > 0 && !own.has(name) &&
        unmatchedPatterns(patterns, [queue]).length === patterns.length;
    }).map(({ name }) => this.#renamed(name));
  }

  #renamed(queue: string): string {
    return this.#names.get(queue) ?? queue;
  }

  #settingsOf(settings: QueueSettings): QueueSettings {
    const { deadLetterQueue, feeds } = settings;
    if (this.#names.size === 0) return settings;
    return {
      ...settings,
      deadLetterQueue: this.#renamed(deadLetterQueue),
      deadLetterForward: this.#renamed(settings.deadLetterForward),
      feeds: feeds.map((feed) => ({ ...feed, queue: this.#renamed(feed.queue) })),
    };
  }
}

/**
 * A renamed topic keeps its fallback only if that is restored too, so that no live queue gets
 * messages.
 */
function restoredTopic(
  savedName: string,
  saved: TopicSettings,
  names: ReadonlyMap<string, string>,
): TopicSettings {
  if (names.get(savedName) === savedName) return topicSettings(saved);
  return topicSettings({ ...saved, fallback: names.get(saved.fallback ?? "") ?? "" });
}

/**
 * Reports the fallback that a renamed topic loses, and the live subscriptions that it takes over.
 */
function renamedTopicWarnings(
  { saved, name, topic }: PlannedQueue,
  current: readonly QueueInfo[] = [],
): string[] {
  if (topic === undefined || name === saved.name) return [];
  const lost = topic.fallback === undefined ? saved.topic!.fallback : undefined;
  return [
    ...lost === undefined ? [] : [
      `skipped the fallback of ${JSON.stringify(name)}, because it is renamed: ${
        JSON.stringify(lost)
      }`,
    ],
    ...hasTopic(current, name)
      ? [
        `${
          JSON.stringify(name)
        } keeps its current subscriptions, which also get the messages of restored schedules`,
      ]
      : [],
  ];
}

/** Warns of a topic whose fallback is neither restored nor in the cluster. */
function missingFallbackWarnings(
  { name, topic }: PlannedQueue,
  restored: ReadonlySet<string>,
  current: readonly QueueInfo[] = [],
): string[] {
  const fallback = topic?.fallback;
  if (fallback === undefined || restored.has(fallback)) return [];
  if (current.some((one) => one.name === fallback && one.state !== "deleting")) return [];
  return [
    `the fallback of ${JSON.stringify(name)} is neither restored nor in the cluster: ` +
    `${JSON.stringify(fallback)}. Messages that match no subscription are dropped until you ` +
    "restore or create it",
  ];
}

function hasTopic(entries: readonly QueueInfo[], target: string): boolean {
  return entries.some(({ name, topic, state }) => name === target && topic && state !== "deleting");
}

/** Warns that a queue sends messages to a queue or dead-letter topic that is not restored. */
function outsideTargetWarning(
  { name, settings: { deadLetterTopic } }: PlannedQueue,
  target: string,
): string {
  const queue = `queue ${JSON.stringify(name)}`;
  const outside = "which is not part of this restore";
  if (!deadLetterTopic || target !== topicTarget(deadLetterTopic)) {
    return `${queue} sends messages to queue ${JSON.stringify(target)}, ${outside}`;
  }
  return `${queue} sends dead letters to topic ${JSON.stringify(deadLetterTopic)}, ${outside}`;
}

/** One warning for all the queues, or none without queues. */
function warningAbout(queues: readonly { readonly name: string }[], text: string): string[] {
  return queues.length === 0 ? [] : [`${text}: ${namesOf(queues)}`];
}

/** Renames a queue, along with its dead-letter queue. */
function newNames(queues: readonly QueueInfo[], as: string): ReadonlyMap<string, string> {
  const [only, ...others] = queues.length === 1
    ? queues
    : queues.filter(({ name, settings }) => !isDeadLetterQueue(name, settings));
  if (only === undefined || others.length > 0) {
    throw new RestoreChoiceError(
      `Only one queue can be restored as ${JSON.stringify(as)}, but the selection has ` +
        `${namesOf(queues)}: choose one`,
    );
  }
  const problem = restoredKindProblem({ ...only, name: as }, only.topic, undefined);
  if (problem !== undefined) throw new RestoreChoiceError(problem);
  const dead = deadLetterQueueOf(as);
  const names = new Map([[only.name, as], [deadLetterQueueOf(only.name), dead]]);
  // If the queue uses a shared dead-letter queue, rename that too, so that the restored queue gets
  // its own.
  const { deadLetterQueue: shared } = only.settings;
  const has = (queue: string) => queues.some(({ name }) => name === queue);
  if (has(shared)) {
    names.set(
      shared,
      has(deadLetterQueueOf(only.name)) && shared !== deadLetterQueueOf(only.name)
        ? deadLetterQueueOf(dead)
        : dead,
    );
  }
  return names;
}
