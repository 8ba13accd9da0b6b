/**
 * `flowmq request`: publishes requests and prints the replies.
 *
 * @module
 */

import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import type { ReceivedMessage } from "../../../mod.ts";
import { bodyOf } from "../../../server/ports/http/common/json_forms.ts";
import { jsonLine } from "../../terminal/command_output.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { collectHeaders, priorityFlag } from "../../flags/common_arguments.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import { headersFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { messageSource } from "../../messages/message_source.ts";
import { inheritedTrace, withTrace } from "../../messages/trace_variables.ts";
import { Stoppable } from "../../terminal/stoppable.ts";
import { aborted } from "../../terminal/waiting.ts";

const newline = Uint8Array.of(10);

/** The maximum number of requests awaiting a reply. */
const IN_FLIGHT_MAX = 1_000;

export const request = clusterCommand({
  name: "request",
  summary: "Send a request and print the worker's reply",
  synonyms: ["ask", "rpc", "call"],
  description: [
    "Prints the reply and a newline. Without BODY, each line of stdin is a request, and " +
    "replies are printed in request order. The command stops at the first request that gets " +
    "no reply. The exit code is then 3 if --timeout expired, or 1 if no worker could process " +
    "the request.",
    "With --json, each reply is an object with body and request, the number of its request. " +
    "A body that is not UTF-8 is in bodyBase64 instead.",
  ],
  positionals: [
    { name: "QUEUE", help: "The workers' queue. It is created if it does not exist." },
    {
      name: "BODY",
      help: "The request body. If omitted or -, requests are read from stdin.",
      optional: true,
      dashIsStream: true,
    },
  ],
  flags: {
    key: textFlag({ help: "Requests with the same key go to the same partition." }),
    header: headersFlag({ short: "H", help: "A header to set on every request." }),
    priority: priorityFlag,
    lines: switchFlag({ help: "Send each line of stdin as a request. The default without BODY." }),
    whole: switchFlag({ help: "Send all of stdin as one request, unmodified." }),
    raw: switchFlag({ help: "Print replies unmodified, without newlines." }),
    noCreate: switchFlag({ help: "Fail if the queue does not exist instead of creating it." }),
  },
  examples: {
    "flowmq request prices 'table 7' --timeout 30s": "Wait up to 30 seconds for a reply.",
    "flowmq request thumbnails --whole --raw < photo.png > small.png":
      "Send a file and save the reply.",
    "flowmq request prices < tables.txt": "Send one request per line.",
  },

  async answer({ flags, positionals: [name, body] }, withCluster, terminal) {
    const { stdout, interrupted } = terminal;
    const { lines, whole, header, key, priority, noCreate, raw, json } = flags;
    const source = messageSource(body, { lines, whole, fromJson: false }, terminal);
    const options = withTrace({
      ...omitUndefined({ key, priority }),
      ...(header.length === 0 ? {} : { headers: collectHeaders(header) }),
      create: !noCreate,
      signal: interrupted,
    }, inheritedTrace(terminal));
    const print = async (answer: ReceivedMessage, request: number): Promise<void> => {
      if (json) return await stdout.write(jsonLine({ request, ...bodyOf(answer.body) }));
      await stdout.write(answer.body);
      if (!raw) await stdout.write(newline);
    };
    await withCluster(async (client) => {
      const messages = new Stoppable(source.messages);
      void aborted(interrupted).then(() => messages.stop());
      let printed = Promise.resolve();
      let count = 0;
      const waiting: Promise<void>[] = [];
      for await (const message of messages) {
        const number = ++count;
        const answer = client.queue(name!).request(message.body, options);
        printed = Promise.all([answer, printed]).then(([answer]) => print(answer, number));
        printed.catch(() => messages.stop());
        if (waiting.push(printed) > IN_FLIGHT_MAX) await waiting.shift();
      }
      await printed.catch((error) => {
        if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
        throw new CommandError(
          "the reader closed the pipe, so some requests may not have been sent",
        );
      });
    });
    return interrupted.aborted ? ExitCode.interrupted : ExitCode.ok;
  },
});
