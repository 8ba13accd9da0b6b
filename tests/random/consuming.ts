/**
 * The operations that lease messages and settle them: `consume()`, `work()` and `receive()`.
 *
 * @module
 */

import type { Client, Delivery, MessageToQueue, ReceivedMessage } from "../../client/mod.ts";
import type { Outcome } from "./calls.ts";
import type { Message } from "./ledger.ts";
import { nameOf, type Operation, type Run } from "./run.ts";

/** `abandon` leaves the message to its lease. */
const ACTIONS = ["ack", "ack", "ack", "nack", "nack", "release", "reject", "abandon"] as const;

interface Settlement {
  readonly operation: Exclude<(typeof ACTIONS)[number], "abandon">;
  readonly delayMs?: number | undefined;
  readonly answer?: string | undefined;
  readonly publish?: readonly MessageToQueue[] | undefined;
}

/**
 * Draws a way to settle a message, and records it.
 *
 * @param send Returns whether the cluster applied the settlement.
 */
async function settle(
  run: Run,
  queue: string,
  received: ReceivedMessage,
  send: (settlement: Settlement) => Promise<boolean>,
): Promise<void> {
  const { random, ledger } = run;
  const message = run.recognize(received);
  const { of = nameOf(received) } = received.checkpoint as { of?: string } ?? {};
  if (of !== nameOf(received)) throw new Error(`${received.id} has the checkpoint of ${of}`);
  const operation = random.pick(ACTIONS);
  if (operation === "abandon") return;
  const children: Message[] = [];
  const publish: MessageToQueue[] = [];
  while (operation === "ack" && run.choices.uses("ack publish", 0.7) && random.chance(0.4)) {
    const [child, body] = run.message(run.target());
    const joinBatch = received.batchId !== undefined && random.chance(0.5);
    if (joinBatch) child.batch = message?.batch ?? { mayDiscard: true };
    child.fansOut = !ledger.mayBeForDeadLetters(queue);
    // The documented second for which an ack trusts its last lookup of the target.
    child.lookupMs -= 1_000;
    children.push(child);
    publish.push({ ...child.properties, queue: child.queue, body, joinBatch });
  }
  const settlement: Settlement = {
    operation,
    ...(publish.length > 0 && { publish }),
    ...(operation === "ack" && random.chance(0.3) && { answer: "done" }),
    ...((operation === "nack" || operation === "release") && random.chance(0.3) &&
      { delayMs: 200 }),
  };
  const record = operation === "ack" || operation === "reject" ? { operation, queue } : undefined;
  if (record !== undefined) message?.settles.add(record);
  const shown = children.map(({ name, queue, properties }) => ({ name, queue, ...properties }));
  const sent = await run.calls.make(operation, [received.id, nameOf(received), ...shown], () => {
    return send(settlement);
  });
  const outcome: Outcome<undefined> = !sent.ok
    ? sent
    : sent.value
    ? { ok: true, value: undefined }
    : { ok: false, code: "leaseLost", maybeApplied: true };
  if (record !== undefined && !outcome.ok && !outcome.maybeApplied) message?.settles.delete(record);
  for (const child of children) ledger.published(child, outcome);
}

async function handle(run: Run, delivery: Delivery): Promise<void> {
  if (run.random.chance(0.3)) await run.calls.sleep(run.random.magnitude(1, 300));
  if (run.random.chance(0.1)) delivery.progress(50);
  if (run.choices.uses("checkpoints", 0.5) && run.random.chance(0.3)) {
    const checkpoint = { of: nameOf(delivery) };
    await run.calls.make(
      "saveCheckpoint",
      [delivery.id],
      () => delivery.saveCheckpoint(checkpoint),
    );
  }
  await settle(run, delivery.queue, delivery, async ({ operation, delayMs, answer, publish }) => {
    if (operation === "ack") await delivery.ack({ answer, publish });
    else if (operation === "reject") await delivery.reject("rejected");
    else if (operation === "release" && run.choices.uses("cooldowns", 0.5) && delayMs) {
      await delivery.cooldown({ forMs: delayMs });
    } else await delivery[operation]({ delayMs });
    return true;
  });
}

async function consume(run: Run, client: Client): Promise<void> {
  const { random, calls } = run;
  const queue = run.anyQueue();
  const forMs = random.magnitude(20, 800);
  const options = {
    prefetch: random.pick([1, 2, 10]),
    leaseMs: random.pick([undefined, 200]),
    drain: random.chance(0.1),
    exclusive: random.chance(0.05),
    create: false,
  };
  const consuming = calls.make("consume", [queue, options, Math.round(forMs)], async () => {
    await using consumer = client.queue(queue).consume({
      ...options,
      signal: calls.stopAfter(forMs),
    });
    let left = random.integer(1, 12);
    for await (const delivery of consumer) {
      await handle(run, delivery);
      if (--left === 0) break;
    }
  });
  await run.ledger.during("consume", [queue], consuming);
}

async function work(run: Run, client: Client): Promise<void> {
  const { random, calls } = run;
  const queue = run.anyQueue();
  const forMs = random.magnitude(20, 800);
  const options = {
    concurrency: random.pick([1, 3]),
    timeoutMs: random.pick([undefined, 100]),
    maxJobs: random.integer(1, 12),
    graceMs: 200,
    create: false,
  };
  const handler = async (job: Delivery) => {
    if (random.chance(0.2)) {
      return void run.recognize(job)?.settles.add({ operation: "ack", queue });
    }
    await handle(run, job);
    // The worker would ack a job that is still unsettled.
    throw new Error("failed");
  };
  const working = calls.make("work", [queue, options, Math.round(forMs)], () => {
    const signal = calls.stopAfter(forMs);
    return client.queue(queue).work(handler, { ...options, signal, onFailure() {} });
  });
  await run.ledger.during("consume", [queue], working);
}

async function receive(run: Run, client: Client): Promise<void> {
  const { random, calls } = run;
  const queue = client.queue(run.anyQueue());
  const options = {
    max: random.integer(1, 4),
    waitMs: random.pick([undefined, 0, 100]),
    leaseMs: random.pick([100, 1_000]),
    shared: random.chance(0.3),
    keyRuns: random.chance(0.3),
  };
  const receiving = calls.make("receive", [queue.name, options], async () => {
    await Promise.all((await queue.receive(options)).map(async (message) => {
      const { leaseId } = message;
      if (random.chance(0.3)) await calls.sleep(random.magnitude(1, 300));
      if (random.chance(0.1)) await queue.settle([{ leaseId, operation: "extend", leaseMs: 500 }]);
      await settle(run, queue.name, message, async (settlement) => {
        const [result] = await queue.settle([{ leaseId, ...settlement }]);
        return result!.status === "ok";
      });
    }));
  });
  await run.ledger.during("consume", [queue.name], receiving);
}

export const CONSUMING: readonly Operation[] = [
  { weight: 4, share: 0.7, perform: consume },
  { weight: 3, share: 0.6, perform: work },
  { weight: 6, share: 0.7, perform: receive },
];
