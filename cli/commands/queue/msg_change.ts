/**
 * `flowmq msg rm` and `flowmq msg promote`.
 *
 * @module
 */

import type { Client, Promotion, Removal } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { checkMessageId, messageIdArgument } from "../../flags/common_arguments.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

const removals: Readonly<Record<Removal, (id: string) => string>> = {
  removed: (id) => `removed ${id}`,
  gone: (id) => `${id} is gone already: it was acked, or came to another end`,
  unknown: (id) => `${id} is gone: by this command, whose answer was lost, or before it`,
};

const msgRm = clusterCommand({
  name: "msg rm",
  summary: "Remove messages that wait, such as one with a delay that is no longer wanted",
  synonyms: ["msg remove", "msg delete", "msg del", "msg cancel", "message rm"],
  description: [
    "A message that is removed is not delivered any more, and is counted as purged. One that a consumer " +
    "holds stays: the exit code is 5 then. One that is gone already is fine; the answer says so, and with " +
    "--json its removal is removed, gone, or unknown where an answer was lost on the way.",
    "Of several each has its own answer: one that stays holds up no other. The exit code is that of the " +
    "first one that stays.",
  ],
  positionals: [{ ...messageIdArgument, repeats: true }],
  examples: {
    "flowmq msg rm mails/0/17": "Call off a message.",
    "flowmq msg rm mails/0/17 mails/0/18": "Two of them.",
  },

  answer: answerEach("remove", "removal", removals, (client, id) => client.removeMessage(id)),
});

const promotions: Readonly<Record<Promotion, (id: string) => string>> = {
  promoted: (id) => `promoted ${id}`,
  ready: (id) => `${id} is not delayed: it is ready, and waits for a consumer`,
  leased: (id) => `${id} is not delayed: a consumer has leased it`,
  gone: (id) =>
    `${id} is no longer in the queue: it was acked, dead-lettered, removed or has expired`,
  unknown: (id) =>
    `${id} is not delayed any more: a response was lost, so this command may have promoted it`,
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
  positionals: [{ ...messageIdArgument, repeats: true }],
  examples: { "flowmq msg promote mails/0/17": "Run a delayed message now." },

  answer: answerEach("promote", "promotion", promotions, (client, id) => client.promoteMessage(id)),
});

/** Applies `change` to each id and prints its result. An error for one message does not stop the others. */
function answerEach<Result extends string>(
  verb: string,
  field: string,
  sentences: Readonly<Record<Result, (id: string) => string>>,
  change: (client: Client, id: string) => Promise<Result>,
): Parameters<typeof clusterCommand>[0]["answer"] {
  return async ({ flags: { json }, positionals }, ask, { stdout, stderr }) => {
    const ids = positionals.map(checkMessageId);
    let firstExitCode: ExitCode = ExitCode.ok;
    await ask(async (client) => {
      for (const id of ids) {
        try {
          const result = await change(client, id);
          stdout.line(json ? JSON.stringify({ id, [field]: result }) : sentences[result](id));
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
