/**
 * Fills the memory of a tenant that has a small maximum.
 *
 * @module
 */

import { type Client, ErrorCode, FlowMQError } from "../mod.ts";
import { until } from "./waiting.ts";

const BATCH = 100;
const LAST_BATCH = 500;

/**
 * Publishes until the queue is refused for memory, and returns that error.
 *
 * A tenant is blocked while its last refused request would be refused again. The first refusal can
 * be a matter of a few bytes, so a much larger request follows it.
 */
export async function fillMemory(client: Client, queue: string): Promise<FlowMQError> {
  await until(
    "the policy is in effect",
    async () => (await client.policies.list()).every(({ usage }) => usage),
  );
  for (let i = 0, length = BATCH; i < 2_000; i++) {
    const batch = Array.from({ length }, (_, j) => ({ body: "a", unique: `${i}/${j}` }));
    try {
      await client.queue(queue).publishBatch(batch, { timeoutMs: 1_000 });
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      if (error.resource !== "memory") {
        if (error.code !== ErrorCode.requestTimeout) throw error;
      } else if (length === LAST_BATCH) return error;
      else length = LAST_BATCH;
    }
  }
  throw new Error(`Queue ${queue} never filled`);
}
