/**
 * Random redrive steps.
 *
 * @module
 */

import * as fc from "fast-check";
import type { Command } from "../../../format/commands.ts";
import type { Model } from "./model.ts";

/** A redrive is started, ended, or advanced by its reconciler. */
export interface RedriveStep {
  readonly kind: "redrive";
  readonly partitionId: number;
  readonly id: string;
  readonly what: "start" | "cancel" | "fail" | "move";
  readonly ratePerSecond: number | undefined;
  readonly selection: {
    readonly limit?: number;
    readonly awaited?: true;
    readonly diedIn?: string;
  };
  /**
   * How many offsets the reconciler advances (`count`), and how far its start offset lags
   * (`behind`).
   */
  readonly count: number;
  readonly behind: number;
  readonly passMs: number;
}

export const redriveStep: fc.Arbitrary<RedriveStep> = fc.record({
  kind: fc.constant("redrive" as const),
  partitionId: fc.constantFrom(1, 1, 2),
  id: fc.constantFrom("x", "y", "z"),
  what: fc.constantFrom("start", "start", "move", "move", "move", "move", "cancel", "fail"),
  ratePerSecond: fc.constantFrom(undefined, undefined, 20),
  selection: fc.constantFrom(
    {},
    {},
    { limit: 2 },
    { awaited: true as const },
    { diedIn: "a" },
    { diedIn: "b" },
  ),
  count: fc.nat(6),
  behind: fc.constantFrom(0, 0, 0, 1),
  passMs: fc.constantFrom(0, 0, 20, 400),
});

export function redriveCommand(step: RedriveStep, { redrives }: Model): Command | undefined {
  const { partitionId, what, ratePerSecond, count, behind } = step;
  if (what === "start") {
    const { id } = step;
    const rate = ratePerSecond === undefined ? {} : { ratePerSecond };
    return { kind: "startRedrive", partitionId, id, ...rate, ...step.selection };
  }
  // Prefer a running redrive.
  const all = redrives.running(partitionId);
  const running = all.find(({ id }) => id === step.id) ?? all[0];
  const { id } = running ?? step;
  if (what === "cancel") return { kind: "cancelRedrive", partitionId, id };
  if (what === "fail") return { kind: "failRedrive", partitionId, id, reason: "gone" };
  if (running === undefined) return undefined;
  const fromOffset = Math.max(0, running.nextOffset - behind);
  const nextOffset = Math.min(running.endOffset, fromOffset + count);
  const offsets = Array.from({ length: nextOffset - fromOffset }, (_, i) => fromOffset + i);
  const letters = ["next", "other"].map((queue, at) => {
    const own = offsets.filter((offset) => offset % 3 === at);
    return { queue, offsets: own, partitions: own.map((offset) => offset % 2) };
  });
  const { priority } = running;
  const place = { fromOffset, nextOffset, ...(priority === undefined ? {} : { priority }) };
  return { kind: "moveDeadLetters", partitionId, id, ...place, left: 1, letters };
}
