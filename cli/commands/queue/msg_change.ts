/**
 * `flowmq msg rm` and `flowmq msg promote`.
 *
 * @module
 */

import { shellWord } from "../../../lib/text/shell.ts";
import type { Client, Promotion, Removal } from "../../../mod.ts";
import { type Answer, clusterCommand } from "../../messages/cluster_command.ts";
import { jobIdArgument } from "../../flags/common_arguments.ts";
import { checkJobId } from "../../flags/id_arguments.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

const removalMessages: Readonly<Record<Removal, (id: string) => string>> = {
  removed: (id) => `removed ${id}`,
  gone: (id) =>
    `${id} is no longer in the queue: it was acked, dead-lettered, expired, dropped or removed`,
  unknown: (id) =>
    `${id} is no longer in the queue: a response was lost, so this command may have removed it`,
};

const msgRm = clusterCommand({
  name: "msg rm",
  summary: "Remove ready or delayed messages by id",
  synonyms: ["msg remove", "msg delete", "msg del", "msg cancel", "message rm"],
  description: [
    "A removed message is never delivered, and counts as purged. A leased message cannot be " +
    "removed: the exit code is 5 (use flowmq job cancel). A message that is no longer in the queue is reported, but " +
    "is not an error. With --json, removal is removed, gone, or unknown if a response was " +
    "lost.",
    "Several ids are processed independently, and the exit code is that of the first error.",
  ],
  positionals: [{ ...jobIdArgument, repeats: true }],
  examples: {
    "flowmq msg rm mails/0/17": "Cancel a delayed message.",
    "flowmq msg rm mails/0/17 mails/0/{20..29}": "Remove several messages.",
  },

  answer: forEachMessageId(
    "remove",
    "removal",
    removalMessages,
    (client, id) => client.removeMessage(id),
  ),
});

const promotionMessages: Readonly<Record<Promotion, (id: string) => string>> = {
  promoted: (id) => `promoted ${id}`,
  ready: (id) =>
    `${id} is not delayed: it is ready. To see what it waits for, run: flowmq explain ${
      shellWord(id)
    }`,
  leased: (id) => `${id} is not delayed: a consumer has leased it`,
  gone: (id) =>
    `${id} is no longer in the queue: it was acked, dead-lettered, expired, dropped or removed`,
  unknown: (id) =>
    `${id} is no longer delayed: a response was lost, so this command may have promoted it`,
};

const msgPromote = clusterCommand({
  name: "msg promote",
  summary: "Run delayed messages now, or skip their retry backoff",
  synonyms: ["msg run", "msg run-now", "message promote"],
  description: [
    "The message becomes ready as if its delay had ended. Rate limits, key order and a pause still apply. " +
    "A message that is not delayed is reported and left unchanged. With --json, promotion is promoted, " +
    "ready, leased, gone, or unknown if a response was lost.",
    "With order by key, a message cannot overtake an earlier delayed message of its key and partition: the exit code is 5, " +
    "and the error names that message. Several ids are processed in order, and the exit code is that of " +
    "the first error.",
  ],
  positionals: [{ ...jobIdArgument, repeats: true }],
  examples: { "flowmq msg promote mails/0/17": "Run a delayed message now." },

  answer: forEachMessageId(
    "promote",
    "promotion",
    promotionMessages,
    (client, id) => client.promoteMessage(id),
  ),
});

/** A more specific sentence for a result, and further fields for `--json`. */
export interface ResultDetails {
  readonly sentence: string;
  readonly fields: object;
}

/** The most ids in one range. */
const RANGE_MAX = 1_000_000;

/** Expands `QUEUE/0/{4..9}`, which the status prints, for shells that do not. */
function expandRange(id: string): string[] {
  const [, prefix, first, last] = /^(.*\/)\{(\d+)\.\.(\d+)\}$/s.exec(id) ?? [];
  const length = Number(last) - Number(first) + 1;
  if (!(length > 0 && length <= RANGE_MAX)) return [id];
  return Array.from({ length }, (_, at) => `${prefix}${Number(first) + at}`);
}

/**
 * Applies `change` to each id and prints its result. An error for one message does not stop the
 * others.
 */
export function forEachMessageId<Result extends string>(
  verb: string,
  field: string,
  sentences: Readonly<Record<Result, (id: string) => string>>,
  change: (client: Client, id: string) => Promise<Result>,
  detailsOf?: (client: Client, id: string, result: Result) => Promise<ResultDetails | undefined>,
): Answer {
  return async ({ flags: { json }, positionals }, withCluster, { stdout, stderr }) => {
    const ids = positionals.flatMap(expandRange).map(checkJobId);
    let firstExitCode: ExitCode = ExitCode.ok;
    await withCluster(async (client) => {
      for (const id of ids) {
        try {
          const result = await change(client, id);
          const { sentence = sentences[result](id), fields } =
            await detailsOf?.(client, id, result) ?? {};
          stdout.line(json ? JSON.stringify({ id, [field]: result, ...fields }) : sentence);
        } catch (error) {
          const { line, exitCode } = describeError(error);
          // If the cluster is unreachable, the remaining ids would fail too.
          if (ids.length === 1 || exitCode === ExitCode.unreachable) throw error;
          stderr.line(`could not ${verb} ${id}: ${line}`);
          if (firstExitCode === ExitCode.ok) firstExitCode = exitCode;
        }
      }
    });
    return firstExitCode;
  };
}

export const messageChangeCommands = [msgRm, msgPromote];
