/**
 * Describes which queues use memory or disk space, and how to free it.
 *
 * @module
 */

import { shellWord } from "./shell.ts";
import { formatBytes } from "./sizes.ts";

/** The memory of a queue, or of a part of it. */
interface Use {
  readonly name: string;
  readonly bytes: number;
  readonly dedupBytes?: number;
  readonly resultBytes?: number;
}

/** How to free a queue's memory, if consuming its messages would leave most of it. */
export function retentionAdvice(
  { name, bytes, dedupBytes = 0, resultBytes = 0 }: Use,
): string | undefined {
  if (dedupBytes + resultBytes <= bytes / 2) return undefined;
  const [quoted, word] = [JSON.stringify(name), shellWord(name)];
  return dedupBytes >= resultBytes
    ? `Deduplication keys use ${formatBytes(dedupBytes)} in ${quoted} until their windows end. ` +
      "To delete them and the queue's messages now, run: " +
      `flowmq queue edit ${word} --purge-deduplication && flowmq queue purge ${word}`
    : `Job records use ${formatBytes(resultBytes)} in ${quoted}. To delete older ones, run: ` +
      `flowmq queue edit ${word} --max-results 1000`;
}

/** Appends the three largest queues to a message, and the advice that it lacks for the first. */
export function withLargestQueues(message: string, parts: readonly Use[]): string {
  const largest = Array.from(Map.groupBy(parts, ({ name }) => name), ([name, some]) => {
    const sum = (field: Exclude<keyof Use, "name">): number =>
      some.reduce((total, part) => total + (part[field] ?? 0), 0);
    return {
      name,
      bytes: sum("bytes"),
      dedupBytes: sum("dedupBytes"),
      resultBytes: sum("resultBytes"),
    };
  }).sort((a, b) => b.bytes - a.bytes).slice(0, 3);
  if (largest.length === 0) return message;
  const names = largest.map(({ name, bytes }) => `${JSON.stringify(name)} (${formatBytes(bytes)})`);
  const hasAdvice = message.includes(`flowmq queue edit ${shellWord(largest[0]!.name)} `);
  const advice = hasAdvice ? undefined : retentionAdvice(largest[0]!);
  return `${message}. Largest queues: ${names.join(", ")}${advice ? `. ${advice}` : ""}`;
}
