/**
 * The consumers of one partition in the reference model: their round-robin order and leases.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import type { KeyModel } from "./key_model.ts";
import type { ModelConsumer, ModelMessage } from "./message_model.ts";
import type { ModelShard } from "./model_shard.ts";
import type { HeldMessage } from "../../../format/views/message_view.ts";
import type { QueueSettings } from "../../../format/settings.ts";

export interface SharedPartition {
  readonly paused: boolean;
  readonly keys: Pick<KeyModel, "blockers">;
  readonly settings: QueueSettings;
  readonly messages: readonly ModelMessage[];
}

export class ConsumersModel {
  /** In order of first attachment. */
  readonly all: ModelConsumer[] = [];
  readonly #partition: SharedPartition;
  readonly #shard: ModelShard;
  /** The consumers with credit; the first one is next. */
  #turns: ModelConsumer[] = [];
  /** The holder of unshared sessionless leases. */
  readonly sessionlessHolder: ModelConsumer = {
    sessionId: 0,
    consumerId: 0,
    partitionId: 0,
    prefetch: 0,
    attached: false,
    draining: false,
    leaseMs: 0,
  };
  /** The holder of shared leases. */
  readonly sharedHolder: ModelConsumer = { ...this.sessionlessHolder, consumerId: 1 };
  #leaseNumber = 0;

  constructor(partition: SharedPartition, shard: ModelShard) {
    this.#partition = partition;
    this.#shard = shard;
  }

  find(sessionId: number, consumerId: number): ModelConsumer | undefined {
    return this.all.find((consumer) =>
      consumer.sessionId === sessionId && consumer.consumerId === consumerId
    );
  }

  of(sessionId: number): ModelConsumer[] {
    return this.all.filter((consumer) => consumer.sessionId === sessionId);
  }

  /** The consumers that have not stopped. */
  get counted(): ModelConsumer[] {
    return this.all.filter(({ stopped }) => !stopped);
  }

  /** Returns the consumer, or `undefined` if exclusivity rejects it. */
  attach(command: CommandOf<"attachConsumer" | "controlConsumer">): ModelConsumer | undefined {
    const { exclusive = false, stopped = false, noIsolation = false } =
      command.kind === "controlConsumer" ? command : {};
    const { sessionId, consumerId, partitionId, prefetch, drain, leaseMs = 0 } = command;
    let consumer = this.find(sessionId, consumerId);
    if (consumer === undefined) {
      if (!stopped && this.counted.some((other) => exclusive || other.exclusive)) return undefined;
      const name = { sessionId, consumerId, partitionId };
      consumer = { ...name, prefetch, attached: true, draining: false, leaseMs, exclusive };
      consumer.noIsolation = noIsolation && this.#shard.level >= 4;
      this.all.push(consumer);
    }
    const lasted = this.leaseMs(consumer);
    consumer.leaseMs = leaseMs;
    if (this.leaseMs(consumer) !== lasted) this.extendAll(consumer);
    consumer.stopped ||= stopped;
    consumer.prefetch = consumer.stopped ? 0 : prefetch;
    consumer.draining = drain;
    consumer.attached = true;
    consumer.unresponsive = false;
    this.updateTurns();
    return consumer;
  }

  updateTurns(): void {
    for (const consumer of this.all) this.updateTurn(consumer);
  }

  /** Removes a consumer, without releasing its leases. */
  remove(consumer: ModelConsumer): void {
    this.all.splice(this.all.indexOf(consumer), 1);
    this.#turns = this.#turns.filter((other) => other !== consumer);
    if (this.#partition.settings.singleActiveConsumer) this.updateTurns();
  }

  /** The number of messages that the consumers could take now. */
  get credit(): number {
    return this.#turns.reduce((sum, one) => sum + one.prefetch - this.held(one).length, 0);
  }

  get hasNext(): boolean {
    return this.#turns.length > 0;
  }

  get isNextIsolating(): boolean {
    return !this.#turns[0]!.noIsolation;
  }

  /** Returns the next consumer, and ends its turn. */
  next(): ModelConsumer {
    return this.#turns.shift()!;
  }

  /** The consumer for a poison candidate: the first without leases, or else the next one. */
  nextForPoisonCandidate(): ModelConsumer {
    const consumer = this.#turns.find((one) => this.held(one).length === 0 && !one.noIsolation) ??
      this.#turns[0]!;
    this.#turns = this.#turns.filter((other) => other !== consumer);
    return consumer;
  }

  /** A consumer that gains credit joins the end of the line; one without credit leaves it. */
  updateTurn(consumer: ModelConsumer): void {
    const held = this.held(consumer);
    const isStandby = this.#partition.settings.singleActiveConsumer && !consumer.stopped &&
      consumer !== this.counted[0];
    const hasCredit = this.isReceiving(consumer) && !consumer.unresponsive && !isStandby &&
      held.length < consumer.prefetch &&
      (consumer.noIsolation || !held.some(({ isPoisonCandidate }) => isPoisonCandidate));
    const inLine = this.#turns.includes(consumer);
    if (hasCredit && !inLine) this.#turns.push(consumer);
    if (!hasCredit) this.#turns = this.#turns.filter((other) => other !== consumer);
  }

  reportDrained(): void {
    const { paused, messages, keys } = this.#partition;
    const isFree = ({ key }: ModelMessage) => !keys.blockers.some((one) => one.key === key);
    if (!paused && messages.some((one) => one.state === "ready" && isFree(one))) return;
    for (const consumer of this.all) {
      if (!consumer.draining || !this.isReceiving(consumer)) continue;
      if (this.held(consumer).some(({ isPending }) => isPending)) continue;
      const { sessionId, consumerId, partitionId } = consumer;
      consumer.draining = false;
      this.#shard.effects.drained.push({ sessionId, consumerId, partitionId });
    }
  }

  get leased(): ModelMessage[] {
    return this.#partition.messages.filter(({ state }) => state === "leased");
  }

  held(consumer: ModelConsumer): ModelMessage[] {
    return this.leased.filter(({ holder }) => holder === consumer);
  }

  leases(consumer: ModelConsumer): HeldMessage[] {
    const delivered = this.held(consumer).filter(({ isPending }) => !isPending);
    return delivered.map(({ offset, deliveryCount, entryIndex, position }) => ({
      offset,
      deliveryCount,
      entryIndex,
      position,
    }));
  }

  leaseMs({ leaseMs }: ModelConsumer): number {
    return leaseMs || this.#partition.settings.leaseMs;
  }

  durationMs({ holder, looseMs }: ModelMessage): number {
    return isSessionless(holder!) ? looseMs! : this.leaseMs(holder!);
  }

  extend(message: ModelMessage): void {
    message.deadlineMs = this.#shard.nowMs + this.durationMs(message);
    message.leaseNumber = ++this.#leaseNumber;
  }

  extendAll(consumer: ModelConsumer): void {
    for (const message of this.held(consumer)) this.extend(message);
  }

  /** A new leader restarts all consumer leases, keeping their order. */
  renewAll(): void {
    for (const message of this.leased.filter(({ holder }) => !isSessionless(holder!))) {
      message.deadlineMs = this.#shard.nowMs + this.leaseMs(message.holder!);
    }
  }

  /** The expired leases, in expiry order. */
  ended(): ModelMessage[] {
    const ended = this.leased.filter(({ deadlineMs }) => deadlineMs <= this.#shard.nowMs);
    return ended.sort((a, b) => {
      if (a.deadlineMs !== b.deadlineMs) return a.deadlineMs - b.deadlineMs;
      const [isALoose, isBLoose] = [isSessionless(a.holder!), isSessionless(b.holder!)];
      if (isALoose || isBLoose) return +isALoose - +isBLoose || a.offset - b.offset;
      return this.durationMs(a) - this.durationMs(b) || a.leaseNumber - b.leaseNumber;
    });
  }

  isReceiving({ attached, sessionId }: ModelConsumer): boolean {
    return attached && this.#shard.isAttached(sessionId);
  }
}

/** Whether a holder has no session. */
function isSessionless({ sessionId }: ModelConsumer): boolean {
  return sessionId === 0;
}
