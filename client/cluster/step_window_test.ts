import { assert, assertEquals } from "@std/assert";
import { runMicrotasks } from "../../lib/runtime/_testing.ts";
import { encodeReply, SettleOperation } from "../../lib/wire/mod.ts";
import type { FakeServer } from "../_server_testing.ts";
import { startClient } from "../_testing.ts";
import { startConsumer } from "../consume/_consumer_testing.ts";

const COUNT = 50;
const LARGE = "c".repeat(62_000);
const SAVED = { kind: "progressReported", statuses: Uint8Array.of(0), term: 1, index: 1 } as const;

/** The steps that the server has received, in order. */
function stepsOf({ requests }: FakeServer): string[] {
  return requests.map(({ request }) => request.kind)
    .filter((kind) => kind === "saveCheckpoint" || kind === "settle");
}

/** Expects that only the extension has overtaken the checkpoints, and then answers those. */
async function assertOnlyExtensionOvertakes(server: FakeServer): Promise<void> {
  await runMicrotasks();
  assertEquals(server.settles.map(({ command }) => command.operation), [SettleOperation.extend]);
  const ahead = stepsOf(server).indexOf("settle");
  assert(ahead < 35, `${ahead} checkpoints precede the extension`);
  server.behavior.other = ({ request }) => request.kind === "saveCheckpoint" ? SAVED : undefined;
  for (const { request, connection, shard, correlationId } of [...server.requests]) {
    if (request.kind === "saveCheckpoint") {
      connection.send(encodeReply(SAVED, shard, correlationId));
    }
  }
}

function holdCheckpoints({ behavior }: FakeServer): void {
  behavior.other = ({ request }) => request.kind === "saveCheckpoint" ? "silence" : undefined;
}

Deno.test("an extension overtakes a burst of checkpoints, and a nack follows them", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  holdCheckpoints(server);
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "x" }]);
  const job = (await consumer.next()).value!;
  const saves = Array.from({ length: COUNT }, () => job.saveCheckpoint(LARGE));
  await job.extendLease();
  const nack = job.nack();
  await assertOnlyExtensionOvertakes(server);
  await Promise.all([...saves, nack]);
  assertEquals(stepsOf(server).lastIndexOf("settle"), COUNT + 1);
  await client.close();
});

Deno.test("the extension of a sessionless lease overtakes a burst of checkpoints", async () => {
  const { server, client, queue } = await startClient();
  holdCheckpoints(server);
  const leaseId = "100.0.1";
  const saves = Array.from({ length: COUNT }, () => queue.saveCheckpoint(leaseId, LARGE));
  await runMicrotasks();
  await queue.settle([{ leaseId, operation: "extend" }]);
  const nack = queue.settle([{ leaseId, operation: "nack" }]);
  await assertOnlyExtensionOvertakes(server);
  await Promise.all([...saves, nack]);
  await client.close();
});
