/**
 * Selects the parts of a backup to restore.
 *
 * @module
 */

import { BackupReader } from "../../server/broker/backup/backup_reader.ts";
import { Restorer } from "../../server/broker/restore/restoration.ts";
import type { RestoreChoice } from "../../server/broker/restore/restore_plan.ts";

/**
 * Reads a backup up to the start of its messages.
 *
 * @param name The name of the backup in error messages.
 * @throws {BackupFileError} If the input is not a backup, is damaged or truncated, or has a newer
 *   format.
 * @throws {RestoreChoiceError} If the backup does not contain the selection.
 */
export async function openRestorer(
  source: AsyncIterable<Uint8Array>,
  name: string,
  choice: RestoreChoice,
): Promise<Restorer> {
  return new Restorer(await BackupReader.open(source, name), choice);
}
