import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { packDuplicates, RUN_FIELDS, unpackDuplicates } from "./duplicate_runs.ts";
import type { Duplicate } from "../../../format/replies.ts";

function repeatsAt(offsets: readonly number[]): Duplicate[] {
  return offsets.map((offset, position) => ({ position, offset, index: 9, term: 2 }));
}

Deno.test("packDuplicates() encodes consecutive or identical originals as one run", () => {
  const rising = Array.from({ length: 1_000 }, (_, i) => 500 + i);
  const runsOf = (offsets: number[]) => packDuplicates(repeatsAt(offsets)).length / RUN_FIELDS;
  assertEquals([runsOf(rising), runsOf(rising.fill(7)), runsOf([1, 3, 5, 7])], [1, 1, 4]);
});

Deno.test("unpackDuplicates() inverts packDuplicates()", async () => {
  const repeat = fc.record(
    {
      skipped: fc.nat(1),
      offset: fc.nat(4),
      index: fc.nat(1),
      term: fc.nat(1),
      partition: fc.nat(1),
      refusal: fc.constantFrom("uniqueConflict" as const, "limitReached" as const),
    },
    { requiredKeys: ["skipped", "offset", "index", "term"] },
  )
    .filter(({ partition, refusal }) => partition === undefined || refusal === undefined);
  await fc.assert(
    fc.property(fc.array(repeat), (found) => {
      let position = 0;
      const repeats = found.map(({ skipped, ...rest }) => {
        position += 1 + skipped;
        return { position, ...rest };
      });
      assertEquals(unpackDuplicates(packDuplicates(repeats)), repeats);
    }),
  );
});
