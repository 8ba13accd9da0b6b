import { assertEquals } from "@std/assert";
import { encodeResultList, readResultList } from "./job_results.ts";
import { decodeSettleGroup, encodeSettle, encodeSettleGroup } from "./settle_codec.ts";

Deno.test("each ack of a group keeps its own result", () => {
  const results = [Uint8Array.of(1, 65), new Uint8Array(0), Uint8Array.of(3, 1, 2, 3)];
  assertEquals(readResultList(encodeResultList(results), results.length), results);
});

Deno.test("a decoded ack locates its results in the entry, also within a group", () => {
  const acks = [1, 2].map((id) =>
    encodeSettle({
      kind: "settle",
      sessionId: 1,
      consumerId: 1,
      partitionId: id,
      operation: 0,
      offsets: [4, 5],
      deliveryCounts: [1, 1],
      results: [Uint8Array.of(1, id), Uint8Array.of(3)],
    })
  );
  const entry = encodeSettleGroup(acks);
  assertEquals(
    decodeSettleGroup(entry).settles.map((
      { resultsAt },
    ) => [...entry.slice(resultsAt, resultsAt! + 3)]),
    [[1, 1, 3], [1, 2, 3]],
  );
});
