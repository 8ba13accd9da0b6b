/**
 * Runs redrives: selects the next dead letters, finds their targets, and proposes the move
 * (`server/queue/machine/redrive_commands.ts`).
 *
 * A dead letter's headers name its original queue, and its key determines the partition there. It
 * is skipped if it has no origin, is leased, or its queue is deleted or forbidden to the user who
 * started the redrive. While a queue is full, a background redrive waits. An awaited redrive (one
 * whose client waits for the result) waits for a second and then skips the dead letters for that
 * queue.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import { JobBatchHeader } from "../../../format/job_batch.ts";
import { hasByteLimit, hasSizeLimit } from "../../../format/settings.ts";
import type {
  CommandOf,
  QueueInfo,
  Redrive,
  SkipCause,
  SkippedDeadLetters,
} from "../../queue/mod.ts";
import { isBlockToken } from "../../../format/transfer.ts";
import { queueNameProblem } from "../../../format/queue_name.ts";
import {
  belongsTo,
  decodeMessage,
  encodeHeaders,
  freeCapacity,
  messageContentBytes,
  type MessageHeaders,
  otherIdsOf,
  parseDeadLetterHeaders,
  partitionOfKey,
  withoutDeadLetterHeaders,
} from "../../../lib/wire/mod.ts";
import type { LogFields } from "../common/logger.ts";
import { StepReader } from "../common/message_reader.ts";
import { Reconciler } from "./reconciler.ts";

/** The maximum number of dead letters, and roughly of bytes, read in one step. */
const STEP_COUNT_MAX = 256;
const STEP_BYTES_MAX = 1 << 20;

/** How many steps a rate-limited redrive takes per second, if it has enough to do. */
const STEPS_PER_SECOND = 10;

/**
 * How long an awaited redrive waits for consumers to free capacity in a full queue, in
 * milliseconds.
 */
const FULL_WAIT_MS = 1_000;

/** A selected dead letter. */
interface SelectedDeadLetter {
  readonly offset: number;
  readonly key: string | undefined;
  /** The partition of its target in which its key waits for it, if any. */
  home: number | undefined;
  readonly token: string | undefined;
  /** Its size without the dead-letter headers. */
  readonly bytes: number;
  /** Its target queue, or why it has none. */
  readonly target: string | SkipCause;
  /** The message IDs in the redrive request that match this dead letter. */
  readonly ids: readonly string[];
}

/** A target queue, and how much this step may still add to it. */
interface Target {
  readonly info: QueueInfo;
  /** Whether its owner has no disk space for more messages in transit. */
  readonly isBlocked: boolean;
  messages: number;
  bytes: number;
}

export class RedriveReconciler extends Reconciler<Redrive> {
  protected override readonly failureMessage = "Failed to redrive dead letters; retrying";
  protected override readonly retries = { msMin: 50, msMax: 1_000, factor: 2 };
  /** By awaited redrive and target queue: since when the queue has been full, in monotonic time. */
  readonly #fullSince = new Map<string, Map<string, number>>();

  protected override *tasks(): Generator<Redrive> {
    const { machine, nowMs } = this.shard;
    for (const redrive of machine.redrives.running) {
      const waitMs = (redrive.restsUntilMs ?? 0) - nowMs;
      if (waitMs > 0) this.checkIn(waitMs);
      else yield redrive;
    }
  }

  protected override keyOf({ partitionId, id }: Redrive): string {
    return `${partitionId}/${id}`;
  }

  protected override fieldsOf({ id, partitionId }: Redrive): LogFields {
    return { queue: this.shard.machine.identity(partitionId)?.queueName, redrive: id };
  }

  /** Moves the next dead letters. */
  protected override async execute(redrive: Redrive, term: AbortSignal): Promise<void> {
    const { partitionId, id, to, awaited, priority, limit = Infinity } = redrive;
    // Read before the first await, after which the dead letters could be removed and their entries
    // compacted.
    const { letters, endOffset } = this.#select(redrive);
    const targets = await this.#findTargets(redrive, letters);
    await this.#clearStaleHomes(letters, targets);
    if (term.aborted) return;
    if (to !== undefined && !awaited && !targets.has(to)) {
      const reason = `Queue ${JSON.stringify(to)} no longer exists`;
      return await this.#propose({ kind: "failRedrive", partitionId, id, reason });
    }
    const perStep = Math.max(1, Math.floor((redrive.ratePerSecond ?? Infinity) / STEPS_PER_SECOND));
    const step = new Step(
      Math.min(perStep, limit - redrive.moved),
      (queue, partition) => this.shard.machine.outbox.freeCapacityFor({ queue, partition }),
    );
    const fullSince = this.#fullSinceOf(redrive);
    const blocked = letters.find((letter) => !this.#add(step, letter, targets, awaited, fullSince));
    if (blocked !== undefined && blocked === letters[0]) {
      throw new Error(
        `Queue ${JSON.stringify(blocked.target)} cannot accept more messages right now`,
      );
    }
    await this.#propose({
      kind: "moveDeadLetters",
      partitionId,
      id,
      fromOffset: redrive.nextOffset,
      nextOffset: blocked?.offset ?? endOffset,
      left: step.left,
      letters: step.letters,
      ...(priority === undefined ? {} : { priority }),
      ...(awaited ? { skipped: step.skipped } : {}),
      ...(redrive.ids === undefined ? {} : { ids: step.ids, idOffsets: step.idOffsets }),
    });
  }

  /**
   * Adds a dead letter to a step, as moved or skipped. Returns `false` if it has to wait for a
   * later step.
   */
  #add(
    step: Step,
    letter: SelectedDeadLetter,
    targets: ReadonlyMap<string, Target>,
    awaited: boolean | undefined,
    fullSince: Map<string, number>,
  ): boolean {
    const { offset, key, home = -1, bytes, target: queue } = letter;
    if (step.isFull && awaited) return false;
    if (typeof queue !== "string") return step.skip(letter, queue);
    const target = targets.get(queue);
    if (target === undefined) return step.skip(letter, { cause: "queueNotFound", queue });
    const { partitions, settings: { maxMessages, maxBytes, messageBytesMax } } = target.info;
    if (awaited && messageBytesMax > 0 && bytes > messageBytesMax) {
      return step.skip(letter, { cause: "tooLarge", queue, bytes, maxBytes: messageBytesMax });
    }
    if (target.isBlocked) return false;
    // The messages that wait for this one may be what fills the queue.
    const needsCapacity = home < 0 || target.info.settings.overflow === "dropOldest";
    if (needsCapacity && (target.messages <= 0 || target.bytes <= 0)) {
      if (!awaited) return false;
      const nowMs = this.host.clock.monotonic();
      const sinceMs = fullSince.getOrInsert(queue, nowMs);
      if (nowMs - sinceMs < FULL_WAIT_MS) return false;
      // The redrive does not wait for this queue again.
      fullSince.set(queue, -Infinity);
      return step.skip(letter, { cause: "queueFull", queue, maxMessages, maxBytes });
    }
    const count = partitions.length;
    const partition = partitions[home]?.number ??
      (key === undefined ? offset % count : partitionOfKey(key, count));
    if (!step.move(letter, queue, partition)) return false;
    if (fullSince.get(queue) !== -Infinity) fullSince.delete(queue);
    target.messages--;
    target.bytes -= bytes;
    return true;
  }

  #fullSinceOf(redrive: Redrive): Map<string, number> {
    const running = new Set(Array.from(this.shard.machine.redrives.running, this.keyOf));
    for (const key of this.#fullSince.keys()) if (!running.has(key)) this.#fullSince.delete(key);
    return this.#fullSince.getOrInsert(this.keyOf(redrive), new Map<string, number>());
  }

  /**
   * Reads the next dead letters from the log. Returns the selected ones, and the offset up to which
   * it has scanned.
   */
  #select(redrive: Redrive): { letters: readonly SelectedDeadLetter[]; endOffset: number } {
    const { partitionId, endOffset, diedIn, deathReason, priority } = redrive;
    const partition = this.shard.machine.partition(partitionId)!;
    const { queueName, number: partitionNumber } = partition.identity;
    const seen = partition.scan({
      fromOffset: firstCandidate(redrive, `${queueName}/${partitionNumber}/`),
      messagesMax: STEP_COUNT_MAX,
      offsetsMax: Infinity,
      ...(priority === undefined ? {} : { priority }),
    });
    const wanted = redrive.ids && new Set(redrive.ids);
    const letters: SelectedDeadLetter[] = [];
    const reader = new StepReader(this.shard, this.host.clock);
    const { bounds } = reader;
    let readBytes = 0;
    for (const { offset, state, entryIndex, position } of seen.messages) {
      if (offset >= endOffset) return { letters, endOffset };
      if (readBytes >= STEP_BYTES_MAX || reader.pauseBefore(entryIndex)) {
        return { letters, endOffset: offset };
      }
      const data = reader.read(entryIndex, position);
      readBytes += bounds.end - bounds.start;
      const { key, headers, options } = decodeMessage(data, bounds.start, bounds.end);
      const death = parseDeadLetterHeaders(headers);
      if (!belongsTo(diedIn, death, queueName)) continue;
      if (deathReason !== undefined && death?.reason !== deathReason) continue;
      let ids: string[] = [];
      if (wanted !== undefined) {
        // A leased dead letter is reported with the IDs that were not found.
        if (state === "leased") continue;
        ids = [`${queueName}/${partitionNumber}/${offset}`, ...otherIdsOf(headers, queueName)]
          .filter((id) => wanted.delete(id));
        if (ids.length === 0) continue;
      }
      const bytes = messageContentBytes(data, bounds.start, bounds.end) -
        headerBytes(headers) + headerBytes(withoutDeadLetterHeaders(headers));
      // Only its batch rejects a completion job that was never delivered. The job would report a
      // success that did not happen, so it runs only on a request that names it.
      const isHeld = wanted === undefined && JobBatchHeader.completion in headers &&
        death?.reason === "rejected" && death.deliveryCount === 0 &&
        hasFeature(this.shard.machine.level, "successfulBatches");
      const target = isHeld
        ? HELD
        : state === "leased"
        ? LEASED
        : this.#targetOf(redrive, death?.queue);
      const isAwaited = isBlockToken(options.unique) && target === death?.queue;
      const home = isAwaited ? death.partition : undefined;
      letters.push({ offset, key, home, token: options.unique, bytes, target, ids });
    }
    return { letters, endOffset: Math.min(seen.nextOffset ?? endOffset, endOffset) };
  }

  #targetOf({ to, user }: Redrive, origin: string | undefined): string | SkipCause {
    const queue = to ?? origin;
    // Validate the name, because anyone who can publish to the dead-letter queue can forge this
    // header.
    if (queue === undefined || queueNameProblem(queue) !== undefined) return { cause: "noOrigin" };
    const { access } = this.shard.machine;
    const isAllowed = user === undefined || access.isOpen || access.allows(user, "publish", queue);
    return isAllowed ? queue : { cause: "denied", queue };
  }

  /**
   * Looks up the target queues that exist. They are not cached, because they may have changed since
   * the last step.
   */
  async #findTargets(
    { to, awaited }: Redrive,
    letters: readonly SelectedDeadLetter[],
  ): Promise<ReadonlyMap<string, Target>> {
    const names = new Set([to, ...letters.map(({ target }) => target)]);
    const targets = new Map<string, Target>();
    await Promise.all(Array.from(names, async (name) => {
      const info = typeof name === "string" ? await this.host.client.findQueue(name) : undefined;
      if (info === undefined) return;
      // A full queue that rejects publishes just stalls the outbox. One with `dropOldest` would
      // drop its own messages to make space.
      const isChecked = awaited || info.settings.overflow === "dropOldest";
      const capacity = isChecked ? await this.#capacityOf(info) : UNLIMITED;
      const target = { queue: info.name, partition: 0 };
      const refusal = this.shard.admission.admit({ source: "redrive", targets: () => [target] });
      targets.set(info.name, { info, isBlocked: refusal !== undefined, ...capacity });
    }));
    return targets;
  }

  /** A dead letter follows its key to another partition, unless the old one still waits for it. */
  async #clearStaleHomes(
    letters: readonly SelectedDeadLetter[],
    targets: ReadonlyMap<string, Target>,
  ): Promise<void> {
    await Promise.all(letters.map(async (letter) => {
      const { key, home = -1, token, target } = letter;
      const partitions = typeof target === "string" && targets.get(target)?.info.partitions || [];
      const old = partitions[home];
      if (!old || key === undefined || partitionOfKey(key, partitions.length) === home) return;
      const query = { partitionIds: [old.id], tokens: [token!], isExact: true };
      const { tokens } = await this.host.client.findBlockers(old.shard, query);
      if (tokens.length === 0) letter.home = undefined;
    }));
  }

  async #capacityOf(info: QueueInfo): Promise<{ messages: number; bytes: number }> {
    const { name: queue, settings, partitions, growingFrom } = info;
    if (!hasSizeLimit(settings)) return UNLIMITED;
    // Count the outbox before the queue, so that a dead letter that arrives in between is counted
    // twice instead of not at all.
    const inTransit = partitions.reduce((sum, { number: partition }) => {
      return sum + (this.shard.machine.outbox.lane({ queue, partition })?.transfers.size ?? 0);
    }, 0);
    const stats = await this.host.client.queueStats(info);
    const { messages, bytes } = freeCapacity(settings, stats, growingFrom);
    // The size of the dead letters in transit is unknown, so with a byte limit, add nothing until
    // they have arrived.
    return {
      messages: messages - inTransit,
      bytes: hasByteLimit(settings) && inTransit > 0 ? 0 : bytes,
    };
  }

  #propose(command: CommandOf<"moveDeadLetters" | "failRedrive">): Promise<void> {
    return new Promise((resolve, reject) => {
      this.shard.proposeOwn(command, (outcome) => {
        if (outcome.kind !== "applied") return reject(new Error(outcome.kind));
        const { reply } = outcome;
        if (reply.kind === "refused") reject(new Error(reply.message));
        else resolve();
      });
    });
  }
}

const UNLIMITED = { messages: Infinity, bytes: Infinity } as const;
const LEASED: SkipCause = { cause: "leased" };
const HELD: SkipCause = { cause: "batch" };

/**
 * The next offset that a redrive may select. An ID in the dead-letter queue contains its offset, so
 * the messages in between need no scan. An ID in the original queue can be anywhere.
 *
 * @param prefix The start of the ids of this partition.
 */
function firstCandidate({ ids, nextOffset, endOffset }: Redrive, prefix: string): number {
  if (ids === undefined) return nextOffset;
  let first = endOffset;
  for (const id of ids) {
    const rest = id.startsWith(prefix) ? id.slice(prefix.length) : "";
    if (!/^\d+$/.test(rest)) return nextOffset;
    if (Number(rest) >= nextOffset) first = Math.min(first, Number(rest));
  }
  return first;
}

function headerBytes(headers: MessageHeaders): number {
  return Object.keys(headers).length === 0 ? 0 : encodeHeaders(headers).length;
}

/** The contents of one `moveDeadLetters` command. */
class Step {
  /** The number of skipped dead letters. */
  left = 0;
  readonly ids: string[] = [];
  readonly idOffsets: number[] = [];
  /** How many more dead letters may be moved. */
  #allowed: number;
  readonly #capacityFor: (queue: string, partition: number) => number;
  readonly #capacities = new Map<string, number>();
  readonly #moved = new Map<string, { offsets: number[]; partitions: number[] }>();
  readonly #skipped = new Map<string, SkipCause & { offsets: number[] }>();

  constructor(countMax: number, capacityFor: (queue: string, partition: number) => number) {
    this.#allowed = countMax;
    this.#capacityFor = capacityFor;
  }

  get isFull(): boolean {
    return this.#allowed === 0;
  }

  get letters(): CommandOf<"moveDeadLetters">["letters"] {
    return Array.from(this.#moved, ([queue, letters]) => ({ queue, ...letters }));
  }

  get skipped(): SkippedDeadLetters[] {
    return [...this.#skipped.values()];
  }

  /** Returns `false` if the step or the outbox has no capacity for the dead letter. */
  move(letter: SelectedDeadLetter, queue: string, partition: number): boolean {
    const lane = `${partition}/${queue}`;
    const capacity = this.#capacities.get(lane) ?? this.#capacityFor(queue, partition);
    if (capacity <= 0 || this.isFull) return false;
    this.#allowed--;
    this.#capacities.set(lane, capacity - 1);
    const letters = this.#moved.getOrInsert(queue, { offsets: [], partitions: [] });
    letters.offsets.push(letter.offset);
    letters.partitions.push(partition);
    return this.#found(letter);
  }

  skip(letter: SelectedDeadLetter, cause: SkipCause): true {
    const key = JSON.stringify(cause);
    const letters = this.#skipped.getOrInsert(key, { ...cause, offsets: [] });
    letters.offsets.push(letter.offset);
    this.left++;
    return this.#found(letter);
  }

  #found({ ids, offset }: SelectedDeadLetter): true {
    this.ids.push(...ids);
    this.idOffsets.push(...ids.map(() => offset));
    return true;
  }
}
