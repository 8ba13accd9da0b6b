/**
 * The state shared by the parts of the reference model: the current command and its effects.
 *
 * @module
 */

import type {
  CanceledDelivery,
  ConsumerRef,
  ReservedEffect,
  RevokedLogins,
} from "../messages/effects.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import type { AccessModel } from "./access_model.ts";
import type { OutboxModel } from "./outbox_model.ts";
import type { TopicsModel } from "./topics_model.ts";
import type { HeldMessage } from "../../../format/views/message_view.ts";

/** The machine limits that the model implements. */
export type ModelLimits = Pick<
  MachineLimits,
  | "windowBatches"
  | "windowBatchesKept"
  | "windowRecentEntries"
  | "windowRecentMs"
  | "producerRetentionMs"
  | "namedProducerRetentionMs"
  | "dueAtOnce"
  | "outboxTransfers"
  | "outboxDeadLetters"
  | "outboxQueueBytes"
  | "topicCopies"
  | "historyBytes"
>;

/** The effects of one command, one object each. */
export interface ModelEffects {
  deliveries: (HeldMessage & ConsumerRef)[];
  reserved: ReservedEffect[];
  drained: ConsumerRef[];
  sessionsEnded: { sessionId: number }[];
  consumersEnded: ConsumerRef[];
  queuesGrown: ConsumerRef[];
  canceled: CanceledDelivery[];
  loginsEnded: RevokedLogins[];
}

export type PublishedBy = { readonly publisher?: number };

export interface ModelShard {
  readonly limits: ModelLimits;
  /** Log time. */
  readonly nowMs: number;
  /** The feature level: see `feature_level.ts`. */
  readonly level: number;
  /** The wall clock's offset from log time. */
  readonly calendarAheadMs: number;
  /** The log index of the entry that is being applied. */
  readonly index: number;
  readonly access: AccessModel;
  readonly outbox: OutboxModel;
  readonly topics: Pick<TopicsModel, "routesOf">;
  readonly effects: ModelEffects;
  /** The client names of all sessions, including past ones. */
  readonly clientNames: Map<number, string>;
  /** The memory limit for one partition's history. */
  readonly historyShare: number;
  /** The publisher of a message in the entry that is being applied; absent for `ANY_PUBLISHER`. */
  publishedBy(position: number): PublishedBy;
  isAttached(sessionId: number): boolean;
  /** Deletes a partition ahead of its queue. */
  retire(partitionId: number): void;
  /** Starts deleting the temporary queues of a session. */
  deleteOwnedBy(sessionId: number): void;
  /** Trims all histories to their share of the memory budget. Called when a history is added. */
  trimHistories(): void;
}

export function noEffects(): ModelEffects {
  return {
    deliveries: [],
    reserved: [],
    drained: [],
    sessionsEnded: [],
    consumersEnded: [],
    queuesGrown: [],
    canceled: [],
    loginsEnded: [],
  };
}
