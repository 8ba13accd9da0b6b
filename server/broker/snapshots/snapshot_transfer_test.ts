/**
 * Snapshot transfers between two stores. The test acts as the network, and delays, drops or
 * corrupts frames.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { InstallSnapshot } from "../../../raft/mod.ts";
import { queueSettings, ShardMachine } from "../../queue/mod.ts";
import { denoFileSystem } from "../../../lib/runtime/platforms/deno_file_system.ts";
import { IndexSet, ShardStore, type StagedShard } from "../../../storage/mod.ts";
import {
  concatBytes,
  decodeFrame,
  decodeSnapshotAbort,
  decodeSnapshotAck,
  decodeSnapshotBegin,
  decodeSnapshotChunk,
  PeerFrameType,
} from "../../../lib/wire/mod.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { shardHost } from "../cluster/_testing.ts";
import { liveSetOf } from "./live_set.ts";
import { encodeMachine } from "./machine_codec.ts";
import type { Shard } from "../shard/shard.ts";
import { SnapshotReceiver } from "./snapshot_receiver.ts";
import { SnapshotSender } from "./snapshot_sender.ts";

const configuration = {
  voters: [1, 2],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};
const SNAPSHOT_INDEX = 1_000;
const NEEDED_INDEX = 400;

/** From the first needed entry on, every third one has a message. */
function machineWithMessages(): ShardMachine {
  const machine = new ShardMachine({ shard: 0 });
  const metaAt = (index: number) => ({ index, term: 1, timestampMs: 1 });
  const settings = queueSettings();
  const identity = { queueId: 1, queueName: "q", partitionNumber: 0, settings };
  const clientName = "x".repeat(200);
  machine.apply(metaAt(6), { kind: "createPartition", partitionId: 5, ...identity });
  machine.apply(metaAt(7), { kind: "openSession", timeoutMs: 9_000, clientName });
  const message = { kind: "publish", sessionId: 7, partitionId: 5, count: 1, bytes: 1 } as const;
  for (let index = NEEDED_INDEX, baseSequence = 0; index <= SNAPSHOT_INDEX; index += 3) {
    machine.apply(metaAt(index), { ...message, baseSequence: baseSequence++ });
  }
  return machine;
}

/** A clock that advances only during pauses, or explicitly. */
class TestClock implements Clock {
  pauseMs = 0;
  #nowMs = 0;
  #count = 0;
  readonly #timers = new Map<TimerId, { readonly atMs: number; readonly callback: () => void }>();

  now(): number {
    return this.#nowMs;
  }

  monotonic(): number {
    return this.#nowMs;
  }

  setTimeout(callback: () => void, ms: number): TimerId {
    const timer = ++this.#count;
    if (ms === 0) setTimeout(() => this.advance(this.pauseMs).then(callback), 0);
    else this.#timers.set(timer, { atMs: this.#nowMs + ms, callback });
    return timer;
  }

  clearTimeout(timer: TimerId): void {
    this.#timers.delete(timer);
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    while (this.#nowMs < endMs) {
      this.#nowMs = Math.min(endMs, this.#nowMs + 100);
      for (const [timer, { atMs, callback }] of [...this.#timers]) {
        if (atMs <= this.#nowMs && this.#timers.delete(timer)) callback();
      }
      await undefined;
    }
  }
}

/** A leader with a snapshot, an empty follower, and the frames between them. */
class Pair implements AsyncDisposable {
  readonly clock = new TestClock();
  readonly directory = Deno.makeTempDirSync();
  leaderStore!: ShardStore;
  followerStore!: ShardStore;
  sender!: SnapshotSender;
  receiver!: SnapshotReceiver;
  message!: InstallSnapshot;
  /** The results that the sender has reported to the leader's core. */
  readonly outcomes: boolean[] = [];
  arrived: { staged: StagedShard; machine: ShardMachine } | undefined;
  readonly chunkPositions: number[] = [];
  readonly ackPositions: number[] = [];
  /** The maximum number of unacked chunks observed. */
  underWayMax = 0;
  /** Called with each chunk, which it may change; `false` drops the chunk. */
  onChunk: (frame: Uint8Array, number: number) => boolean = () => true;
  connected = true;
  leads = true;
  readonly failures: Error[] = [];
  readonly #leader: Shard;
  readonly #follower: Shard;

  constructor() {
    // Transfers use only these parts of a shard.
    const leads = () => this.leads;
    this.#leader = {
      id: 0,
      get leading() {
        return leads();
      },
      repair: { isSnapshotDamaged: false },
      failOnCorruption: (error: Error) => void this.failures.push(error),
      snapshotSent: (_to: number, delivered: boolean) => void this.outcomes.push(delivered),
    } as unknown as Shard;
    this.#follower = {
      id: 0,
      machine: new ShardMachine({ shard: 0 }),
      step: () => {},
      installer: {
        covers: () => this.arrived !== undefined,
        offer: (_: InstallSnapshot, staged: StagedShard, machine: ShardMachine) => {
          this.arrived = { staged, machine };
        },
      },
    } as unknown as Shard;
  }

  async open(): Promise<this> {
    const files = denoFileSystem();
    const options = { shard: 0, replica: 1, configuration, segmentBytesMax: 400_000 };
    this.leaderStore = await ShardStore.open(files, `${this.directory}/1`, options);
    this.followerStore = await ShardStore.open(files, `${this.directory}/2`, options);
    const entries = Array.from({ length: SNAPSHOT_INDEX + 10 }, (_, i) => {
      return { index: i + 1, term: 1, kind: 0, data: new Uint8Array(20_000).fill(i) } as const;
    });
    await this.leaderStore.persist({ term: 1, vote: 1, commit: 0 }, entries);
    const metadata = { index: SNAPSHOT_INDEX, term: 1, configuration };
    const writer = this.leaderStore.beginSnapshot({ ...metadata, neededIndex: NEEDED_INDEX });
    const machine = machineWithMessages();
    for (const part of encodeMachine(machine.capture().parts())) writer.write(part);
    assert(await writer.finish(liveSetOf(machine), () => Promise.resolve()));
    const snapshot = { metadata, data: new Uint8Array(0) };
    this.message = { kind: "installSnapshot", from: 1, to: 2, term: 1, snapshot };
    Object.assign(this.#leader, { store: this.leaderStore });
    Object.assign(this.#follower, { store: this.followerStore });
    const fail = (error: Error) => void this.failures.push(error);
    const host = { clock: this.clock, fail };
    const toFollower = (_: number, parts: readonly Uint8Array[]) => this.#toFollower(parts);
    const toLeader = (_: number, parts: readonly Uint8Array[]) => this.#toLeader(parts);
    this.sender = new SnapshotSender(
      this.#leader,
      shardHost({ ...host, send: toFollower }),
      256 << 10,
    );
    this.receiver = new SnapshotReceiver(this.#follower, shardHost({ ...host, send: toLeader }));
    return this;
  }

  /** Sends a snapshot as the leader's core would, and returns whether it was delivered. */
  async send(): Promise<boolean> {
    const before = this.outcomes.length;
    this.sender.begin(this.message);
    while (this.outcomes.length === before) await new Promise((resolve) => setTimeout(resolve, 1));
    return this.outcomes.at(-1)!;
  }

  /** Breaks the connection, losing the frames in flight. */
  disconnect(): void {
    this.connected = false;
    queueMicrotask(() => {
      this.sender.lost(2);
      this.receiver.lost(1);
      this.connected = true;
    });
  }

  #toFollower(parts: readonly Uint8Array[]): boolean {
    if (!this.connected) return false;
    const bytes = concatBytes([...parts]);
    const { type, payload } = decodeFrame(bytes);
    if (type === PeerFrameType.snapshotBegin) {
      this.#later(() => this.receiver.begin(1, decodeSnapshotBegin(payload)));
      return true;
    }
    const chunk = decodeSnapshotChunk(payload);
    this.chunkPositions.push(chunk.position);
    const underWay = this.chunkPositions.length - this.ackPositions.length + 1;
    this.underWayMax = Math.max(this.underWayMax, underWay);
    if (!this.onChunk(payload, this.chunkPositions.length)) return true;
    this.#later(() => this.receiver.chunk(1, chunk));
    return true;
  }

  #toLeader(parts: readonly Uint8Array[]): boolean {
    if (!this.connected) return false;
    const { type, payload } = decodeFrame(concatBytes([...parts]));
    if (type === PeerFrameType.snapshotAbort) {
      this.#later(() => this.sender.aborted(2, decodeSnapshotAbort(payload)));
    } else {
      this.ackPositions.push(decodeSnapshotAck(payload).position);
      this.#later(() => this.sender.acknowledged(2, decodeSnapshotAck(payload)));
    }
    return true;
  }

  #later(work: () => void): void {
    queueMicrotask(() => {
      if (this.connected) work();
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    assertEquals(this.failures, []);
    this.sender.close();
    this.receiver.close();
    this.arrived?.staged.abandon();
    await this.leaderStore.close();
    await this.followerStore.close();
    Deno.removeSync(this.directory, { recursive: true });
  }
}

function checkArrived({ arrived, leaderStore, followerStore }: Pair): void {
  const { log, stored, indexes } = arrived!.staged;
  assertEquals([log.firstIndex, log.lastIndex], [SNAPSHOT_INDEX + 1, SNAPSHOT_INDEX]);
  assertEquals(stored?.index, SNAPSHOT_INDEX);
  assertEquals(arrived!.machine.sessions().length, 1);
  assertEquals([indexes.size, indexes.has(778), indexes.has(779)], [201, true, false]);
  void followerStore.installSnapshot({ term: 1, vote: 0, commit: 0 }, arrived!.staged);
  assertEquals(followerStore.reachIndex, NEEDED_INDEX);
  for (const index of indexes.from(0)) {
    assertEquals(followerStore.entry(index).data, leaderStore.entry(index).data);
  }
}

Deno.test("a snapshot and its log arrive intact, with few chunks in flight", async () => {
  await using pair = await new Pair().open();
  assertEquals(await pair.send(), true);
  checkArrived(pair);
  assert(pair.chunkPositions.length > 10);
  assertEquals(pair.underWayMax, 4);
  assertEquals(await pair.send(), true, "who has it all says so at once");
});

Deno.test("a snapshot resumes after a disconnect, and nothing is sent twice", async () => {
  await using pair = await new Pair().open();
  pair.onChunk = (_, number) => {
    if (number === 8) pair.disconnect();
    return number !== 8;
  };
  assertEquals(await pair.send(), false);
  const sent = pair.chunkPositions.length;
  const acked = pair.ackPositions.at(-1)!;
  assert(acked > 0);
  assertEquals(await pair.send(), true);
  checkArrived(pair);
  assert(pair.chunkPositions[sent]! >= acked, `${pair.chunkPositions[sent]}, after ${acked}`);
});

Deno.test("a snapshot that is corrupted in transit is rejected, and succeeds on retry", async () => {
  await using pair = await new Pair().open();
  for (const damaged of [1, 5]) {
    pair.chunkPositions.length = 0;
    pair.onChunk = (payload, number) => {
      if (number === damaged) payload[60]! ^= 1;
      return true;
    };
    assertEquals(await pair.send(), false, `chunk ${damaged}`);
    assertEquals(pair.arrived, undefined);
  }
  pair.onChunk = () => true;
  assertEquals(await pair.send(), true);
  checkArrived(pair);
});

Deno.test("a snapshot's entries stay on disk until its transfer ends", async () => {
  await using pair = await new Pair().open();
  let compacted = false;
  pair.onChunk = (_, number) => {
    if (number === 3 && !compacted) {
      compacted = true;
      void compactBehind(pair.leaderStore, SNAPSHOT_INDEX + 5);
    }
    return true;
  };
  assertEquals(await pair.send(), true);
  checkArrived(pair);
  await pair.leaderStore.compact(SNAPSHOT_INDEX);
  assert(pair.leaderStore.firstIndex() > NEEDED_INDEX);
});

async function compactBehind(store: ShardStore, index: number): Promise<void> {
  const writer = store.beginSnapshot({ index, term: 1, configuration, neededIndex: index + 1 });
  writer.write(new Uint8Array(10));
  await writer.finish(new IndexSet(), () => Promise.resolve());
  await store.compact(index);
  await store.rewriteSegments(index, {
    pace: () => Promise.resolve(),
    keptBytesMax: 0,
    isOver: () => false,
    done: () => assert(false, "nothing is rewritten that a pinned snapshot may need"),
  });
}

Deno.test("a long verification on the follower does not time out the transfer", async () => {
  await using first = await new Pair().open();
  await first.send();
  await using pair = await new Pair().open();
  pair.onChunk = (_frame, number) => {
    if (number === first.chunkPositions.length) pair.clock.pauseMs = 4_000;
    return true;
  };
  assertEquals(await pair.send(), true);
  checkArrived(pair);
});

Deno.test("a partial snapshot is removed after its sender loses leadership", async () => {
  await using pair = await new Pair().open();
  pair.onChunk = (_frame, number) => {
    pair.leads = number < 10;
    return true;
  };
  assertEquals(await pair.send(), false);
  const parts = () => [...Deno.readDirSync(`${pair.directory}/2`)].filter((one) => one.isDirectory);
  assertEquals(parts().length, 1);
  for (let tries = 0; tries < 1_000 && parts().length > 0; tries++) {
    await pair.clock.advance(10_000);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  assertEquals(parts(), []);
});

Deno.test("a leader detects that its own snapshot is corrupt, however long the check takes", async () => {
  await using pair = await new Pair().open();
  const names = [...Deno.readDirSync(`${pair.directory}/1`)].map(({ name }) => name);
  const path = `${pair.directory}/1/${names.find((name) => name.endsWith(".snap"))}`;
  const bytes = Deno.readFileSync(path);
  bytes[bytes.length - 100]! ^= 1;
  Deno.writeFileSync(path, bytes);
  const aborted = pair.sender.aborted.bind(pair.sender);
  pair.sender.aborted = (from, number) => {
    pair.clock.pauseMs = 12_000;
    aborted(from, number);
  };
  assertEquals(await pair.send(), false);
  assertMatch(pair.failures.splice(0).join(), /CorruptFileError/);
});
