/**
 * The redrives of the reference model: a list that every query scans.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { Redrive } from "../../../format/redrive.ts";
import { isWaiting } from "./message_model.ts";
import { type ModelReply, refused } from "./model_reply.ts";
import type { ModelShard } from "./model_shard.ts";
import type { PartitionModel } from "./partition_model.ts";

export type RedriveCommand = CommandOf<
  "startRedrive" | "cancelRedrive" | "failRedrive" | "moveDeadLetters"
>;

export class RedriveListModel {
  all: Redrive[] = [];

  of(partitionId: number): Redrive[] {
    return this.all.filter((redrive) => redrive.partitionId === partitionId);
  }

  running(partitionId: number): Redrive[] {
    return this.of(partitionId).filter(({ state }) => state === "running");
  }

  forgetPartition(partitionId: number): void {
    this.all = this.all.filter((redrive) => redrive.partitionId !== partitionId);
  }

  /** Applies a command for an existing partition. */
  apply(command: RedriveCommand, partition: PartitionModel, shard: ModelShard): ModelReply {
    const { partitionId, id } = command;
    const redrive = this.of(partitionId).find((one) => one.id === id);
    if (command.kind === "startRedrive") {
      const isInChain = hasFeature(shard.level, "selectiveRedrives") &&
        partition.settings.deadLetterQueue !== "";
      if (!partition.isDeadLetterPartition && !isInChain) return refused("invalidArgument");
      if (redrive !== undefined) return { kind: "redrive", redrive };
      const rivals = this.running(partitionId).filter(({ awaited, diedIn = command.diedIn }) =>
        !hasFeature(shard.level, "selectiveRedrives") ||
        !awaited && !command.awaited && diedIn === (command.diedIn ?? diedIn)
      );
      if (rivals.length > 0) return refused("redriveRunning");
      const { kind: _, ...asked } = command;
      const begun: Redrive = {
        ...asked,
        ...(asked.ratePerSecond === undefined ? {} : { restsUntilMs: shard.nowMs }),
        ...(asked.limit === undefined ? {} : { priority: 15 }),
        state: "running",
        startedAtMs: shard.nowMs,
        total: Math.min(partition.messages.filter(isWaiting).length, asked.limit ?? Infinity),
        moved: 0,
        left: 0,
        nextOffset: 0,
        endOffset: partition.messages.length,
      };
      return this.#put(begun);
    }
    if (redrive === undefined) return refused("redriveNotFound");
    if (redrive.state !== "running") return { kind: "redrive", redrive };
    const { restsUntilMs = 0, ...rest } = redrive;
    const end = { ...rest, endedAtMs: shard.nowMs };
    if (command.kind === "cancelRedrive") return this.#put({ ...end, state: "cancelled" });
    if (command.kind === "failRedrive") {
      return this.#put({ ...end, state: "failed", reason: command.reason });
    }
    const isLate = command.fromOffset !== redrive.nextOffset || restsUntilMs > shard.nowMs ||
      command.priority !== redrive.priority;
    if (isLate) return { kind: "redrive", redrive };
    let moved = 0;
    let nextOffset = command.nextOffset;
    for (const { queue, offsets, partitions } of command.letters) {
      for (const [at, offset] of offsets.entries()) {
        const message = partition.messages[offset]!;
        const target = { queue, partition: partitions[at]! };
        if (!shard.outbox.takesFor(target) || !shard.outbox.hasBytesFor(target)) {
          nextOffset = Math.min(nextOffset, offset);
        } else if (isWaiting(message) && redrive.moved + moved !== redrive.limit) {
          const { entryIndex, position } = message;
          partition.takeOut(message);
          shard.outbox.put(
            { target, entryIndex, position, as: "redrive", ...message.publishedBy },
            partition.bytesOf(message),
          );
          moved++;
        }
      }
    }
    const left = redrive.left + (nextOffset === command.nextOffset ? command.left : 0);
    const isScanned = nextOffset === redrive.endOffset;
    const place = isScanned && redrive.priority
      ? { priority: redrive.priority - 1, nextOffset: 0 }
      : { nextOffset };
    const progress = { moved: redrive.moved + moved, left, ...place };
    if (isScanned && !redrive.priority || progress.moved === redrive.limit) {
      return this.#put({ ...end, ...progress, state: "done" });
    }
    const restMs = Math.ceil(moved * 1_000 / (redrive.ratePerSecond ?? Infinity));
    const rests = restMs === 0 ? restsUntilMs : Math.max(restsUntilMs, shard.nowMs - 200) + restMs;
    return this.#put({
      ...rest,
      ...progress,
      ...(redrive.restsUntilMs === undefined ? {} : { restsUntilMs: rests }),
    });
  }

  /** Keeps the last 10 background redrives that have ended, and the last 64 awaited ones. */
  #put(redrive: Redrive): ModelReply {
    const { partitionId, id } = redrive;
    const isThere = this.all.some((one) => one.partitionId === partitionId && one.id === id);
    this.all = isThere
      ? this.all.map((one) => one.partitionId === partitionId && one.id === id ? redrive : one)
      : [...this.all, redrive];
    const old = this.of(partitionId)
      .filter(({ state, awaited }) => state !== "running" && awaited === redrive.awaited)
      .sort((a, b) => a.endedAtMs! - b.endedAtMs!).slice(0, redrive.awaited ? -64 : -10);
    this.all = this.all.filter((one) => !old.includes(one));
    return { kind: "redrive", redrive };
  }
}
