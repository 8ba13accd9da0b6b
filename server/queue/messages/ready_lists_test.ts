import { assertEquals } from "@std/assert";
import { ReadyLists } from "./ready_lists.ts";

function linesOf(...messages: [offset: number, priority: number][]): ReadyLists {
  const lines = new ReadyLists();
  for (const [offset, priority] of messages) lines.add(offset, priority);
  return lines;
}

Deno.test("ReadyLists.next() orders by priority, then by offset", () => {
  const messages = new Map([[5, 0], [3, 4], [9, 4], [1, 9]]);
  const lines = linesOf(...messages);
  const taken: number[] = [];
  while (lines.size > 0) {
    const offset = lines.next(Infinity, 0);
    lines.delete(offset, messages.get(offset)!);
    taken.push(offset);
    lines.checkInvariants((offset, priority) => messages.get(offset) === priority);
  }
  assertEquals(taken, [1, 3, 9, 5]);
});

Deno.test("ReadyLists.next() interleaves fresh messages with others of priority 0", () => {
  const lines = linesOf([5, 0]);
  assertEquals([4, 6, Infinity].map((fresh) => lines.next(fresh, 0)), [4, 5, 5]);
  lines.add(9, 2);
  assertEquals([4, 4, 4, 6].map((fresh) => lines.next(fresh, 2)), [9, 9, 4, 9]);
  assertEquals(lines.oldest, 5);
});
