/**
 * Verifies every byte of the hard state files (`hard_state.ts`).
 *
 * @module
 */

import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import type { Finding } from "./findings.ts";
import {
  decodeSlot,
  hardStateNames,
  type Slot,
  slotBytes,
  slotDistance,
} from "../shard/hard_state.ts";

const fileBytes = slotDistance + slotBytes;

const slotOffsets = [0, slotDistance];

/** A file and its slots. An invalid slot is `undefined`. */
interface SlotFile {
  readonly path: string;
  readonly bytes: Uint8Array;
  readonly slots: readonly (Slot | undefined)[];
}

/**
 * Verifies a shard's hard state.
 *
 * @throws {UnsupportedFormatError} when a newer version wrote it.
 */
export function verifyHardState(files: FileSystem, directory: string, shard: number): Finding[] {
  const findings: Finding[] = [];
  const found: SlotFile[] = [];
  for (const name of hardStateNames) {
    const path = joinPath(directory, name);
    if (!files.exists(path)) {
      findings.push({ kind: "damage", path, reason: "it is missing" });
      continue;
    }
    const bytes = files.readFile(path);
    const slots = slotOffsets.map((at) => decodeSlot(bytes.subarray(at, at + slotBytes), path));
    found.push({ path, bytes, slots });
    findings.push(...verifyGaps(path, bytes));
  }
  const all = found.flatMap(({ slots }) => slots).filter((slot) => slot !== undefined);
  const newest = all.reduce((most, { generation }) => Math.max(most, generation), 0);
  for (const file of found) {
    for (const i of slotOffsets.keys()) findings.push(...verifySlot(file, i, newest, all, shard));
  }
  return findings;
}

/** The bytes between the slots must be zero, and the file must end after the second slot. */
function verifyGaps(path: string, bytes: Uint8Array): Finding[] {
  if (bytes.length !== fileBytes) {
    const reason = `it has ${bytes.length} bytes, expected ${fileBytes}`;
    return [{ kind: "damage", path, reason }];
  }
  const used = bytes.subarray(slotBytes, slotDistance).findIndex((byte) => byte !== 0);
  if (used < 0) return [];
  return [{
    kind: "damage",
    path,
    offset: slotBytes + used,
    reason: "nonzero byte between the slots",
  }];
}

/** Verifies slot `i` of one file. `newest` is the highest generation in either file. */
function verifySlot(
  { path, bytes, slots }: SlotFile,
  i: number,
  newest: number,
  all: readonly Slot[],
  shard: number,
): Finding[] {
  const offset = slotOffsets[i]!;
  const slot = slots[i];
  const expected = newest % 2 === i ? newest : newest - 1;
  const damage = (reason: string): Finding[] => [{ kind: "damage", path, offset, reason }];
  if (slot === undefined) {
    const isBlank = bytes.subarray(offset, offset + slotBytes).every((byte) => byte === 0);
    if (isBlank && expected <= 0) return [];
    return damage(`the slot of generation ${expected} is corrupt`);
  }
  if (slot.shard !== shard) return damage(`it belongs to shard ${slot.shard}`);
  if (slot.generation === expected) {
    const twin = all.find((other) => other.generation === expected)!;
    if (hasSameVote(slot, twin)) return [];
    const reason = `generation ${expected} differs from the copy in the other file`;
    // The process died between the two files, and one still has the slot that was written ahead.
    const previous = all.find(({ generation }) => generation === newest - 1);
    const isAhead = expected === newest && previous !== undefined &&
      (hasSameVote(previous, slot) || hasSameVote(previous, twin));
    return isAhead ? [{ kind: "remark", path, offset, reason }] : damage(reason);
  }
  // The process died between writing the two files. Nothing is acknowledged until both are written.
  if (expected === newest && slot.generation === expected - 2) {
    const reason = `its newest generation is ${slot.generation}, but the other file has ${newest}`;
    return [{ kind: "remark", path, offset, reason }];
  }
  return damage(`it has generation ${slot.generation}, expected ${expected}`);
}

function hasSameVote(a: Slot, b: Slot): boolean {
  return a.term === b.term && a.vote === b.vote;
}
