/**
 * The node's log on stderr: one line per event, in `text` or `json` format.
 *
 * ```text
 * 2026-01-31T10:20:30.123Z INFO  leader elected shard=0 term=7
 * {"time":"2026-01-31T10:20:30.123Z","level":"info","message":"leader elected","shard":0,"term":7}
 * ```
 *
 * @module
 */

import { AUDIT_MESSAGE } from "../../server/broker/common/audit_entry.ts";
import { LogThrottle } from "../../server/broker/common/log_throttle.ts";
import type { LogFields, Logger } from "../../server/broker/common/logger.ts";
import { soon } from "../../lib/runtime/soon.ts";

/** In ascending order of severity. */
export const logLevels = ["debug", "info", "warn", "error"] as const;
export type LogLevel = (typeof logLevels)[number];

const levelLabels = { debug: "DEBUG", info: "INFO ", warn: "WARN ", error: "ERROR" } as const;

export const logFormats = ["text", "json"] as const;
export type LogFormat = (typeof logFormats)[number];

/** The most audit lines that wait for one write. */
const BUFFERED_LINES_MAX = 256;

export interface StderrLoggerOptions {
  readonly format: LogFormat;
  /** The minimum level to write. */
  readonly level: LogLevel;
  /** Fields added to every line, such as the node ID. */
  readonly fields?: LogFields;
  /** Receives each formatted line, without a line ending. */
  write(line: string): void;
  /**
   * Receives the audit lines that follow another one in the same turn of the event loop. One commit
   * can complete hundreds of audited requests, and a write costs more than such a request.
   */
  writeAll?(lines: readonly string[]): void;
  /** Milliseconds since the epoch. */
  now(): number;
}

/**
 * Converts a field for logging. An error becomes its message and causes, and non-JSON values become
 * strings.
 */
function plainValue(value: unknown): unknown {
  if (value instanceof Error) {
    return value.cause === undefined
      ? value.message
      : `${value.message}: ${plainValue(value.cause)}`;
  }
  if (typeof value === "bigint") return value.toString();
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (value === undefined || typeof value === "function") return null;
  return value;
}

function textValue(value: unknown): string {
  if (Number.isFinite(value)) return `${value}`;
  const plain = typeof value === "string" ? value : plainValue(value);
  if (typeof plain === "string") {
    return /^[^\s"=\p{Cc}]+$/u.test(plain) ? plain : JSON.stringify(plain);
  }
  return JSON.stringify(plain) ?? "null";
}

export class StderrLogger implements Logger {
  readonly #options: StderrLoggerOptions;
  readonly #threshold: number;
  readonly #stacks = new LogThrottle({ monotonic: () => this.#options.now() });
  /** The lines that wait for `writeAll`. Set from an audit line until the next microtask. */
  #buffered: string[] | undefined;
  /** The time of the last line, and its text. */
  #timeMs = NaN;
  #time = "";

  constructor(options: StderrLoggerOptions) {
    this.#options = options;
    this.#threshold = logLevels.indexOf(options.level);
  }

  debug(message: string, fields?: LogFields): void {
    this.#log("debug", message, fields);
  }

  info(message: string, fields?: LogFields): void {
    this.#log("info", message, fields);
  }

  warn(message: string, fields?: LogFields): void {
    this.#log("warn", message, fields);
  }

  /** Writes each stack trace once per minute, because clients can repeat a request that throws. */
  error(message: string, fields?: LogFields): void {
    // The exception's own message may differ for each request.
    const frames = typeof fields?.stack === "string" && fields.stack.match(/^ +at .*/gm);
    if (frames && !this.#stacks.allows(`${message} ${fields.shard} ${frames}`)) return;
    this.#log("error", message, fields);
  }

  #log(level: LogLevel, message: string, fields: LogFields | undefined): void {
    if (logLevels.indexOf(level) < this.#threshold) return;
    const line = this.#format(level, message, Object.assign({}, this.#options.fields, fields));
    const canWait = message === AUDIT_MESSAGE && this.#options.writeAll !== undefined;
    if (canWait && this.#buffered !== undefined) {
      if (this.#buffered.push(line) === BUFFERED_LINES_MAX) this.#flush();
      return;
    }
    this.#flush();
    this.#options.write(line);
    if (!canWait) return;
    this.#buffered = [];
    soon(() => {
      this.#flush();
      this.#buffered = undefined;
    });
  }

  #flush(): void {
    if (this.#buffered?.length) this.#options.writeAll!(this.#buffered.splice(0));
  }

  #format(level: LogLevel, message: string, fields: LogFields): string {
    const nowMs = this.#options.now();
    if (nowMs !== this.#timeMs) this.#time = new Date(nowMs).toISOString();
    this.#timeMs = nowMs;
    const time = this.#time;
    if (this.#options.format === "json") {
      const plain = Object.entries(fields).map(([name, value]) => [name, plainValue(value)]);
      return JSON.stringify({ time, level, message, ...Object.fromEntries(plain) });
    }
    let line = `${time} ${levelLabels[level]} ${message}`;
    for (const name in fields) line += ` ${name}=${textValue(fields[name])}`;
    return line;
  }
}
