import { assertEquals } from "@std/assert";
import { DeliveryBatch, SessionBatches } from "./delivery_batch.ts";

/** The deliveries that are not sent yet, as offsets and entry indexes. */
function unsent(batch: DeliveryBatch): [number, number][] {
  const left: [number, number][] = [];
  for (let i = batch.next; i < batch.count; i++) {
    left.push([batch.offset(i), batch.entryIndex(i)]);
  }
  return left;
}

function setUp(): DeliveryBatch {
  const batch = new DeliveryBatch();
  batch.reset(1, 2, 3);
  for (let offset = 10; offset < 16; offset++) batch.add(offset, 1, 100 + offset, 0);
  return batch;
}

Deno.test("DeliveryBatch.keepUnsent() drops sent and filtered deliveries, and keeps the order", () => {
  const batch = setUp();
  batch.next = 2;
  batch.keepUnsent((offset, deliveryCount) => offset % 2 === 0 && deliveryCount === 1);
  assertEquals(unsent(batch), [[12, 112], [14, 114]]);
});

Deno.test("DeliveryBatch.reset() clears the previous consumer's state", () => {
  const batch = setUp();
  batch.drained = true;
  batch.next = 6;
  batch.reset(4, 5, 6);
  assertEquals([batch.sessionId, batch.consumerId, batch.partitionId], [4, 5, 6]);
  assertEquals([unsent(batch), batch.drained], [[], false]);
  batch.add(20, 2, 120, 1);
  assertEquals(unsent(batch), [[20, 120]]);
});

Deno.test("SessionBatches finds a batch by consumer and partition, until it is dropped", () => {
  const batches = new SessionBatches();
  const keys = [[1, 7], [2, 7], [1, 8], [3, 7]] as const;
  for (const [consumerId, partitionId] of keys) {
    const batch = new DeliveryBatch();
    batch.reset(1, consumerId, partitionId);
    batches.add(batch);
  }
  const places = (): number[] =>
    keys.map(([consumer, partition]) => batches.all.indexOf(batches.find(consumer, partition)!));
  assertEquals(places(), [0, 1, 2, 3]);
  assertEquals(batches.find(2, 8), undefined);
  batches.drop(2);
  assertEquals(places(), [-1, -1, 0, 1]);
  assertEquals([batches.find(1, 7), batches.find(2, 7)], [undefined, undefined]);
});
