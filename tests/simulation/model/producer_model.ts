/**
 * Models named producers: a name's sequence numbers have no gaps or duplicates, even across
 * successive sessions.
 *
 * @module
 */

import type { CommandOf, Reply } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { ShardHost } from "./shard_host.ts";

interface Named {
  sessionId: number;
  /** The next sequence number, by partition. */
  readonly next: Map<number, number>;
}

/** A message name that ends with the sequence number. */
export function numberedName(name: string, sequence: number): string {
  return `${name}=${sequence}`;
}

/** All named producers of a shard. */
export class ProducerModel {
  readonly #host: Pick<ShardHost, "violated">;
  readonly #named = new Map<string, Named>();

  constructor(host: Pick<ShardHost, "violated">) {
    this.#host = host;
  }

  /** The session that currently owns a producer name. */
  holder(producer: string | undefined): number | undefined {
    return producer === undefined ? undefined : this.#named.get(producer)?.sessionId;
  }

  /** Whether a session owns a producer name under which messages have been stored. */
  isNamed(id: number): boolean {
    return this.#named.values().some(({ sessionId, next }) => sessionId === id && next.size > 0);
  }

  /** Records an opened session. Returns the session that had the name before. */
  opened(
    entry: Entry,
    { producer }: CommandOf<"openSession">,
    { sessionId, producers = [] }: Reply & { kind: "sessionOpened" },
  ): number | undefined {
    if (producer === undefined) return undefined;
    const named = this.#named.get(producer);
    // A partition reports 0 if it has stored nothing from this producer.
    const begun = producers.filter(({ nextSequence }) => nextSequence > 0);
    const told = new Map(begun.map((one) => [one.partitionId, one.nextSequence]));
    const expected = named?.next ?? new Map<number, number>();
    if (told.size !== expected.size || [...expected].some(([id, next]) => told.get(id) !== next)) {
      this.#host.violated(
        "a named producer resumes where its last session ended",
        entry,
        `${producer} got ${textOf(told)}, but is at ${textOf(expected)}`,
      );
    }
    this.#named.set(producer, { sessionId, next: expected });
    return named?.sessionId;
  }

  /** The next sequence number of a session's producer in a partition. */
  positionOf(sessionId: number, partitionId: number): number | undefined {
    return this.#named.values().find((one) => one.sessionId === sessionId)?.next.get(partitionId);
  }

  /** Imports the producer session of a partition that is moving to this shard. */
  follow(producer: string, sessionId: number, partitionId: number, next: number | undefined): void {
    const named = this.#named.get(producer);
    const positions = named?.sessionId === sessionId ? named.next : new Map<number, number>();
    if (next !== undefined) positions.set(partitionId, next);
    this.#named.set(producer, { sessionId, next: positions });
  }

  /** Forgets a partition that has moved to another shard. */
  forgetPartition(partitionId: number): void {
    for (const { next } of this.#named.values()) next.delete(partitionId);
  }

  /**
   * Checks the sequence numbers of a publish that is not a duplicate. Returns whether it came from
   * a named producer.
   */
  published(
    entry: Entry,
    sessionId: number,
    partitionId: number,
    baseSequence: number,
    names: readonly string[],
  ): boolean {
    const named = this.#named.values().find((one) => one.sessionId === sessionId);
    if (named === undefined) return false;
    const next = named.next.get(partitionId) ?? 0;
    const wrong = names.find((name, i) => !name.endsWith(numberedName("", next + i)));
    if (baseSequence !== next || wrong !== undefined) {
      this.#host.violated(
        "each sequence number of a named producer is stored once, in order",
        entry,
        `${wrong ?? names[0]} has number ${baseSequence}, and the next is ${next}`,
      );
    }
    named.next.set(partitionId, next + names.length);
    return true;
  }
}

function textOf(positions: ReadonlyMap<number, number>): string {
  return JSON.stringify(Object.fromEntries(positions));
}
