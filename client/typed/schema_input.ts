/**
 * The inputs that can be stored for a value with a schema.
 *
 * Every reader runs the schema again, so the stored JSON must be an input, not the output: the
 * output of a transform need not be valid. That input must contain the defaults, which may be
 * random, and no property that the schema strips.
 *
 * @module
 */

import { isDate, isJsonObject } from "../../lib/runtime/realms.ts";
import { isPlainObject } from "./json.ts";

/** A text that is the same for equal outputs. For plain data, it is their JSON. */
export function snapshotOf(output: unknown): string {
  function replace(this: Record<string, unknown>, name: string, part: unknown): unknown {
    const original = this[name];
    if (isDate(original)) return { date: original.getTime() };
    if (typeof part === "bigint") return { bigint: String(part) };
    const isCollection = isJsonObject(part) && Symbol.iterator in part;
    return isCollection ? { items: [...part as Iterable<unknown>] } : part;
  }
  return JSON.stringify(output, replace) ?? "";
}

/**
 * The input with the properties of the output: defaults are added, and stripped ones are removed.
 *
 * @throws {Error} when the schema has changed the structure.
 */
export function withPropertiesOf(output: unknown, input: unknown): unknown {
  if (typeof input !== "object" || input === null) return input;
  if (Array.isArray(input) && Array.isArray(output) && input.length === output.length) {
    return input.map((item, at) => withPropertiesOf(output[at], item));
  }
  if (!isPlainObject(input) || !isPlainObject(output)) throw new Error("The structure differs");
  return Object.fromEntries(
    Object.entries(output).map((
      [name, part],
    ) => [name, Object.hasOwn(input, name) ? withPropertiesOf(part, input[name]) : part]),
  );
}

/**
 * Parses an input for a schema. `readPart()` then omits the properties that it did not read. An
 * object that it has passed on without a look stays whole, because the output may hide it.
 */
export function trackReads(json: string): { input: unknown; readPart(): string } {
  const readParts = new Map<unknown, object>();
  const input = JSON.parse(json, (_name, part) => {
    if (!isJsonObject(part)) return part;
    const read: Record<string, unknown> = Object.create(null);
    const proxy = new Proxy(part, {
      get(_target, name: string): unknown {
        // `JSON.stringify()` and promises look for these methods in every object.
        if (name !== "toJSON" && name !== "then") readParts.set(proxy, read);
        if (Object.hasOwn(part, name)) read[name] = part[name];
        return part[name];
      },
    });
    return proxy;
  });
  const readPart = () => JSON.stringify(input, (_name, part) => readParts.get(part) ?? part);
  return { input, readPart };
}
