/**
 * Settles sessionless leases by lease id.
 *
 * Settles with the same partition and options in one event loop turn are merged into one command,
 * across all callers. Commands are safe to retry: a settled message stays settled.
 *
 * @module
 */

import {
  argumentTypeError,
  COMMAND_BOUNDS,
  encodeSettle,
  ErrorCode,
  messageTimeMsMax,
  type PartitionInfo,
  type QueueInfo,
  type Settled,
  SettleOperation,
  SettleStatus,
  SHARED_CONSUMER_ID,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import { signalOf } from "../common/deadline.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { msInRange, positiveMs, waitOptionNames, type WaitOptions } from "../common/options.ts";
import { atEndOfTurn } from "../common/turn.ts";
import { type AckResult, withReason } from "../consume/settle_batch.ts";
import { type SettleFields, SettleList } from "../consume/settle_list.ts";
import { checkPublishOption, resultToStore } from "../consume/ack_content.ts";
import { jobSettingsOf } from "../../format/job_status.ts";
import { type LeaseIdParts, parseLeaseId } from "./lease_id.ts";
import { formatMessageId, type MessagePlace } from "../common/message_id.ts";
import { encodeResult } from "../typed/job_result.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { AckPublishGroup, type PreparedMessages } from "../consume/ack_publish_group.ts";
import type { MessageToQueue } from "../consume/delivery.ts";
import type { MessageBody } from "../typed/message_body.ts";
import { prepareLeaseMessages } from "./lease_ack_publish.ts";
import { captureMessage } from "../typed/capture.ts";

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
  /** For an ack: the job's result, which can be any value that a body can be. */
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
interface CheckedSettle extends Pick<LeaseSettle, "leaseId" | "answer" | "publish"> {
  readonly lease: LeaseIdParts;
  readonly operation: SettleOperation;
  readonly options: SettleFields;
  result?: Uint8Array | undefined;
}

/**
 * A validated settle, and what is found or encoded for it before any settle of the call is sent.
 */
interface PreparedSettle extends CheckedSettle {
  readonly partition: PartitionInfo;
  messages?: PreparedMessages;
}

/** One command, and its response. */
class LeaseBatch extends SettleList {
  readonly partition: PartitionInfo;
  readonly isShared: boolean;
  readonly outcome = Promise.withResolvers<Settled>();

  constructor(first: PreparedSettle, readonly timeoutMs: number, publishGroup?: AckPublishGroup) {
    super(first.operation, first.options, publishGroup);
    this.partition = first.partition;
    this.isShared = first.lease.isShared;
  }

  get request(): TypedRequest<"settle" | "settleAndPublish"> {
    const consumerId = this.isShared ? SHARED_CONSUMER_ID : 0;
    const head = { sessionId: 0, consumerId, partitionId: this.partition.id };
    return this.publishGroup === undefined
      ? { kind: "settle", command: encodeSettle(this.command(head)) }
      : { kind: "settleAndPublish", command: this.encodeWithPublish(head, 0) };
  }
}

/** Settles leases of one queue. */
export class LeaseSettler {
  readonly #core: ClientCore;
  readonly #queue: string;
  /**
   * The batches that are being collected in this event loop turn, by partition, kind of lease,
   * operation and options.
   */
  readonly #open = new Map<string, LeaseBatch>();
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
    const checked = settles.map(checkSettle);
    const wait = { ...options, timeoutMs };
    const answered = checked.filter(({ answer }) => answer !== undefined);
    // Encode before any wait, because the caller may reuse the values.
    const encodings = answered.map(async (one) => {
      one.result = await encodeResult(jobOfLease(one.leaseId), one.answer, resultSchema);
    });
    if (answered.length > 0) await Promise.all(encodings);
    const partitions = await partitionsOfLeases(this.#core, this.#queue, checked, wait);
    const all = checked.map((one, at) => Object.assign(one, { partition: partitions[at]! }));
    if (answered.length > 0) await this.#checkResults(all, wait);
    if (all.some(({ publish }) => publish?.length)) {
      await untilAborted(this.#prepareMessages(all, wait), signal);
    }
    return await untilAborted(Promise.all(all.map((one) => this.#settle(one, timeoutMs))), signal);
  }

  get #what(): string {
    return `settle messages of queue ${JSON.stringify(this.#queue)}`;
  }

  #placeOf({ partition, lease }: PreparedSettle): MessagePlace {
    return { queue: this.#queue, partition: partition.number, offset: lease.offset };
  }

  /** Checks the size of the answers of acks. Unlike in a session, an answer is never a reply. */
  async #checkResults(settles: readonly PreparedSettle[], wait: WaitOptions): Promise<void> {
    const answers = settles.filter(({ result }) => result !== undefined);
    const { queues } = this.#core;
    const limitOf = ({ settings }: QueueInfo) =>
      jobSettingsOf(this.#queue, settings).resultBytesMax;
    let bytesMax = limitOf(await queues.find(this.#queue, wait, "consume"));
    // Never drop or reject a result because of outdated settings.
    if (bytesMax === 0 || answers.some(({ result }) => result!.length - 1 > bytesMax)) {
      bytesMax = limitOf(await queues.refresh(this.#queue, wait, "consume"));
    }
    for (const settle of answers) {
      const job = { id: formatMessageId(this.#placeOf(settle)) };
      settle.result = resultToStore(job, settle.result!, bytesMax);
    }
  }

  /** Prepares the messages of each ack. One at a time, because each may read its acked message. */
  async #prepareMessages(settles: readonly PreparedSettle[], wait: WaitOptions): Promise<void> {
    for (const settle of settles) {
      const { publish } = settle;
      if (!publish?.length) continue;
      settle.messages = await prepareLeaseMessages(
        this.#core,
        this.#placeOf(settle),
        publish,
        wait,
      );
    }
  }

  async #settle(settle: PreparedSettle, timeoutMs: number): Promise<SettleResult> {
    const { leaseId, lease: { offset, deliveryCount }, partition, result, messages } = settle;
    // An ack with `publish` is a command of its own: see `lease_ack_publish.ts`.
    const batch = messages === undefined
      ? this.#batchFor(settle, timeoutMs)
      : new LeaseBatch(settle, timeoutMs, new AckPublishGroup(0));
    const position = batch.add(offset, deliveryCount, result);
    if (messages !== undefined) {
      batch.publishGroup!.add(messages);
      void this.#send(batch);
    }
    const { term, index, statuses } = await batch.outcome.promise;
    const status = statusName(statuses[position]);
    return { leaseId, status, partition: partition.number, offset, term, index };
  }

  /** Returns the batch that a settle joins. It is sent at the end of the turn. */
  #batchFor(settle: PreparedSettle, timeoutMs: number): LeaseBatch {
    const { partition, lease: { isShared }, operation, options, result } = settle;
    const { delayMs = "", leaseMs = "", reason = "", stack = "", blocksKey } = options;
    const name = `${partition.id} ${isShared} ${operation} ${delayMs} ${leaseMs} ${timeoutMs} ` +
      `${result !== undefined} ${blocksKey} ${reason.length} ${reason}${stack}`;
    let batch = this.#open.get(name);
    if (batch === undefined || batch.isFull) {
      if (this.#open.size === 0) atEndOfTurn(() => this.#gathered, () => this.#flush());
      else if (batch !== undefined) void this.#send(batch);
      this.#open.set(name, batch = new LeaseBatch(settle, timeoutMs));
    }
    this.#gathered++;
    return batch;
  }

  #flush(): void {
    const batches = [...this.#open.values()];
    this.#open.clear();
    this.#gathered = 0;
    for (const batch of batches) void this.#send(batch);
  }

  async #send(batch: LeaseBatch): Promise<void> {
    const { outcome, partition, timeoutMs } = batch;
    let isRepeat = false;
    try {
      const settled = await this.#request(
        batch.request,
        partition,
        timeoutMs,
        () => isRepeat = true,
      );
      outcome.resolve({ ...settled, statuses: batch.statusesOf(settled.statuses, isRepeat) });
    } catch (error) {
      outcome.reject(error);
    }
  }

  /** @param retriedInDoubt Called before the retry of an attempt that may have taken effect. */
  async #request(
    request: TypedRequest<"settle" | "settleAndPublish">,
    partition: PartitionInfo,
    timeoutMs: number,
    retriedInDoubt: () => void,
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

/**
 * Finds the partition of each lease. If one is not in the cached list, it refetches the queue,
 * which may have grown.
 */
export async function partitionsOfLeases(
  { queues }: ClientCore,
  queue: string,
  leases: readonly Pick<CheckedSettle, "leaseId" | "lease">[],
  wait: WaitOptions,
): Promise<PartitionInfo[]> {
  let { partitions } = await queues.find(queue, wait, "consume");
  const find = ({ partitionId }: LeaseIdParts) => partitions.find(({ id }) => id === partitionId);
  if (!leases.every(({ lease }) => find(lease))) {
    ({ partitions } = await queues.refresh(queue, wait, "consume"));
  }
  return leases.map(({ leaseId, lease }) => {
    const partition = find(lease);
    if (partition !== undefined) return partition;
    throw new FlowMQError(
      `Lease ${JSON.stringify(leaseId)} does not belong to queue ${JSON.stringify(queue)}`,
      { code: ErrorCode.partitionNotFound },
    );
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

/** The operations to which each option of a settle applies. */
const OPTION_OPERATIONS: Readonly<Record<string, readonly LeaseSettle["operation"][]>> = {
  delayMs: ["nack", "release"],
  reason: ["nack", "release", "reject"],
  leaseMs: ["extend"],
  answer: ["ack"],
  publish: ["ack"],
};

const settleNames = ["leaseId", "operation", ...Object.keys(OPTION_OPERATIONS)];

/** Validates a settle. Nothing is sent if any settle of the call is invalid. */
function checkSettle(settle: LeaseSettle): CheckedSettle {
  const { leaseId, operation: name, delayMs, leaseMs, reason, answer, publish } = settle ?? {};
  const lease = checkLeaseId(leaseId);
  checkOptionNames<Record<string, unknown>>("settle a message", settle, settleNames);
  const operation = operations.get(name);
  if (operation === undefined) {
    throw argumentTypeError(
      `Cannot settle a message with operation ${JSON.stringify(name)}: ` +
        "expected ack, nack, reject, extend or release",
    );
  }
  for (const option in OPTION_OPERATIONS) {
    const value = settle[option as keyof LeaseSettle];
    const allowed = OPTION_OPERATIONS[option]!;
    // `null` stands for an absent option, but is a valid answer.
    const isAbsent = value === undefined || value === null && option !== "answer";
    if (isAbsent || allowed.includes(name)) continue;
    throw argumentTypeError(
      `Cannot ${name} a message with ${option}: it applies only to ${allowed.join(", ")}`,
    );
  }
  checkPublishOption(publish);
  const options = {
    ...checkDuration("delayMs", delayMs, 0, messageTimeMsMax),
    ...checkDuration("leaseMs", leaseMs, 1, COMMAND_BOUNDS.looseLeaseMsMax),
    ...withReason(reason),
  };
  return { leaseId, lease, operation, options, answer, publish: publish?.map(captureMessage) };
}

/** Names a job in errors before the queue is looked up, which its message id would need. */
export function jobOfLease(leaseId: string): { readonly id: string } {
  return { id: `with lease ${leaseId}` };
}

function checkDuration(
  option: "delayMs" | "leaseMs",
  ms: number | undefined,
  min: number,
  max: number,
): { readonly [option: string]: number } {
  if (ms === undefined || ms === null) return {};
  return { [option]: msInRange(option, ms, min, max) };
}
