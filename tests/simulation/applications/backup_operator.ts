/**
 * An application that takes backups during and after the faults, and has each one restored.
 *
 * @module
 */

import type { RestoreChoice } from "../../../server/broker/restore/restore_plan.ts";
import { ClusterCapture } from "../../../cli/backup/cluster_capture.ts";
import { writeBackup } from "../../../cli/backup/write_backup.ts";
import { CommandError } from "../../../cli/terminal/failures.ts";
import { coreOf } from "../../../client/client.ts";
import { type Client, FlowMQError } from "../../../client/mod.ts";
import { concatBytes } from "../../../lib/wire/mod.ts";
import type { Random } from "../world/random.ts";
import type { Application } from "./workload.ts";

/** The mean time between backups, in virtual milliseconds. */
const PAUSE_MS = 1_000;
const TIMEOUT_MS = 3_000;

export async function takeBackups(application: Application, client: Client): Promise<void> {
  const { random, workload, waits } = application;
  const { backups } = workload.cluster.queueChecker;
  const wait = { what: "a backup" };
  while (!workload.diligent) {
    await application.sleep(random.wait(PAUSE_MS));
    const queues = random.chance(0.2) ? [random.pick(workload.settings.queues).name] : [];
    waits.add(wait);
    const bytes = await backUp(application, client, queues);
    waits.delete(wait);
    if (bytes === undefined) continue;
    await backups.check(bytes, () => ({}));
    await backups.check(bytes, (names) => drawChoice(random, names));
  }
}

/** Returns `undefined` if the backup fails. */
async function backUp(
  { world: { counters } }: Application,
  client: Client,
  queues: readonly string[],
): Promise<Uint8Array | undefined> {
  const options = { queues, timeoutMs: TIMEOUT_MS, signal: new AbortController().signal };
  const pieces: Uint8Array[] = [];
  try {
    const capture = await ClusterCapture.take(coreOf(client), options);
    await writeBackup(capture, queues, (bytes) => Promise.resolve(void pieces.push(bytes)));
  } catch (error) {
    if (!(error instanceof FlowMQError || error instanceof CommandError)) throw error;
    counters.add("backup: failed");
    return undefined;
  }
  counters.add("backup: taken");
  return concatBytes(pieces);
}

/** Some of the queues, or one under another name. */
function drawChoice(random: Random, names: readonly string[]): RestoreChoice {
  const renamable = names.filter((name) => !/\.dead$|^topic:/.test(name));
  const isPaused = random.chance(0.3);
  if (renamable.length > 0 && random.chance(0.4)) {
    return { queues: [random.pick(renamable)], as: "copy", isPaused };
  }
  return { queues: names.filter(() => random.chance(0.5)), isPaused };
}
