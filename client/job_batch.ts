/**
 * The handle with which a program adds jobs to a batch, and seals it.
 *
 * @module
 */

import { batchIdOfTicket } from "../format/job_batch.ts";
import { showValue } from "../lib/runtime/realms.ts";
import { untilAborted } from "../lib/runtime/waiting.ts";
import { argumentRangeError, ErrorCode } from "../lib/wire/mod.ts";
import type { ClientCore } from "./cluster/core.ts";
import { FlowMQError } from "./common/errors.ts";
import { extraArgumentsError } from "./common/option_names.ts";
import { checkOptions, type WaitOptions } from "./common/options.ts";
import {
  type BatchStatus,
  type CreatedBatch,
  findBatch,
  sealBatch,
} from "./batches/batch_requests.ts";
import { membershipOf } from "./publish/batch_membership.ts";
import type { Receipt } from "./publish/completions.ts";
import type { PublishMessageOptions } from "./publish/publisher.ts";
import type { Queue } from "./queue.ts";
import type { MessageBody } from "./typed/message_body.ts";

/** Options for `JobBatch.seal()`. */
export interface SealOptions extends WaitOptions {
  /**
   * The number of members that all processes have published, without those added by acks. Required
   * for a handle from `client.batches.open()`, and after a failed `add()`.
   * @default {the number of successful calls of add()}
   */
  readonly count?: number | undefined;
}

/** A job batch that accepts members. Create one with `client.batches.create()`. */
export class JobBatch {
  /** The id of the batch, and of its completion job. */
  readonly id: string;
  /**
   * Whether `client.batches.create()` found a sealed or finished batch with its `unique` key, and
   * created nothing. Such a batch accepts no members, and has no ticket.
   */
  readonly duplicate: boolean;
  readonly #ticket: string;
  readonly #core: ClientCore;
  readonly #queueOf: (name: string) => Queue<unknown, MessageBody>;
  readonly #isCreator: boolean;
  #added = 0;
  #pending = 0;
  #isSealing = false;
  #whenIdle: (() => void)[] = [];
  #failed = 0;
  /** The first error of an `add()`. */
  #firstError: unknown;
  /** Whether a failed `add()` may have stored its job. */
  #isInDoubt = false;

  /**
   * Use `client.batches.create()` or `client.batches.open()`.
   *
   * @ignore
   */
  constructor(
    core: ClientCore,
    queueOf: (name: string) => Queue<unknown, MessageBody>,
    batch: CreatedBatch,
    isCreator: boolean,
  ) {
    const isDuplicate = "duplicateOf" in batch;
    this.#ticket = isDuplicate ? "" : membershipOf(batch.ticket ?? "")!.ticket;
    this.id = isDuplicate ? batch.duplicateOf : batchIdOfTicket(this.#ticket);
    this.duplicate = isDuplicate;
    this.#core = core;
    this.#queueOf = queueOf;
    this.#isCreator = isCreator;
  }

  /**
   * A secret with which another process can add members and seal the batch.
   *
   * @throws {FlowMQError} with code `batchSealed` for a `duplicate`.
   */
  get ticket(): string {
    if (this.duplicate) throw this.#duplicateError();
    return this.#ticket;
  }

  /**
   * Publishes a job as a member. Calls need not wait for each other.
   *
   * @param queue A queue name, or a handle, whose schema validates the body.
   * @param body The body, as for `Queue.publish()`.
   * @param options The message properties, timeout and abort signal. `unique` is scoped to the
   *   batch.
   * @returns The receipt of the job.
   * @throws {TypeError} for a topic or a `feedsOnly` queue, whose copies a batch cannot wait for.
   * @throws {FlowMQError} with code `batchSealed` after `seal()` or for a `duplicate`, and the
   *   errors of `Queue.publish()`.
   */
  async add<Body = MessageBody>(
    queue: string | Pick<Queue<unknown, Body>, "publish">,
    body: NoInfer<Body>,
    options: Omit<PublishMessageOptions, "batchTicket"> = {},
  ): Promise<Receipt> {
    if (this.duplicate) throw this.#duplicateError();
    if (this.#isSealing) {
      const message = `Cannot add to batch ${this.id} after seal(). A member can add jobs with ` +
        "ack({ publish: [{ queue, body, joinBatch: true }] })";
      throw new FlowMQError(message, { code: ErrorCode.batchSealed });
    }
    this.#pending++;
    try {
      if (arguments.length > 3) throw extraArgumentsError("add(queue, body, options)");
      const properties = { ...options, batchTicket: this.#ticket };
      const receipt = typeof queue === "string"
        ? await this.#queueOf(queue).publish(body as MessageBody, properties)
        : await queue.publish(body, properties);
      this.#added++;
      return receipt;
    } catch (error) {
      if (this.#failed++ === 0) this.#firstError = error;
      const isInDoubt = error instanceof FlowMQError
        ? error.maybeApplied
        : options?.signal?.aborted;
      if (isInDoubt) this.#isInDoubt = true;
      throw error;
    } finally {
      if (--this.#pending === 0) { for (const resolve of this.#whenIdle.splice(0)) resolve(); }
    }
  }

  /**
   * Waits for the pending calls of `add()`, and then declares that no more members will be
   * published. The batch completes when they have all finished. Idempotent.
   *
   * @param options The number of members, timeout and abort signal.
   * @returns The status. The batch may have finished already.
   * @throws {FlowMQError} with code `batchInDoubt` when an `add()` has failed, unless it failed
   *   before this call and `count` is given. The batch then stays open. With code `batchSealed`
   *   when a newer batch has replaced it.
   */
  async seal(options: SealOptions = {}): Promise<BatchStatus> {
    const wait = checkOptions("seal a batch", options, ["count"]);
    const { count, signal } = options;
    if (count === undefined ? !this.#isCreator : !Number.isSafeInteger(count) || count < 0) {
      throw argumentRangeError(
        `Cannot seal batch ${this.id}: count must be the number of members that all processes ` +
          `have published: current value is ${showValue(count)}`,
      );
    }
    if (this.duplicate) return await findBatch(this.#core, this.id, wait);
    // A count accounts only for the failures that its caller has seen.
    const acceptedFailures = count === undefined ? 0 : this.#failed;
    const wasSealing = this.#isSealing;
    this.#isSealing = true;
    if (this.#pending > 0) {
      const idle = new Promise<void>((resolve) => this.#whenIdle.push(resolve));
      await (signal === undefined ? idle : untilAborted(idle, signal));
    }
    if (this.#failed > acceptedFailures) {
      this.#isSealing = wasSealing;
      const problem = this.#isInDoubt
        ? "an add() failed and may have stored its job, so the number of members is unknown. " +
          "Cancel the batch, or let it expire"
        : "an add() failed, so a member may be missing. Cancel the batch, or seal it with the " +
          `number of members as count. This process has added ${this.#added}`;
      throw new FlowMQError(`Cannot seal batch ${this.id}: ${problem}`, {
        code: ErrorCode.batchInDoubt,
        cause: this.#firstError,
      });
    }
    return await sealBatch(this.#core, this.#ticket, count ?? this.#added, wait);
  }

  #duplicateError(): FlowMQError {
    return new FlowMQError(
      `Cannot add to batch ${this.id}: it already had this deduplication key, and is sealed or has ` +
        "finished. Check batch.duplicate after client.batches.create()",
      { code: ErrorCode.batchSealed },
    );
  }
}
