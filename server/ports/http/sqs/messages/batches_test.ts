import { assertEquals, assertRejects } from "@std/assert";
import { ErrorCode, FlowMQError } from "../../../../../client/mod.ts";
import type { Call } from "../protocol/call.ts";
import { badValue, SqsError } from "../protocol/errors.ts";
import { executeBatch } from "./batches.ts";

const call = { request: new Request("http://127.0.0.1/"), host: {} } as unknown as Call;

function full(): Promise<never> {
  return Promise.reject(new FlowMQError("The queue is full", { code: ErrorCode.queueFull }));
}

Deno.test("a full queue is not a sender fault, and a fully rejected batch is retryable", async () => {
  const entries = [{ Id: "a" }, { Id: "b" }];
  const error = await assertRejects(() => executeBatch(call, entries, full), SqsError);
  // All SDKs retry this code.
  assertEquals([error.code, error.status], ["ThrottlingException", 400]);
  const { Failed } = await executeBatch(
    call,
    entries,
    ({ Id }) => Id === "a" ? full() : Promise.reject(badValue("Too long.")),
  );
  assertEquals(Failed!.map(({ SenderFault }) => SenderFault), [false, true]);
});
