/**
 * Fills the memory of a tenant that has a small maximum.
 *
 * @module
 */

import { type Client, ErrorCode, FlowMQError } from "../mod.ts";
import { until } from "./waiting.ts";

/** Publishes until the queue is refused for memory, and returns that error. */
export async function fillMemory(client: Client, queue: string): Promise<FlowMQError> {
  await until(
    "the policy is in effect",
    async () => (await client.policies.list()).every(({ usage }) => usage),
  );
  for (let i = 0; i < 2_000; i++) {
    const batch = Array.from({ length: 100 }, (_, j) => ({ body: "a", unique: `${i}/${j}` }));
    try {
      await client.queue(queue).publishBatch(batch, { timeoutMs: 1_000 });
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      if (error.resource === "memory") return error;
      if (error.code !== ErrorCode.requestTimeout) throw error;
    }
  }
  throw new Error(`Queue ${queue} never filled`);
}
