/**
 * The final check of a cluster: it delivers every message that it owes, and completes its moves,
 * added partitions and deletions.
 *
 * @module
 */

import type { Client, QueueInfo } from "../../client/mod.ts";
import type { Debt } from "./ledger.ts";
import type { Run } from "./run.ts";

/** Longer than any delay, backoff or lease of a run. The default lease is 30 s. */
const AUDIT_MS_MAX = 70_000;

/** Removes the limits that hold messages back. It discards none. */
const UNLIMITED = {
  maxMessages: 0,
  maxBytes: 0,
  maxReady: -1,
  maxReadyBytes: -1,
  ratePerSecond: 0,
  keyRatePerSecond: 0,
  keyConcurrency: 0,
  maxConcurrency: 0,
} as const;

/** Consumes all queues until the debts are paid. */
export async function audit(run: Run, client: Client, debts: readonly Debt[]): Promise<void> {
  const { calls, world } = run;
  const startMs = world.nowMs;
  const opened = new Set<number>();
  let unpaid = debts;
  calls.note(`audit ${debts.length} messages`);
  for (let pauseMs = 20;; pauseMs = Math.min(1.5 * pauseMs, 2_000)) {
    const listed = await calls.make("audit: queues", [], () => client.queues());
    for (const { id, name, state, paused } of listed.ok ? listed.value : []) {
      if (state !== "ready") continue;
      const queue = client.queue(name);
      await calls.make("audit: drain", [name], async () => {
        if (!opened.has(id)) await client.editQueue(name, { ...UNLIMITED, acceptLoss: true });
        opened.add(id);
        if (paused) await queue.resume();
        const names: (string | undefined)[] = [];
        for (;;) {
          const messages = await queue.receive({ max: 100, waitMs: 0 });
          if (messages.length === 0) return names;
          for (const received of messages) {
            const message = run.recognize(received);
            names.push(message?.name);
            unpaid = unpaid.filter((debt) =>
              debt.message !== message || !debt.queues.includes(name)
            );
          }
          await queue.settle(messages.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
        }
      });
    }
    const busy = listed.ok ? listed.value.filter(isChanging) : undefined;
    if (unpaid.length === 0 && busy?.length === 0) return;
    if (world.nowMs - startMs > AUDIT_MS_MAX) {
      if (unpaid.length === 0) {
        throw world.violated("every change of a queue ends", JSON.stringify(busy));
      }
      const lost = unpaid.map(({ message, queues }) => `${message.name} in ${queues.join(" or ")}`);
      throw world.violated("no message goes missing", lost.join(", "));
    }
    await calls.sleep(pauseMs);
  }
}

function isChanging({ state, growingFrom, partitions }: QueueInfo): boolean {
  return state !== "ready" || growingFrom !== undefined ||
    partitions.some(({ movingTo }) => movingTo !== undefined);
}
