import { assertEquals } from "@std/assert";
import { ErrorCode, FlowMQError } from "../../../../client/mod.ts";
import { withLargestQueues } from "../../../../lib/text/memory_use.ts";
import { amqpErrorOf } from "./errors.ts";

Deno.test("a refusal keeps its advice within the length of a reply text", () => {
  const refusal = "There is no memory for more queues: queues use what is available, and all " +
    "queues 85.2 MiB of the 128 MiB that node 1 has for them. Free memory in the largest queues";
  const textOf = (message: string) =>
    amqpErrorOf(new FlowMQError(message, { code: ErrorCode.limitReached, resource: "memory" }))
      .message;
  const problem = "PRECONDITION_FAILED - There is no memory for more queues";
  assertEquals(textOf(refusal), `${problem}. Free memory in the largest queues`);
  assertEquals(
    textOf(`${refusal}. Largest queues: "a" (78.0 MiB), "b" (2.00 MiB). Consume or purge "a"`),
    `${problem}. Consume or purge "a"`,
  );
  // A leader lists no queue if the backlog is in another shard.
  assertEquals(
    textOf(withLargestQueues(refusal, [], { totalBytes: 1_000, isComplete: false })),
    `${problem}. Most of it is in queues or shards that are not listed here. ` +
      "An admin can see which with: flowmq cluster status",
  );
});
