/**
 * Traces Raft on a node as JSON lines: one for each message received, `Ready`, completed write, and
 * entry applied. The trace is for debugging, and for scripts that compare runs.
 *
 * Each line has the `event`, its time (`at`, in milliseconds since the epoch or of virtual time),
 * its location, and the state of the Raft core. For `received`, `durable` and `applied`, that is
 * the state just before the event. `ready` lists what is written, sent immediately, sent after the
 * write, and committed. Its entries appear as ranges, `{first, last, firstTerm, lastTerm, bytes}`.
 * Entry data is never included.
 *
 * @module
 */

import type { Entry, Message, Ready } from "../../../raft/mod.ts";
import type { ShardObserver } from "../common/observer.ts";
import { nodeOf } from "../common/replica_id.ts";
import type { Shard } from "./shard.ts";

/** Writes one trace line, which is passed without a line break. */
export type WriteLine = (line: string) => void;

/** Writes the trace of a node's shards. */
export class RaftTrace implements ShardObserver {
  readonly #nowMs: () => number;
  readonly #write: WriteLine;

  constructor(nowMs: () => number, write: WriteLine) {
    this.#nowMs = nowMs;
    this.#write = write;
  }

  opened(shard: Shard): void {
    this.#line("opened", shard, {});
  }

  received(shard: Shard, message: Message): void {
    this.#line("received", shard, { message: describeMessage(message) });
  }

  ready(shard: Shard, ready: Ready): void {
    const { hardState, snapshot, entries, messages, messagesAfterPersist, committedEntries } =
      ready;
    this.#line("ready", shard, {
      ...(hardState === undefined ? {} : { hardState }),
      ...(snapshot === undefined ? {} : { snapshot: snapshot.metadata }),
      ...(entries.length === 0 ? {} : { persist: describeRange(entries) }),
      ...(committedEntries.length === 0 ? {} : { committed: describeRange(committedEntries) }),
      ...(messages.length === 0 ? {} : { send: messages.map(describeMessage) }),
      ...(messagesAfterPersist.length === 0
        ? {}
        : { sendAfterPersist: messagesAfterPersist.map(describeMessage) }),
    });
  }

  durable(shard: Shard, ready: Ready): void {
    const { mustPersist, hardState, snapshot, entries } = ready;
    if (!mustPersist) return;
    this.#line("durable", shard, {
      ...(hardState === undefined ? {} : { hardState }),
      ...(snapshot === undefined ? {} : { snapshot: snapshot.metadata }),
      ...(entries.length === 0 ? {} : { persisted: describeRange(entries) }),
    });
  }

  applied(shard: Shard, entry: Entry): void {
    this.#line("applied", shard, { entry: describeEntry(entry) });
  }

  #line(event: string, shard: Shard, fields: Record<string, unknown>): void {
    const { id, role, leader, term, vote, commitIndex, appliedIndex, lastIndex, configuration } =
      shard.status();
    this.#write(JSON.stringify({
      at: this.#nowMs(),
      node: nodeOf(id),
      replica: id,
      shard: shard.id,
      event,
      role,
      leader,
      term,
      vote,
      commit: commitIndex,
      applied: appliedIndex,
      last: lastIndex,
      voters: configuration.voters,
      ...(configuration.votersOutgoing.length === 0
        ? {}
        : { votersOutgoing: configuration.votersOutgoing }),
      ...(configuration.learners.length === 0 ? {} : { learners: configuration.learners }),
      ...fields,
    }));
  }
}

function describeEntry({ index, term, kind, data }: Entry) {
  return { index, term, kind, bytes: data.length };
}

/** Describes consecutive entries by the first and the last one. */
function describeRange(entries: readonly Entry[]) {
  const [first] = entries as [Entry];
  const last = entries.at(-1)!;
  let bytes = 0;
  for (const { data } of entries) bytes += data.length;
  return {
    first: first.index,
    last: last.index,
    firstTerm: first.term,
    lastTerm: last.term,
    bytes,
  };
}

/** Describes a Raft message, with entry and snapshot data replaced by their sizes. */
function describeMessage(message: Message): Record<string, unknown> {
  if (message.kind === "installSnapshot") {
    const { snapshot, ...rest } = message;
    return { ...rest, snapshot: { ...snapshot.metadata, bytes: snapshot.data.length } };
  }
  if ("entries" in message) {
    const { entries, ...rest } = message;
    return entries.length === 0 ? rest : { ...rest, entries: describeRange(entries) };
  }
  return { ...message };
}
