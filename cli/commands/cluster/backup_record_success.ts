/**
 * `flowmq backup record-success`.
 *
 * @module
 */

import { coreOf } from "../../../client/internal.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";

export const backupRecordSuccess = clusterCommand({
  name: "backup record-success",
  summary: "Record that a full backup has been stored",
  description: [
    "Sets the metric flowmq_last_backup_timestamp_seconds to the current time. A script that " +
    "uploads the output of flowmq backup --no-record runs this last, so that a failed upload " +
    "does not count as a backup. Requires the same permission as flowmq backup.",
  ],
  examples: {
    "flowmq backup record-success": "Record a backup after its upload.",
  },

  async run(_, client) {
    const request = { kind: "recordBackup", isPartial: false } as const;
    await coreOf(client).shards.request("record the backup", request);
    return { json: { recorded: true }, text: "recorded the time of the backup" };
  },
});
