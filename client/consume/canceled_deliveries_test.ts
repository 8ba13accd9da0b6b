import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import { SettleStatus } from "../../lib/wire/mod.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { startConsumer } from "./_consumer_testing.ts";

Deno.test("a consumer that gets no push learns of a cancellation at its next lease extension", async () => {
  const { network, server, client, consumer, ids } = await startConsumer(1, { leaseMs: 3_000 });
  let extensions = 0;
  server.behavior.settle = ({ command: { partitionId } }) => {
    extensions++;
    const statuses = Uint8Array.of(SettleStatus.canceled);
    return { kind: "settled", partitionId, term: 1, index: 9, statuses };
  };
  server.deliver(ids[0]!, server.requestsOf("attachConsumer")[0]!.partitionId, [{
    offset: 0,
    body: "job",
  }]);
  const delivery = (await consumer.next()).value!;
  const { cancelSignal } = delivery;
  assert(!cancelSignal.aborted);
  await network.clock.advance(10_000);
  assertInstanceOf(cancelSignal.reason, JobCanceledError);
  assertEquals([delivery.isCanceled, extensions], [true, 1]);
  await client.close();
});
