/**
 * The workload of `batch_kills.ts`. A member's queue, children, failures and result follow from its
 * two numbers, so the checker needs no information from the workers that it kills.
 *
 * @module
 */

import type { BatchStatus } from "../../mod.ts";

export const MEMBER_QUEUES = ["resize", "encode", "index"] as const;
export const COMPLETION_QUEUE = "completions";
/** Each completion job publishes one {@linkcode CompletionRun} here, atomically with its ack. */
export const LEDGER_QUEUE = "ledger";

/** The pattern of members repeats after this many. A batch's size is a multiple of it. */
export const PATTERN_LENGTH = 50;

export interface Member {
  readonly batch: number;
  /** The position in the batch, from 0. */
  readonly n: number;
}

export interface MemberResult extends Member {
  readonly text: string;
}

/** What the handler of a completion job saw when it started. */
export interface CompletionRun {
  readonly batch: number;
  readonly startedAtMs: number;
  readonly status: BatchStatus;
}

/** The positions that each position adds with its ack: three generations, across queues. */
const CHILDREN: Readonly<Record<number, readonly number[]>> = {
  0: [43, 44],
  1: [45, 46, 47],
  44: [48],
  45: [49],
};
const FIRST_CHILD = 43;

/** A delayed grandchild keeps its batch unfinished while no member is ready or running. */
const DELAYED = 49;
const DELAY_MS = 300;

export type Fate = "succeeds" | "failsOnce" | "isRejected" | "failsAlways";

const FATES: Readonly<Record<number, Fate>> = {
  1: "failsOnce",
  5: "failsOnce",
  43: "failsOnce",
  7: "isRejected",
  46: "isRejected",
  // This one takes longest. As a root, it would hide a batch that does not wait for children.
  47: "failsAlways",
};

export function nameOf({ batch, n }: Member): string {
  return `member ${batch}:${n}`;
}

export function queueOf({ batch, n }: Member): string {
  return MEMBER_QUEUES[(batch + n) % MEMBER_QUEUES.length]!;
}

export function fateOf({ n }: Member): Fate {
  return FATES[n % PATTERN_LENGTH] ?? "succeeds";
}

export function isDeadLettered(member: Member): boolean {
  return fateOf(member) === "isRejected" || fateOf(member) === "failsAlways";
}

/** Whether the producer adds the member. The others are added by acks. */
export function isRoot({ n }: Member): boolean {
  return n % PATTERN_LENGTH < FIRST_CHILD;
}

export function childrenOf({ batch, n }: Member): Member[] {
  const position = n % PATTERN_LENGTH;
  return (CHILDREN[position] ?? []).map((child) => ({ batch, n: n - position + child }));
}

export function delayMsOf({ n }: Member): number {
  return n % PATTERN_LENGTH === DELAYED ? DELAY_MS : 0;
}

/** Results differ in content and length, so a result that is stored for another job is detected. */
export function resultOf({ batch, n }: Member): MemberResult {
  return { batch, n, text: `${batch}é${n};`.repeat((7 * batch + n) % 23) };
}

export function membersOf(batch: number, size: number): Member[] {
  return Array.from({ length: size }, (_, n) => ({ batch, n }));
}
