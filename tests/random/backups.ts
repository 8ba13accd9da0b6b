/**
 * Takes backups and restores them, with the code of `flowmq backup` and `flowmq restore`.
 *
 * @module
 */

import { BackupReader } from "../../server/broker/backup/backup_reader.ts";
import { Restorer } from "../../server/broker/restore/restoration.ts";
import { ClusterCapture } from "../../cli/backup/cluster_capture.ts";
import { runRestore } from "../../cli/backup/run_restore.ts";
import { writeBackup } from "../../cli/backup/write_backup.ts";
import { type Client, coreOf } from "../../client/client.ts";
import { concatBytes } from "../../lib/wire/mod.ts";
import { type Outcome, REQUEST_TIMEOUT_MS } from "./calls.ts";
import { QUEUES, TOPICS } from "./choices.ts";
import type { Backup, Operation, Run } from "./run.ts";

const WAIT = { timeoutMs: 2 * REQUEST_TIMEOUT_MS, signal: new AbortController().signal };

export async function backUp(run: Run, client: Client): Promise<void> {
  const startMs = run.world.nowMs;
  const outcome = await run.calls.make("backup", [], async () => {
    const pieces: Uint8Array[] = [];
    const capture = await ClusterCapture.take(coreOf(client), { queues: [], ...WAIT });
    await writeBackup(capture, [], (bytes) => Promise.resolve(void pieces.push(bytes)));
    return concatBytes(pieces);
  });
  if (outcome.ok) run.backups.push({ bytes: outcome.value, debts: run.ledger.debts(startMs) });
}

/** Restores all queues and topics, and replaces those that exist. */
export function restore(run: Run, client: Client, { bytes }: Backup): Promise<Outcome<void>> {
  return run.calls.make("restore", [], async () => {
    const restorer = new Restorer(await BackupReader.open([bytes], "random.backup"), {});
    const id = `r${run.random.below(1e9)}`;
    await runRestore(client, restorer, {
      id,
      replace: true,
      onProgress() {},
      ...WAIT,
    });
  });
}

/** Rolls the cluster back while it is in use. For the ledger, that deletes every queue. */
async function rollBack(run: Run, client: Client): Promise<void> {
  if (run.backups.length === 0) return;
  const names = [
    "failed",
    ...QUEUES.flatMap((name) => [name, `${name}.dead`]),
    ...TOPICS.map((name) => `topic:${name}`),
  ];
  await run.ledger.during("delete", names, restore(run, client, run.random.pick(run.backups)));
}

export const BACKUPS: readonly Operation[] = [
  { weight: 3, share: 1, perform: backUp },
  { weight: 1.5, share: 0.15, perform: rollBack },
];
