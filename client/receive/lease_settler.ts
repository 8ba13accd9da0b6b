/**
 * Settles sessionless leases by lease id.
 *
 * Settles with the same partition and options in one event loop turn are merged into one command,
 * across all callers. Commands are safe to retry: a settled message stays settled.
 *
 * @module
 */

import {
  argumentRangeError,
  argumentTypeError,
  COMMAND_BOUNDS,
  emptyBytes,
  encodeSettle,
  ErrorCode,
  messageTimeMsMax,
  type PartitionInfo,
  type Settled,
  SettleOperation,
  SettleStatus,
  SHARED_CONSUMER_ID,
  type TypedRequest,
} from "../../wire/mod.ts";
import { untilAborted } from "../../runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import { signalOf } from "../common/deadline.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import { withResolvers } from "../common/node_20.ts";
import { checkOptionNames } from "../common/option_names.ts";
import {
  clientLimits,
  positiveMs,
  waitOptionNames,
  type WaitOptions,
  wholeMs,
} from "../common/options.ts";
import { atEndOfTurn } from "../common/turn.ts";
import {
  type AckResult,
  isIdempotent,
  type SettleOptions,
  withReason,
} from "../consume/settle_batch.ts";
import { type LeaseIdParts, parseLeaseId } from "./lease_id.ts";
import { formatMessageId } from "../common/message_id.ts";
import { checkResultSize, encodeResult, validateResult } from "../typed/job_result.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import type { PreparedMessages } from "../consume/ack_publish_group.ts";
import type { MessageToQueue } from "../consume/delivery.ts";
import type { MessageBody } from "../typed/message_body.ts";
import {
  encodeLeaseAckPublish,
  explainUnsupported,
  prepareLeaseMessages,
} from "./lease_ack_publish.ts";
import { RESULT_BYTES_SOFT } from "../consume/settler.ts";

/** An operation on a message that `Queue.receive()` has leased. */
export interface LeaseSettle {
  /** See `LeasedMessage.leaseId`. */
  readonly leaseId: string;
  /**
   * - `ack`: the message is done, and is removed;
   * - `nack`: the attempt failed, and the message is retried after a backoff;
   * - `reject`: the message is dead-lettered immediately;
   * - `extend`: the lease is renewed;
   * - `release`: the message is redelivered after `delayMs`, without counting a failure.
   */
  readonly operation: "ack" | "nack" | "reject" | "extend" | "release";
  /**
   * For a nack or a release: the delay before redelivery. @default {the queue's backoff for a nack,
   * 0 for a release}
   */
  readonly delayMs?: number | undefined;
  /**
   * For a nack, a reject or a release: a string or an error that explains it. Truncated to 1,024
   * bytes of UTF-8.
   */
  readonly reason?: unknown;
  /**
   * For an extension: the new lease duration from now, up to one day. @default {the previous
   * duration, or the queue's leaseMs for an expired shared lease}
   */
  readonly leaseMs?: number | undefined;
  /**
   * For an ack: the job's result, if the queue has a `resultTtlMs`; ignored otherwise. Strings and
   * bytes are stored unchanged, anything else as JSON.
   */
  readonly answer?: unknown;
  /**
   * For an ack: messages to publish atomically with it, up to 1,024 messages and 8 MiB. They are
   * published only if the status is `ok`.
   */
  readonly publish?: readonly MessageToQueue<MessageBody>[] | undefined;
}

/** The result of one `LeaseSettle`. */
export interface SettleResult extends AckResult {
  /** The lease id from the request. */
  readonly leaseId: string;
  /**
   * `leaseLost`: the lease had expired, and the message is being redelivered or is leased to
   * another receiver; or the operation was to extend or requeue a message that is gone. A shared
   * lease is lost only while the message has a non-shared lease, or other messages with its key are
   * leased. `canceled`: the message was canceled with `Client.cancelJob()`. `gone`, only for an ack
   * with `publish`: the message had already been acked, dead-lettered or removed. An earlier try of
   * this ack may have done that, and published the messages.
   */
  readonly status: "ok" | "leaseLost" | "canceled" | "gone";
}

/** A validated `LeaseSettle`. */
interface CheckedSettle {
  readonly leaseId: string;
  readonly place: LeaseIdParts;
  readonly operation: SettleOperation;
  readonly options: SettleOptions & { readonly leaseMs?: number };
}

/** The statuses of a batch's messages, in order. */
type Outcome = Pick<Settled, "term" | "index"> & { readonly statuses: Uint8Array };

/** Messages of one partition that are settled in the same way. */
interface Batch {
  readonly word: CheckedSettle;
  readonly partition: PartitionInfo;
  readonly offsets: number[];
  readonly deliveryCounts: number[];
  /** For acks with an `answer`. */
  readonly results: Uint8Array[];
  resultBytes: number;
  readonly outcome: PromiseWithResolvers<Outcome>;
  readonly timeoutMs: number;
}

/** Settles leases of one queue. */
export class LeaseSettler {
  readonly #core: ClientCore;
  readonly #queue: string;
  /**
   * The batches that are being collected in this event loop turn, by partition, kind of lease,
   * operation and options.
   */
  readonly #open = new Map<string, Batch>();
  #gathered = 0;

  constructor(core: ClientCore, queue: string) {
    this.#core = core;
    this.#queue = queue;
  }

  /** See `Queue.settle()`. */
  async settle(
    settles: readonly LeaseSettle[],
    options: WaitOptions,
    resultSchema?: MessageSchema<unknown>,
  ): Promise<SettleResult[]> {
    checkOptionNames("settle", options, waitOptionNames);
    const timeoutMs = positiveMs(
      "timeoutMs",
      options.timeoutMs ?? this.#core.settings.requestTimeoutMs,
    );
    const signal = signalOf(options.signal);
    if (!Array.isArray(settles)) {
      throw argumentTypeError("Cannot settle messages: the argument must be an array");
    }
    const checkedSettles = settles.map(checkSettle);
    const partitions = await this.#partitionsOf(checkedSettles, { ...options, timeoutMs });
    const answers = settles.some(({ answer }) => answer !== undefined)
      ? await this.#resultsOf(settles, checkedSettles, partitions, resultSchema, {
        ...options,
        timeoutMs,
      })
      : undefined;
    const outgoing = settles.some(({ publish }) => publish?.length)
      ? await untilAborted(
        this.#messagesOf(settles, checkedSettles, partitions, { ...options, timeoutMs }),
        signal,
      )
      : undefined;
    const results = checkedSettles.map((checked, at) =>
      outgoing?.[at] === undefined
        ? this.#add(checked, partitions[at]!, timeoutMs, answers?.[at])
        : this.#ackAndPublish(checked, partitions[at]!, timeoutMs, outgoing[at], answers?.[at])
    );
    return await untilAborted(Promise.all(results), signal);
  }

  get #what(): string {
    return `settle messages of queue ${JSON.stringify(this.#queue)}`;
  }

  /**
   * Finds the partition of each lease. If one is not in the cached list, it refetches the queue,
   * which may have grown.
   */
  async #partitionsOf(
    checkedSettles: readonly CheckedSettle[],
    wait: WaitOptions,
  ): Promise<PartitionInfo[]> {
    const { queues } = this.#core;
    let { partitions } = await queues.find(this.#queue, wait, "consume");
    const find = ({ place }: CheckedSettle) =>
      partitions.find(({ id }) => id === place.partitionId);
    if (!checkedSettles.every(find)) {
      ({ partitions } = await queues.refresh(this.#queue, wait, "consume"));
    }
    return checkedSettles.map((checked) => {
      const partition = find(checked);
      if (partition !== undefined) return partition;
      const lease = JSON.stringify(checked.leaseId);
      throw new FlowMQError(
        `Lease ${lease} does not belong to queue ${JSON.stringify(this.#queue)}`,
        { code: ErrorCode.partitionNotFound },
      );
    });
  }

  /** Encodes and checks the answers of acks. Returns `undefined` if the queue keeps no results. */
  async #resultsOf(
    settles: readonly LeaseSettle[],
    checked: readonly CheckedSettle[],
    partitions: readonly PartitionInfo[],
    schema: MessageSchema<unknown> | undefined,
    wait: WaitOptions,
  ): Promise<Uint8Array[] | undefined> {
    const jobs = checked.map(({ place: { offset } }, at) => ({
      id: formatMessageId({ queue: this.#queue, partition: partitions[at]!.number, offset }),
    }));
    const results = settles.map(({ answer }, at) =>
      answer === undefined ? emptyBytes : encodeResult(jobs[at]!, answer)
    );
    for (const [at, result] of results.entries()) {
      if (schema !== undefined && result.length > 0) {
        await validateResult(jobs[at]!, result, schema);
      }
    }
    let { settings } = await this.#core.queues.find(this.#queue, wait, "consume");
    // Never drop or reject a result because of outdated settings.
    if (
      settings.resultTtlMs === 0 ||
      results.some(({ length }) => length - 1 > settings.resultBytesMax)
    ) {
      ({ settings } = await this.#core.queues.refresh(this.#queue, wait, "consume"));
    }
    if (settings.resultTtlMs === 0) return undefined;
    results.forEach((result, at) => checkResultSize(jobs[at]!, result, settings.resultBytesMax));
    return results;
  }

  /** Prepares the messages of each ack. One at a time, because each may read its acked message. */
  async #messagesOf(
    settles: readonly LeaseSettle[],
    checked: readonly CheckedSettle[],
    partitions: readonly PartitionInfo[],
    wait: WaitOptions,
  ): Promise<(PreparedMessages | undefined)[]> {
    const prepared: (PreparedMessages | undefined)[] = [];
    for (const [at, { publish }] of settles.entries()) {
      if (!publish?.length) continue;
      const { offset } = checked[at]!.place;
      const place = { queue: this.#queue, partition: partitions[at]!.number, offset };
      prepared[at] = await prepareLeaseMessages(this.#core, place, publish, wait);
    }
    return prepared;
  }

  async #ackAndPublish(
    { leaseId, place }: CheckedSettle,
    partition: PartitionInfo,
    timeoutMs: number,
    messages: PreparedMessages,
    result: Uint8Array | undefined,
  ): Promise<SettleResult> {
    const command = encodeLeaseAckPublish(partition, place, messages, result);
    const { term, index, statuses } = await this.#request(
      { kind: "settleAndPublish", command },
      partition,
      timeoutMs,
    ).catch((error) => Promise.reject(explainUnsupported(error)));
    const status = statusName(statuses[0]);
    return { leaseId, status, partition: partition.number, offset: place.offset, term, index };
  }

  async #add(
    checked: CheckedSettle,
    partition: PartitionInfo,
    timeoutMs: number,
    result: Uint8Array = emptyBytes,
  ): Promise<SettleResult> {
    const { leaseId, place: { offset, deliveryCount, isShared }, operation, options } = checked;
    const { delayMs = "", leaseMs = "", reason = "", stack = "" } = options;
    const name = `${partition.id} ${isShared} ${operation} ${delayMs} ${leaseMs} ${timeoutMs} ` +
      `${result.length > 0} ${reason.length} ${reason}${stack}`;
    let batch = this.#open.get(name);
    if (
      batch === undefined || batch.offsets.length >= clientLimits.settleCountSoft ||
      batch.resultBytes >= RESULT_BYTES_SOFT
    ) {
      if (this.#open.size === 0) atEndOfTurn(() => this.#gathered, () => this.#flush());
      else if (batch !== undefined) void this.#send(batch);
      const outcome = withResolvers<Outcome>();
      batch = {
        word: checked,
        partition,
        offsets: [],
        deliveryCounts: [],
        results: [],
        resultBytes: 0,
        outcome,
        timeoutMs,
      };
      this.#open.set(name, batch);
    }
    this.#gathered++;
    const at = batch.offsets.push(offset) - 1;
    batch.deliveryCounts.push(deliveryCount);
    if (result.length > 0) batch.results.push(result);
    batch.resultBytes += result.length;
    const { term, index, statuses } = await batch.outcome.promise;
    const status = statusName(statuses[at]);
    return { leaseId, status, partition: partition.number, offset, term, index };
  }

  #flush(): void {
    const batches = [...this.#open.values()];
    this.#open.clear();
    this.#gathered = 0;
    for (const batch of batches) void this.#send(batch);
  }

  async #send(batch: Batch): Promise<void> {
    const { word: { operation }, outcome, partition, timeoutMs } = batch;
    let isRepeated = false;
    const repeats = () => isRepeated = true;
    try {
      const request = { kind: "settle", command: commandOf(batch) } as const;
      const settled = await this.#request(request, partition, timeoutMs, repeats);
      const isDone = isRepeated && !isIdempotent(operation);
      const { term, index, statuses } = settled;
      const unlessLost = (status: number) =>
        status === SettleStatus.leaseLost ? SettleStatus.ok : status;
      outcome.resolve({ term, index, statuses: isDone ? statuses.map(unlessLost) : statuses });
    } catch (error) {
      outcome.reject(error);
    }
  }

  /** @param retriedInDoubt Called before the retry of an attempt that may have taken effect. */
  async #request(
    request: TypedRequest<"settle" | "settleAndPublish">,
    partition: PartitionInfo,
    timeoutMs: number,
    retriedInDoubt: () => void = () => {},
  ): Promise<Settled> {
    const { queues, shards } = this.#core;
    const events = { retriedInDoubt, moved: () => queues.evict(this.#queue) };
    const send = (shard: number) =>
      shards.request(this.#what, request, { timeoutMs }, shard, events);
    try {
      return await send(partition.shard).catch(async (error) => {
        if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
        // The partition may have moved, so look up its shard and retry there.
        const { partitions } = await queues.refresh(this.#queue, { timeoutMs }, "consume");
        const shard = partitions.find(({ id }) => id === partition.id)?.shard;
        if (shard === undefined) {
          throw new FlowMQError(
            `Cannot ${this.#what}: it was restored or recreated after the lease began, so the lease has ended`,
            { code: error.code, maybeApplied: error.maybeApplied, cause: error },
          );
        }
        if (shard === partition.shard) throw error;
        return await send(shard);
      });
    } catch (error) {
      // The size limit for results was lowered.
      if (hasCode(error, ErrorCode.messageTooLarge)) queues.evict(this.#queue);
      throw error;
    }
  }
}

function commandOf({ word, partition, offsets, deliveryCounts, results }: Batch): Uint8Array {
  const { place: { isShared }, operation, options } = word;
  return encodeSettle({
    kind: "settle",
    sessionId: 0,
    consumerId: isShared ? SHARED_CONSUMER_ID : 0,
    partitionId: partition.id,
    operation,
    offsets,
    deliveryCounts,
    ...options,
    ...(results.length === 0 ? {} : { results }),
  });
}

function statusName(status: number | undefined): SettleResult["status"] {
  if (status === SettleStatus.ok) return "ok";
  if (status === SettleStatus.gone) return "gone";
  return status === SettleStatus.canceled ? "canceled" : "leaseLost";
}

const operations: ReadonlyMap<unknown, SettleOperation> = new Map(
  Object.entries(
    {
      ack: SettleOperation.ack,
      nack: SettleOperation.nack,
      reject: SettleOperation.reject,
      extend: SettleOperation.extend,
      release: SettleOperation.return,
    } satisfies { readonly [name in LeaseSettle["operation"]]: SettleOperation },
  ),
);

/** Parses a lease id, or throws a `TypeError`. */
export function checkLeaseId(leaseId: string): LeaseIdParts {
  const place = parseLeaseId(leaseId);
  if (place === undefined) {
    const given = JSON.stringify(leaseId);
    throw argumentTypeError(
      `Cannot settle ${given}: it is not a valid lease id. ` +
        'Use the leaseId of a received message, such as "12.4051.1"',
    );
  }
  return place;
}

/** Validates a settle. Nothing is sent if any settle of the call is invalid. */
function checkSettle(settle: LeaseSettle): CheckedSettle {
  const { leaseId, operation: name, delayMs, leaseMs, reason } = settle ?? {};
  const place = checkLeaseId(leaseId);
  const operation = operations.get(name);
  if (operation === undefined) {
    throw argumentTypeError(
      `Cannot settle a message with operation ${JSON.stringify(name)}: ` +
        "expected ack, nack, reject, extend or release",
    );
  }
  const { nack, reject, extend, return: release } = SettleOperation;
  if (settle.answer !== undefined && operation !== SettleOperation.ack) {
    throw argumentTypeError(`Cannot ${name} a message with an answer: only an ack has a result`);
  }
  if (settle.publish !== undefined && operation !== SettleOperation.ack) {
    throw argumentTypeError(`Cannot ${name} a message with publish: only an ack can publish`);
  }
  if (settle.publish !== undefined && !Array.isArray(settle.publish)) {
    throw argumentTypeError(
      "Cannot publish with an ack: the publish option must be an array of messages",
    );
  }
  const requeues = operation === nack || operation === release;
  const options = {
    ...checkDuration("delayMs", delayMs, name, requeues, 0, messageTimeMsMax),
    ...checkDuration(
      "leaseMs",
      leaseMs,
      name,
      operation === extend,
      1,
      COMMAND_BOUNDS.looseLeaseMsMax,
    ),
    ...(requeues || operation === reject ? withReason(reason) : {}),
  };
  return { leaseId, place, operation, options };
}

function checkDuration(
  option: "delayMs" | "leaseMs",
  given: number | undefined,
  operation: string,
  isPossible: boolean,
  min: number,
  max: number,
): { readonly [option: string]: number } {
  const ms = wholeMs(given);
  if (ms === undefined || ms === null) return {};
  if (!isPossible) throw argumentTypeError(`Cannot ${operation} a message with ${option}`);
  if (Number.isSafeInteger(ms) && ms >= min && ms <= max) return { [option]: ms };
  throw argumentRangeError(
    `Cannot ${operation} a message with ${option} ${given}: ` +
      `it must be a number from ${min} to ${max}`,
  );
}
