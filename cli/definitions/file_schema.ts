/**
 * The JSON Schema of a definitions file, derived from the declarations of the settings and the
 * protocol. It drives validation and export (`file_values.ts`), and `deno task docs` publishes it.
 *
 * @module
 */

import { userLimits } from "../../lib/wire/messages/access_messages.ts";
import {
  annotate,
  boolean,
  fieldsOf,
  type JsonSchema,
  jsonSchemaOf,
  mapOf,
  omit,
  partial,
  type Shape,
  text,
  type TypeOf,
  uint,
} from "../../server/ports/http/common/json_schema.ts";
import { settingFields } from "../../server/ports/http/common/shapes.ts";
import { QUEUE_SETTINGS, type QueueSettings } from "../../format/settings.ts";
import { POLICY_DEFAULT_NAMES, POLICY_LIMIT_NAMES } from "../../format/rules/policy_rules.ts";
import { policy } from "../../lib/wire/messages/policy_messages.ts";
import { scheduledMessage } from "../../lib/wire/messages/schedule_messages.ts";
import { subscription, topicOptions } from "../../lib/wire/messages/topic_messages.ts";
import { type Schema, unitOf } from "./file_values.ts";
import { FILE_VERSION } from "./file_version.ts";

const exemptions = {
  "exceedsPolicy?": annotate(
    boolean,
    "It predates a policy that forbids it, so it is created before the policies of this file.",
  ),
  "allowMissingTargets?": annotate(
    boolean,
    "It may route messages to queues and topics that do not exist. Those messages are dropped.",
  ),
};

function secret(description: string): Shape {
  return annotate(
    {
      "file?": annotate(text, "A file with the secret, relative to the definitions file."),
      "env?": annotate(text, "An environment variable with the secret."),
    },
    { description, minProperties: 1, maxProperties: 1 },
  );
}

const token = {
  "hash?": annotate(text, "The SHA-256 of the token, in hexadecimal."),
  "secret?": secret("The token itself."),
  "label?": annotate(text, "A note, such as where the token is used."),
  "expiresAt?": annotate(text, "The expiry time in ISO 8601, such as 2030-01-31T00:00:00Z."),
  "sqs?": annotate(boolean, "It is also a key for the SQS API. Creating it requires the secret."),
};

export type FileSchedule = TypeOf<typeof schedule>;
const schedule = {
  queue: annotate(text, "A queue name, or topic:NAME."),
  id: text,
  "cron?": annotate(text, "A cron expression. A schedule has either this or everyMs."),
  "timeZone?": annotate(text, "The time zone of cron. The default is UTC."),
  "everyMs?": uint,
  "body?": text,
  "bodyBase64?": annotate(text, "A binary body, instead of body."),
  "routingKey?": text,
  ...partial(omit(scheduledMessage, "body")),
};

const file = {
  "$schema?": annotate(text, "The location of this schema, for editors."),
  "version?": annotate(uint, {
    description: "The version of the file format. An export states it.",
    minimum: 1,
    maximum: FILE_VERSION,
  }),
  "policies?": [{
    name: text,
    pattern: annotate(text, "The queue names that it covers. * matches any characters."),
    ...partial(omit(policy, "name", "pattern", "defaults", "limits")),
    "defaults?": annotate(settingFields(POLICY_DEFAULT_NAMES), "Settings for new queues."),
    "limits?": annotate(settingFields(POLICY_LIMIT_NAMES), "Upper bounds for numeric settings."),
  }],
  "queues?": [{
    name: text,
    ...settingFields(Object.keys(QUEUE_SETTINGS) as (keyof QueueSettings)[]),
    ...exemptions,
  }],
  "topics?": [{
    name: annotate(text, "The name, without the prefix topic:."),
    ...omit(topicOptions, "changeTags"),
    "amqpDeclaration?": annotate(mapOf(text), "For an AMQP exchange: its type and arguments."),
    ...exemptions,
  }],
  "subscriptions?": [fieldsOf(subscription, {
    target: "A queue name, or topic:NAME.",
    routingKey: "An exact routing key.",
    pattern: "Words separated by dots, in which * matches one word and # matches zero or more.",
    headers: "Exact header values. null requires only that the header is present.",
    name: "Distinguishes subscriptions that are otherwise equal.",
  })],
  "schedules?": [schedule],
  "users?": [{
    name: text,
    allow: annotate([text], "Permissions, such as publish=orders.* or monitor."),
    ...userLimits,
    "tokens?": [token],
    "password?": secret("A password for AMQP clients."),
    "passwordHash?": annotate(
      text,
      "The stored form of a password, instead of password. If empty, the password is removed.",
    ),
  }],
};

/** Forbids unknown fields, and lets numbers with a unit be written as text. */
function forFile(schema: Schema, key = ""): Schema {
  const { type, items, properties } = schema;
  if (items !== undefined) return { ...schema, items: forFile(items) };
  if (properties === undefined) {
    const hasUnit = (type === "integer" || type === "number") && unitOf(key) !== undefined;
    return hasUnit ? { ...schema, type: [type, "string"] } : schema;
  }
  const fields = Object.entries(properties).map(([name, one]) => [name, forFile(one, name)]);
  return { ...schema, properties: Object.fromEntries(fields), additionalProperties: false };
}

export const FILE_SCHEMA: Schema & JsonSchema = {
  $schema: "http://json-schema.org/draft-07/schema#",
  title: "FlowMQ definitions",
  description: "The file of flowmq definitions. Durations, sizes and rates are numbers in " +
    "milliseconds, bytes and per second, or text such as 30s, 1GiB and 5/m.",
  ...forFile(jsonSchemaOf(file)),
  patternProperties: { "^x-": { description: "Ignored. A place for YAML anchors." } },
};
