/**
 * Benchmarks snapshots: capturing the state (which blocks the machine), generating all parts, and
 * restoring a machine from them.
 */

import type { Command } from "../../../format/commands.ts";
import { ShardMachine } from "./machine.ts";
import { queueSettings } from "../../../format/settings.ts";

const MESSAGES = 10_000_000;

class Filled {
  readonly machine = new ShardMachine({ shard: 0 });
  #index = 0;

  apply(command: Command): void {
    const index = ++this.#index;
    this.machine.apply({ index, term: 1, timestampMs: 1_700_000_000_000 + index }, command);
  }

  partition(partitionId: number): void {
    const settings = queueSettings();
    const queueName = `queue ${partitionId}`;
    const names = { queueId: partitionId, queueName, partitionNumber: 0, settings };
    this.apply({ kind: "createPartition", partitionId, ...names });
  }

  session(): number {
    this.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "bench" });
    return this.#index;
  }

  attach(sessionId: number, consumerId: number, prefetch: number): void {
    const consumer = { sessionId, consumerId, partitionId: 1 };
    this.apply({ kind: "attachConsumer", ...consumer, prefetch, drain: false });
  }

  /** Publishes messages in batches whose sizes `sizeOf` returns. */
  publish(
    sessionId: number,
    partitionId: number,
    messages: number,
    sizeOf: (at: number) => number,
  ) {
    for (let at = 0, baseSequence = 0; baseSequence < messages; at++) {
      const count = sizeOf(at);
      const batch = { count, bytes: count * 256, baseSequence };
      this.apply({ kind: "publish", sessionId, partitionId, ...batch });
      baseSequence += count;
    }
  }
}

/** The states to benchmark, built lazily. */
const states: Record<string, () => Filled> = {
  "10 million messages, singly": () => {
    const filled = new Filled();
    filled.partition(1);
    filled.publish(filled.session(), 1, MESSAGES, () => 1);
    return filled;
  },
  "10 million messages, in batches of 1 to 3": () => {
    const filled = new Filled();
    filled.partition(1);
    filled.publish(filled.session(), 1, MESSAGES, (at) => 1 + (at * 7 >> 3) % 3);
    return filled;
  },
  "100 thousand queues without messages": () => {
    const filled = new Filled();
    const queue = { settings: queueSettings(), shardCount: 1, acceptExisting: false };
    for (let partitionId = 1; partitionId <= 100_000; partitionId++) {
      filled.apply({ kind: "createQueue", name: `queue ${partitionId}`, ...queue });
      filled.partition(partitionId);
      filled.apply({ kind: "partitionDone", partitionId, action: "create" });
    }
    return filled;
  },
  "10 thousand partitions, 100 messages each": () => {
    const filled = new Filled();
    for (let id = 1; id <= 10_000; id++) filled.partition(id);
    const session = filled.session();
    for (let id = 1; id <= 10_000; id++) filled.publish(session, id, 100, () => 10);
    return filled;
  },
  "a million leases of 100 consumers": () => {
    const filled = new Filled();
    filled.partition(1);
    const session = filled.session();
    for (let consumer = 1; consumer <= 100; consumer++) filled.attach(session, consumer, 10_000);
    filled.publish(session, 1, 1_000_000, () => 32);
    return filled;
  },
  "a thousand sessions that publish": () => {
    const filled = new Filled();
    filled.partition(1);
    for (let session = 0; session < 1_000; session++) {
      filled.publish(filled.session(), 1, 1_500, () => 1);
    }
    return filled;
  },
};

/** The states are large, so only one is kept at a time. */
let present: { readonly group: string; readonly machine: ShardMachine } | undefined;

function machineOf(group: string): ShardMachine {
  if (present?.group !== group) {
    present = undefined;
    present = { group, machine: states[group]!().machine };
  }
  return present.machine;
}

for (const group of Object.keys(states)) {
  const machine = () => machineOf(group);

  Deno.bench("capture", { group, n: 20, warmup: 3 }, () => {
    machine().capture();
  });

  Deno.bench("make all parts", { group, n: 3, warmup: 1 }, () => {
    for (const _ of machine().capture().parts());
  });

  Deno.bench("restore", { group, n: 3, warmup: 1 }, (bench) => {
    const parts = [...machine().capture().parts()];
    bench.start();
    ShardMachine.restore({ shard: 0 }, parts);
    bench.end();
  });
}
