import { assertEquals } from "@std/assert";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { LongPolls } from "./long_polls.ts";

/** Partitions with message counts, and clients that poll them. */
class Rig {
  readonly available = new Map([[1, 0], [2, 0]]);
  /** The responses to each client, in order. */
  readonly received: string[] = [];
  readonly waits: LongPolls;
  #nowMs = 0;
  readonly #timers = new Map<number, { atMs: number; run: () => void }>();
  #lastTimer = 0;

  constructor() {
    const machine = {
      available: (id: number) => this.available.get(id) ?? 0,
      stats: (id: number) => this.available.has(id) ? {} : undefined,
      partition: () => undefined,
    };
    const clock = {
      monotonic: () => this.#nowMs,
      setTimeout: (run: () => void, ms: number) => {
        this.#timers.set(++this.#lastTimer, { atMs: this.#nowMs + ms, run });
        return this.#lastTimer;
      },
      clearTimeout: (timer: number) => void this.#timers.delete(timer),
    };
    this.waits = new LongPolls(
      { machine } as unknown as RunningShard,
      clock as unknown as Clock,
      { link: () => undefined },
    );
  }

  /** The number of pending timers. */
  get timers(): number {
    return this.#timers.size;
  }

  wait(name: string, link: ClientLink, partitions = [1], waitMs = 1_000): void {
    this.waits.add({
      link,
      waitId: name.charCodeAt(0),
      partitions,
      respond: (ids) => this.received.push(`${name}: ${ids.join(" ") || "nothing"}`),
      reject: (why) => this.received.push(`${name}: ${why}`),
    }, waitMs);
  }

  /** Sets a partition's message count. */
  set(partitionId: number, count: number): void {
    this.available.set(partitionId, count);
    this.waits.notify([partitionId]);
  }

  pass(ms: number): void {
    this.#nowMs += ms;
    for (const [id, { atMs, run }] of [...this.#timers]) {
      if (atMs <= this.#nowMs && this.#timers.delete(id)) run();
    }
  }

  take(): string[] {
    return this.received.splice(0);
  }
}

const link = { closed: false } as ClientLink;

Deno.test("one client is woken per message, in arrival order", () => {
  const rig = new Rig();
  for (const name of "abcd") rig.wait(name, link, name === "b" ? [2, 1] : [1]);
  rig.set(1, 2);
  assertEquals(rig.take(), ["a: 1", "b: 1"]);
  rig.set(1, 3);
  assertEquals(rig.take(), ["c: 1"]);
  // Each client requests and takes one message, and one more has arrived.
  const claims = Array.from({ length: 3 }, () => rig.waits.claim(1));
  assertEquals([rig.waits.hasUnclaimed(1), rig.take()], [false, []]);
  rig.available.set(1, 1);
  for (const end of claims) end();
  assertEquals(rig.take(), ["d: 1"]);
  rig.wait("e", link);
  assertEquals(rig.take(), [], "the message is that of another");
});

Deno.test("no client is woken for a message that a receive has claimed, unless that receive fails", () => {
  const rig = new Rig();
  rig.wait("a", link);
  rig.available.set(1, 1);
  const end = rig.waits.claim(1);
  rig.waits.notify([1]);
  assertEquals([rig.take(), rig.waits.hasUnclaimed(1)], [[], false]);
  end();
  assertEquals([rig.take(), rig.waits.hasUnclaimed(1), rig.timers], [["a: 1"], true, 1]);
});

Deno.test("a receive that takes the messages of all woken clients releases their claims", () => {
  const rig = new Rig();
  for (const name of "abc") rig.wait(name, link);
  rig.set(1, 3);
  assertEquals(rig.take(), ["a: 1", "b: 1", "c: 1"]);
  const end = rig.waits.claim(1);
  rig.available.set(1, 0);
  end();
  rig.waits.taken(1, 3);
  rig.wait("d", link);
  rig.set(1, 1);
  assertEquals(rig.take(), ["d: 1"]);
});

Deno.test("a woken client that does not take its message does not block other clients", () => {
  const rig = new Rig();
  const gone = { closed: false } as ClientLink;
  rig.wait("a", gone);
  rig.wait("b", link);
  rig.wait("c", link);
  rig.wait("d", link);
  rig.waits.linkClosed(gone);
  rig.waits.end(link, "b".charCodeAt(0));
  assertEquals(rig.take(), ["b: nothing"]);
  rig.set(1, 1);
  assertEquals(rig.take(), ["c: 1"]);
  rig.pass(249);
  assertEquals(rig.take(), []);
  rig.pass(1);
  assertEquals(rig.take(), ["d: 1"]);
  rig.set(1, 0);
  rig.pass(1_000);
  assertEquals([rig.take(), rig.timers], [[], 0]);
});

Deno.test("a long poll ends on timeout, partition removal or loss of leadership", () => {
  const rig = new Rig();
  rig.wait("a", link, [1, 2], 0);
  rig.wait("b", link, [1, 2], 100);
  rig.wait("c", link, [1, 2]);
  rig.wait("d", link, [2]);
  assertEquals(rig.take(), ["a: nothing"]);
  rig.pass(100);
  assertEquals(rig.take(), ["b: nothing"]);
  rig.available.delete(1);
  rig.waits.notify([1]);
  assertEquals(rig.take(), ["c: gone"]);
  rig.waits.leadershipLost();
  assertEquals([rig.take(), rig.timers], [["d: notLeader"], 0]);
});

Deno.test("receivers are counted while they poll, for 30 s afterwards, and while they hold a lease", () => {
  const rig = new Rig();
  const receivers = (partitionId: number, leased = 0, consumers = 0) =>
    rig.waits.receivers({ partitionId, leased, consumers });
  for (const name of "ab") rig.wait(name, link, [1], 50_000);
  rig.waits.claim(2)();
  rig.waits.claim(99)();
  assertEquals([receivers(1), receivers(2), receivers(99)], [2, 1, 0]);
  rig.pass(40_000);
  assertEquals([receivers(1), receivers(2)], [2, 0]);
  assertEquals([receivers(2, 5), receivers(2, 5, 1)], [1, 0]);
  rig.pass(10_000);
  assertEquals([receivers(1), rig.waits.polled], [1, [1]]);
  rig.pass(30_000);
  assertEquals(receivers(1), 0);
});
