/**
 * The JSON resources of the HTTP API, which commands with `--json` also print. `/openapi.json`, the
 * types of the handlers and the types of the dashboard are derived from these shapes.
 *
 * A resource that the protocol also carries is built from its shape in `lib/wire/`, so a field
 * added there appears here.
 *
 * @module
 */

import { userLimits } from "../../../../lib/wire/messages/access_messages.ts";
import type * as client from "../../../../client/mod.ts";
import type { NodeState } from "../../../../lib/health/cluster_health.ts";
import type { Finding } from "../../../../lib/health/findings.ts";
import {
  LIVE_COUNTS,
  QUEUE_CONDITIONS,
  type QueueCondition,
} from "../../../../lib/health/queue_health.ts";
import { SETTING_DESCRIPTIONS } from "../../../../format/setting_descriptions.ts";
import { metadata, nodeInfo, nodeStatus } from "../../../../lib/wire/messages/cluster_messages.ts";
import { departure } from "../../../../lib/wire/messages/incoming_messages.ts";
import {
  foundState,
  historyEventReader,
  partitionInspection,
  seenState,
} from "../../../../lib/wire/messages/inspect_messages.ts";
import { partitionCounts, partitionStorage } from "../../../../lib/wire/messages/queue_messages.ts";
import { redriveInfo } from "../../../../lib/wire/messages/redrive_messages.ts";
import { scheduleInfo } from "../../../../lib/wire/messages/schedule_messages.ts";
import { trendMinute } from "../../../../lib/wire/messages/trend_messages.ts";
import { verdict } from "../../../../lib/wire/messages/verdicts.ts";
import { NEW_QUEUE_SETTINGS } from "../../../../format/rules/new_queue_defaults.ts";
import { QUEUE_SETTINGS, type QueueSettings } from "../../../../lib/wire/mod.ts";
import {
  amount,
  annotate,
  boolean,
  type Fields,
  fieldsOf,
  mapOf,
  named,
  omit,
  openEnum,
  orNull,
  partial,
  pick,
  type Reader,
  readerOf,
  record,
  type Shape,
  text,
  timestamp,
  timestamped,
  type TypeOf,
  uint,
  word,
} from "./json_schema.ts";
import { anyJson, blockShape } from "./job_json.ts";

export type Problem = TypeOf<typeof problem>;
export const problem = named("Problem", {
  title: text,
  status: uint,
  detail: annotate(text, "The problem, and how to fix it."),
  code: annotate(uint, "The error code of the protocol."),
  name: annotate(text, "The name of that code. It is stable across versions."),
  "maybeApplied?": annotate(boolean, "The cluster may have applied the request despite the error."),
  "resource?": annotate(text, "The resource whose limit refused the request, such as memory."),
}, "An error, as in RFC 9457.");

// Messages.

export type Body = TypeOf<typeof body>;
const body = {
  "body?": annotate(text, "The body, if it is UTF-8."),
  "bodyBase64?": annotate(text, "The body in Base64, if it is not UTF-8."),
  "bodyBytes?": annotate(uint, "The full length of a truncated body."),
};

export const headers = mapOf(text);

const options = record<client.MessageOptions>({
  "delayMs?": uint,
  "atMs?": uint,
  "ttlMs?": uint,
  "priority?": uint,
  "unique?": text,
});

export const outgoing = named("Outgoing", {
  ...body,
  "key?": orNull(text),
  "routingKey?": annotate(text, "The routing key, for a message to a topic."),
  "headers?": headers,
  "options?": annotate({
    ...fieldsOf(options),
    "uniqueForMs?": uint,
    "uniqueUntil?": word("delivery"),
    "uniqueDigest?": text,
    "debounceMs?": uint,
    "debounceMaxMs?": uint,
    "jobId?": text,
  }, "Publish options. atMs is in milliseconds since 1970."),
}, "A message to publish. It needs body or bodyBase64.");

export const receipt = named(
  "Receipt",
  record<client.Receipt>({
    id: annotate(text, { examples: ["orders/0/17"] }),
    partition: uint,
    offset: uint,
    term: uint,
    index: uint,
    duplicate: annotate(
      boolean,
      "The message was a duplicate. This is the receipt of the original.",
    ),
  }),
  "Confirms that a majority of the nodes has written the message to disk.",
);

/** What `flowmq sub --json` prints. */
export type Delivery = TypeOf<typeof delivery>;
const delivery = {
  queue: text,
  partition: uint,
  offset: uint,
  key: orNull(text),
  "topic?": annotate(text, "The topic that it was published to."),
  "routingKey?": text,
  headers,
  options: annotate(options, "Its publish options. atMs is in milliseconds since 1970."),
  ...body,
  deliveryCount: uint,
  publishedAt: timestamp,
};

export type Leased = TypeOf<typeof leased>;
export const leased = named("Leased", {
  id: text,
  jobId: annotate(text, "The id of its job. It differs from id after a redrive."),
  "batchId?": annotate(text, "The job batch of which it is a member or the completion job."),
  isLastAttempt: annotate(boolean, "Whether it is dead-lettered if this attempt fails."),
  failures: annotate(uint, "The failed attempts before this one. Releases do not count."),
  "checkpoint?": annotate(anyJson, "The last checkpoint that an earlier delivery saved."),
  leaseId: text,
  leaseEndsAt: timestamp,
  ...delivery,
});

const queueId = annotate(
  uint,
  "The id of the queue that holds it. Pass it to an action on this message: a recreated queue reuses message ids.",
);

const customJobId = annotate(text, "QUEUE/jobs/ID, if its publisher chose a job id.");

export type Message = TypeOf<typeof message>;
export const message = named("Message", {
  id: text,
  "jobId?": customJobId,
  "queueId?": queueId,
  state: seenState,
  ...delivery,
  term: uint,
  index: uint,
  "lease?": { client: text, address: orNull(text), since: timestamp, endsAt: timestamp },
  "startedAt?": annotate(timestamp, "When the current delivery began."),
  "progress?": anyJson,
  "dueAt?": timestamp,
  "block?": blockShape,
});

export type FoundMessage = TypeOf<typeof foundMessage>;
export const foundMessage = readerOf({
  id: text,
  state: foundState,
  now: timestamp,
  nextOffset: uint,
  "message?": message,
  "departure?": annotate(departure, "The target of a dead letter that has not arrived yet."),
});

export type HistoryEventJson = TypeOf<typeof historyEvent>;
const historyEvent = timestamped({
  id: text,
  ...omit(historyEventReader, "clientName"),
  "client?": text,
});

export type MessageHistory = TypeOf<typeof messageHistory>;
export const messageHistory = readerOf({
  id: text,
  state: foundState,
  historyMs: uint,
  since: orNull(timestamp),
  happenings: [historyEvent],
});

export type DeadLetterInfoJson = TypeOf<typeof death>;
const death = {
  "message?": annotate(text, "Its id in the original queue."),
  "jobId?": customJobId,
  "reason?": text,
  "deliveries?": uint,
  "died?": timestamp,
  "published?": annotate(timestamp, "When it was published to the original queue."),
  "detail?": text,
  "stack?": text,
};

export type DeadLetter = TypeOf<typeof deadLetter>;
export const deadLetter = named("DeadLetter", {
  id: annotate(text, "Its id in the dead-letter queue."),
  offset: uint,
  ...death,
  "key?": text,
  headers,
  ...body,
});

/** A search result. */
export type DeadLetterMatch = TypeOf<typeof deadLetterMatch>;
export const deadLetterMatch = readerOf({
  ...pick(deadLetter, "id", "message", "jobId", "reason", "deliveries", "died", "detail"),
  queueId,
  ...body,
});

export type Redrive = TypeOf<typeof redrive>;
export const redrive = timestamped({
  queue: text,
  ...fieldsOf(redriveInfo, {
    diedIn: "Only dead letters from this queue are moved.",
    total: "An upper bound for moved.",
    left: "Dead letters that were skipped, because they cannot be moved or were leased.",
  }),
});

export type Explanation = client.Explanation;
export const explanations = readerOf({
  explanations: [named(
    "Explanation",
    record<client.Explanation>({
      reason: openEnum(),
      sentence: text,
      "id?": text,
      "shard?": uint,
      "verdict?": verdict,
    }),
  )],
});

// Queues.

const feed = annotate(
  record<client.Feed>({
    queue: text,
    "key?": annotate(text, "Only messages with this key. A star matches any string."),
    "headers?": headers,
  }),
  "A queue that receives copies of new messages.",
);

function settingShape(name: keyof QueueSettings): Shape {
  const setting = QUEUE_SETTINGS[name];
  if ("choices" in setting) return word(...setting.choices);
  if ("min" in setting) {
    return annotate(setting.isRate ? amount : uint, { minimum: setting.min, maximum: setting.max });
  }
  if (name === "feeds") return [feed];
  if (typeof setting.default === "object") return mapOf(text);
  return typeof setting.default === "string" ? text : boolean;
}

/** Optional fields for some of the queue settings, each with its description. */
export function settingFields(names: readonly (keyof QueueSettings)[]): Fields {
  return Object.fromEntries(
    names.map((name) => [`${name}?`, annotate(settingShape(name), SETTING_DESCRIPTIONS[name])]),
  );
}

export const changeTags = annotate(
  mapOf(orNull(text)),
  "Tags to set. A null value removes a tag. Other tags are kept.",
);

export const SETTINGS_NOTE = "Queue settings. Those whose names end in Ms are in milliseconds.";

export const settings = annotate(
  Object.fromEntries(
    (Object.keys(QUEUE_SETTINGS) as (keyof QueueSettings)[]).map((name) => [
      name,
      annotate(settingShape(name), {
        description: SETTING_DESCRIPTIONS[name],
        default: NEW_QUEUE_SETTINGS[name],
      }),
    ]),
  ),
  { description: SETTINGS_NOTE, additionalProperties: false },
) as Reader<unknown> as Reader<QueueSettings>;

const RECEIVERS = "Sessionless receivers (HTTP, SQS): an estimate, absent if there are none.";

/**
 * A partition as the client reports it, without the two timestamps, which the API does not request.
 */
const partition = {
  partition: uint,
  shard: uint,
  ...omit(
    fieldsOf(partitionCounts, { receivers: RECEIVERS }),
    "oldestAtMs",
    "progressAtMs",
  ),
};

export type Queue = TypeOf<typeof queue>;
export const queue = named(
  "Queue",
  record<Omit<client.QueueReport, "oldestAtMs">>({
    name: text,
    id: uint,
    settings,
    paused: boolean,
    "growingFrom?": uint,
    "restoring?": annotate(boolean as Reader<true>, "The queue is being restored from a backup."),
    ...omit(
      partition,
      "partition",
      "partitionId",
      "shard",
      "nextOffset",
      "moving",
      "receivers",
      "isQuarantined",
      "isFailing",
      "retrying",
      "failedAttempts",
    ),
    retrying: uint,
    failedAttempts: uint,
    "waitingInTransit?": annotate(
      uint,
      "Messages in transit that wait because the queue is full or slow.",
    ),
    partitions: readerOf([partition]),
  }),
);

export type Consumer = Activity["consumers"][number];
export type Activity = TypeOf<typeof activity>;
export const activity = named(
  "Activity",
  timestamped(record<client.PartitionActivity>({
    partition: uint,
    shard: uint,
    nowMs: uint,
    ...fieldsOf(partitionInspection, {
      receivers: RECEIVERS,
      pollingWorkers: "How many of the receivers are workers without a consumer in this partition.",
    }),
  })),
  "The activity of a partition. Rates are in messages per second.",
);

export const storage = readerOf({
  partition: uint,
  shard: uint,
  node: uint,
  ...omit(partitionStorage, "oldestAtMs"),
  oldestAt: orNull(timestamp),
});

export type Trend = TypeOf<typeof trend>;
export const trend = readerOf({
  minutes: [annotate(
    fieldsOf(timestamped(trendMinute), { at: "The start of the minute." }),
    "The contents of the queue at the end of a minute, and its throughput in that minute.",
  )],
});

export const moves = readerOf({
  moved: [
    named(
      "Moved",
      record<client.MovedPartition>({ queue: text, partition: uint, from: uint, to: uint }),
    ),
  ],
});

export type Schedule = TypeOf<typeof schedule>;
export const schedule = named("Schedule", {
  queue: text,
  ...omit(scheduleInfo, "timing", "nextMs", "lastMs"),
  "cron?": text,
  "timeZone?": text,
  "everyMs?": uint,
  nextAt: orNull(timestamp),
  lastAt: orNull(timestamp),
});

// Users.

export const accessKeyId = annotate(
  text,
  "The access key id, if the token is a key for the SQS API.",
);

export type User = TypeOf<typeof user>;
export const user = named("User", {
  name: text,
  allow: [text],
  ...userLimits,
  tokens: [{
    id: text,
    label: orNull(text),
    createdAt: timestamp,
    endsAt: orNull(timestamp),
    "accessKeyId?": accessKeyId,
    "isPassword?": annotate(boolean, "The entry is the user's password, not a token."),
  }],
});

export type Identity = TypeOf<typeof identity>;
export const identity = readerOf({
  user: orNull(text),
  allow: [text],
  isOpen: annotate(boolean, "The cluster requires no authentication."),
});

// The cluster.

export type Cluster = TypeOf<typeof cluster>;
export const cluster = named("Cluster", fieldsOf(metadata, { nodeId: "The node that responded." }));

const membership = word<client.ClusterNode["state"]>("member", "joining", "leaving");

/**
 * An unreachable node has `obstacle` instead of its status. Membership is absent while shard 0 has
 * no leader.
 */
export type Node = TypeOf<typeof node>;
export const node = named("Node", {
  nodeId: uint,
  address: orNull(text),
  "state?": membership,
  "shardsLeft?": annotate(
    [uint],
    "While it joins or leaves: the shards that have not finished the change.",
  ),
  "isDrained?": boolean,
  ...partial(timestamped(omit(
    fieldsOf(nodeStatus, { split: "Set if a recovery has split the cluster in two." }),
    "nodeId",
    "address",
  ))),
  "obstacle?": annotate(text, "Why the node's status is missing."),
});

export type LiveQueueStats = TypeOf<typeof liveQueueStats>;
const liveQueueStats = {
  ...pick(queue, "name", ...LIVE_COUNTS),
  condition: annotate(openEnum<QueueCondition>(), QUEUE_CONDITIONS.join(", ")),
  "oldestAt?": annotate(timestamp, "When its oldest message was published."),
  "deadLetterQueue?": annotate(text, "Its dead-letter queue, if that is not the default."),
  "deadLetterRoute?": annotate(
    text,
    "For display: what happens to its dead letters, if it has no dead-letter queue.",
  ),
  "deadLetterTarget?": annotate(
    text,
    "The topic:NAME or deadLetterForward that its dead letters are routed to.",
  ),
  "forDeadLetters?": boolean,
  "isFull?": annotate(boolean, "Whether a partition is at a size limit, so that publishers wait."),
  "isFailing?": annotate(boolean, "Whether its jobs keep failing, even under another condition."),
  rates: annotate(
    { published: amount, acked: amount, failed: amount },
    "Messages, and failed attempts, per second.",
  ),
};

export type LiveNodeStats = TypeOf<typeof liveNodeStats>;
const liveNodeStats = annotate({
  ...pick(nodeInfo, "id", "address", "connected"),
  leads: annotate(uint, "The number of shards that it leads."),
  "state?": annotate(
    openEnum<NodeState>(),
    "up, catching up, cut off, halted, no leader, starting, no answer or down",
  ),
  "membership?": membership,
  "isDrained?": boolean,
  ...partial(pick(nodeStatus, "version", "uptimeMs", "memoryBytes", "diskFreeBytes", "isDiskLow")),
}, "A node. The optional fields require the permission monitor.");

/** The nodes and shards, as one node sees them. */
export type LiveClusterStats = TypeOf<typeof liveClusterStats>;
const liveClusterStats = readerOf({
  nodes: [liveNodeStats],
  shards: { count: uint, leaderless: annotate([uint], "The shards without a known leader.") },
  findings: [annotate(
    record<Finding>({
      kind: openEnum(),
      severity: word("critical", "warning"),
      message: text,
      "verdict?": verdict,
    }),
    "A problem of the cluster. A healthy cluster has none.",
  )],
});

/**
 * An event of `/v1/watch`. An event with an error has no queues, and includes nodes and shards only
 * if this node can still report them.
 */
export type WatchEvent = TypeOf<typeof watchEvent>;
export const watchEvent = readerOf({
  at: timestamp,
  "isComplete?": annotate(
    boolean,
    "The event lists all queues, as the first one does. Other events list only changed queues.",
  ),
  "queues?": [liveQueueStats],
  "gone?": [text],
  ...partial(liveClusterStats),
  "error?": problem,
});
