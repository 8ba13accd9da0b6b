/**
 * `flowmq topic subscribe`, `unsubscribe` and `route`.
 *
 * @module
 */

import { routeJson } from "../../../server/ports/http/common/json_forms.ts";
import type { SubscriptionFilter } from "../../../mod.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import {
  describeFilter,
  looksLikePattern,
  parseHeaderFilter,
} from "../../../lib/text/subscriptions.ts";
import { checkMutuallyExclusive, collectHeaders } from "../../flags/common_arguments.ts";
import {
  choiceFlag,
  type FlagValues,
  headersFlag,
  type ListFlag,
  textFlag,
} from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { UsageError } from "../../terminal/failures.ts";
import { formatMany } from "../../terminal/format.ts";
import { withoutTopicPrefix } from "../../../format/topic.ts";
import { topicArgument } from "./topic_arguments.ts";

const headerFilterFlag: ListFlag<readonly [string, string | null]> = {
  ...headersFlag({
    short: "H",
    valueName: "NAME[:VALUE]",
    help: "Only messages with this header. Without a value, any value matches.",
  }),
  parse: parseHeaderFilter,
};

const filterFlags = {
  routingKey: textFlag({ valueName: "KEY", help: "Only messages with exactly this routing key." }),
  pattern: textFlag({
    valueName: "PATTERN",
    help: "Only routing keys that match these words, separated by dots. * matches one word, and " +
      "# matches zero or more.",
  }),
  header: headerFilterFlag,
  match: choiceFlag(["all", "any"], {
    help: "Whether all of the headers must match, or at least one.",
    defaultText: "all",
  }),
  name: textFlag({ help: "Distinguishes subscriptions that are otherwise equal." }),
};

const positionals = [topicArgument, { name: "TARGET", help: "A queue, or topic:NAME." }];

function filterOf(
  { routingKey, pattern, header, match, name }: FlagValues<typeof filterFlags>,
): SubscriptionFilter {
  checkMutuallyExclusive({ "--routing-key": routingKey, "--pattern": pattern });
  if (match !== undefined && header.length === 0) throw new UsageError("--match needs --header");
  const repeated = header.find(([name], i) => header.findIndex(([other]) => other === name) < i);
  if (repeated !== undefined) {
    throw new UsageError(
      `--header names ${JSON.stringify(repeated[0])} twice: subscribe once for each value`,
    );
  }
  const headers = header.length === 0 ? undefined : Object.fromEntries(header);
  return omitUndefined({ routingKey, pattern, headers, match, name });
}

/** Finds wildcards that are matched literally, and so would match nothing without an error. */
function wildcardProblem(
  { routingKey = "", pattern = "" }: SubscriptionFilter,
): string | undefined {
  const literal = pattern.split(".").find((word) =>
    word === ">" || word.length > 1 && /[*#]/.test(word)
  );
  if (literal !== undefined) {
    return `--pattern matches ${JSON.stringify(literal)} literally: a wildcard is a whole word ` +
      "between dots, * for one word or # for any number, as in order.#";
  }
  if (!looksLikePattern(routingKey)) return undefined;
  return "--routing-key matches * and # literally: for wildcards, use --pattern";
}

const topicSubscribe = clusterCommand({
  name: "topic subscribe",
  summary: "Subscribe a queue or another topic to a topic",
  synonyms: ["topic sub", "topic bind", "queue bind", "queue subscribe", "bind"],
  description: [
    "The target gets a copy of each later message that passes all the given filters. A queue " +
    "with several matching subscriptions gets one copy. Repeating the command changes nothing.",
  ],
  positionals,
  flags: filterFlags,
  examples: {
    "flowmq topic subscribe orders audit": "Copy all messages to queue audit.",
    "flowmq topic subscribe orders invoices --pattern 'order.paid.*'":
      "Copy the messages whose routing key matches.",
    "flowmq topic subscribe orders mails -H region:eu -H urgent --match any":
      "Copy the messages that have at least one of these headers.",
  },

  async answer({ flags, positionals: [name, target] }, withCluster) {
    const [topic, filter] = [withoutTopicPrefix(name!), filterOf(flags)];
    const problem = wildcardProblem(filter);
    if (problem !== undefined) throw new UsageError(problem);
    const created = await withCluster((client) => client.topic(topic).subscribe(target!, filter));
    const done = created ? `subscribed ${target}` : `${target} is already subscribed`;
    return {
      json: { topic, target, ...filter, created },
      text: `${done} to topic ${topic}: ${describeFilter(filter)}`,
    };
  },
});

const topicUnsubscribe = clusterCommand({
  name: "topic unsubscribe",
  summary: "Remove one subscription",
  synonyms: ["topic unsub", "topic unbind", "queue unbind", "queue unsubscribe", "unbind"],
  description: [
    "Pass the same flags as to topic subscribe. Removing a subscription that does not exist is " +
    "not an error.",
  ],
  positionals,
  flags: filterFlags,
  examples: {
    "flowmq topic unsubscribe orders invoices --pattern 'order.paid.*'":
      "Remove this subscription, and keep the others of queue invoices.",
  },

  async answer({ flags, positionals: [name, target] }, withCluster) {
    const [topic, filter] = [withoutTopicPrefix(name!), filterOf(flags)];
    const removed = await withCluster((client) => client.topic(topic).unsubscribe(target!, filter));
    return {
      json: { topic, target, ...filter, removed },
      text: removed
        ? `unsubscribed ${target} from topic ${topic}: ${describeFilter(filter)}`
        : `${target} has no subscription to topic ${topic} for ${describeFilter(filter)}`,
      textNotes: [removed ? undefined : "list the subscriptions with flowmq topic info"],
    };
  },
});

const topicRoute = clusterCommand({
  name: "topic route",
  summary: "List the queues that would get a message",
  synonyms: ["topic test", "topic match"],
  description: [
    "Prints one queue per line, following subscribed topics and fallbacks. It publishes nothing.",
  ],
  positionals: [topicArgument],
  flags: {
    routingKey: textFlag({ valueName: "KEY", help: "The message's routing key." }),
    header: headersFlag({ short: "H", help: "A header of the message." }),
  },
  examples: { "flowmq topic route orders --routing-key order.paid.eu": "Test a routing key." },

  async answer({ flags: { routingKey, header }, positionals: [name] }, withCluster) {
    const message = { routingKey, headers: collectHeaders(header) };
    const { routes } = await withCluster((client) =>
      client.topic(withoutTopicPrefix(name!)).route([message])
    );
    const { queues, unlisted } = routeJson(routes[0]!);
    return {
      json: { queues, unlisted },
      text: queues,
      textNotes: [
        queues.length + unlisted === 0 ? "no queue would get this message" : undefined,
        unlisted === 0 ? undefined : `and ${formatMany(unlisted, "unlisted queue")}`,
      ],
    };
  },
});

export const subscriptionCommands = [topicSubscribe, topicUnsubscribe, topicRoute];
