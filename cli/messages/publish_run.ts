/**
 * Publishes all messages of a source, with receipts and a progress line.
 *
 * @module
 */

import { type Client, MessageTooLargeError, type Receipt } from "../../mod.ts";
import { InvalidTextError } from "../../lib/text/decode_text.ts";
import { frameBytesMax } from "../../lib/wire/format/limits.ts";
import { jsonLine } from "../terminal/command_output.ts";
import { DeliveryPrinter } from "./delivery_printer.ts";
import { describeError, type ErrorDescription } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { formatBytes, formatCount, formatMany, formatMs } from "../terminal/format.ts";
import { LineTooLongError } from "../terminal/lines.ts";
import type { MessageSource, ReadMessage } from "./message_source.ts";
import { OutageMonitor } from "./outage_monitor.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { type PublishFailure, PublishWindow } from "./publish_window.ts";
import type { SourceMessage } from "../../server/ports/http/common/published_message.ts";
import { Stoppable } from "../terminal/stoppable.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { aborted, interruptGrace } from "../terminal/waiting.ts";

/**
 * Limits on unconfirmed messages: large enough to saturate three nodes, and small enough for any
 * machine's memory.
 */
const windowLimits = { messagesMax: 16_384, bytesMax: 8 * 1024 * 1024 };

/**
 * A receipt with a named producer's sequence number. For a message that was already stored, only
 * the number is set.
 */
export type SequencedReceipt = Partial<Receipt> & { readonly sequence?: number };

interface PublishRunSettings {
  readonly client: Client;
  readonly queue: string;
  /** Set if `queue` is this topic. */
  readonly topic?: string | undefined;
  readonly source: MessageSource;
  readonly publish: (message: SourceMessage) => Promise<SequencedReceipt>;
  /** Whether to print a JSON line for each confirmed message. */
  readonly printsReceipts: boolean;
  /** Whether messages have a deduplication key, so that a duplicate counts as already stored. */
  readonly isUnique: boolean;
}

/** One pass over the messages of a source. */
export class PublishRun {
  readonly #settings: PublishRunSettings;
  readonly #terminal: Terminal;
  readonly #window: PublishWindow<ReadMessage, SequencedReceipt>;
  /** Prints receipts at the reader's pace, concurrently with publishing. */
  readonly #receipts: DeliveryPrinter<Record<string, unknown>>;
  readonly #progress: ProgressLine;
  readonly #watch: OutageMonitor;
  readonly #startedAt = performance.now();
  #ms = 0;
  /** The number of messages that were already stored. */
  alreadyStored = 0;
  #lastId: string | undefined;
  /** The error that prevented writing receipts. */
  #receiptError: unknown;

  constructor(settings: PublishRunSettings, terminal: Terminal) {
    this.#settings = settings;
    this.#terminal = terminal;
    this.#receipts = new DeliveryPrinter({
      format: (receipt) => [jsonLine(receipt)],
      write: (bytes) => terminal.stdout.write(bytes),
    });
    this.#progress = new ProgressLine(terminal.stderr);
    const output = { line: (text: string) => this.#progress.print(text) };
    this.#watch = new OutageMonitor(settings.client.cluster, output, Infinity, terminal.clock);
    this.#window = new PublishWindow(
      settings.publish,
      windowLimits,
      (number, receipt) => this.#onConfirmed(number, receipt),
    );
  }

  /**
   * Publishes all messages and waits for their confirmations.
   *
   * @returns The number of messages.
   * @throws {CommandError} If a message could not be read or confirmed, or its receipt could not be
   *   printed.
   */
  async run(): Promise<number> {
    using gracePeriod = interruptGrace(this.#terminal);
    const grace = gracePeriod.expired;
    using _ = this.#watch;
    const readFailure = await this.#publishAll(grace).then(() => undefined, (error) => ({ error }));
    await Promise.race([this.#window.drained(), grace]);
    await this.#flushReceipts(grace);
    this.#progress.clear();
    this.#ms = performance.now() - this.#startedAt;
    this.#throwIfFailed(readFailure);
    return this.#window.published;
  }

  /** Summarizes the message count, size and throughput. */
  summary(): string {
    const { confirmed, confirmedBytes } = this.#window;
    const { topic } = this.#settings;
    // The id of a message in a topic identifies none of its copies.
    const where = topic !== undefined
      ? `by topic ${topic}`
      : confirmed === 1 && this.#lastId !== undefined
      ? `as ${this.#lastId}`
      : `by queue ${this.#settings.queue}`;
    const before = this.alreadyStored === 0
      ? ""
      : confirmed === 1
      ? ", already stored"
      : `, ${formatCount(this.alreadyStored)} of them already stored`;
    return `${formatMany(confirmed, "message")} confirmed ${where}: ` +
      `${formatBytes(confirmedBytes)} in ${formatMs(this.#ms)}, ` +
      `${formatCount(confirmed / (this.#ms / 1_000))} per second${before}`;
  }

  async #publishAll(grace: Promise<void>): Promise<void> {
    const { source, printsReceipts } = this.#settings;
    const window = this.#window;
    const { interrupted } = this.#terminal;
    const messages = new Stoppable(source.messages);
    // Stop reading at Ctrl-C or the first failure. Otherwise, with an idle stdin, the failure would
    // not be reported until the next line arrives.
    void Promise.race([aborted(interrupted), window.failing]).then(() => messages.stop());
    for await (const message of messages) {
      const capacity = window.add(message);
      if (capacity !== undefined) await Promise.race([capacity, grace]);
      const isBehind = printsReceipts && this.#receiptError === undefined &&
        window.confirmed - this.#receipts.written > windowLimits.messagesMax;
      if (isBehind) await this.#flushReceipts(grace);
    }
  }

  #onConfirmed(number: number, receipt: SequencedReceipt): void {
    this.#watch.recordTraffic();
    const { queue, printsReceipts, isUnique } = this.#settings;
    const { id } = receipt;
    if (id === undefined || receipt.duplicate && isUnique) this.alreadyStored++;
    this.#lastId = id;
    if (printsReceipts) this.#receipts.print({ message: number, id, queue, ...receipt });
    this.#progress.update(() => {
      const { confirmed, confirmedBytes } = this.#window;
      const seconds = (performance.now() - this.#startedAt) / 1_000;
      return `${formatMany(confirmed, "message")} confirmed, ${formatBytes(confirmedBytes)}, ` +
        `${formatCount(confirmed / seconds)} per second`;
    });
  }

  /** Waits until all receipts are written, or writing fails. */
  async #flushReceipts(grace: Promise<void>): Promise<void> {
    const finished = this.#receipts.finish().catch((error) => void (this.#receiptError = error));
    await Promise.race([finished, grace]);
  }

  /** Throws the first failure, if any. */
  #throwIfFailed(readFailure: { readonly error: unknown } | undefined): void {
    const { published, failed, firstFailure } = this.#window;
    const confirmed = `${formatMany(this.#window.confirmed, "message")} confirmed`;
    if (firstFailure !== undefined) {
      const { line, exitCode } = describeFailure(firstFailure, this.#settings.source);
      throw new CommandError(
        published === 1 ? line : `${confirmed}, ${formatCount(failed)} not confirmed: ${line}`,
        exitCode,
      );
    }
    if (readFailure !== undefined) {
      const { line, exitCode } = describeReadError(readFailure.error, this.#settings.source);
      throw new CommandError(`${confirmed}; ${line}`, exitCode);
    }
    if (this.#window.confirmed < published) {
      throw new CommandError(
        `${confirmed}, ${formatCount(published - this.#window.confirmed)} in flight: they may or ` +
          "may not have been stored",
        ExitCode.interrupted,
      );
    }
    // A closed pipe, as after `| head -1`, is not an error: all messages were still published.
    if (
      this.#receiptError !== undefined && !(this.#receiptError instanceof Deno.errors.BrokenPipe)
    ) {
      throw new CommandError(
        `${confirmed}, but not all receipts were written: ${
          describeError(this.#receiptError).line
        }`,
      );
    }
  }
}

/** Describes which message failed and why: `line 17: …`. */
function describeFailure(
  { number, message, error }: PublishFailure<ReadMessage>,
  source: MessageSource,
): ErrorDescription {
  const where = source.name(number, message);
  if (error instanceof MessageTooLargeError) {
    return {
      line: `${where} is ${formatCount(error.bytes)} bytes including key and headers, ` +
        (error.queue === undefined
          ? `over the server's limit of ${formatCount(error.bytesMax)} (flowmq serve ` +
            "--message-bytes-max)"
          : `over the queue's limit of ${formatCount(error.bytesMax)} (flowmq queue edit ` +
            "--max-message-bytes)"),
      exitCode: ExitCode.refused,
    };
  }
  const { line, exitCode } = describeError(error);
  return { line: `${where} was not confirmed: ${line}`, exitCode };
}

/** Describes an error in reading the source. */
function describeReadError(
  error: unknown,
  { path = "stdin" }: MessageSource,
): ErrorDescription {
  if (error instanceof LineTooLongError) {
    return {
      line:
        `line ${error.lineNumber} of ${path} is over ${formatCount(frameBytesMax)} bytes, the ` +
        "largest message that any server accepts: put each message on its own line",
      exitCode: ExitCode.refused,
    };
  }
  const { line, exitCode } = describeError(error);
  if (error instanceof InvalidTextError || error instanceof UsageError) return { line, exitCode };
  return { line: `cannot read ${path}: ${line}`, exitCode };
}
