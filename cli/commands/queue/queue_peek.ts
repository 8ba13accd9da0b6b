/**
 * `flowmq queue peek`.
 *
 * @module
 */

import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import type { PeekedMessage } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument, warnLocalMidnight } from "../../flags/common_arguments.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { choiceFlag, integerFlag, pastTimeFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { formatCount, formatMs } from "../../terminal/format.ts";
import { bodyPreview, formatState } from "../../messages/message_report.ts";
import { messageJson } from "../../../server/ports/http/common/json_forms.ts";

const newline = Uint8Array.of(10);
const countOnTerminal = 10;
const pageSizeMax = 1_000;
const encoder = new TextEncoder();

function longLine(message: PeekedMessage, nowMs: number): string {
  const { id, deliveryCount, publishedAtMs, key, topic, routingKey } = message;
  const facts = [
    id,
    formatState(message, nowMs),
    `${formatMs(Math.max(0, nowMs - publishedAtMs))} old`,
    ...(deliveryCount === 0 ? [] : [`delivered ${formatCount(deliveryCount)} ×`]),
    ...Object.entries({ key, topic, "routing key": routingKey }).flatMap(([name, value]) =>
      value === undefined ? [] : [`${name} ${bodyPreview(encoder.encode(value), 40)}`]
    ),
  ];
  return `${facts.join(", ")}: ${bodyPreview(message.body, 80)}`;
}

export const queuePeek = clusterCommand({
  name: "queue peek",
  summary: "Print messages without consuming them",
  synonyms: ["peek", "queue look", "queue browse", "browse", "msg ls", "msg peek"],
  description: [
    "Prints each body and a newline, like flowmq sub, oldest first across all partitions. " +
    "The messages are not leased, and their delivery count does not change.",
    "With --long, each line shows the id, state, age and the start of the body. With --json, " +
    "each line is an object with the fields of flowmq sub --json, plus id, state, term, " +
    "index and, where they apply, lease, dueAt or block.",
  ],
  positionals: [queueArgument],
  flags: {
    count: integerFlag({
      help: "Stop after this many messages.",
      minimum: 1,
      defaultText: `all, on a terminal ${countOnTerminal}`,
    }),
    state: choiceFlag(["any", "ready", "leased", "delayed"], {
      help: "Only messages in this state.",
      default: "any",
    }),
    key: textFlag({ help: "Only messages with this key." }),
    partition: integerFlag({ help: "Only messages of this partition.", minimum: 0 }),
    offset: integerFlag({
      help: "Start at this offset in each partition.",
      minimum: 0,
    }),
    from: pastTimeFlag({ help: "Only messages published at this time or later." }),
    to: pastTimeFlag({ help: "Only messages published before this time." }),
    long: switchFlag({ short: "l", help: "Print a summary line for each message." }),
  },
  examples: {
    "flowmq queue peek mail": "Print the bodies, oldest first.",
    "flowmq queue peek mail -l --state leased": "Show leased messages and their consumers.",
    "flowmq queue peek mail --key table-7 --from 1h --count 100 --json":
      "Show the last hour's messages for one key.",
  },

  async answer({ flags, positionals: [name], given }, withCluster, terminal) {
    const { state, key, partition, offset, from, to } = flags;
    const nowMs = Date.now();
    const { stdout, stderr, interrupted } = terminal;
    const count = flags.count ?? (stdout.isTerminal ? countOnTerminal : Infinity);
    warnLocalMidnight(given.get("from"), terminal);
    warnLocalMidnight(given.get("to"), terminal);
    const show = async (message: PeekedMessage): Promise<void> => {
      if (flags.json) return stdout.line(JSON.stringify(messageJson(message)));
      if (flags.long) return stdout.line(longLine(message, nowMs));
      await stdout.write(message.body);
      await stdout.write(newline);
    };
    await withCluster(async (client) => {
      const messages = client.queue(name!).peek({
        pageSize: Math.min(flags.count ?? count + 1, pageSizeMax),
        ...(state === "any" ? {} : { state }),
        ...omitUndefined({ key, partition, offset, from, to }),
        signal: interrupted,
      });
      let shown = 0;
      for await (const message of messages) {
        if (shown === count) {
          return stderr.line("There are more messages. Raise --count to see them");
        }
        await show(message);
        if (++shown === flags.count) break;
      }
    });
    return ExitCode.ok;
  },
});
