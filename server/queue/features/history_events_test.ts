import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { type HistoryEvent, HistoryEventKind, HistoryEvents } from "./history_events.ts";

function eventOf(number: number, changes: Partial<HistoryEvent> = {}): HistoryEvent {
  return {
    kind: HistoryEventKind.leased,
    offset: number,
    count: 1,
    index: 100 + number,
    atMs: 1_000 + number,
    sessionId: 7,
    consumerId: 2,
    deliveryCount: 1,
    ...changes,
  };
}

function restored(capture: ReturnType<HistoryEvents["capture"]>): HistoryEvent[] {
  const events = new HistoryEvents();
  for (const part of structuredClone([...capture.parts()])) events.restore(part);
  return [...events];
}

Deno.test("HistoryEvents keep their order through adds, shifts and captures, like a plain list", async () => {
  const step = fc.oneof(
    fc.record({ add: fc.integer({ min: 1, max: 700 }), hasDetail: fc.boolean() }),
    fc.record({ shift: fc.integer({ min: 1, max: 900 }) }),
    fc.constant("capture" as const),
    fc.constant("clear" as const),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const events = new HistoryEvents();
      let plain: HistoryEvent[] = [];
      const captures: [ReturnType<HistoryEvents["capture"]>, HistoryEvent[]][] = [];
      let number = 0;
      for (const step of steps) {
        if (step === "capture") captures.push([events.capture(), plain.slice()]);
        else if (step === "clear") {
          events.clear();
          plain = [];
        } else if ("add" in step) {
          for (let i = 0; i < step.add; i++) {
            const detail = step.hasDetail && i % 3 === 0 ? { detail: `why ${number}` } : {};
            plain.push(eventOf(number++, detail));
            events.add(plain.at(-1)!);
          }
        } else {
          for (let left = Math.min(step.shift, plain.length); left > 0; left--) {
            assertEquals(events.shift(), plain.shift());
          }
        }
        assertEquals([events.size, events.firstMs], [plain.length, plain[0]?.atMs]);
      }
      assertEquals([...events], plain);
      for (const [capture, expected] of captures) assertEquals(restored(capture), expected);
    }),
    { numRuns: 60 },
  );
});

Deno.test("HistoryEvents.capture() generates parts of bounded size, independent of the chunk layout", () => {
  const [old, young] = [new HistoryEvents(), new HistoryEvents()];
  for (let i = 0; i < 5_000; i++) old.add(eventOf(i));
  for (let i = 0; i < 5_000; i++) old.shift();
  for (let i = 0; i < 20_000; i++) {
    old.add(eventOf(i, { detail: String(i) }));
    young.add(eventOf(i, { detail: String(i) }));
  }
  const parts = [...old.capture().parts()];
  assertEquals(parts.map(({ what }) => what.length), [8_192, 8_192, 3_616]);
  assertEquals(parts, [...young.capture().parts()]);
});

Deno.test("HistoryEvents.of() and acked() return the matching events", () => {
  const events = new HistoryEvents();
  const { published, acked } = HistoryEventKind;
  events.add(eventOf(0, { kind: published, offset: 10, count: 5 }));
  events.add(eventOf(1, { offset: 12 }));
  events.add(eventOf(2, { offset: 15 }));
  events.add(eventOf(3, { kind: acked, offset: 12 }));
  events.add(eventOf(4, { kind: acked, offset: 15 }));
  events.add(eventOf(5, { kind: acked, offset: 11 }));
  const indexes = (offset: number) => [...events.of(offset)].map(({ index }) => index);
  assertEquals(
    [indexes(9), indexes(12), indexes(14), indexes(15)],
    [[], [100, 101, 103], [100], [102, 104]],
  );
  assertEquals([...events.acked(0, 999).map(({ offset }) => offset)], [12, 15, 11]);
  assertEquals([...events.acked(1_004, 999).map(({ offset }) => offset)], [15, 11]);
  assertEquals([...events.acked(0, 104).map(({ offset }) => offset)], [12, 15]);
  assertEquals([...events.acked(1_006, 999).map(({ offset }) => offset)], []);
});
