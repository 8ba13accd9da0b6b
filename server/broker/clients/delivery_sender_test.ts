import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import {
  type Command,
  FEATURES,
  queueSettings,
  SettleOperation,
  ShardMachine,
} from "../../queue/mod.ts";
import {
  concatBytes,
  decodeFrame,
  decodePush,
  encodeCommand,
  PushType,
  visitDeliveries,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { Shard } from "../shard/shard.ts";
import { ShardClients } from "../shard/shard_clients.ts";

const consumer = { sessionId: 2, consumerId: 1, partitionId: 5 };

/** A leader with one partition and one consumer. The test ends each turn explicitly. */
class Rig {
  readonly #machine = new ShardMachine({ shard: 0 });
  readonly #clients: ShardClients;
  readonly #link: ClientLink;
  /** The offset and delivery count of each delivery sent since the last check. */
  #sent: [number, number][] = [];
  #index = 0;
  /** How far the leader's log time is ahead of the last command, as after a slow commit. */
  lateMs = 0;
  readonly notices: unknown[] = [];
  nowMs = 1_000;
  /** The commands that the leader has proposed. */
  readonly proposed: Uint8Array[] = [];
  /** The data of every log entry. A borrowed entry has a copy. */
  readonly command: Uint8Array;

  /** `link` overrides parts of the default link, which accepts each frame immediately. */
  constructor(link: Partial<ClientLink> = {}, isBound = true, bodies = [new Uint8Array(1)]) {
    const messages = bodies.map((body) => ({ body }));
    const data = this.command = encodePublishCommand({ ...consumer, baseSequence: 0 }, messages);
    const store = {
      entry: (index: number) => ({ index, term: 1, data }),
      borrowEntry: (index: number) => ({ index, term: 1, data: data.slice() }),
      isRecent: () => true,
    };
    const dateOf = (ms: number) => ms;
    const wake = () => {};
    const shard = {
      id: 0,
      term: 1,
      machine: this.#machine,
      store,
      dateOf,
      wake,
      propose: (command: Uint8Array) => this.proposed.push(command),
    } as unknown as Shard;
    Object.defineProperty(shard, "nowMs", { get: () => this.nowMs + this.lateMs });
    this.#clients = new ShardClients(
      shard,
      { clock: { setTimeout: () => 0 } } as unknown as ShardHost,
    );
    const settings = queueSettings({ backoffFirstMs: 0 });
    const identity = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings };
    this.apply({ kind: "createPartition", partitionId: 5, ...identity });
    this.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
    const quick = { closed: false, waitingBytes: 0, send: (frame: Uint8Array) => this.#see(frame) };
    this.#link = { ...quick, ...link } as ClientLink;
    if (isBound) this.bind();
  }

  bind(): void {
    this.#clients.bind(consumer.sessionId, this.#link, this.#index);
  }

  requestLeaseNotices(): void {
    this.#clients.deliveries.leaseNotices.enable(this.#link);
  }

  get silent(): { watch(): void; countPending(change: 1 | -1): void } {
    const { silent } = this.#clients;
    return {
      watch: () => silent.watch(this.#link),
      countPending: (change) => silent.countPending(this.#link, change),
    };
  }

  /** What an attach does for a client that assumes this lease duration. */
  sendDuration(knownMs: number): void {
    this.#clients.deliveries.leaseNotices.sendDuration(this.#link, consumer, knownMs);
  }

  apply(command: Command, answer = () => {}): void {
    const index = ++this.#index;
    this.#machine.apply({ index, term: 1, timestampMs: this.nowMs }, command);
    answer();
    this.#clients.execute(this.#machine.effects);
  }

  publish(baseSequence: number): void {
    this.apply({ kind: "publish", ...consumer, baseSequence, count: 1, bytes: 1 });
  }

  attach(held: [offset: number, deliveryCount: number][], prefetch = 10): void {
    const { sessionId, consumerId, partitionId } = consumer;
    this.apply(
      { kind: "attachConsumer", ...consumer, prefetch, drain: false },
      () => this.#clients.deliverMissing({ sessionId, consumerId, partitionId }, held),
    );
  }

  /** Acks (0) or nacks (1) the first delivery of a message. */
  settle(operation: 0 | 1, offset: number): void {
    this.apply({
      kind: "settle",
      ...consumer,
      operation,
      offsets: [offset],
      deliveryCounts: [1],
    });
  }

  respondAfterDeliveries(send: () => void): void {
    this.#clients.deliveries.respondAfterDeliveries(this.#link, send);
  }

  endTurn(): [number, number][] {
    this.#clients.deliveries.flush();
    return this.#sent.splice(0);
  }

  #see(bytes: Uint8Array): void {
    const { type, payload } = decodeFrame(bytes);
    if (type === PushType.leaseNotice) return void this.notices.push(decodePush(type, payload));
    assertEquals(type, PushType.deliver);
    visitDeliveries(payload, (offset, count) => this.#sent.push([offset, count]));
  }
}

Deno.test("a delivery that crossed an attach and is settled in the same turn is not resent", () => {
  const rig = new Rig();
  rig.attach([]);
  for (const sequence of [0, 1, 2]) rig.publish(sequence);
  assertEquals(rig.endTurn(), [[0, 1], [1, 1], [2, 1]]);
  // The client reattaches before these arrive, and settles two of them as soon as they do.
  rig.attach([]);
  rig.settle(0, 0);
  rig.settle(1, 1);
  rig.publish(3);
  assertEquals(rig.endTurn(), [[2, 1], [1, 2], [3, 1]]);
});

Deno.test("a leader that replays its log sends no old deliveries to a client that attaches", () => {
  const rig = new Rig({}, false);
  rig.apply({ kind: "attachConsumer", ...consumer, prefetch: 10, drain: false });
  rig.publish(0);
  rig.settle(0, 0);
  rig.bind();
  assertEquals(rig.endTurn(), []);
});

Deno.test("a delivery whose lease expires before it is sent is released, and uses no attempt", async () => {
  const { promise: flushed, resolve } = Promise.withResolvers<void>();
  const rig = new Rig({ waitingBytes: Infinity, flushed: () => flushed });
  rig.apply({ kind: "raiseLevel", level: FEATURES.lateReleases });
  rig.attach([]);
  rig.publish(0);
  rig.nowMs += queueSettings({}).leaseMs;
  rig.apply({ kind: "tick" });
  assertEquals([rig.endTurn(), rig.proposed], [[], []]);
  resolve();
  await flushed;
  const release = { operation: SettleOperation.return, offsets: [0], deliveryCounts: [1] };
  assertEquals(rig.endTurn(), []);
  assertEquals(rig.proposed, [encodeCommand({ kind: "settle", ...consumer, ...release })]);
});

/**
 * A consumer that gets a large frame in each turn, over a link that the test flushes explicitly.
 */
function longFrames(keepsNoFrames: boolean): { next(): Uint8Array; flush(): Promise<void> } {
  const frames: Uint8Array[] = [];
  const { promise: flushed, resolve } = Promise.withResolvers<void>();
  const rig = new Rig({
    keepsNoFrames,
    send: (frame) => frames.push(frame),
    flushed: () => flushed,
  });
  rig.attach([], 10_000);
  let sequence = 0;
  return {
    next() {
      for (let i = 0; i < 50; i++) rig.publish(sequence++);
      rig.endTurn();
      return frames.pop()!;
    },
    flush() {
      resolve();
      return flushed;
    },
  };
}

function firstOffsetIn(frame: Uint8Array): number {
  const offsets: number[] = [];
  visitDeliveries(decodeFrame(frame).payload, (offset) => offsets.push(offset));
  return offsets[0]!;
}

Deno.test("a large frame's buffer is reused only after the frame was sent", async () => {
  const { next, flush } = longFrames(true);
  // Take more frames than the pool has buffers.
  const waiting = Array.from({ length: 12 }, next);
  assertEquals(waiting.map(firstOffsetIn), waiting.map((_, turn) => 50 * turn));
  await flush();
  const later = next();
  assertStrictEquals(later.buffer, waiting[7]!.buffer);
  assertEquals(firstOffsetIn(later), 600);
});

Deno.test("a link that retains frames gets a new buffer for each", async () => {
  const { next, flush } = longFrames(false);
  const kept = next();
  await flush();
  assertEquals([next(), kept].map(firstOffsetIn), [50, 0]);
});

Deno.test("a large message is sent as a view of the log, unless its entry is much larger", () => {
  const body = new Uint8Array(300_000).fill(7);
  const [viewed, copied] = [[body], [body, body, body]].map((bodies) => {
    const sent: Uint8Array[][] = [];
    const send = (head: Uint8Array, tail?: Uint8Array) => sent.push(tail ? [head, tail] : [head]);
    const rig = new Rig({ send }, true, bodies);
    rig.attach([]);
    rig.publish(0);
    rig.publish(1);
    rig.endTurn();
    const isView = sent.map(([, tail]) => tail?.buffer === rig.command.buffer);
    return { isView, frames: sent.map(concatBytes) };
  });
  assertEquals([viewed!.isView, copied!.isView], [[true, true], [false, false]]);
  assertEquals(viewed!.frames, copied!.frames);
  assertEquals(viewed!.frames.map(firstOffsetIn), [0, 1]);
});

/** A consumer with a backlog, over a link that gets credit for one delivery in each turn. */
function shortOfCredit(): { rig: Rig; turn(): Promise<number[]> } {
  let grant = Promise.withResolvers<void>();
  let granted = 0;
  const rig = new Rig({
    credit: {
      bytesFor: (bytes) => granted-- > 0 ? bytes : 0,
      whenAvailable: () => (grant = Promise.withResolvers()).promise,
      reserve() {},
    },
  });
  rig.attach([], 100);
  let sequence = 0;
  while (sequence < 3) rig.publish(sequence++);
  rig.endTurn();
  return {
    rig,
    async turn() {
      rig.publish(sequence++);
      granted = 1;
      grant.resolve();
      await grant.promise;
      return rig.endTurn().map(([offset]) => offset);
    },
  };
}

Deno.test("a barrier waits for earlier deliveries only, while a consumer stays short of credit", async () => {
  const { rig, turn } = shortOfCredit();
  let isAnswered = false;
  rig.respondAfterDeliveries(() => isAnswered = true);
  assertEquals([await turn(), isAnswered], [[0], false]);
  // Dropping a later delivery must not count as sending an earlier one.
  rig.settle(0, 3);
  assertEquals([await turn(), isAnswered], [[1], false]);
  assertEquals([await turn(), isAnswered], [[2], true]);
});

Deno.test("the consumers of a connection take turns at its credit", async () => {
  const { rig, turn } = shortOfCredit();
  // It gets one message, and the first consumer all others.
  rig.apply({ kind: "attachConsumer", ...consumer, consumerId: 2, prefetch: 1, drain: false });
  const offsets: number[] = [];
  for (let i = 0; i < 5; i++) offsets.push(...await turn());
  const ofSecond = offsets.findIndex((offset, i) => offset > i);
  assert(ofSecond === 1 || ofSecond === 2, `${offsets}`);
  assertEquals(offsets.toSorted(), [0, 1, 2, 3, 4]);
});

Deno.test("a lease notice precedes a first, a late and a shortened delivery, and no other", () => {
  const rig = new Rig();
  let sequence = 0;
  const noticesOfNext = () => {
    rig.publish(sequence++);
    assertEquals(rig.endTurn().length, 1);
    return rig.notices.splice(0);
  };
  const notice = { kind: "leaseNotice", consumerId: 1, partitionId: 5 };
  rig.attach([]);
  rig.requestLeaseNotices();

  assertEquals(noticesOfNext(), [{ ...notice, leftMs: 30_000, leaseMs: 30_000 }]);
  rig.lateMs += 3_750;
  assertEquals(noticesOfNext(), []);
  rig.lateMs += 1;
  assertEquals(noticesOfNext(), [{ ...notice, leftMs: 26_249, leaseMs: 30_000 }]);
  rig.lateMs = 0;
  rig.apply({ kind: "attachConsumer", ...consumer, prefetch: 10, drain: false, leaseMs: 500 });
  assertEquals(noticesOfNext(), [{ ...notice, leftMs: 500, leaseMs: 500 }]);
});

Deno.test("an attach reports the queue's lease duration only to a client that has another", () => {
  const rig = new Rig();
  rig.apply({ kind: "raiseLevel", level: 6 });
  rig.attach([]);
  rig.sendDuration(500);
  assertEquals(rig.notices, [], "this client has requested no notices");
  rig.requestLeaseNotices();
  rig.sendDuration(30_000);
  assertEquals(rig.notices, []);
  rig.sendDuration(500);
  const notice = { kind: "leaseNotice", consumerId: 1, partitionId: 5 };
  assertEquals(rig.notices, [{ ...notice, leftMs: 30_000, leaseMs: 30_000 }]);
});

for (
  const exemption of ["none", "no lease notices", "only consumer", "pending command", "resend"]
) {
  Deno.test(`deliveries for a silent client are withdrawn (exemption: ${exemption})`, () => {
    const rig = new Rig();
    rig.attach([]);
    if (exemption !== "only consumer") {
      rig.apply({ kind: "attachConsumer", ...consumer, consumerId: 2, prefetch: 1, drain: false });
    }
    if (exemption !== "no lease notices") rig.silent.watch();
    if (exemption === "pending command") rig.silent.countPending(1);
    rig.nowMs += queueSettings({}).leaseMs;
    rig.publish(0);
    if (exemption === "resend") rig.attach([]);
    const isWithdrawn = exemption === "none";
    assertEquals([rig.endTurn().length === 0, rig.proposed.length], [isWithdrawn, +isWithdrawn]);
  });
}
