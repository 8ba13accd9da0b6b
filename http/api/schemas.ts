/**
 * What the JSON of the API looks like. The tests hold every answer against it.
 *
 * @module
 */

import { QUEUE_SETTINGS, type QueueSettings } from "../../wire/mod.ts";
import type { Schema } from "./parameters.ts";

export const text: Schema = { type: "string" };
export const yes: Schema = { type: "boolean" };
export const count: Schema = { type: "integer", minimum: 0 };
const amount: Schema = { type: "number" };
export const moment: Schema = { type: "string", format: "date-time" };

export function orNull(schema: Schema): Schema {
  return { ...schema, type: [schema["type"], "null"] };
}

export function listOf(items: Schema): Schema {
  return { type: "array", items };
}

/** An object. A field whose name ends in `?` may be missing. */
export function object(fields: { readonly [name: string]: Schema }, description?: string): Schema {
  const names = Object.keys(fields);
  return {
    type: "object",
    ...(description === undefined ? {} : { description }),
    properties: Object.fromEntries(
      Object.entries(fields).map(([name, schema]) => [name.replace("?", ""), schema]),
    ),
    required: names.filter((name) => !name.endsWith("?")),
  };
}

/** What others refer to as well; `/openapi.json` has it once. */
export function named(name: keyof typeof SCHEMAS): Schema {
  return { $ref: `#/components/schemas/${name}` };
}

/** A message body. Generators need concrete media types besides the wildcard. */
export const anyContent = {
  "application/octet-stream": { schema: { type: "string", format: "binary" } },
  "application/json": { schema: {} },
  "*/*": { schema: {} },
};

const headers: Schema = { type: "object", additionalProperties: text };

/** Requests are checked by it, too, so it refers to nothing outside. */
const feed = object({
  queue: text,
  "key?": { ...text, description: "Only messages with this key. A star stands for any text." },
  "headers?": headers,
}, "Another queue that gets copies of new messages.");

const tags: Schema = { type: "object", additionalProperties: text };

/** The settings of a queue. */
export const settingsSchema: Schema = {
  type: "object",
  description: "Settings of a queue. Those that end in Ms are in milliseconds.",
  properties: Object.fromEntries(
    Object.entries(QUEUE_SETTINGS).map(([name, setting]) => [name, schemaOfSetting(setting)]),
  ),
  additionalProperties: false,
};

function schemaOfSetting(
  setting: (typeof QUEUE_SETTINGS)[keyof QueueSettings],
): Schema {
  const usual = { default: setting.default };
  if ("choices" in setting) return { type: "string", enum: setting.choices, ...usual };
  if (Array.isArray(setting.default)) return { type: "array", items: feed, ...usual };
  if (typeof setting.default === "string") return { type: "string", ...usual };
  if (typeof setting.default === "object") return { ...tags, ...usual };
  if (!("min" in setting)) return { type: "boolean", ...usual };
  return {
    type: setting.isRate ? "number" : "integer",
    minimum: setting.min,
    maximum: setting.max,
    ...usual,
  };
}

const optionFields = {
  "delayMs?": count,
  "atMs?": count,
  "ttlMs?": count,
  "priority?": count,
  "unique?": text,
};

const messageOptions = object(
  optionFields,
  "What it was published with. atMs is in milliseconds since 1970.",
);

const bodyFields = {
  "body?": { ...text, description: "The body, where it is UTF-8." },
  "bodyBase64?": { ...text, description: "The body in base 64, where it is not." },
  "bodyBytes?": {
    ...count,
    description: "How long the body is, where only its beginning is here.",
  },
};

const messageFields = {
  queue: text,
  partition: count,
  offset: count,
  key: orNull(text),
  headers,
  options: messageOptions,
  ...bodyFields,
  deliveryCount: count,
  publishedAt: moment,
};

const receivers = {
  ...count,
  description: "Sessionless receivers (HTTP, SQS): an estimate, absent if there are none.",
};

const counts = {
  published: count,
  acked: count,
  purged: count,
  dropped: count,
  ready: count,
  leased: count,
  delayed: count,
  dead: count,
  expired: count,
  repeated: count,
  redelivered: count,
  bytesPublished: count,
  "bytesHeld?": count,
  consumers: count,
};

const consumer = object({
  sessionId: count,
  consumerId: count,
  clientName: text,
  address: orNull(text),
  receiving: yes,
  prefetch: count,
  held: count,
  "heldSince?": moment,
  "sessionEndsAt?": moment,
});

export const SCHEMAS = {
  Problem: object({
    title: text,
    status: count,
    detail: { ...text, description: "What was wrong, and what to do." },
    code: { ...count, description: "The number of the error in the protocol." },
    name: { ...text, description: "Its name there: it stays the same in later versions." },
    "maybeApplied?": {
      ...yes,
      description: "The cluster may have carried out the request all the same.",
    },
  }, "An error, by RFC 9457."),
  Outgoing: {
    ...object({
      ...bodyFields,
      "key?": orNull(text),
      "headers?": headers,
      "options?": object({
        ...optionFields,
        "uniqueForMs?": count,
        "uniqueUntil?": { type: "string", enum: ["delivery"] },
        "uniqueDigest?": text,
      }, "What it asks for. atMs is in milliseconds since 1970."),
    }),
    description: "A message to be published: body, or bodyBase64, has to be there.",
  },
  Receipt: object({
    id: { ...text, examples: ["orders/0/17"] },
    partition: count,
    offset: count,
    term: count,
    index: count,
    duplicate: { ...yes, description: "It was there before: this is the receipt of then." },
  }, "A message that is on the disks of a majority of the nodes."),
  LineResult: object({
    "id?": text,
    "partition?": count,
    "offset?": count,
    "term?": count,
    "index?": count,
    "duplicate?": yes,
    "error?": { $ref: "#/components/schemas/Problem" },
    "omitted?": object(
      { lines: count, stored: count },
      "Replaces the results of this many lines, because too many results were unread.",
    ),
  }, "The result of one line: the fields of a receipt, or error, or omitted."),
  Leased: object({ id: text, leaseId: text, leaseEndsAt: moment, ...messageFields }),
  Message: object({
    id: text,
    state: { type: "string", enum: ["ready", "leased", "delayed", "acked"] },
    ...messageFields,
    term: count,
    index: count,
    "lease?": object({ client: text, address: orNull(text), since: moment, endsAt: moment }),
    "dueAt?": moment,
    "block?": object({ by: text, "id?": text, "until?": moment }),
  }),
  DeadLetter: object({
    id: { ...text, description: "The id that it has among the dead letters." },
    offset: count,
    "message?": { ...text, description: "The id that it had in its queue." },
    "reason?": text,
    "deliveries?": count,
    "died?": moment,
    "published?": { ...moment, description: "When it was published to its queue." },
    "detail?": text,
    "key?": text,
    headers,
    ...bodyFields,
  }),
  Queue: object({
    name: text,
    id: count,
    settings: { ...settingsSchema, required: Object.keys(QUEUE_SETTINGS) },
    paused: yes,
    "growingFrom?": count,
    ...counts,
    partitions: listOf(object({
      partition: count,
      partitionId: count,
      shard: count,
      ...counts,
      nextOffset: count,
      "receivers?": receivers,
      "moving?": object({ shard: count, percent: count, "obstacle?": text }),
    })),
  }),
  Activity: object({
    partition: count,
    partitionId: count,
    shard: count,
    now: moment,
    paused: yes,
    "oldestAt?": moment,
    rates: object({ published: amount, delivered: amount, acked: amount, windowMs: amount }),
    "keys?": object({ keys: count, blocked: count }),
    consumerCount: count,
    "receivers?": receivers,
    consumers: listOf(consumer),
    "history?": object({
      since: orNull(moment),
      happenings: count,
      bytes: count,
      replayable: count,
      replaying: count,
    }),
  }, "What goes on in a partition. Rates are in messages a second."),
  Explanation: object({ reason: text, sentence: text, "id?": text, "shard?": count }),
  Moved: object({ queue: text, partition: count, from: count, to: count }),
  Schedule: object({
    queue: text,
    id: text,
    "cron?": text,
    "timeZone?": text,
    "everyMs?": count,
    "key?": text,
    bodyBytes: count,
    "ttlMs?": count,
    "priority?": count,
    "delayMs?": count,
    "unique?": text,
    "uniqueUntil?": text,
    paused: yes,
    nextAt: orNull(moment),
    lastAt: orNull(moment),
    fired: count,
  }),
  User: object({
    name: text,
    allow: listOf(text),
    tokens: listOf(object({
      id: text,
      label: orNull(text),
      createdAt: moment,
      endsAt: orNull(moment),
      "accessKeyId?": { ...text, description: "Of a key for the SQS API." },
    })),
  }),
  Cluster: object({
    clusterId: text,
    nodeId: { ...count, description: "The node that has answered." },
    nodes: listOf(object({
      id: count,
      address: orNull(text),
      connected: yes,
      "ports?": listOf(count),
      "httpPort?": count,
    })),
    shards: listOf(object({ id: count, leader: count, term: count })),
  }),
  Node: object({
    nodeId: count,
    "state?": { type: "string", enum: ["member", "joining", "leaving"] },
    "shardsLeft?": {
      ...listOf(count),
      description: "While it joins or leaves: the shards that are not done with it.",
    },
    "isDrained?": yes,
    "version?": text,
    address: orNull(text),
    "peerAddress?": text,
    "uptimeMs?": amount,
    "memoryBytes?": amount,
    "diskFreeBytes?": orNull(amount),
    "isDiskLow?": yes,
    "clockAheadMs?": amount,
    "certificateEndsAt?": moment,
    "isExposed?": yes,
    "failedLogins?": count,
    "waitsFor?": listOf(count),
    "takesPart?": yes,
    "featureLevelMax?": count,
    "holdsUpgrade?": yes,
    "clusterUid?": text,
    "split?": object(
      { nodes: listOf(count), isRecovered: yes, "areBothRecovered?": yes },
      "Set if a recovery has split the cluster in two.",
    ),
    "peers?": listOf(object({
      nodeId: count,
      address: orNull(text),
      isConnected: yes,
      "obstacle?": text,
    })),
    "shards?": listOf(object({
      id: count,
      role: text,
      leader: count,
      term: count,
      commitIndex: count,
      appliedIndex: count,
      lastIndex: count,
      durableIndex: count,
      logBytes: count,
      sessions: count,
      "featureLevel?": count,
      "voterSets?": listOf(listOf(count)),
      "followers?": listOf(
        object({ nodeId: count, state: text, hasVote: yes, durableIndex: count }),
      ),
    })),
    "obstacle?": { ...text, description: "Why it does not tell more." },
  }),
} as const satisfies { readonly [name: string]: Schema };
