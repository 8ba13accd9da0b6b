/**
 * `flowmq job cancel`.
 *
 * @module
 */

import { ignoreCodes } from "../../../client/internal.ts";
import { type Cancellation, type Client, ErrorCode } from "../../../mod.ts";
import { jobIdArgument } from "../../flags/common_arguments.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { batchOfJob } from "../queue/batch.ts";
import { forEachMessageId, type ResultDetails } from "../queue/msg_change.ts";

const cancellationMessages: Readonly<Record<Cancellation, (id: string) => string>> = {
  canceledWaiting: (id) => `canceled ${id}, which was waiting`,
  canceledRunning: (id) => `canceled ${id}, which was running`,
  alreadyCanceled: (id) => `${id} was already canceled`,
  finished: (id) => `${id} was not canceled: it has already finished`,
  unknown: (id) => `${id} has ended: a response was lost, so this command may have canceled it`,
};

/** Names the debounced job that replaced a finished one, because that job may still run. */
async function replacementOf(
  client: Client,
  id: string,
  cancellation: Cancellation,
): Promise<ResultDetails | undefined> {
  if (cancellation !== "finished") return undefined;
  const { noJobRecords, jobRecordExpired, permissionDenied } = ErrorCode;
  const { replacedBy } = await client.job(id)
    .catch(ignoreCodes(noJobRecords, jobRecordExpired, permissionDenied)) ?? {};
  if (replacedBy === undefined) return undefined;
  const sentence =
    `${id} was not canceled: it was replaced by ${replacedBy}, so cancel that job instead`;
  return { sentence, fields: { replacedBy } };
}

/** Reports that the members of a batch outlive its completion job. */
async function removedBatchOf(client: Client, id: string): Promise<ResultDetails | undefined> {
  if ((await batchOfJob(client, id))?.state !== "removed") return undefined;
  const sentence = `canceled ${id}, the completion job of a batch. Its members keep running: ` +
    "to cancel them too, use flowmq batch cancel instead of this command";
  return { sentence, fields: { batchState: "removed" } };
}

export const jobCancel = clusterCommand({
  name: "job cancel",
  summary: "Cancel waiting or running jobs by id",
  synonyms: ["job abort", "job kill", "job stop"],
  description: [
    "A canceled job is never retried or dead-lettered, and counts as purged. If it is running, " +
    "the signal of its handler aborts. A job that has already finished is reported, but is not " +
    "an error. With --json, cancellation is canceledWaiting, canceledRunning, alreadyCanceled, " +
    "finished, or unknown if a response was lost.",
    "If the queue keeps job records, the output names the replacement of a debounced job (replacedBy).",
    "Canceling the completion job of a running batch leaves its members running: see flowmq batch cancel.",
    "Several ids are processed independently, and the exit code is that of the first error.",
  ],
  positionals: [{ ...jobIdArgument, repeats: true }],
  examples: { "flowmq job cancel videos/0/17": "Cancel a job, even if it is running." },

  answer: forEachMessageId(
    "cancel",
    "cancellation",
    cancellationMessages,
    (client, id) => client.cancelJob(id),
    (client, id, cancellation) =>
      cancellation === "canceledWaiting"
        ? removedBatchOf(client, id)
        : replacementOf(client, id, cancellation),
  ),
});
