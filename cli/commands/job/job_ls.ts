/**
 * `flowmq job ls`.
 *
 * @module
 */

import { coreOf, jobPage } from "../../../client/internal.ts";
import { JOB_LIST_STATES, type ListedJob } from "../../../format/job_status.ts";
import { describeAttemptError } from "../../../lib/text/attempt_errors.ts";
import { parseLossless } from "../../../lib/text/lossless_json.ts";
import { listedJobJson } from "../../../server/ports/http/common/job_json.ts";
import { queueArgument, warnLocalMidnight } from "../../flags/common_arguments.ts";
import { choiceFlag, integerFlag, pastTimeFlag, textFlag } from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { formatCount, formatMs, oneLine } from "../../terminal/format.ts";
import { TableWriter } from "../../terminal/table_writer.ts";

const countOnTerminal = 20;
const pageSizeMax = 1_000;

export const jobLs = clusterCommand({
  name: "job ls",
  summary: "List the jobs of a queue that are in one state",
  synonyms: ["job list", "jobs ls", "jobs list", "queue jobs"],
  description: [
    "The order, --from and --to refer to the time at which a job finished, or " +
    "else was published. With --json, each line is one job.",
    "If --count has ended the listing, the last line on stderr has the --cursor that continues it.",
  ],
  positionals: [queueArgument],
  flags: {
    state: choiceFlag(JOB_LIST_STATES, { help: "The state of the jobs.", default: "waiting" }),
    order: choiceFlag(["newest", "oldest"], { help: "Which jobs come first.", default: "newest" }),
    key: textFlag({ help: "Only jobs with this key." }),
    jobId: textFlag({ valueName: "ID", help: "Only jobs with this custom id." }),
    batch: textFlag({ valueName: "ID", help: "Only the jobs of this job batch." }),
    from: pastTimeFlag({ help: "Only jobs from this time on." }),
    to: pastTimeFlag({ help: "Only jobs before this time." }),
    count: integerFlag({
      help: "Stop after this many jobs.",
      minimum: 1,
      defaultText: `all, on a terminal ${countOnTerminal}`,
    }),
    cursor: textFlag({ help: "Continue an earlier listing that had the same flags." }),
  },
  examples: {
    "flowmq job ls mail --state retrying":
      "Show the jobs that wait for a retry, with their errors.",
    "flowmq job ls mail --state completed --key ada --from 1h":
      "Show the jobs of one key that were completed in the last hour.",
  },

  async answer({ flags, positionals: [queue], given }, withCluster, terminal) {
    const { state, order, key, jobId, batch: batchId, from, to, json } = flags;
    const { stdout, stderr, interrupted: signal } = terminal;
    const count = flags.count ?? (stdout.isTerminal ? countOnTerminal : Infinity);
    warnLocalMidnight(given.get("from"), terminal);
    warnLocalMidnight(given.get("to"), terminal);
    let table: TableWriter | undefined;
    const { cursor, notice } = await withCluster(async (client) => {
      for (let { cursor } = flags, left = count;;) {
        const options = { state, order, key, jobId, batchId, from, to, cursor, signal };
        const page = await jobPage(
          coreOf(client),
          queue!,
          { ...options, pageSize: Math.min(left, pageSizeMax) },
          parseLossless,
        );
        for (const job of page.jobs) {
          if (json) stdout.line(JSON.stringify(listedJobJson(job)));
          else {
            const cells = cellsOf(job);
            table ??= new TableWriter(Object.keys(cells), stdout, stdout.paint.bold);
            table.add(table.titles.map((title) => cells[title as string] ?? ""));
          }
        }
        left -= page.jobs.length;
        cursor = page.cursor;
        if (left === 0 || cursor === undefined) return page;
      }
    });
    table?.end();
    if (notice !== undefined) stderr.line(`${notice}.`);
    else if (!json && table === undefined) stderr.line(`No ${state} jobs found.`);
    if (cursor !== undefined) {
      stderr.line(`There may be more jobs. Continue with: --cursor ${cursor}`);
    }
    return ExitCode.ok;
  },
});

function cellsOf(job: ListedJob): Record<string, string | undefined> {
  const dateOf = (ms?: number) =>
    ms === undefined ? "" : new Date(ms).toISOString().slice(0, 19) + "Z";
  const short = (text = "", length = 60) => oneLine(text, length);
  const error = describeAttemptError(job.error) ?? job.error ?? job.reason;
  return {
    id: job.id,
    "custom id": job.jobId?.slice(job.jobId.lastIndexOf("/") + 1),
    key: short(job.key, 30),
    attempts: formatCount(job.attempts),
    [job.finishedAtMs ? "finished" : "published"]: dateOf(job.finishedAtMs ?? job.publishedAtMs),
    due: dateOf(job.dueAtMs),
    duration: job.durationMs === undefined ? "" : formatMs(job.durationMs),
    progress: short(JSON.stringify(job.progress), 30),
    "last error": short(error),
    result: short(job.resultPreview),
    body: short(job.bodyPreview, 40),
  };
}
