/**
 * Moving and growing a queue that has a large backlog.
 *
 * @module
 */

import { GapMeter } from "../../../cli/bench/gap_meter.ts";
import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { sleep } from "../../../cli/terminal/waiting.ts";
import type { MessageProperties } from "../../../client/publish/message_properties.ts";
import { connect, type CreateQueueOptions, type Queue } from "../../../mod.ts";
import { allocateAddresses } from "../../loopback.ts";
import { longestBlockMs } from "../longest_block.ts";
import type { Figures, Row } from "../row.ts";

const NODES = 3;
const MESSAGES = 1_000_000;
const BATCH = 1_000;
const BATCHES_IN_FLIGHT = 10;
const KEYS = 1_000;
const HOUR_MS = 3_600_000;
const QUEUE = "backlog";

function startCluster(path: string): Promise<LocalCluster> {
  return LocalCluster.start({
    nodes: NODES,
    ...allocateAddresses(NODES),
    program: { path, args: [] },
    serveArguments: ["--shards=2"],
  });
}

async function fill(
  queue: Queue,
  propertiesOf: (at: number) => MessageProperties = () => ({}),
): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, async () => {
    while (next < MESSAGES) {
      const batch = Array.from({ length: BATCH }, () => ({ body: "job", ...propertiesOf(next++) }));
      await queue.publishBatch(batch);
    }
  }));
}

/** Runs an operation while a publisher sends one message at a time. */
async function interruptions(
  { servers }: LocalCluster,
  queue: Queue,
  operation: () => Promise<unknown>,
  properties: MessageProperties = {},
): Promise<Figures> {
  const confirms = new GapMeter();
  const blockMs = await longestBlockMs(servers, async () => {
    let isOver = false;
    const publish = async (): Promise<void> => {
      confirms.event(performance.now());
      for (; !isOver; await sleep(5)) {
        await queue.publish("probe", properties);
        confirms.event(performance.now());
      }
    };
    await Promise.all([publish(), operation().finally(() => isOver = true)]);
  });
  return {
    "longest pause of a publisher, ms": confirms.longestMs(),
    "longest block of a node, ms": blockMs,
  };
}

function growth(name: string, propertiesOf: (at: number) => MessageProperties): Row {
  return {
    name,
    async measure(program) {
      await using cluster = await startCluster(program);
      await using client = await connect(cluster.servers);
      await client.createQueue(QUEUE, { order: "key" });
      const queue = client.queue(QUEUE);
      await fill(queue, propertiesOf);
      return await interruptions(cluster, queue, async () => {
        await client.editQueue(QUEUE, { partitions: 4 });
        // The leader checks in the background whether the old partition has drained.
        await sleep(2_000);
      }, propertiesOf(0));
    },
  };
}

function move(name: string, settings: CreateQueueOptions, prepare: Preparation): Row {
  return {
    name,
    async measure(program) {
      await using cluster = await startCluster(program);
      await using client = await connect(cluster.servers);
      const { partitions } = await client.createQueue(QUEUE, settings);
      const queue = client.queue(QUEUE);
      await prepare(queue);
      const shards = [1 - partitions[0]!.shard];
      return await interruptions(cluster, queue, () => queue.move({ shards }));
    },
  };
}

type Preparation = (queue: Queue) => Promise<void>;

const keyed = (at: number): MessageProperties => ({ key: `key-${at % KEYS}` });
const delayed = (): MessageProperties => ({ delayMs: HOUR_MS });
const unique = (at: number): MessageProperties => ({ unique: `order-${at}`, uniqueForMs: HOUR_MS });

export const rows: readonly Row[] = [
  move("move", { resultTtlMs: 24 * HOUR_MS }, async (queue) => {
    await fill(queue);
    await queue.work(() => {}, { concurrency: 5 * BATCH, maxJobs: MESSAGES });
    await fill(queue);
  }),
  move("move-keyed", { order: "key" }, (queue) => fill(queue, keyed)),
  move("move-delayed", {}, (queue) => fill(queue, delayed)),
  move("move-deduplicated", {}, (queue) => fill(queue, unique)),
  growth("grow", keyed),
  growth("grow-delayed", delayed),
];
