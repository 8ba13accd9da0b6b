/**
 * Verifies every byte of a log, continuing past corruption.
 *
 * @module
 */

import type { FileSystem } from "../../lib/runtime/file_system.ts";
import { LogContents } from "../log/log_contents.ts";
import { RecoveredLog } from "../log/log_recovery.ts";
import { type TornTail, walkLog } from "../log/log_walk.ts";
import type { IndexSet } from "../segments/index_set.ts";
import { resolveLogOptions } from "../segments/log_options.ts";
import { extentOf, type LogExtent } from "../shard/consistency.ts";
import { type Finding, findingOf } from "./findings.ts";

export interface VerifiedLog {
  readonly findings: readonly Finding[];
  /** The number of valid records. */
  readonly records: number;
  /** The log's extent, or `undefined` if corruption makes it unknown. */
  readonly extent: LogExtent | undefined;
  /** The indexes of the archived entries. */
  readonly archived: IndexSet;
}

/** Verifies the segments of a log. */
export function verifyLog(
  files: FileSystem,
  directory: string,
  shard: number,
  salt: number,
): VerifiedLog {
  const findings: Finding[] = [];
  const log = new RecoveredLog();
  let records = 0;
  let isIntact = true;
  for (const found of walkLog(files, directory, { shard, salt, skipsCorruption: true })) {
    if (found.kind === "damage") {
      findings.push(findingOf(found.error));
      isIntact = false;
      continue;
    }
    if (isIntact) log.add(found);
    if (found.kind === "records") records += found.chunk.offsets.length;
    if (found.kind === "torn") findings.push(tornTailFinding(found.tail));
    if (found.kind === "leftover") {
      const reason = "an unused leftover file, superseded by a sparse segment";
      findings.push({ kind: "remark", path: found.path, reason });
    }
  }
  const { archive, archived, segments, terms } = log;
  const contents = new LogContents(files, segments, terms, resolveLogOptions({ shard }));
  return {
    findings,
    records,
    extent: isIntact ? extentOf(contents, archive) : undefined,
    archived,
  };
}

function tornTailFinding({ path, offset, index, bytes, reason: cause }: TornTail): Finding {
  const reason = offset === 0
    ? `${cause}; the next start deletes the file`
    : `torn write: ${cause}; the next start truncates ${bytes} bytes`;
  return { kind: "remark", path, offset, index, reason };
}
