/**
 * The span of a call that settles several deliveries.
 *
 * @module
 */

import type { SettleOperation } from "../../lib/wire/mod.ts";
import type { Tracing } from "../tracing/tracing.ts";
import type { SettlePart } from "./delivery.ts";

/** Traces the settles of one partition, and records the first failure. */
export function traceSettleAll(
  tracing: Tracing,
  queue: string,
  operation: SettleOperation,
  parts: readonly SettlePart[],
): void {
  const count = parts.reduce((sum, { deliveries }) => sum + deliveries.length, 0);
  tracing.startSettleAll(queue, count, operation).endWith(async () => {
    for (const { deliveries, position, outcome } of parts) {
      const { isComplete, resultOf } = await outcome;
      if (!isComplete) deliveries.forEach((_delivery, at) => resultOf(position + at));
    }
  }).catch(() => {});
}
