/**
 * Validates the content of a definitions file and converts it to the model. The checks that depend
 * on the cluster are part of the plan.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { ROUTING_KEY_HEADER, subscriptionKey } from "../../format/topic.ts";
import { hashToken } from "../../lib/wire/mod.ts";
import { FILE_SCHEMA, type FileSchedule } from "./file_schema.ts";
import { decode, isMapping } from "./file_values.ts";
import type {
  Definitions,
  Finding,
  Located,
  Path,
  PolicyDefinition,
  QueueDefinition,
  ReadDefinitions,
  ScheduleDefinition,
  SubscriptionDefinition,
  TokenDefinition,
  TopicDefinition,
  UserDefinition,
} from "./model.ts";

/** Where a secret comes from. The schema requires exactly one field. */
export interface SecretSource {
  readonly file?: string;
  readonly env?: string;
}

/** Returns a secret, or throws an error whose message has the problem and the fix. */
export type ReadSecret = (source: SecretSource) => string;

type Flat<T, Nested extends keyof T> = Omit<T, Nested> & T[Nested];

interface FileToken extends Partial<Pick<TokenDefinition, "hash" | "label" | "sqs">> {
  readonly secret?: SecretSource;
  readonly expiresAt?: string;
}

interface FileUser extends Omit<UserDefinition, "tokens" | "password"> {
  readonly tokens?: readonly FileToken[];
  readonly password?: SecretSource;
}

/** A file that matches `FILE_SCHEMA`, with its units parsed. */
export interface FileContent {
  readonly version?: number;
  readonly policies?: readonly (Partial<PolicyDefinition> & { name: string; pattern: string })[];
  readonly queues?: readonly Flat<QueueDefinition, "settings">[];
  readonly topics?: readonly Flat<TopicDefinition, "options">[];
  readonly subscriptions?: readonly SubscriptionDefinition[];
  readonly schedules?: readonly FileSchedule[];
  readonly users?: readonly FileUser[];
}

/** Tokens are stored as unsalted hashes, and guesses are cheap, so they must be long. */
const TOKEN_LENGTH_MIN = 20;

/** Drops `orderedDebounce`, which a stored file may have for a queue or in a policy's defaults. */
function withoutRetiredSetting(value: unknown, key = ""): unknown {
  if (Array.isArray(value)) return value.map((item) => withoutRetiredSetting(item, key));
  if (!isMapping(value) || !["", "queues", "policies", "defaults"].includes(key)) return value;
  return Object.fromEntries(
    Object.entries(value).filter(([name]) => name !== "orderedDebounce")
      .map(([name, field]) => [name, withoutRetiredSetting(field, name)]),
  );
}

/** @param impliedVersion The version of the file, unless it states one. */
export function readDefinitions(
  value: unknown,
  readSecret: ReadSecret,
  impliedVersion?: number,
): ReadDefinitions {
  const problems: Finding[] = [];
  // As in Compose, a key that starts with `x-` is a place for YAML anchors.
  const sections = isMapping(value)
    ? Object.fromEntries(Object.entries(value).filter(([key]) => !key.startsWith("x-")))
    : value ?? {};
  const file = decode(FILE_SCHEMA, withoutRetiredSetting(sections), [], problems) as FileContent;
  if (problems.length > 0) return { definitions: {}, problems, unmapped: [] };

  const fileVersion = file.version ?? impliedVersion;
  const version = fileVersion === undefined ? {} : { fileVersion };
  const section = <Name extends keyof FileContent & keyof Definitions>(
    name: Name,
    read: (
      item: NonNullable<FileContent[Name]>[number],
      path: Path,
    ) => NonNullable<Definitions[Name]>[number],
  ): Definitions => {
    const items = file[name]?.map((item, at) => ({ ...read(item, [name, at]), path: [name, at] }));
    return items === undefined ? {} : { [name]: items };
  };
  const definitions = {
    ...section("policies", (policy) => ({ defaults: {}, limits: {}, maxQueues: 0, ...policy })),
    ...section("queues", (queue) => {
      const { name, exceedsPolicy = false, allowMissingTargets = false, ...settings } = queue;
      return { name, settings, exceedsPolicy, allowMissingTargets, ...version };
    }),
    ...section("topics", ({ name, amqpDeclaration, ...topic }) => {
      const { exceedsPolicy = false, allowMissingTargets = false, ...options } = topic;
      const exchange = amqpDeclaration && { amqpDeclaration };
      return { name, options, ...exchange, exceedsPolicy, allowMissingTargets };
    }),
    ...section("subscriptions", (subscription) => subscription),
    ...section("schedules", (one, path) => ({ ...readSchedule(one, path, problems), ...version })),
    ...section("users", (user, path) => readUser(user, path, readSecret, problems)),
  };
  if (Object.keys(definitions).length === 0) {
    problems.push({ message: 'The file declares nothing: add a section, such as "queues"' });
  }
  return { definitions, problems: [...problems, ...duplicatesIn(definitions)], unmapped: [] };
}

function readSchedule(schedule: FileSchedule, path: Path, problems: Finding[]): ScheduleDefinition {
  const { queue, id, cron, timeZone, everyMs, body, bodyBase64, routingKey, ...rest } = schedule;
  const reject = (key: string, message: string) => problems.push({ path: [...path, key], message });
  if ((cron === undefined) === (everyMs === undefined)) {
    reject("everyMs", "A schedule needs exactly one of cron and everyMs");
  } else if (timeZone !== undefined && cron === undefined) {
    reject("timeZone", "timeZone applies only to cron: remove it");
  }
  const bytes = bodyBase64 === undefined
    ? Buffer.from(body ?? "")
    : Buffer.from(bodyBase64, "base64");
  if (bodyBase64 !== undefined && body !== undefined) {
    reject("bodyBase64", "A schedule cannot have both body and bodyBase64: remove one of them");
  } else if (bodyBase64 !== undefined && bytes.toString("base64") !== bodyBase64) {
    reject("bodyBase64", "bodyBase64 must be padded Base64 without spaces: for text, use body");
  }
  const routing = routingKey === undefined ? {} : { [ROUTING_KEY_HEADER]: routingKey };
  return {
    queue,
    id,
    timing: cron === undefined ? { everyMs: everyMs ?? 0 } : { cron, timeZone: timeZone ?? "UTC" },
    message: { ...rest, headers: { ...rest.headers, ...routing }, body: new Uint8Array(bytes) },
  };
}

function readUser(
  { tokens, password, ...user }: FileUser,
  path: Path,
  readSecret: ReadSecret,
  problems: Finding[],
): UserDefinition {
  const definition = {
    ...user,
    ...(tokens && {
      tokens: tokens.map((one, at) =>
        readToken(one, [...path, "tokens", at], readSecret, problems)
      ),
    }),
  };
  if (password === undefined) return definition;
  const reject = (message: string) => problems.push({ path: [...path, "password"], message });
  if (user.passwordHash !== undefined) {
    reject("A user cannot have both password and passwordHash: remove one of them");
  }
  try {
    return { ...definition, password: readSecret(password) };
  } catch (error) {
    reject((error as Error).message);
    return definition;
  }
}

function readToken(
  { secret: source, expiresAt, hash, ...rest }: FileToken,
  path: Path,
  readSecret: ReadSecret,
  problems: Finding[],
): TokenDefinition {
  const reject = (key: string, message: string) => problems.push({ path: [...path, key], message });
  const isTime = /^\d{4}-\d\d-\d\d(T[\d:.]+(Z|[+-]\d\d:\d\d))?$/.test(expiresAt ?? "");
  const endsAtMs = isTime ? Date.parse(expiresAt!) : NaN;
  if (expiresAt !== undefined && !(endsAtMs > 0)) {
    reject(
      "expiresAt",
      "expiresAt must be a time with a zone, such as 2030-01-31T00:00:00Z: " +
        `current value is ${JSON.stringify(expiresAt)}`,
    );
  }
  if (hash !== undefined && !/^[0-9a-f]{64}$/.test(hash)) {
    reject(
      "hash",
      "hash must be 64 lowercase hexadecimal digits: for the token itself, use secret",
    );
  }
  const token = { ...rest, ...(endsAtMs > 0 && { endsAtMs }), hash: hash ?? "", path };
  if (source === undefined) {
    if (hash === undefined) reject("secret", "A token needs a secret or a hash: add one of them");
    return token;
  }
  let secret: string;
  try {
    secret = readSecret(source);
  } catch (error) {
    const { message } = error as Error;
    if (hash === undefined) reject("secret", message);
    return { ...token, secretProblem: message };
  }
  if (hash !== undefined && hash !== hashToken(secret)) {
    reject("secret", "The secret does not match the hash: correct it, or remove the hash");
  } else if (secret.length < TOKEN_LENGTH_MIN || /[^!-~]/.test(secret)) {
    reject(
      "secret",
      `A token must be at least ${TOKEN_LENGTH_MIN} ASCII characters without spaces: ` +
        "generate one with openssl rand -base64 32",
    );
  }
  return { ...token, hash: hashToken(secret), secret };
}

function duplicatesIn(definitions: Definitions): Finding[] {
  const find = <T extends Located>(
    what: string,
    items: readonly T[] = [],
    key: (of: T) => string,
  ) =>
    [...Map.groupBy(items, key).values()].flatMap(([first, ...others]) =>
      others.map(({ path = [] }): Finding => ({
        path,
        first: first!.path ?? [],
        message: `Duplicate ${what}: remove one of the two`,
      }))
    );
  const nameOf = ({ name }: { readonly name: string }): string => name;
  const tokens = definitions.users?.flatMap(({ tokens = [] }) => tokens).filter(({ hash }) => hash);
  return [
    ...find("policy name", definitions.policies, nameOf),
    ...find("queue name", definitions.queues, nameOf),
    ...find("topic name", definitions.topics, nameOf),
    ...find("subscription", definitions.subscriptions, subscriptionKey),
    ...find("schedule id", definitions.schedules, ({ queue, id }) => `${queue}\0${id}`),
    ...find("user name", definitions.users, nameOf),
    ...find("token", tokens, ({ hash }) => hash),
  ];
}
