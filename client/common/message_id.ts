/**
 * Formats and parses message ids: `QUEUE/PARTITION/OFFSET`.
 *
 * @module
 */

/** The parts of a message id. */
export interface MessagePlace {
  /** The queue name, which may contain slashes. */
  readonly queue: string;
  /** The partition number, from 0. */
  readonly partition: number;
  /** The offset in the partition, from 0. */
  readonly offset: number;
}

/**
 * Formats a message id.
 *
 * @param place The queue, partition and offset.
 * @returns For example `orders/0/17`.
 */
export function formatMessageId({ queue, partition, offset }: MessagePlace): string {
  return messageIdPrefix(queue, partition) + offset;
}

/** The part that the message ids of a partition share, such as `orders/0/`. */
export function messageIdPrefix(queue: string, partition: number): string {
  return `${queue}/${partition}/`;
}

/**
 * Parses a message id.
 *
 * @param id For example `orders/0/17`.
 * @returns The queue, partition and offset, or `undefined` if the string is not a message id.
 *
 * @example Usage
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parseMessageId("eu/orders/0/17"), { queue: "eu/orders", partition: 0, offset: 17 });
 * assertEquals(parseMessageId("orders"), undefined);
 * ```
 */
export function parseMessageId(id: string): MessagePlace | undefined {
  const match = /^(.+)\/(\d+)\/(\d+)$/su.exec(id);
  if (match === null) return undefined;
  const [partition, offset] = [Number(match[2]), Number(match[3])];
  if (!Number.isSafeInteger(partition) || !Number.isSafeInteger(offset)) return undefined;
  return { queue: match[1]!, partition, offset };
}
