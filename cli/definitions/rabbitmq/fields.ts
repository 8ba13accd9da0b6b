/**
 * Reads the objects of a file, and collects what is wrong with them or cannot be mapped.
 *
 * @module
 */

import type { Consequence, Finding, Path, Unmapped } from "../model.ts";
import { isJsonObject } from "../../../lib/runtime/realms.ts";

export type JsonObject = Readonly<Record<string, unknown>>;

/** Quotes text from the file for a message. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 100 ? `${text.slice(0, 100)}…` : text);
}

export class Findings {
  readonly problems: Finding[] = [];
  readonly unmapped: Unmapped[] = [];

  problem(path: Path, message: string): void {
    this.problems.push({ path, message });
  }

  note(consequence: Consequence, path: Path, message: string): void {
    this.unmapped.push({ path, message, consequence });
  }
}

/**
 * One object of the file. A field without a fallback is required. After a problem, a getter returns
 * an empty value. Messages omit values, because those can be secrets.
 */
export class Fields {
  readonly path: Path;
  readonly #value: JsonObject;
  readonly #findings: Findings;
  readonly #unread: Set<string>;

  constructor(value: unknown, path: Path, findings: Findings) {
    if (!isJsonObject(value)) findings.problem(path, "Expected an object");
    this.path = path;
    this.#value = isJsonObject(value) ? value : {};
    this.#findings = findings;
    this.#unread = new Set(Object.keys(this.#value));
  }

  /** Returns `undefined` for `null`, and for an empty list, which is also Erlang's empty object. */
  any(key: string): unknown {
    this.#unread.delete(key);
    const value = this.#value[key];
    return value === null || Array.isArray(value) && value.length === 0 ? undefined : value;
  }

  string(key: string, fallback?: string): string {
    return this.#typed(key, "a string", (value) => typeof value === "string", fallback) ?? "";
  }

  boolean(key: string, fallback: boolean): boolean {
    return this.#typed(key, "true or false", (value) => typeof value === "boolean", fallback) ??
      false;
  }

  number(key: string, fallback: number): number {
    return this.#typed(key, "a number", (value) => typeof value === "number", fallback) ?? 0;
  }

  /** Also accepts a list of pairs, which is how `rabbitmqctl` 3 exports an operator policy. */
  object(key: string): JsonObject {
    const value = this.any(key);
    const isPair = (item: unknown): boolean =>
      Array.isArray(item) && item.length === 2 && typeof item[0] === "string";
    if (Array.isArray(value) && value.every(isPair)) return Object.fromEntries(value);
    return this.#typed(key, "an object", isJsonObject, {}) ?? {};
  }

  /** Reads a nested object. */
  child<T>(key: string, read: (fields: Fields) => T): T {
    return this.#read(this.any(key) ?? {}, [...this.path, key], read);
  }

  /** Reads a list of objects. */
  list<T>(key: string, read: (fields: Fields) => T): T[] {
    const items = this.#typed<unknown[]>(key, "a list", Array.isArray, []) ?? [];
    return items.map((item, at) => this.#read(item, [...this.path, key, at], read));
  }

  /** Marks keys that only describe the object, and have no effect in RabbitMQ. */
  skip(...keys: string[]): void {
    for (const key of keys) this.#unread.delete(key);
  }

  /** Lists the keys that nothing has read. */
  finish(): void {
    for (const key of this.#unread) {
      const message = `Unknown key ${quoted(key)} is not imported. Check whether you depend on it`;
      this.#findings.note("difference", [...this.path, key], message);
    }
  }

  #read<T>(value: unknown, path: Path, read: (fields: Fields) => T): T {
    const fields = new Fields(value, path, this.#findings);
    const result = read(fields);
    fields.finish();
    return result;
  }

  #typed<T>(
    key: string,
    expected: string,
    isValid: (value: unknown) => value is T,
    fallback: T | undefined,
  ): T | undefined {
    const value = this.any(key) ?? fallback;
    if (isValid(value)) return value;
    if (value === undefined) {
      this.#findings.problem(this.path, `Missing key "${key}": add ${expected}`);
    } else this.#findings.problem([...this.path, key], `"${key}" must be ${expected}`);
    return undefined;
  }
}
