import { assertEquals, assertThrows } from "@std/assert";
import fc from "fast-check";
import { AmqpError } from "../common/errors.ts";
import { type UnackedMessage, UnackedMessages } from "./unacked_messages.ts";

Deno.test("tags are settled once, in any order, also around an old unacked message", () => {
  const step = fc.tuple(fc.nat(9), fc.nat(12));
  fc.assert(
    fc.property(fc.array(step, { maxLength: 1_000, size: "max" }), (steps) => {
      const unacked = new UnackedMessages();
      let expected: number[] = [];
      const remove = (tag: number, multiple: boolean): number[] => {
        const removed: number[] = [];
        unacked.remove(tag, multiple, ({ offset }) => removed.push(offset), undefined);
        return removed;
      };
      for (const [kind, age] of steps) {
        const { nextTag } = unacked;
        const tag = Math.max(1, nextTag - age);
        if (kind === 0) unacked.add(undefined);
        else if (kind < 4) {
          expected.push(nextTag);
          unacked.add({ offset: nextTag } as UnackedMessage);
        } else if (!expected.includes(tag)) {
          if (kind === 4) {
            assertThrows(() => remove(tag, age === 0), AmqpError, "unknown delivery tag");
          }
        } else {
          const multiple = kind === 4 && age === 1;
          const covered = expected.filter((one) => multiple ? one <= tag : one === tag);
          assertEquals(remove(tag, multiple), covered);
          expected = expected.filter((one) => !covered.includes(one));
        }
      }
      assertEquals(remove(0, true), expected);
    }),
    { numRuns: 30 },
  );
});
