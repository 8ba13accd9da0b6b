/**
 * Test fixtures: a sample of each log command, and bugs in its handler.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Command } from "../../server/queue/mod.ts";
import { commandPartitionId, decodeCommand, writeU32 } from "../../lib/wire/mod.ts";
import { plantCommandBug, plantMiscount } from "./planted_bug.ts";

/** An exception halts the shard at once. A miscount halts it at the partition's next publish. */
export const BUGS = ["exception", "miscount"] as const;

export type Bug = typeof BUGS[number];

/** The last sample of each kind. */
const SAMPLES = new Map<string, Uint8Array>(
  Deno.readTextFileSync(
    new URL("../../lib/wire/commands/testdata/commands.txt", import.meta.url),
  ).trim().split("\n").map((line) => {
    const bytes = Uint8Array.fromHex(line.split(" ").at(-1)!);
    return [decodeCommand(bytes).kind, bytes];
  }),
);

/** Where a command has its partition id. */
const PARTITION_AT = 4;

/** A sample of a kind, addressed to a partition if the kind has one. */
export function sampleOf(kind: string, partitionId: number): Uint8Array {
  const sample = SAMPLES.get(kind)!.slice();
  if ("partitionId" in decodeCommand(sample)) {
    writeU32(sample, PARTITION_AT, partitionId);
    assertEquals(commandPartitionId(sample), partitionId);
  }
  return sample;
}

/**
 * Plants a bug that the sample triggers in shard 0.
 *
 * @param afterIndex The last entry of the test's setup, which must not fail in a replay.
 */
export function plantBug(
  bug: Bug,
  sample: Uint8Array,
  partitionId: number,
  afterIndex: number,
): Disposable {
  const decoded = decodeCommand(sample);
  const text = JSON.stringify(decoded);
  const matches = (command: Command, index: number) =>
    index > afterIndex && command.kind === decoded.kind && JSON.stringify(command) === text;
  if (bug === "miscount") return plantMiscount(partitionId, matches);
  return plantCommandBug((command, { shard, appliedIndex }) =>
    shard === 0 && matches(command, appliedIndex)
  );
}
