import { assertEquals } from "@std/assert";
import {
  type QueueSettings,
  queueSettings,
  ShardMachine,
  type SnapshotPart,
  type Transfer,
} from "../../queue/mod.ts";
import { EntryKind } from "../../../raft/mod.ts";
import {
  decodeCommand,
  decodeMessage,
  type EncodableCommand,
  messageEnd,
  type MessageHeaders,
  messageStart,
  parseDeadLetterHeaders,
  PublishArena,
  PublishBatch,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { until } from "../../../tests/waiting.ts";
import type { ClusterClient, TransferResponse } from "../cluster/internal_client.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { OutboxReconciler } from "./outbox_reconciler.ts";
import { addTransferred } from "./transferred_message.ts";

/** A source shard whose cluster clock is one second ahead of log time. */
const source = { dateOf: (logMs: number) => logMs + 1_000 };

/** A dead letter's metadata, other than the cause. */
const was = { publishedAtMs: 1_000, partitionId: 1 };

/** A shard with messages in its outbox, and a cluster that is one other shard with one queue. */
class Rig {
  readonly machine: ShardMachine;
  readonly target = new ShardMachine({ shard: 0 });
  /** The settings of the queue that the reconciler created last. */
  made: Partial<QueueSettings> = {};
  /** The requests of the reconciler, in order. */
  readonly requestLog: string[] = [];
  /** How many more requests the target applies with the response lost. */
  answersLost = 0;
  padding = "";
  readonly attemptsAtMs: number[] = [];
  existing = new Set(["next"]);
  partitions = [{ id: 9, number: 0, shard: 0 }];
  bodies: string[] = [];
  notes: unknown[] = [];
  /** The request IDs that the messages carry or reply to. */
  requests: (string | undefined)[] = [];
  readonly reconciler: OutboxReconciler;
  #index = 0;
  #sourceIndex = 50;

  /** @param headers The headers of the second message in each entry. */
  constructor(transfers: readonly Transfer[], headers: MessageHeaders = { a: "b" }, level = 2) {
    const [shard] = new ShardMachine({ shard: 1 }).capture().parts();
    const parts: SnapshotPart[] = [
      { ...shard!, appliedIndex: 50, level } as SnapshotPart,
      { kind: "outbox", nextId: 1 + Math.max(...transfers.map(({ id }) => id)) },
      { kind: "transfers", transfers },
      { kind: "end", parts: 3 },
    ];
    this.machine = ShardMachine.restore({ shard: 1 }, parts);
    this.applyAtTarget({
      kind: "createPartition",
      partitionId: 9,
      queueId: 1,
      queueName: "next",
      partitionNumber: 0,
      settings: queueSettings(),
      paused: false,
      revision: 0,
    });
    const entry = (index: number) => ({
      index,
      term: 1,
      kind: EntryKind.command,
      data: encodePublishCommand({ partitionId: 1, sessionId: 1, baseSequence: 0 }, [
        { body: `${index}/0`, key: "k" },
        { body: `${index}/1${this.padding}`, headers },
      ]),
    });
    const client: Partial<ClusterClient> = {
      findQueue: (name) => Promise.resolve(this.#find(name)),
      submit: (shard, command) => this.#submit(shard, command),
      transfer: (shard, command) => this.#transfer(shard, command),
    };
    const { clock } = denoNodeRuntime();
    const host = shardHost(
      { shardCount: () => 2, clock, memory: { tenants: { of: () => 0 } } },
      client,
    );
    const store = { borrowEntry: entry, isRecent: () => true };
    const running = runningShard({ id: 1, machine: this.machine, entry, store, ...source });
    this.reconciler = new OutboxReconciler(running, host);
  }

  /** Lets the reconciler work until nothing is left. */
  async finish(): Promise<void> {
    this.reconciler.setLeading(true);
    while (this.machine.outbox.size > 0) await new Promise((resolve) => setTimeout(resolve, 1));
    this.reconciler.setLeading(false);
    this.machine.checkInvariants();
  }

  #find(name: string) {
    if (!this.existing.has(name)) return undefined;
    return {
      id: 1,
      name,
      settings: queueSettings(),
      paused: false,
      revision: 0,
      partitions: this.partitions,
      state: "ready" as const,
    };
  }

  #submit(shard: number, command: EncodableCommand): Promise<void> {
    this.requestLog.push(`${command.kind} in ${shard}`);
    if (command.kind === "createQueue") {
      this.existing.add(command.name);
      this.made = command.settings;
    } else {
      const meta = { index: ++this.#sourceIndex, term: 1, timestampMs: 1 };
      this.machine.apply(meta, command);
    }
    return Promise.resolve();
  }

  #transfer(shard: number, bytes: Uint8Array): Promise<TransferResponse> {
    const command = decodeCommand(bytes);
    if (command.kind !== "transfer") throw new Error(command.kind);
    const isBack = (bytes[36]! & 8) !== 0;
    const ids = `${command.firstId} to ${command.lastId}`;
    this.requestLog.push(`transfer ${ids} in ${shard}${isBack ? ", comes back" : ""}`);
    const reply = this.applyAtTarget(command);
    if (reply.kind !== "transferred") throw new Error(reply.kind);
    for (let i = 0; reply.firstOffset !== undefined && i < command.count; i++) {
      const message = decodeMessage(bytes, messageStart(bytes, i), messageEnd(bytes, i));
      this.bodies.push(`${message.key ?? "-"} ${new TextDecoder().decode(message.body)}`);
      this.notes.push(parseDeadLetterHeaders(message.headers));
      this.requests.push(message.headers["flowmq-request-id"]);
    }
    this.attemptsAtMs.push(performance.now());
    if (this.answersLost-- > 0) return Promise.reject(new Error("The connection was lost"));
    return Promise.resolve(reply);
  }

  applyAtTarget(command: Parameters<ShardMachine["apply"]>[1]) {
    return this.target.apply({ index: ++this.#index, term: 1, timestampMs: 1 }, command);
  }
}

const next = { queue: "next", partition: 0 };

function transfers(...ids: number[]): Transfer[] {
  return ids.map((id) => ({ id, target: next, entryIndex: 10 + id, position: id % 2 }));
}

Deno.test("OutboxReconciler transfers messages unchanged and in order", async () => {
  const rig = new Rig(transfers(1, 2, 5));
  await rig.finish();
  assertEquals(rig.requestLog, ["transfer 1 to 5 in 0", "transferDone in 1"]);
  assertEquals(rig.bodies, ["- 11/1", "k 12/0", "- 15/1"]);
});

Deno.test("OutboxReconciler looks a queue up again for an unknown partition", async () => {
  const added = { queue: "next", partition: 1 };
  const rig = new Rig([...transfers(1), { id: 2, target: added, entryIndex: 12, position: 0 }]);
  // The second lane opens only after the queue was looked up with one partition.
  const { outbox } = rig.machine;
  const lanes = [...outbox.lanes].slice(0, 1);
  Object.defineProperty(outbox, "lanes", { value: lanes, configurable: true });
  rig.reconciler.setLeading(true);
  Reflect.deleteProperty(outbox, "lanes");
  await until("the first message has arrived", () => outbox.size === 1);
  rig.partitions = [...rig.partitions, { id: 10, number: 1, shard: 0 }];
  rig.applyAtTarget({
    kind: "createPartition",
    partitionId: 10,
    queueId: 1,
    queueName: "next",
    partitionNumber: 1,
    settings: queueSettings(),
  });
  await rig.finish();
  assertEquals(rig.bodies, ["- 11/1", "k 12/0"]);
});

Deno.test("OutboxReconciler stores each message once despite lost responses", async () => {
  const rig = new Rig(transfers(1, 2));
  rig.answersLost = 2;
  await rig.finish();
  assertEquals(rig.bodies, ["- 11/1", "k 12/0"]);
  assertEquals(rig.target.partition(9)?.stats().published, 2);
});

Deno.test("OutboxReconciler resumes after the transfers of an earlier reconciler", async () => {
  const rig = new Rig(transfers(1, 2, 3));
  // An earlier leader stored the messages in the target, and stopped before it recorded that in the
  // source.
  rig.applyAtTarget({
    kind: "transfer",
    partitionId: 9,
    sourceShard: 1,
    firstId: 1,
    lastId: 2,
    count: 2,
    bytes: 1,
  });
  await rig.finish();
  assertEquals(rig.bodies, ["- 13/1"]);
  assertEquals(rig.target.partition(9)?.stats().published, 3);
});

Deno.test("OutboxReconciler creates a missing dead-letter queue, and adds dead-letter headers", async () => {
  const death = {
    queue: "mail",
    partition: 3,
    offset: 17,
    deliveryCount: 10,
    reason: "maxDeliveries" as const,
    detail: "no such address",
    atMs: 1_700_000_000_000,
  };
  const target = { queue: "mail.dead", partition: 0 };
  const rig = new Rig([{ id: 4, target, entryIndex: 20, position: 0, death }]);
  await rig.finish();
  assertEquals(rig.requestLog, ["createQueue in 0", "transfer 4 to 4 in 0", "transferDone in 1"]);
  assertEquals(rig.bodies, ["k 20/0"]);
  assertEquals(rig.notes, [{ ...death, ...was }]);
  assertEquals(rig.made.forDeadLetters, false, "its name says so");

  const shared = new Rig([{
    id: 4,
    target: { queue: "morgue", partition: 0 },
    entryIndex: 20,
    position: 0,
    death,
  }]);
  await shared.finish();
  assertEquals(shared.notes, [{ ...death, ...was }]);
  assertEquals(shared.made.forDeadLetters, true);

  // A request was dead-lettered, and its reply queue is gone.
  const answers = { queue: `flowmq.replies.${"0f".repeat(16)}`, partition: 0 };
  const late = new Rig([{ id: 4, target: answers, entryIndex: 20, position: 0, death }]);
  await late.finish();
  assertEquals(late.requestLog, ["transferDone in 1"]);
});

Deno.test("OutboxReconciler forwards a dead-lettered request to its reply queue", async () => {
  const replyTo = `flowmq.replies.${"0f".repeat(16)}`;
  const request = { "flowmq-reply-to": replyTo, "flowmq-request-id": "7" };
  const death = {
    queue: "mail",
    partition: 3,
    offset: 17,
    deliveryCount: 1,
    reason: "rejected" as const,
    atMs: 1_700_000_000_000,
  };
  const target = { queue: "mail.dead", partition: 0 };
  const letters = [
    { id: 4, target, entryIndex: 20, position: 0, death },
    { id: 5, target, entryIndex: 20, position: 1, death },
  ];
  const rig = new Rig(letters, request);
  rig.existing.add(replyTo).add(target.queue);
  // The reconciler retries when it does not know whether the dead letters have arrived.
  rig.answersLost = 1;
  await rig.finish();
  assertEquals(rig.requestLog, [
    "transfer 4 to 5 in 0",
    "transfer 4 to 5 in 0",
    "transferDone in 1",
    "answerRequest in 1",
    "transfer 6 to 6 in 0",
    "transferDone in 1",
  ]);
  assertEquals(rig.bodies, ["k 20/0", "- 20/1", "- 20/1"]);
  const note = { ...death, ...was };
  assertEquals(rig.notes, [note, note, note]);
  // In the dead-letter queue it is an ordinary message, so no client waits for it after a redrive.
  assertEquals(rig.requests, [undefined, undefined, "7"]);
});

Deno.test("OutboxReconciler drops messages for a deleted queue", async () => {
  const rig = new Rig(transfers(1, 2));
  rig.existing.clear();
  await rig.finish();
  assertEquals(rig.requestLog, ["transferDone in 1"]);
  assertEquals(rig.bodies, []);
});

Deno.test("OutboxReconciler flags returning messages, and strips the deduplication keys of copies", async () => {
  const rig = new Rig([
    ...transfers(1),
    { id: 2, target: next, entryIndex: 12, position: 0, as: "return" },
    { id: 3, target: next, entryIndex: 13, position: 0, replayOf: { ...next, offset: 1 } },
    { id: 4, target: next, entryIndex: 14, position: 0, as: "copy" },
  ]);
  await rig.finish();
  assertEquals(rig.requestLog.filter((one) => one.startsWith("transfer ")), [
    "transfer 1 to 1 in 0",
    "transfer 2 to 3 in 0, comes back",
    "transfer 4 to 4 in 0",
  ]);

  const messages = new PublishBatch(new PublishArena());
  const unique = { body: "a", headers: { b: "c" }, options: { unique: "u", priority: 3 } };
  const data = encodePublishCommand({ partitionId: 1, sessionId: 1, baseSequence: 0 }, [unique]);
  const bounds = { start: messageStart(data, 0), end: messageEnd(data, 0) };
  for (const as of ["copy", "return"] as const) {
    addTransferred(
      messages,
      source,
      { id: 1, target: next, entryIndex: 1, position: 0, as },
      data,
      bounds,
    );
  }
  const options = [0, 1].map((position) => {
    const record = messages.recordAt(position);
    const { headers, options } = decodeMessage(record, 0, record.length);
    return { headers, options };
  });
  assertEquals(options, [
    { headers: { b: "c" }, options: { priority: 3 } },
    { headers: { b: "c" }, options: { unique: "u", priority: 3 } },
  ]);
});

Deno.test("a former request loses its TTL everywhere except in its reply queue", () => {
  const replyTo = `flowmq.replies.${"0f".repeat(16)}`;
  const request = { "flowmq-reply-to": replyTo, "flowmq-request-id": "7", a: "b" };
  const data = encodePublishCommand({ partitionId: 1, sessionId: 1, baseSequence: 0 }, [
    { body: "x", headers: request, options: { ttlMs: 5_000, priority: 3 } },
  ]);
  const bounds = { start: messageStart(data, 0), end: messageEnd(data, 0) };
  const death = {
    queue: "next",
    partition: 0,
    offset: 1,
    deliveryCount: 1,
    reason: "rejected" as const,
    atMs: 1,
  };
  const messages = new PublishBatch(new PublishArena());
  const transfer = { id: 1, target: next, entryIndex: 1, position: 0 };
  addTransferred(messages, source, { ...transfer, as: "copy" }, data, bounds);
  addTransferred(messages, source, { ...transfer, replayOf: { ...next, offset: 1 } }, data, bounds);
  addTransferred(messages, source, { ...transfer, death }, data, bounds);
  const answer = { ...transfer, target: { queue: replyTo, partition: 0 }, death };
  addTransferred(messages, source, answer, data, bounds);
  const found = [0, 1, 2, 3].map((position) => {
    const record = messages.recordAt(position);
    const { headers, options } = decodeMessage(record, 0, record.length);
    return [headers["a"], headers["flowmq-request-id"], headers["flowmq-dead-ttl-ms"], options];
  });
  assertEquals(found, [
    ["b", undefined, undefined, { priority: 3 }],
    ["b", undefined, undefined, { priority: 3 }],
    ["b", undefined, undefined, { priority: 3 }],
    ["b", "7", "5000", { priority: 3 }],
  ]);
});

/** A rig with 1,000 transfers, two per entry. */
function backlog(level: number): Rig {
  const transfers = Array.from({ length: 1_000 }, (_, i) => {
    return { id: i + 1, target: next, entryIndex: 1 + Math.floor(i / 2), position: i % 2 };
  });
  const rig = new Rig(transfers, {}, level);
  rig.applyAtTarget({ kind: "raiseLevel", level });
  return rig;
}

function transfersOf({ requestLog }: Rig): string[] {
  return requestLog.flatMap((request) => /^transfer (.*) in/.exec(request)?.[1] ?? []);
}

Deno.test("transfers are large, but read a limited number of entries", async () => {
  const rig = backlog(3);
  await rig.finish();
  assertEquals(transfersOf(rig), ["1 to 512", "513 to 1000"]);
});

Deno.test("a target stores a large transfer only if it fits, and then gets small ones", async () => {
  const rig = backlog(3);
  const settings = queueSettings({ maxMessages: 900 });
  rig.applyAtTarget({
    kind: "updatePartition",
    partitionId: 9,
    settings,
    paused: false,
    revision: 1,
  });
  await rig.finish();
  assertEquals(transfersOf(rig), ["1 to 512", "513 to 1000", "513 to 768", "769 to 1000"]);
  assertEquals(rig.bodies.length, 1_000);
});

Deno.test("a large transfer that failed is retried after a pause in proportion to its size", async () => {
  const rig = new Rig([{
    id: 1,
    target: { queue: "next", partition: 0 },
    entryIndex: 7,
    position: 1,
  }]);
  rig.padding = "a".repeat(8 << 20);
  rig.answersLost = 1;
  await rig.finish();
  assertEquals(rig.attemptsAtMs.length, 2);
  assertEquals(rig.attemptsAtMs[1]! - rig.attemptsAtMs[0]! >= 500, true);
});
