/**
 * Logs every call to the client, and checks that it ends in time, with a result or a documented
 * error.
 *
 * @module
 */

import { CommandError } from "../../cli/terminal/failures.ts";
import { FlowMQError } from "../../client/mod.ts";
import { errorName, isArgumentError } from "../../lib/wire/mod.ts";
import type { World } from "../simulation/world/world.ts";

/** The timeout of the clients' requests. */
export const REQUEST_TIMEOUT_MS = 2_000;

/** A call may consist of several requests. */
const CALL_MS_MAX = 15 * REQUEST_TIMEOUT_MS;

/** Errors that only a bug in the client or the node can cause here. */
const BUG_CODES: readonly (string | undefined)[] = [
  undefined,
  "malformedFrame",
  "frameTooLarge",
  "unsupportedProtocol",
  "helloExpected",
  "unknownRequest",
  "sequenceGap",
  "sequenceTooOld",
  "internal",
];

/** The reason of the signals that a run aborts. */
const STOPPED = new Error("stopped");

export type Outcome<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly code: string; readonly maybeApplied: boolean };

export class Calls {
  readonly #world: World;
  readonly #log: string[];
  #count = 0;
  /** The number of calls that have not ended. */
  pending = 0;

  constructor(world: World, log: string[]) {
    this.#world = world;
    this.#log = log;
  }

  note(text: string): void {
    this.#world.note(text);
    this.#log.push(`${this.#world.nowMs.toFixed(1).padStart(9)} ${text}`);
  }

  /** Makes a call. `args` are only for the log. Never rejects. */
  async make<T>(
    name: string,
    args: readonly unknown[],
    call: () => Promise<T>,
  ): Promise<Outcome<T>> {
    const world = this.#world;
    const label = `#${++this.#count} ${name}`;
    this.note(`${label} ${args.map((arg) => JSON.stringify(arg)).join(" ")}`);
    const overdue = world.timeline.after(CALL_MS_MAX, () => {
      world.violated("every call ends", `${label} is pending after ${CALL_MS_MAX} ms`);
    });
    this.pending++;
    try {
      const value = await call();
      this.note(`${label} -> ${summary(value)}`);
      world.counters.add(`${name}: ok`);
      return { ok: true, value };
    } catch (error) {
      const code = documentedCode(error);
      const maybeApplied = error instanceof FlowMQError ? error.maybeApplied : code !== "argument";
      this.note(`${label} -> ${code}${maybeApplied ? ", maybe applied" : ""}: ${error}`);
      world.counters.add(`${name}: ${code}`);
      if (code === undefined) {
        const text = error instanceof Error ? error.stack : error;
        world.violated("every error is documented", `${label}: ${text}`);
      }
      return { ok: false, code: code ?? "undocumented", maybeApplied };
    } finally {
      this.pending--;
      world.timeline.cancel(overdue);
    }
  }

  /** Resolves after `ms` of virtual time. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.timeline.after(ms, resolve));
  }

  /** Returns a signal that is aborted after `ms` of virtual time. */
  stopAfter(ms: number): AbortSignal {
    const controller = new AbortController();
    this.#world.timeline.after(ms, () => controller.abort(STOPPED));
    return controller.signal;
  }
}

function documentedCode(error: unknown): string | undefined {
  if (error === STOPPED) return "aborted";
  if (isArgumentError(error)) return "argument";
  if (error instanceof CommandError) {
    return error.cause === undefined ? "command" : documentedCode(error.cause);
  }
  if (!(error instanceof FlowMQError)) return undefined;
  const name = errorName(error.code);
  return BUG_CODES.includes(name) ? undefined : name;
}

function summary(value: unknown): string {
  // The size of a backup varies, because the names of reply queues come from a secure generator.
  if (value instanceof Uint8Array) return "bytes";
  return (JSON.stringify(value) ?? "ok").slice(0, 160);
}
