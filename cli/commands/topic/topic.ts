/**
 * `flowmq topic add`, `edit`, `ls`, `info` and `rm`.
 *
 * @module
 */

import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import { TopicNotFoundError } from "../../../mod.ts";
import {
  sizeFlag,
  switchFlag,
  tagsFlag,
  textFlag,
  textsFlag,
  toggleFlag,
} from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { fallbackWarning } from "../../messages/topic_lookup.ts";
import { describeOptions, subscriptionTable } from "../../messages/topic_report.ts";
import { listOutput } from "../../terminal/command_output.ts";
import { UsageError } from "../../terminal/failures.ts";
import { formatCount, formatTable, oneLine, right } from "../../terminal/format.ts";
import { withoutTopicPrefix } from "../../../format/topic.ts";
import { topicArgument } from "./topic_arguments.ts";
import { blockedLines, topicCountsLine } from "../../../client/internal.ts";

const optionFlags = {
  fallback: textFlag({
    valueName: "TARGET",
    help: "The queue or topic:NAME for messages that match no subscription. Without one, they " +
      "are dropped.",
  }),
  autoDelete: toggleFlag({ help: "Delete the topic when its last subscription is removed." }),
  maxPendingBytes: sizeFlag({
    help: "Publishers wait while the copies for full or slow queues keep this much on disk. " +
      "With 0, the limit follows the free disk space.",
    minimum: 0,
    maximum: Number.MAX_SAFE_INTEGER,
  }),
  evictStalled: toggleFlag({
    help: "Unsubscribe a stalled queue, so that publishers continue. It misses later messages.",
  }),
  tag: tagsFlag({ help: "A tag for labeling the topic. topic ls --tag filters by them." }),
};

const topicAdd = clusterCommand({
  name: "topic add",
  summary: "Create a topic",
  synonyms: ["topic create", "topic new"],
  description: [
    "A topic copies each message to the queues whose subscriptions match it. Publish to it with " +
    "flowmq pub topic:NAME.",
    "Succeeds if the topic already exists with the same options, and fails if they differ.",
  ],
  positionals: [topicArgument],
  flags: optionFlags,
  examples: {
    "flowmq topic add orders": "Create a topic.",
    "flowmq topic add orders --fallback unrouted": "Keep unmatched messages in queue unrouted.",
  },

  async run({ flags: { tag, ...flags }, positionals: [name] }, client) {
    const tags = tag.length === 0 ? undefined : Object.fromEntries(tag);
    const { fallback, autoDelete, maxPendingBytes, evictStalled } = flags;
    const options = omitUndefined({ fallback, autoDelete, maxPendingBytes, evictStalled, tags });
    const topic = await client.topics.create(withoutTopicPrefix(name!), options);
    return {
      json: topic,
      text: `topic ${topic.name} is ready: ${describeOptions(topic)}`,
      notes: [await fallbackWarning(client, topic)],
    };
  },
});

const topicEdit = clusterCommand({
  name: "topic edit",
  summary: "Change a topic's options",
  synonyms: ["topic set", "topic update"],
  description: ["Options that are not given stay unchanged."],
  positionals: [topicArgument],
  flags: { ...optionFlags, untag: textsFlag({ valueName: "NAME", help: "A tag to remove." }) },
  examples: {
    "flowmq topic edit orders --fallback ''": "Remove the fallback.",
    "flowmq topic edit orders --tag team=shop --untag cost": "Set one tag and remove another.",
  },

  async answer({ flags: { tag, untag, ...flags }, positionals: [text] }, withCluster) {
    const name = withoutTopicPrefix(text!);
    const changes = [...tag, ...untag.map((name) => [name, null] as const)];
    const changeTags = changes.length === 0 ? undefined : Object.fromEntries(changes);
    const { fallback, autoDelete, maxPendingBytes, evictStalled } = flags;
    const given = omitUndefined({
      fallback,
      autoDelete,
      maxPendingBytes,
      evictStalled,
      changeTags,
    });
    if (Object.keys(given).length === 0) {
      throw new UsageError("nothing to change: pass an option, such as --fallback QUEUE");
    }
    return await withCluster(async (client) => {
      const topic = await client.topics.edit(name, given);
      return {
        json: topic,
        text: `updated topic ${name}: ${describeOptions(topic)}`,
        notes: [await fallbackWarning(client, topic)],
      };
    });
  },
});

const topicLs = clusterCommand({
  name: "topic ls",
  summary: "List topics and their counts",
  synonyms: ["topic list", "topics"],
  description: [
    "Unmatched messages were dropped because they reached no queue. Pending copies wait in the " +
    "topic, because their queues are full or slow.",
  ],
  flags: { tag: tagsFlag({ help: "List only topics with this tag." }) },
  examples: { "flowmq topic ls": "List all topics." },

  async run({ flags: { tag } }, client, { stdout }) {
    const topics = await client.topics.list({ tags: Object.fromEntries(tag) });
    const none = tag.length > 0
      ? "no topic has these tags"
      : "no topics yet: create one with flowmq topic add";
    const rows = topics.map(({ name, subscriptions, published, unmatched, pendingCopies }) => [
      oneLine(name, 48),
      ...[subscriptions, published, unmatched, pendingCopies].map(formatCount),
    ]);
    const titles = ["topic", ...right("subscriptions", "published", "unmatched", "pending copies")];
    return listOutput(topics, formatTable(titles, rows, stdout.paint.dim), none);
  },
});

const topicInfo = clusterCommand({
  name: "topic info",
  summary: "Show a topic's options, counts and subscriptions",
  synonyms: ["topic show", "topic describe", "topic subscriptions"],
  description: [
    "With --json, subscriptions is the number of subscriptions, and subscriptionList has them all.",
  ],
  positionals: [topicArgument],
  examples: { "flowmq topic info orders": "Show the details of topic orders." },

  async run({ positionals: [name] }, client, { stdout: { paint } }) {
    const handle = client.topic(withoutTopicPrefix(name!));
    const [topic, subscriptionList] = await Promise.all([handle.info(), handle.subscriptions()]);
    return {
      json: { ...topic, subscriptionList },
      text: [
        `topic ${paint.bold(topic.name)}: ${describeOptions(topic)}`,
        topicCountsLine(topic),
        ...blockedLines(topic),
        ...topic.backpressure === undefined ? [] : [topic.backpressure],
        ...subscriptionTable(subscriptionList, "target", paint),
      ],
      notes: [await fallbackWarning(client, topic)],
    };
  },
});

const topicRm = clusterCommand({
  name: "topic rm",
  summary: "Delete a topic and its subscriptions",
  synonyms: ["topic remove", "topic delete"],
  description: [
    "The subscribed queues and their messages are kept. Deleting a topic that does not exist is " +
    "not an error.",
  ],
  positionals: [topicArgument],
  flags: {
    ifUnused: switchFlag({ help: "Fail if the topic has subscriptions." }),
    force: switchFlag({ help: "Discard copies that wait in the topic, instead of failing." }),
  },
  examples: { "flowmq topic rm orders": "Delete topic orders." },

  async run({ flags: { ifUnused, force }, positionals: [text] }, client) {
    const name = withoutTopicPrefix(text!);
    const removed = await client.topics.delete(name, { ifUnused, force }).then(
      () => true,
      (error) => {
        if (error instanceof TopicNotFoundError) return false;
        throw error;
      },
    );
    return {
      json: { name, removed },
      text: removed ? `removed topic ${name}` : `topic ${name} does not exist`,
    };
  },
});

export const topicCommands = [topicAdd, topicLs, topicInfo, topicEdit, topicRm];
