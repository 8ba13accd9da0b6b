import { assert, assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { movePartition } from "../_model/partition_mover.ts";
import type { MessageDetails } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";
import { JobBatchHeader, type MemberLabels } from "../../../format/job_batch.ts";
import type { Reply } from "../../../format/replies.ts";
import { type GivenSettings, queueSettings } from "../../../format/settings.ts";

const DAY_MS = 86_400_000;
const DEBOUNCED = { unique: "u", debounceMs: 100, debounceMaxMs: 250 };

class Bench extends JobsShard {
  readonly sessionId: number;
  #nextSequence = 0;

  /** Without `settings`, the shard has no partition. */
  constructor(settings?: GivenSettings, shard = 0) {
    super({}, shard);
    this.apply({ kind: "raiseLevel", level: FEATURES.debounce });
    this.sessionId = this.session(DAY_MS);
    if (settings === undefined) return;
    this.apply({
      kind: "createPartition",
      partitionId: 1,
      queueId: 1,
      queueName: "jobs",
      partitionNumber: 0,
      settings: queueSettings(settings),
    });
  }

  /** The headers that make published messages members of a job batch. */
  batchMembers: MemberLabels | undefined;

  send(batch: MessageDetails[], baseSequence = this.#nextSequence): Reply {
    const { length: count } = batch;
    const details = { hasOptions: true, at: (at: number) => batch[at]! };
    const { sessionId, batchMembers } = this;
    const members = batchMembers && { batchMembers };
    const target = { sessionId, partitionId: 1, baseSequence, ...members };
    const reply = this.apply({ kind: "publish", ...target, count, bytes: 10 * count, details });
    if (reply.kind === "published" && !reply.duplicate) this.#nextSequence += count;
    return reply;
  }

  /** Publishes after some time, and returns the live messages with the time until they are due. */
  after(ms: number, ...batch: MessageDetails[]): string {
    this.nowMs += ms;
    this.send(batch);
    const all = { fromOffset: 0, messagesMax: 100, offsetsMax: Infinity };
    return this.machine.partition(1)!.scan(all).messages.map(({ offset, state, dueAtMs }) =>
      `${offset} ${dueAtMs === undefined ? state : `in ${dueAtMs - this.nowMs}`}`
    ).join(", ");
  }
}

Deno.test("each debounced message postpones its burst, up to the maximum wait", () => {
  const bench = new Bench({ delayMs: 5_000 });
  assertEquals(
    [0, 90, 90, 60].map((ms) => bench.after(ms, DEBOUNCED)),
    ["0 in 100", "1 in 100", "2 in 70", "3 in 10"],
  );
  const { repeated, acked } = bench.machine.stats(1)!;
  assertEquals([repeated, acked], [3, 0]);
});

Deno.test("a ready message is replaced only until the maximum wait of its burst", () => {
  const bench = new Bench({});
  assertEquals(
    [0, 200, 50].map((ms) => bench.after(ms, DEBOUNCED)),
    ["0 in 100", "1 in 50", "1 ready, 2 in 100"],
  );
});

Deno.test("a running or retried job is not replaced", () => {
  const bench = new Bench({});
  bench.attach(bench.sessionId);
  assertEquals(bench.after(0, { unique: "u" }), "0 leased");
  bench.settle(bench.sessionId, [0], { operation: 1, delayMs: 5 });
  assertEquals(bench.after(0, DEBOUNCED), "0 in 5, 1 in 100");
  bench.nowMs += 100;
  bench.apply({ kind: "tick" });
  assertEquals(bench.after(0, DEBOUNCED), "0 leased, 1 leased, 2 in 100");
});

Deno.test("the last message of a batch wins, and the history and job record name the replacement", () => {
  const bench = new Bench({ historyMs: DAY_MS, resultTtlMs: DAY_MS });
  const other = { ...DEBOUNCED, unique: "v" };
  assertEquals(bench.after(0, DEBOUNCED, other, DEBOUNCED, { unique: "u" }), "1 in 100, 2 in 100");
  const { happenings } = bench.machine.partition(1)!.historyOf(0)!;
  assertEquals(happenings.map(({ what, detail }) => [what, detail]), [
    ["published", undefined],
    ["replaced", "jobs/0/2"],
  ]);
  const { state, replacedBy, result } = bench.machine.partition(1)!.job(0);
  assertEquals([state, replacedBy, result], ["replaced", "jobs/0/2", undefined]);
});

Deno.test("members of a canceled job batch that replace each other end only once", () => {
  const bench = new Bench({ resultTtlMs: DAY_MS });
  const ticket = `${"0".repeat(32)}:done/0/0`;
  bench.batchMembers = { headersOf: () => ({ [JobBatchHeader.member]: `0:${ticket}` }) };
  bench.send([{}]);
  bench.apply({ kind: "finishMembers", partitionId: 1, ticket, cancels: true });
  assertEquals(bench.after(0, DEBOUNCED, DEBOUNCED), "");
  const states = [1, 2].map((offset) => bench.machine.partition(1)!.job(offset).state);
  assertEquals(states, ["replaced", "canceled"]);
  assertEquals(bench.after(0, DEBOUNCED), "");
});

Deno.test("a retried publish replaces nothing", () => {
  const bench = new Bench({});
  bench.send([DEBOUNCED]);
  bench.send([DEBOUNCED]);
  bench.send([DEBOUNCED], 0);
  assertEquals(bench.after(0, {}), "1 in 100, 2 ready");
});

Deno.test("a replacement needs no capacity, except at the byte limit", () => {
  for (const [limit, expected] of [[{ maxMessages: 1 }, 1], [{ maxBytes: 10 }, 0]] as const) {
    const bench = new Bench(limit);
    bench.send([DEBOUNCED]);
    assertEquals(bench.send([DEBOUNCED, { ...DEBOUNCED, unique: "v" }]).kind, "refused");
    assertEquals(bench.after(0, DEBOUNCED), `${expected} in 100`);
  }
});

Deno.test("a burst keeps its start when its partition moves to a shard with another log time", () => {
  const [from, to] = [new Bench({}), new Bench(undefined, 1)];
  to.nowMs += 50_000;
  from.after(0, DEBOUNCED);
  from.after(90, DEBOUNCED);
  const update = { revision: 1, settings: queueSettings(), paused: false, movingTo: 1 };
  from.apply({ kind: "updatePartition", partitionId: 1, ...update });
  movePartition(from, to, 1);
  assertEquals(to.after(90, DEBOUNCED), "2 in 70");
});

Deno.test("the state does not grow with the length of a burst", () => {
  const bench = new Bench({});
  // The first message keeps the lowest live offset from advancing.
  bench.send([{ delayMs: DAY_MS }]);
  const sizeAfter = (count: number) => {
    for (let i = 0; i < count; i++) bench.after(1, { unique: "u", debounceMs: 100, ttlMs: DAY_MS });
    return JSON.stringify([...bench.machine.partition(1)!.capture()]).length;
  };
  const early = Math.max(...Array.from({ length: 30 }, () => sizeAfter(50)));
  const late = sizeAfter(5_000);
  assert(late < 1.5 * early, `${late} bytes, and at most ${early} earlier`);
});

const UPDATE = { key: "k", unique: "u", debounceMs: 100 };

function orderedBench(orderedDebounce = true): Bench {
  const bench = new Bench({ order: "key" });
  bench.apply({ kind: "raiseLevel", level: FEATURES.orderedDebounce });
  const stored = { order: "key", orderedDebounce } as const;
  const settings = queueSettings(stored);
  bench.apply({ kind: "updatePartition", partitionId: 1, revision: 1, paused: false, settings });
  return bench;
}

Deno.test("with orderedDebounce, a later message of the key ends the burst", () => {
  assertEquals(orderedBench(false).after(0, UPDATE, { key: "k" }), "0 in 100, 1 ready");
  const bench = orderedBench();
  assertEquals(bench.after(0, UPDATE, UPDATE, { key: "other" }), "1 in 100, 2 ready");
  bench.restart();
  assertEquals(bench.after(10, { key: "k" }), "1 ready, 2 ready, 3 ready");
  // A replacement of message 1 would run after message 3.
  assertEquals(bench.after(10, UPDATE), "1 ready, 2 ready, 3 ready, 4 in 100");
  assertEquals(bench.after(10, UPDATE), "1 ready, 2 ready, 3 ready, 5 in 100");
});

Deno.test("orderedDebounce orders the messages of one batch, and ignores duplicates", () => {
  assertEquals(orderedBench().after(0, UPDATE, { key: "k" }, UPDATE), "0 ready, 1 ready, 2 in 100");
  assertEquals(orderedBench().after(0, UPDATE, { ...UPDATE, unique: "v" }), "0 ready, 1 in 100");
  assertEquals(orderedBench().after(0, UPDATE, { key: "k", unique: "u" }), "0 in 100");
});

Deno.test("a later message ends a burst that began before its partition moved", () => {
  const [from, to] = [orderedBench(), new Bench(undefined, 1)];
  to.apply({ kind: "raiseLevel", level: FEATURES.orderedDebounce });
  from.after(0, UPDATE);
  const { settings } = from.machine.partition(1)!.identity;
  const update = { revision: 2, settings, paused: false, movingTo: 1 };
  from.apply({ kind: "updatePartition", partitionId: 1, ...update });
  movePartition(from, to, 1);
  assertEquals(to.after(10, { key: "k" }), "0 ready, 1 ready");
});
