/**
 * Validates messages against a schema, on publish and on delivery.
 *
 * Consumers validate a message's JSON, so the publisher validates the JSON too, not the original
 * value. A message that passes on publish then passes on delivery, with the same output.
 *
 * @module
 */

import { argumentTypeError, ErrorCode } from "../../lib/wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import { andThen } from "../common/thenable.ts";
import { captureMessage } from "./capture.ts";
import { BODY, serializationError, toJson, type ValueSource } from "./json.ts";
import { SerializedBody } from "./message_body.ts";
import { snapshotOf, trackReads, withPropertiesOf } from "./schema_input.ts";
import type { SchemaIssue, SchemaResult, StandardSchema } from "./standard_schema.ts";

/** A message does not match its queue's schema, and was not published. */
export class MessageInvalidError extends FlowMQError {
  /** All validation issues that the schema reported. */
  readonly issues: readonly SchemaIssue[];

  /**
   * Creates the error.
   *
   * @param what The start of the error message.
   * @param issues The validation issues.
   */
  constructor(what: string, issues: readonly SchemaIssue[]) {
    super(`${what}: ${textOf(issues)}`, { code: ErrorCode.invalidArgument });
    this.name = "MessageInvalidError";
    this.issues = issues;
  }
}

type JsonBody = SerializedBody<string>;
type MessageWithText<Message> = Omit<Message, "body"> & { readonly body: JsonBody };

/** Returns the JSON of an input that may be stored. */
type Candidate = () => string | Promise<string>;

export class MessageSchema<Value> {
  readonly #queue: string;
  readonly #validate: (value: unknown) => SchemaResult<Value> | Promise<SchemaResult<Value>>;
  /**
   * Resolves when all earlier {@linkcode send} calls have been sent. `undefined` if none is
   * waiting.
   */
  #sending: Promise<void> | undefined;

  /** @throws {TypeError} when `schema` is not a Standard Schema. */
  constructor(queue: string, schema: StandardSchema<unknown, Value>) {
    const standard = schema?.["~standard"];
    if (typeof standard?.validate !== "function") {
      throw argumentTypeError(
        "Cannot use a schema that does not implement Standard Schema (zod 3.24+, valibot 1.0+, " +
          `arktype 2.0+): current type is ${schema === null ? "null" : typeof schema}`,
      );
    }
    this.#queue = queue;
    this.#validate = (value) => {
      const result = standard.validate(value);
      return "then" in result ? Promise.resolve(result) : result;
    };
  }

  /**
   * Serializes and validates a body. Returns a promise if the schema is asynchronous.
   *
   * @param what Describes the message in errors.
   * @throws {MessageInvalidError} when validation fails.
   * @throws {TypeError} as {@linkcode serialize} does.
   */
  encode(body: unknown, what = "a message"): JsonBody | Promise<JsonBody> {
    const errorPrefix = `Cannot publish ${what} to queue ${JSON.stringify(this.#queue)}, ` +
      "because its JSON does not match the schema";
    return andThen(this.serialize(body, BODY, errorPrefix), (json) => new SerializedBody(json));
  }

  /**
   * Validates a value, and returns the JSON from which every reader gets the same output.
   *
   * @throws {MessageInvalidError} when validation fails.
   * @throws {TypeError} when JSON loses a part of the value, or the output is not repeatable.
   */
  serialize(value: unknown, source: ValueSource, errorPrefix: string): string | Promise<string> {
    const dates = new Set<string>();
    const json = toJson(value, source, dates);
    return andThen(this.check(JSON.parse(json), errorPrefix), (output) => {
      const expected = snapshotOf(output);
      // If the schema has left a date as a string, this throws the error with its path.
      if (dates.size > 0 && expected.split('"').some((text) => dates.has(text))) {
        toJson(value, source);
      }
      const completed = () => toJson(withPropertiesOf(output, JSON.parse(json)), source, dates);
      const pruned = () => {
        const { input, readPart } = trackReads(json);
        return andThen(this.#snapshot(input), readPart);
      };
      const candidates = [completed, pruned, () => json];
      return andThen(
        this.#checkDates(value, dates, expected, source),
        () => expected === json ? json : this.#firstWithOutput(candidates, expected, source),
      );
    });
  }

  /**
   * Throws if the schema keeps a date of the value, but not the date's JSON. `z.date().catch()`
   * replaces that string with its fallback.
   */
  #checkDates(
    value: unknown,
    dates: ReadonlySet<string>,
    expected: string,
    source: ValueSource,
  ): void | Promise<void> {
    const missing = [...dates].map((date) => snapshotOf(new Date(date)))
      .filter((date) => !expected.includes(date));
    if (missing.length === 0) return;
    return andThen(this.#validate(value), (result) => {
      const direct = result.issues ? "" : snapshotOf(result.value);
      if (!missing.some((date) => direct.includes(date))) return;
      throw serializationError(
        source,
        "has a Date that the schema does not restore from JSON. Use z.coerce.date() or the like",
      );
    });
  }

  #firstWithOutput(
    [candidate, ...others]: readonly Candidate[],
    expected: string,
    source: ValueSource,
  ): string | Promise<string> {
    if (candidate === undefined) {
      throw serializationError(
        source,
        "gets another value each time that the schema parses it, so retries would differ. " +
          "Generate random values and times in a default, or before the call",
      );
    }
    const next = () => this.#firstWithOutput(others, expected, source);
    let match: string | undefined | Promise<string | undefined>;
    try {
      match = andThen(candidate(), (json) => {
        const actual = this.#snapshot(JSON.parse(json));
        return andThen(actual, (snapshot) => snapshot === expected ? json : undefined);
      });
    } catch {
      // The candidate cannot be built, or the schema rejects it.
    }
    return match instanceof Promise ? match.then((json) => json ?? next(), next) : match ?? next();
  }

  #snapshot(input: unknown): string | Promise<string> {
    return andThen(this.check(input, "The input does not match the schema"), snapshotOf);
  }

  /** Applies {@linkcode encode} to several messages. */
  encodeAll<Message extends { readonly body: unknown }>(
    messages: readonly Message[],
  ): MessageWithText<Message>[] | Promise<MessageWithText<Message>[]> {
    const bodies = messages.map(({ body }, at) => this.encode(body, `message ${at} of a batch`));
    const copies = messages.map((message) => captureMessage({ ...message, body: undefined }));
    const withTexts = (texts: readonly JsonBody[]) =>
      copies.map((message, at) => ({ ...message, body: texts[at]! }));
    const isReady = bodies.every((body) => body instanceof SerializedBody);
    return isReady ? withTexts(bodies) : Promise.all(bodies).then(withTexts);
  }

  /**
   * Validates a value.
   *
   * @returns The schema's output, or a promise if the schema is asynchronous.
   * @throws {MessageInvalidError} when validation fails.
   */
  check(value: unknown, errorPrefix: string): Value | Promise<Value> {
    return andThen(this.#validate(value), (result): Value => {
      if (result.issues) throw new MessageInvalidError(errorPrefix, result.issues);
      return result.value;
    });
  }

  /**
   * Validates, then sends. Concurrent calls are sent in call order, even if their validations
   * finish out of order.
   */
  async send<Checked, Sent>(
    check: () => Checked | Promise<Checked>,
    send: (checked: Checked) => Promise<Sent>,
  ): Promise<Sent> {
    const checking = check();
    const before = this.#sending;
    if (before === undefined && !(checking instanceof Promise)) return await send(checking);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#sending = promise;
    const [checked] = await Promise.allSettled([checking, before]);
    try {
      if (checked.status === "rejected") throw checked.reason;
      // No `await`: the next call need not wait for the response.
      return send(checked.value);
    } finally {
      if (this.#sending === promise) this.#sending = undefined;
      resolve();
    }
  }
}

/** The maximum number of issues in an error message. */
const issuesShownMax = 5;

function textOf(issues: readonly SchemaIssue[]): string {
  const shown = issues.slice(0, issuesShownMax).map(({ message, path = [] }) => {
    const place = path.map((part) => nameOf(typeof part === "object" ? part.key : part)).join("")
      .replace(/^\./, "");
    // Some libraries already start their messages with the path.
    return place === "" || message.startsWith(place) ? message : `${place}: ${message}`;
  });
  if (issues.length > issuesShownMax) shown.push(`and ${issues.length - issuesShownMax} more`);
  return shown.join("; ");
}

function nameOf(key: PropertyKey): string {
  if (typeof key === "number") return `[${key}]`;
  const name = String(key);
  return /^[\p{L}_$][\p{L}\d_$]*$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
}
