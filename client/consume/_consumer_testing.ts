/**
 * Fixtures for consumer tests.
 *
 * @module
 */

import { runMicrotasks } from "../../lib/runtime/_testing.ts";
import { SettleStatus } from "../../lib/wire/mod.ts";
import type { FakeServer } from "../_server_testing.ts";
import { type FakeNetwork, startClient } from "../_testing.ts";
import type { Client } from "../client.ts";
import type { ConsumeOptions } from "./consume_options.ts";
import type { Consumer } from "./consumer.ts";

/**
 * Starts a consumer of queue "orders" on one fake broker, which delivers only when the test calls
 * it.
 */
export async function startConsumer(
  partitions = 1,
  options: ConsumeOptions = {},
): Promise<
  { network: FakeNetwork; server: FakeServer; client: Client; consumer: Consumer; ids: number[] }
> {
  const { network, server, client, queue } = await startClient({ partitions });
  const consumer = queue.consume(options);
  await runMicrotasks();
  const ids = server.requestsOf("attachConsumer").map(({ consumerId }) => consumerId);
  return { network, server, client, consumer, ids };
}

/** Makes a server report lost leases for these offsets. */
export function loseLeases(server: FakeServer, lost: readonly number[]): void {
  server.behavior.settle = ({ command }) => ({
    kind: "settled",
    partitionId: command.partitionId,
    term: 1,
    index: 9,
    statuses: Uint8Array.from(
      command.offsets,
      (offset) => lost.includes(offset) ? SettleStatus.leaseLost : SettleStatus.ok,
    ),
  });
}
