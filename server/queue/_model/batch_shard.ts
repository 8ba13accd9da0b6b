/**
 * A test shard with one partition of a queue "jobs", whose messages can be members of job batches.
 *
 * @module
 */

import type { MessageDetails } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { JobBatchHeader } from "../../../format/job_batch.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import type { Reply } from "../../../format/replies.ts";
import { type GivenSettings, queueSettings } from "../../../format/settings.ts";
import { JobsShard } from "./jobs_shard.ts";

export function ticketOf(batch: number): string {
  return `${String(batch).padStart(32, "0")}:done/0/${batch}`;
}

export class BatchShard extends JobsShard {
  readonly #sessionId: number;
  #sequence = 0;

  constructor(
    settings: GivenSettings = {},
    { level = FEATURE_LEVEL, ...limits }: Partial<MachineLimits> & { level?: number } = {},
  ) {
    super(limits);
    this.apply({ kind: "raiseLevel", level });
    this.#sessionId = this.session(86_400_000);
    const identity = { partitionId: 1, queueId: 1, queueName: "jobs", partitionNumber: 0 };
    this.apply({ kind: "createPartition", ...identity, settings: queueSettings(settings) });
  }

  /** Publishes members of a batch, or ordinary messages if it is `undefined`. */
  add(batch: number | undefined, messages: MessageDetails[], failsWhenFull = false): Reply {
    const { length: count } = messages;
    const reply = this.apply({
      kind: "publish",
      sessionId: this.#sessionId,
      partitionId: 1,
      baseSequence: this.#sequence,
      count,
      bytes: count,
      details: { hasOptions: true, at: (at) => messages[at]! },
      ...failsWhenFull && { failsWhenFull },
      ...batch !== undefined && {
        batchMembers: { headersOf: () => ({ [JobBatchHeader.member]: `0:${ticketOf(batch)}` }) },
      },
    });
    if (reply.kind === "published") this.#sequence += count;
    return reply;
  }

  /** Applies the verdict of a batch that has finished. */
  finish(batch: number, cancels: boolean): void {
    this.apply({ kind: "finishMembers", partitionId: 1, ticket: ticketOf(batch), cancels });
    this.pass(0);
  }

  /** Leases the next message, which must be at this offset, and acks it. */
  run(offset: number): void {
    this.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 0 });
    this.settle(0, [offset], { consumerId: 0 });
  }

  /** The offsets of the live messages. */
  get live(): number[] {
    const page = { fromOffset: 0, messagesMax: 100, offsetsMax: 100 };
    return this.machine.partition(1)!.scan(page).messages.map(({ offset }) => offset);
  }
}
