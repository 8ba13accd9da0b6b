/**
 * The control experiment of the trials: a power cut of a node whose syncs are disabled. It must
 * lose a confirmed message, or the other trials prove nothing.
 *
 * @module
 */

import { assert, assertGreater } from "@std/assert";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { LoopDisk } from "./disks.ts";
import { runTrial } from "./trial.ts";

const LOSS = /was confirmed .* and never came|are both at offset/;

/** The kernel may write the data back by itself just before a cut. */
const CUTS_MAX = 3;

/** @returns The description of the loss. @throws {AssertionError} if nothing is lost. */
export async function loseUnsyncedMessage(program: SelfCommand): Promise<string> {
  const faults = [{ kind: "power", at: 300 }] as const;
  for (let cut = 1;; cut++) {
    await using disk = await LoopDisk.make();
    const trial = { program, disk, faults, noSyncs: true, stuckMs: 2_000 };
    const { violations, confirmedBefore } = await runTrial(trial);
    assertGreater(confirmedBefore, 0, "Nothing was confirmed before the cut: choose a later call");
    const loss = violations.find((text) => LOSS.test(text));
    if (loss !== undefined) return loss;
    assert(
      violations.length === 0 && cut < CUTS_MAX,
      `Cut ${cut} lost nothing. ${violations.join("\n")}`,
    );
  }
}
