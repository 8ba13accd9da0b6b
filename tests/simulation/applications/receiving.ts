/**
 * Simulated applications that use sessionless receives. They share one pool of leases: each settles
 * messages that any of them received, even after the receiver has crashed, through whichever node
 * it is connected to.
 *
 * @module
 */

import {
  type Client,
  FlowMQError,
  type LeasedMessage,
  type LeaseSettle,
  type SettleResult,
} from "../../../client/mod.ts";
import { nameInBody, nameOfMessage } from "../model/message_name.ts";
import type { SeenDelivery } from "../checkers/queue_checker.ts";
import { isFeedsOnly } from "./without_window.ts";
import type { Application } from "./workload.ts";

/** A message that has been received but not settled. */
export interface OpenLease {
  readonly queue: string;
  readonly leaseId: string;
  readonly seen: SeenDelivery;
  readonly batchId: string | undefined;
}

/** Receives from random queues and settles open leases. */
export async function receive(application: Application, client: Client): Promise<void> {
  const { random, workload } = application;
  const { settings } = workload;
  while (!application.closed) {
    const queue = random.pick(settings.queues).name;
    try {
      const messages = await client.queue(queue).receive({
        max: random.pick([1, 10, 100]),
        waitMs: random.pick([0, 0, 100, 2_000]),
        keyRuns: random.chance(0.5),
        shared: random.chance(0.5),
        ...leaseFor(application),
        ...(random.chance(0.1) ? { signal: signalAfter(application, random.below(300)) } : {}),
      });
      for (const message of messages) workload.openLeases.push(see(application, queue, message));
      // Pause after an empty receive, or polling would dominate the run.
      if (messages.length === 0) await application.sleep(random.wait(200));
    } catch (error) {
      failed(application, "receive", error);
      // A closing client rejects immediately, so without this pause the loop would spin.
      await application.sleep(100);
    }
    if (!workload.diligent) await application.sleep(random.wait(settings.workMs));
    await settleSome(application, client);
  }
}

/** Picks the queue's default or a custom lease duration, and occasionally 1 ms. */
function leaseFor({ random, workload }: Application): { readonly leaseMs?: number } {
  if (!workload.diligent && random.chance(0.05)) return { leaseMs: 1 };
  return random.chance(0.5) ? { leaseMs: Math.round(random.magnitude(200, 10_000)) } : {};
}

function see(application: Application, queue: string, message: LeasedMessage): OpenLease {
  const { partition, offset, term, index, deliveryCount, leaseId } = message;
  const id = nameOfMessage(message.text(), message.headers);
  const seen = { id, partition, offset, term, index, deliveryCount };
  application.workload.cluster.queueChecker.delivered(queue, application.lifeName, seen);
  return { queue, leaseId, seen, batchId: message.batchId };
}

/** Takes leases of one queue from the shared pool and settles most of them. */
async function settleSome(application: Application, client: Client): Promise<void> {
  const { random, workload, world: { counters } } = application;
  const { settings, openLeases, diligent, cluster: { queueChecker } } = workload;
  const [first] = openLeases;
  if (first === undefined) return;
  const { queue } = first;
  const taken = openLeases.filter((one) => one.queue === queue).slice(0, random.integer(1, 100));
  workload.openLeases = openLeases.filter((one) => !taken.includes(one));
  const settles: LeaseSettle[] = [];
  const joining = new Set<number>();
  const own: OpenLease[] = [];
  /** The ids of the messages that acks publish, by position. */
  const forwarded = new Map<number, string>();
  for (const lease of taken) {
    const { leaseId } = lease;
    if (!diligent && random.chance(settings.forgetChance)) continue;
    own.push(lease);
    if (!diligent && random.chance(settings.nackChance)) {
      settles.push({ leaseId, operation: "nack", delayMs: random.below(2_000) });
    } else if (!diligent && random.chance(settings.releaseChance)) {
      settles.push({ leaseId, operation: "release", delayMs: random.below(2_000) });
    } else if (!diligent && random.chance(settings.rejectChance)) {
      settles.push({ leaseId, operation: "reject", reason: "no good" });
    } else if (!diligent && random.chance(settings.extendChance)) {
      settles.push({
        leaseId,
        operation: "extend",
        leaseMs: Math.round(random.magnitude(1, 5_000)),
      });
      workload.openLeases.push(lease);
    } else if (!diligent && !lease.seen.id.includes(">") && random.chance(settings.forwardChance)) {
      const target = random.pick(settings.queues).name;
      const id = queueChecker.newId(`${nameInBody(lease.seen.id)}>0/${target}/${leaseId}`);
      forwarded.set(settles.length, id);
      const joinBatch = lease.batchId !== undefined && !isFeedsOnly(application, target);
      if (joinBatch) joining.add(settles.length);
      const publish = [{ queue: target, body: `${id} `, create: false, joinBatch }];
      settles.push({ leaseId, operation: "ack", publish });
    } else settles.push({ leaseId, operation: "ack" });
    // Sometimes keep a lease in the pool, so that it is settled twice, as when two processes share
    // it.
    if (!diligent && random.chance(0.1)) workload.openLeases.push(lease);
  }
  let results: SettleResult[];
  try {
    results = await client.queue(queue).settle(settles);
  } catch (error) {
    return failed(application, "settle without a session", error);
  }
  for (const [at, { status }] of results.entries()) {
    const { operation } = settles[at]!;
    counters.add(`client: settled without a session: ${operation} ${status}`);
    const id = forwarded.get(at);
    // After `gone`, an earlier try may have published it.
    if (id !== undefined && status !== "ok" && status !== "gone") queueChecker.notForwarded(id);
    if (operation !== "ack" || status !== "ok") continue;
    const { seen, batchId } = own[at]!;
    queueChecker.acked(queue, application.lifeName, seen);
    if (id === undefined) continue;
    queueChecker.forwarded(id);
    if (joining.has(at)) queueChecker.joined(queue, seen, batchId!, id);
  }
}

/** Returns a signal that aborts after `ms`. */
function signalAfter(application: Application, ms: number): AbortSignal {
  const over = new AbortController();
  void application.sleep(ms).then(() => over.abort(new FlowMQError("Enough", { code: 0 })));
  return over.signal;
}

function failed({ world }: Application, what: string, error: unknown): void {
  if (!(error instanceof FlowMQError)) throw error;
  world.counters.add(`client: ${what}: ${error.name} ${error.code}`);
}
