import { assert, assertEquals, assertThrows } from "@std/assert";
import { Random } from "../../tests/simulation/world/random.ts";
import type { Remainder } from "./census.ts";
import type { QueueState } from "./dialect.ts";
import { initialState, isComplete, type MoveEvent, next } from "./move_state.ts";

const queue = { vhost: "/", name: "q", label: "q" };

const withReady = (ready: number) => ({ ready, pending: 0, ttlMs: 0 }) as QueueState;

/** Moves numbered messages between two arrays, while connections break and messages vanish. */
function run(random: Random): boolean {
  const total = random.below(30);
  const source = Array.from({ length: total }, (_, id) => ({ id, redelivered: false }));
  const target: number[] = [];
  let state = initialState(queue);
  let [acked, vanished] = [0, 0];
  const apply = (event: MoveEvent): void => void (state = next(state, event));
  apply({ kind: "inspected", source: withReady(total), isInUse: false });
  for (let steps = random.below(150); steps > 0; steps--) {
    const { phase } = state;
    if (phase.kind === "idle") {
      if (random.below(30) === 0 && source.pop()) vanished++;
      // A queue that is down reports 0.
      const ready = random.below(5) === 0 ? 0 : source.length;
      apply({ kind: "inspected", source: withReady(ready), isInUse: false });
      apply({ kind: ready > 0 ? "consumerStarted" : "restarted" });
    } else if (phase.kind === "consuming" && (source.length === 0 || random.below(4) === 0)) {
      for (const one of source.slice(0, phase.inDoubt)) one.redelivered = true;
      apply({ kind: "consumerEnded" });
    } else if (phase.kind === "consuming") {
      const count = random.integer(1, source.length);
      target.push(...source.slice(0, count).map(({ id }) => id));
      apply({ kind: "published", batch: { count, start: 0, before: withReady(0), acked: 0 } });
    } else if (phase.kind === "confirming") {
      const confirmed = source.splice(0, random.integer(0, phase.batch.count - phase.batch.acked));
      acked += confirmed.length;
      apply({ kind: "confirmed", redelivered: confirmed.map((one) => one.redelivered) });
      if (random.below(2) === 0) apply({ kind: "batchEnded" });
    }
    assertEquals(state.moved, acked);
    assert(!isComplete(state));
  }
  apply({ kind: "stopped", problem: undefined, returned: random.below(source.length + 1) });
  const isKnown = random.below(5) > 0;
  const remainder = !isKnown
    ? { kind: "unknown" }
    : { kind: source.length === 0 ? "empty" : "left", messages: source.length };
  apply({ kind: "counted", remainder: remainder as Remainder });

  const duplicated = new Set(target.filter((id, at) => target.indexOf(id) !== at && id < acked));
  assertEquals(state.repeated, duplicated.size);
  assertEquals([state.left, state.dropped], isKnown ? [source.length, vanished] : [undefined, 0]);
  assertEquals(isComplete(state), isKnown && acked === total);
  return isComplete(state);
}

Deno.test("every message is counted once: as moved, left or dropped", () => {
  const outcomes = Array.from({ length: 2_000 }, (_, seed) => {
    try {
      return run(new Random(seed));
    } catch (cause) {
      throw new Error(`seed ${seed} failed`, { cause });
    }
  });
  assertEquals(new Set(outcomes), new Set([true, false]));
});

Deno.test("a move counts no confirm without a batch, and no remainder before it stops", () => {
  const state = initialState(queue);
  assertThrows(() => next(state, { kind: "confirmed", redelivered: [false] }));
  assertThrows(() => next(state, { kind: "counted", remainder: { kind: "inUse", consumers: 1 } }));
});
