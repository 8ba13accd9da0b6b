/**
 * The audit log of commands that change the data directory of a stopped node. No node log exists at
 * that time, so the line is appended to a file in the directory.
 *
 * @module
 */

import { userInfo } from "node:os";
import { type AuditOutcome, logAudit } from "../../../server/broker/common/audit_entry.ts";
import type { LogFields } from "../../../server/broker/common/logger.ts";
import { StderrLogger } from "../../node/stderr_logger.ts";
import { safeLine } from "../../terminal/safe_text.ts";

/**
 * Runs `change` and logs its outcome. The audit log is opened first, so nothing changes if it is
 * not writable.
 */
export async function audited(
  action: string,
  { node, directory }: { readonly node: number; readonly directory: string },
  details: LogFields,
  change: () => Promise<unknown>,
): Promise<void> {
  using file = Deno.openSync(`${directory}/audit.log`, { append: true, create: true, mode: 0o600 });
  const log = new StderrLogger({
    format: "json",
    level: "info",
    fields: { node },
    now: () => Date.now(),
    write: (line) => void file.writeSync(new TextEncoder().encode(`${safeLine(line)}\n`)),
  });
  // An error can leave the change half done, so the outcome is unknown unless shown otherwise.
  let outcome: AuditOutcome = "unknown";
  try {
    await change();
    outcome = "success";
  } catch (error) {
    if ((error as Error).name === "DataDirectoryLockedError") outcome = "failed";
    throw error;
  } finally {
    const entry = { user: accountName(), client: "local", action, target: `node:${node}`, outcome };
    logAudit(log, entry, { ...details, sudoUser: Deno.env.get("SUDO_USER") });
    file.syncDataSync();
  }
}

function accountName(): string {
  try {
    return userInfo().username;
  } catch {
    // Containers often run with a UID that has no passwd entry.
    return `uid ${Deno.uid()}`;
  }
}
