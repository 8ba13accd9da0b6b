/**
 * `flowmq request`: publishes requests and prints the replies.
 *
 * @module
 */

import type { ReceivedMessage } from "../../../client/consume/received_message.ts";
import { bodyOf } from "../../../http/common/json_forms.ts";
import { jsonLine } from "../../terminal/answer.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { headersOf, priorityFlag } from "../../flags/common_arguments.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { headersFlag, onlyGiven, switchFlag, textFlag } from "../../flags/flags.ts";
import { messageSource } from "../../messages/message_source.ts";
import { Stoppable } from "../../terminal/stoppable.ts";
import { aborted } from "../../terminal/waiting.ts";

const lineEnd = Uint8Array.of(10);

/** The maximum number of requests awaiting a reply. */
const WAITING_MAX = 1_000;

export const request = clusterCommand({
  name: "request",
  summary: "Publish a request, and print the answer of the worker that gets it",
  synonyms: ["ask", "rpc", "call"],
  description: [
    "Prints the answer and a line end. Without BODY each line of stdin is a request, and the answers come in the " +
    "order of the lines. The first request without an answer ends the command, and the exit code says why: 3 if " +
    "the time of --timeout was over, 1 if no worker could carry the request out.",
    "With --json each answer is an object with body and the number of its request; a body that is not UTF-8 is " +
    "there as bodyBase64 instead.",
  ],
  positionals: [
    { name: "QUEUE", help: "The queue of the workers; it is made if it does not exist." },
    {
      name: "BODY",
      help: "The request. Without it, or with a dash for it, requests come from stdin.",
      optional: true,
      dashIsStdin: true,
    },
  ],
  flags: {
    key: textFlag({ help: "Requests with the same key go to the same partition." }),
    header: headersFlag({ short: "H", help: "A header of every request." }),
    priority: priorityFlag,
    lines: switchFlag({ help: "Each line of stdin is a request: the default without BODY." }),
    whole: switchFlag({ help: "All of stdin is one request, byte by byte." }),
    raw: switchFlag({ help: "Print answers as they are, without line ends." }),
    noCreate: switchFlag({ help: "Do not make the queue if it does not exist." }),
  },
  examples: {
    "flowmq request prices 'table 7' --timeout 30s": "One request, which may take a while.",
    "flowmq request thumbnails --whole --raw < photo.png > small.png": "A file for a file.",
    "flowmq request prices < tables.txt": "An answer for each line.",
  },

  async answer({ flags, positionals: [name, body] }, ask, terminal) {
    const { stdout, interrupted } = terminal;
    const { lines, whole, header, key, priority, noCreate, raw, json } = flags;
    const source = messageSource(body, { lines, whole, fromJson: false }, terminal);
    const options = {
      ...onlyGiven({ key, priority }),
      ...(header.length === 0 ? {} : { headers: headersOf(header, terminal) }),
      create: !noCreate,
      signal: interrupted,
    };
    const print = async (answer: ReceivedMessage, request: number): Promise<void> => {
      if (json) return await stdout.write(jsonLine({ request, ...bodyOf(answer.body) }));
      await stdout.write(answer.body);
      if (!raw) await stdout.write(lineEnd);
    };
    await ask(async (client) => {
      const parts = new Stoppable(source.parts);
      void aborted(interrupted).then(() => parts.stop());
      let printed = Promise.resolve();
      let count = 0;
      const waiting: Promise<void>[] = [];
      for await (const part of parts) {
        const message = source.read(part);
        if (message === undefined) continue;
        const number = ++count;
        const answer = client.queue(name!).request(message.body, options);
        printed = Promise.all([answer, printed]).then(([answer]) => print(answer, number));
        printed.catch(() => parts.stop());
        if (waiting.push(printed) > WAITING_MAX) await waiting.shift();
      }
      await printed;
    });
    return interrupted.aborted ? ExitCode.interrupted : ExitCode.ok;
  },
});
