/**
 * One run of the AMQP front end under faults. The seed determines everything in it.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { type Client, FlowMQError } from "../../../../client/mod.ts";
import { isReplyQueue } from "../../../../server/queue/mod.ts";
import type { Counters } from "../../world/counters.ts";
import type { Random } from "../../world/random.ts";
import { AmqpStage, FAULTS } from "./amqp_stage.ts";
import { type ConsumerPlan, Programs } from "./programs.ts";

const FAULTS_PER_RUN = 4;

/** Longer than the session timeout, so that the messages of lost connections are requeued. */
const SESSIONS_END_MS = 11_000;

const QUEUES = ["work", "audit", "orders", "requests", "jobs", "waiting"];

const CONSUMERS: Record<string, ConsumerPlan> = {
  ordered: { queues: ["audit", "orders"], mode: "prefetch", isAlone: true },
  worker: { queues: ["work", "jobs", "requests"], mode: "prefetch" },
  sharer: { queues: ["work", "jobs", "requests"], mode: "global" },
  poller: { queues: ["work"], mode: "get" },
};

export async function runAmqpScenario(
  seed: number,
  trace?: (line: string) => void,
): Promise<Counters> {
  const stage = new AmqpStage(seed, trace);
  const { harness, world: { random, counters } } = stage;
  const programs = new Programs(stage);
  await stage.start();
  await harness.wait(stage.run("setup", ({ client }) => programs.declare(client).then(() => true)));
  const permanent = stage.catalog;

  const producers = Promise.all([
    stage.run("publisher-a", (link, random) => programs.publish(link, random)),
    stage.run("publisher-b", (link, random) => programs.publish(link, random)),
    stage.run("requester", (link, random) => programs.request(link, random)),
    stage.run("subscriber", (link, random) => programs.subscribe(link, random)),
  ]);
  const consumers = Promise.all(
    Object.entries(CONSUMERS).map(([name, plan]) =>
      stage.run(name, (link, random) => programs.consume(link, random, plan))
    ),
  );
  const { client: admin } = await harness.connect(harness.cluster.nodes, {});
  const managing = manage(stage, admin, random.fork());
  for (const fault of random.shuffle(FAULTS).slice(0, FAULTS_PER_RUN)) {
    await stage.inject(fault, random.pick(harness.cluster.nodes));
  }

  stage.isEnding = true;
  await harness.wait(Promise.all([producers, managing]));
  await harness.pass(SESSIONS_END_MS);
  await drain(stage, () => programs.ledger.outstanding, "No confirmed message is lost");
  programs.isDrained = true;
  await harness.wait(consumers);
  // The reply queue of a node that died takes minutes to expire.
  const { length: orphans } = programs.requesters.filter(({ isDoomed }) => isDoomed);
  const leftovers = () => {
    const names = stage.catalog.filter((name) =>
      !permanent.includes(name) && !programs.unconsumed.has(name)
    );
    return [
      ...names.filter((name) => !isReplyQueue(name)),
      ...names.filter(isReplyQueue).slice(orphans),
    ];
  };
  await drain(stage, leftovers, "Temporary queues disappear");
  for (const queue of QUEUES) {
    const { ready, delayed, leased } = await harness.wait(admin.queue(queue).info());
    assertEquals(ready + delayed + leased, 0, `Every ack for ${queue} takes effect`);
  }
  await harness.wait(admin.close());
  await harness.end();
  return counters;
}

/** Moves queues to other shards, and adds partitions to one whose order is not checked. */
async function manage(stage: AmqpStage, admin: Client, random: Random): Promise<void> {
  let partitions = 1;
  while (!stage.isEnding) {
    await stage.sleep(random.between(500, 5_000));
    try {
      if (random.chance(0.15)) await admin.editQueue("work", { partitions: ++partitions });
      else await admin.queue(random.pick(QUEUES)).move();
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
    }
  }
}

/** Advances time until nothing remains. */
async function drain(
  { harness }: AmqpStage,
  remaining: () => string[],
  rule: string,
): Promise<void> {
  for (let seconds = 0; seconds < 60 && remaining().length > 0; seconds++) {
    await harness.pass(1_000);
  }
  assertEquals(remaining(), [], rule);
}
