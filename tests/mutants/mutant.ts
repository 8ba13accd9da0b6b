/**
 * A mutant is a deliberate bug in a copy of the sources, which a simulator or a test must kill.
 *
 * It consists of edits, each replacing a string that occurs exactly once in a file, so the product
 * needs no switches for mutants. If that string changes in the sources, the mutant is stale and a
 * test fails until it is updated.
 *
 * @module
 */

import type { Feature } from "./features.ts";

/** One change of a file. */
export interface Edit {
  /** The path, relative to the repository root. */
  readonly file: string;
  /** The original text, which must occur exactly once. */
  readonly find: string;
  readonly replace: string;
}

/**
 * - `cluster`: whole clusters (`tests/simulation/simulation.ts`);
 * - `core`: bare Raft cores (`tests/simulation/raft_core/raft_core.ts`);
 * - `amqp`: AMQP clients on three nodes (`tests/simulation/scenarios/amqp/scenario.ts`).
 */
export type SimulatorName = "cluster" | "core" | "amqp";

/** The tests of a file. */
export interface NamedTest {
  /** The path, relative to the repository root. */
  readonly file: string;
  /** Selects the tests whose names contain this. @default {all tests of the file} */
  readonly name?: string;
}

/** The simulator or test that must kill a mutant. */
export type Detector = SimulatorName | NamedTest;

/** The queue machine against its naive model. */
export const MODEL_TEST: NamedTest = { file: "server/queue/machine/model_test.ts" };

/** Random histories of a shard's store, with crashes. */
export const STORE_CRASH_TEST: NamedTest = { file: "storage/shard/shard_store_crash_test.ts" };

/** Random histories of several logs that share syncs. */
export const JOURNAL_TEST: NamedTest = { file: "storage/log/journal_test.ts" };

/** A deliberate bug. */
export interface Mutant {
  /** The bug, in kebab case. */
  readonly name: string;
  /** The guarantee that it violates, as a sentence. */
  readonly breaks: string;
  readonly edits: readonly Edit[];
  /** `cluster`, or `amqp` for the AMQP port, unless `why` gives a reason. */
  readonly foundBy: Detector;
  /** For `cluster`: seeds without all of these features are skipped. */
  readonly needs?: readonly Feature[];
  /** Why that simulator is not used. */
  readonly why?: string;
}

/** The text of an edit does not occur exactly once. */
export class StaleMutantError extends Error {
  override readonly name = "StaleMutantError";
  /** The mutant's name. */
  readonly mutant: string;
  readonly file: string;
  /** The number of occurrences. */
  readonly count: number;

  /**
   * @param edit The edit that does not apply.
   */
  constructor(mutant: string, edit: Edit, count: number) {
    super(
      `Mutant ${mutant} is stale: its search text occurs in ${edit.file} ${count} times, not ` +
        `once:\n` +
        edit.find.split("\n").map((line) => `    ${line}`).join("\n"),
    );
    this.mutant = mutant;
    this.file = edit.file;
    this.count = count;
  }
}

/**
 * Applies a mutant's edits.
 *
 * @throws {StaleMutantError} when an edit does not apply exactly once.
 */
export function mutate(mutant: Mutant, read: (file: string) => string): Map<string, string> {
  const changed = new Map<string, string>();
  for (const edit of mutant.edits) {
    const text = changed.get(edit.file) ?? read(edit.file);
    const parts = text.split(edit.find);
    if (parts.length !== 2) throw new StaleMutantError(mutant.name, edit, parts.length - 1);
    changed.set(edit.file, parts.join(edit.replace));
  }
  return changed;
}
