/**
 * Dispatch in the reference model: one message at a time, each chosen from all ready messages.
 *
 * @module
 */

import type { ConsumersModel } from "./consumers_model.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import { type KeyModel, pace } from "./key_model.ts";
import type { CommandOf } from "../../../format/commands.ts";
import type { ModelConsumer, ModelMessage } from "./message_model.ts";
import type { ModelShard } from "./model_shard.ts";
import type { OutcomesModel } from "./outcomes_model.ts";
import type { ReceivedMessage } from "../../../format/replies.ts";
import type { ReceiveRequest } from "../partition/dispatcher.ts";
import type { QueueSettings } from "../../../format/settings.ts";

interface OwnerModel {
  readonly settings: QueueSettings;
  readonly number: number;
  readonly paused: boolean;
  readonly growingFrom: number | undefined;
  readonly isHolding: boolean;
  readonly bulk: object | undefined;
  readonly hasAllWindows: boolean;
  readonly messages: ModelMessage[];
  readonly keys: KeyModel;
  readonly consumers: ConsumersModel;
  noteLease(kind: HistoryEventKind, message: ModelMessage): void;
}

export class DispatcherModel {
  redelivered = 0;
  /** How many more deliveries the leader allows. */
  allowance = Infinity;
  /** When throttled messages may resume; `Infinity` if there are none. */
  restsUntilMs = Infinity;
  /** When the rate limit is fully replenished. */
  #fullAtMs = 0;
  #passedOver = 0;
  readonly #partition: OwnerModel;
  readonly #outcomes: OutcomesModel;
  readonly #shard: ModelShard;

  constructor(partition: OwnerModel, outcomes: OutcomesModel, shard: ModelShard) {
    this.#partition = partition;
    this.#outcomes = outcomes;
    this.#shard = shard;
  }

  /** Leases messages without a session. */
  receive({ countMax, leaseMs: looseMs, shared, keyRuns }: ReceiveRequest): ReceivedMessage[] {
    const { paused, messages, keys, consumers } = this.#partition;
    const holder = shared ? consumers.sharedHolder : consumers.sessionlessHolder;
    const received: ReceivedMessage[] = [];
    let run: ModelMessage[] = [];
    let behind: ModelMessage[] = [];
    const isAlone = messages.some((message) =>
      message.state === "ready" && message.isPoisonCandidate &&
      keys.letsGo(messages, message, this.#shard.nowMs)
    );
    while (!paused && received.length < (isAlone ? 1 : countMax)) {
      let message = behind.shift();
      if (message === undefined || !this.#continuesRun(message)) {
        message = this.#next();
        if (message === undefined) break;
        run = [];
        behind = keyRuns ? keys.run(messages, message).slice(1) : [];
      }
      run.push(message);
      keys.recordRun(run);
      Object.assign(message, { state: "leased", holder, looseMs });
      message.deliveryCount++;
      consumers.extend(message);
      keys.taken(messages, message, this.#shard.nowMs);
      this.#recordDelivery(message);
      const { offset, deliveryCount, entryIndex, position } = message;
      received.push({ offset, deliveryCount, entryIndex, position });
    }
    for (const { offset } of looseMs <= 1 ? received : []) {
      const message = messages[offset]!;
      this.#partition.noteLease(HistoryEventKind.leaseExpired, message);
      this.#outcomes.failLease(message, "leaseExpired");
    }
    return received;
  }

  /** Whether the limits allow a message to join the current run. */
  #continuesRun({ key }: ModelMessage): boolean {
    if (this.isAtConcurrencyLimit || this.allowance <= 0) return false;
    return this.#rateAllows() && this.#partition.keys.freeAtMs(key!) <= this.#shard.nowMs;
  }

  /** Returns the next deliverable message, if any, and ends its turn. */
  #next(): ModelMessage | undefined {
    const { isHolding, messages, keys, bulk } = this.#partition;
    if (bulk !== undefined || this.allowance <= 0 || keys.cooldowns.has(undefined)) {
      return undefined;
    }
    if (keys.unindexed !== undefined) return undefined;
    const ready = messages.filter(({ state }) => state === "ready");
    // The round-robin skips awaited keys by itself.
    const holdsAllKeys = isHolding && keys.awaited === undefined;
    const awaitsGrowth = ({ key, isInOrder }: ModelMessage) =>
      key === undefined ? isHolding && isInOrder : holdsAllKeys;
    if (ready.every(awaitsGrowth) || this.isAtConcurrencyLimit || !this.#rateAllows()) {
      return undefined;
    }
    const inLine = messages.filter((one) => one.state !== "ready" || !awaitsGrowth(one));
    const free = ready.filter((message) => message.key === undefined && !awaitsGrowth(message));
    if (!holdsAllKeys && !keys.isFair) return this.#chooseAmongKeys(inLine, free);
    const turn = holdsAllKeys ? { key: undefined } : keys.next(inLine, this.#shard.nowMs);
    if (turn === "nobody") return undefined;
    return turn.key === undefined ? this.#choose(free) : keys.first(ready, turn.key);
  }

  /** Without fair queuing, unkeyed messages compete with two keyed ones by priority and age. */
  #chooseAmongKeys(messages: ModelMessage[], unkeyed: ModelMessage[]): ModelMessage | undefined {
    const { keys } = this.#partition;
    const { inLine, urgent } = keys.candidates(messages);
    const [mostUrgent] = urgent.sort((a, b) => b.priority - a.priority || a.offset - b.offset);
    const all = [...unkeyed, inLine, mostUrgent].filter((one) => one !== undefined);
    if (all.length === 0) return undefined;
    const chosen = this.#choose(all.sort((a, b) => a.offset - b.offset));
    if (chosen === inLine) keys.turns.shift();
    return chosen;
  }

  dispatch(): void {
    this.#dispatchPending();
    this.#dispatchReady();
    if (this.#partition.messages.some(({ state }) => state === "ready")) this.#rateAllows();
    else this.restsUntilMs = Infinity;
  }

  /** Applies the `unseen` and `pull` of a `controlConsumer` command. */
  control(consumer: ModelConsumer, { unseen = [], pull }: CommandOf<"controlConsumer">): void {
    const { consumers } = this.#partition;
    for (let at = 0; at + 1 < unseen.length; at += 2) {
      const message = consumers.held(consumer)
        .find(({ offset, deliveryCount }) =>
          offset === unseen[at] && deliveryCount === unseen[at + 1]
        );
      if (message !== undefined) this.#outcomes.withdraw(message);
      else this.#outcomes.refundAttempt(unseen[at]!, unseen[at + 1]!);
    }
    consumers.updateTurn(consumer);
    if (!pull || !consumer.stopped) return;
    consumer.prefetch = consumers.held(consumer).length + 1;
    consumers.updateTurn(consumer);
    this.#dispatchReady();
    consumer.prefetch = 0;
    consumers.updateTurn(consumer);
  }

  #dispatchReady(): void {
    const { paused, messages, keys, consumers } = this.#partition;
    while (!paused && consumers.hasNext) {
      const message = this.#next();
      if (message === undefined) return;
      const isAlone = message.isPoisonCandidate === true && consumers.isNextIsolating;
      const consumer = isAlone ? consumers.nextForPoisonCandidate() : consumers.next();
      const isPending = isAlone && consumers.held(consumer).length > 0;
      Object.assign(message, { state: "leased", holder: consumer, isPending });
      message.deliveryCount++;
      consumers.extend(message);
      keys.taken(messages, message, this.#shard.nowMs);
      if (isPending) {
        const { sessionId, consumerId, partitionId } = consumer;
        const { deliveries: { length: after }, reserved } = this.#shard.effects;
        reserved.push({ sessionId, consumerId, partitionId, offset: message.offset, after });
      } else this.#deliver(message);
      consumers.updateTurn(consumer);
    }
  }

  /**
   * Delivers poison candidates whose consumers hold nothing else, and releases undeliverable ones.
   */
  #dispatchPending(): void {
    const { paused, consumers, keys: { cooldowns } } = this.#partition;
    for (const consumer of [...consumers.all]) {
      const held = consumers.held(consumer);
      const pending = held.find(({ isPending }) => isPending);
      if (pending === undefined) continue;
      const isPaused = paused || cooldowns.has(undefined) || cooldowns.has(pending.key);
      if (
        isPaused || !consumers.isReceiving(consumer) || consumer.unresponsive ||
        consumer.prefetch === 0
      ) {
        this.#outcomes.withdraw(pending);
        consumers.updateTurn(consumer);
      } else if (held.length === 1) {
        pending.isPending = false;
        consumers.extend(pending);
        this.#deliver(pending);
      }
    }
  }

  #deliver(message: ModelMessage): void {
    this.#recordDelivery(message);
    const { sessionId, consumerId, partitionId } = message.holder!;
    const { offset, deliveryCount, entryIndex, position } = message;
    this.#shard.effects.deliveries.push({
      sessionId,
      consumerId,
      partitionId,
      offset,
      deliveryCount,
      entryIndex,
      position,
    });
  }

  #recordDelivery(message: ModelMessage): void {
    this.allowance--;
    if (message.deliveryCount > 1) this.redelivered++;
    if (this.rate > 0) {
      this.#fullAtMs = Math.max(this.#fullAtMs, this.#shard.nowMs) + this.#pace.tokenMs;
    }
    this.#partition.noteLease(HistoryEventKind.leased, message);
  }

  /**
   * Whether it has all the leases that it gets when the limit is dealt to the partitions in turn.
   */
  get isAtConcurrencyLimit(): boolean {
    const { settings: { maxConcurrency, partitions }, number, messages } = this.#partition;
    if (maxConcurrency === 0) return false;
    const dealt = Array.from({ length: maxConcurrency }, (_, turn) => turn % partitions);
    // Random steps also create partitions with a number beyond the partition count.
    const share = dealt.filter((to) => to === Math.min(number, partitions - 1)).length;
    const leased = messages.filter(({ state }) => state === "leased").length;
    return !this.#partition.hasAllWindows || leased >= share;
  }

  /** The partition's rate limit per second; 0 for none. */
  get rate(): number {
    const { settings: { ratePerSecond, partitions }, growingFrom = partitions } = this.#partition;
    return ratePerSecond / growingFrom;
  }

  /** When the rate limit allows the next delivery. */
  get freeAtMs(): number {
    return this.#pace.freeAtMs(this.#fullAtMs);
  }

  get #pace() {
    const { settings, number, growingFrom: count = settings.partitions } = this.#partition;
    const { ratePerSecond: total, rateBurst } = settings;
    const { level } = this.#shard;
    const isWhole = level >= 3 && Number.isInteger(total) && total >= count;
    const share = isWhole
      ? Math.floor(total / count) + (number < total % count ? 1 : 0)
      : this.rate;
    return pace(share, rateBurst / count, level);
  }

  /** Whether a delivery is allowed. If not, the partition is throttled until one is. */
  #rateAllows(): boolean {
    if (this.restsUntilMs < Infinity) return false;
    if (this.freeAtMs <= this.#shard.nowMs) return true;
    this.restsUntilMs = this.freeAtMs;
    return false;
  }

  /** Refills the token bucket after the rate limit changed. */
  resetRate(): void {
    this.#fullAtMs = 0;
    this.restsUntilMs = Infinity;
  }

  advanceTime(): void {
    if (this.restsUntilMs <= this.#shard.nowMs) this.restsUntilMs = Infinity;
  }

  #choose(ready: ModelMessage[]): ModelMessage {
    const top = Math.max(...ready.map(({ priority }) => priority));
    const first = ready.find(({ priority }) => priority === top)!;
    const oldest = ready[0]!;
    const { starvationLimit } = this.#partition.settings;
    const isStarved = starvationLimit > 0 && this.#passedOver >= starvationLimit;
    const message = isStarved ? oldest : first;
    this.#passedOver = message === oldest ? 0 : this.#passedOver + 1;
    return message;
  }
}
