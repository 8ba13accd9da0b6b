/**
 * Test helpers: clusters of real nodes and files, whose machines can be lost.
 *
 * @module
 */

import type { Client } from "../../../mod.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { readMeta, ReadOnlyView } from "../../../storage/mod.ts";
import { TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { until } from "../../../tests/waiting.ts";
import type { ClusterMember } from "../common/config.ts";
import { recoverNode } from "./recover_node.ts";
import { planRecovery, type RecoveryPlan } from "./recovery_plan.ts";
import { inspectSurvivor, type Survivor } from "./survivor.ts";

const runtime = denoNodeRuntime();

/** Small limits, so that there are snapshots and rewritten segments. */
const settings = {
  shards: 3,
  limits: { snapshotBytes: 20_000 },
  storage: { segmentBytesMax: 8_000 },
};

/** The size of each test message, in bytes. */
const BYTES = 12_000;

/** The nodes of a cluster, each with a directory that can be modified while it is stopped. */
export class Machines implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly members: readonly ClusterMember[];
  readonly #directory: string;

  constructor(cluster: TestCluster, directory: string) {
    this.cluster = cluster;
    this.members = Array.from(cluster.nodes.values(), ({ nodeId: id, peerAddress }) => {
      return { id, peerAddress };
    });
    this.#directory = directory;
  }

  static async start(count: number): Promise<Machines> {
    const directory = Deno.makeTempDirSync({ prefix: "flowmq-recovery-" });
    let id = 0;
    const cluster = await TestCluster.startOnDisk(count, settings, () => {
      return Promise.resolve({ dataDirectory: `${directory}/${++id}` });
    });
    const machines = new Machines(cluster, directory);
    await until("every node can be a survivor", () => {
      return machines.members.every(({ id }) => machines.#canSurvive(id));
    });
    return machines;
  }

  /**
   * A recovery needs the member list and an entry of every shard. A new cluster confirms messages
   * before each node has stored those, because a publish needs only a majority of some shards.
   */
  #canSurvive(id: number): boolean {
    const { shards } = this.cluster.nodes.get(id)!.status();
    return shards.filter(({ durableIndex }) => durableIndex > 0).length === settings.shards &&
      readMeta(runtime.files, this.path(id))?.members !== undefined;
  }

  path(id: number): string {
    return `${this.#directory}/${id}`;
  }

  inspect(id: number): Survivor {
    using view = new ReadOnlyView(runtime.files, this.path(id));
    return inspectSurvivor(view, this.path(id));
  }

  /** Waits until a node has the messages, since a majority without it may have confirmed them. */
  async has(id: number, messages: number): Promise<void> {
    await until(`node ${id} has ${messages} messages`, () => {
      return this.inspect(id).shards.reduce((sum, one) => sum + one.messages, 0) === messages;
    });
  }

  /** Waits until a node knows no leader, itself included, and has synced its whole log. */
  async lostQuorum(id: number): Promise<void> {
    await until(`node ${id} knows no leader`, () => {
      const { shards } = this.cluster.nodes.get(id)!.status();
      return shards.every((one) => one.leader === 0 && one.durableIndex === one.lastIndex);
    });
  }

  async stop(...ids: number[]): Promise<void> {
    await Promise.all(ids.map((id) => this.cluster.stopNode(id)));
  }

  plan(...survivors: Survivor[]): RecoveryPlan {
    return planRecovery(survivors, this.members);
  }

  async recover(plan: RecoveryPlan, ...survivors: Survivor[]): Promise<void> {
    for (const one of survivors) await recoverNode(runtime, this.path(one.node), one, plan);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

/** The queues that `publish()` and `take()` use. */
const queues = ["a", "b", "c", "d", "e", "f"];

/** The sorted messages that `publish()` produces for these texts. */
export const each = (...texts: string[]) =>
  texts.flatMap((text) => queues.map((queue) => `${text} ${queue}`)).sort();

/** Publishes a message to each queue. */
export async function publish(client: Client, text: string): Promise<void> {
  await Promise.all(
    queues.map((queue) => client.queue(queue).publish(`${text} ${queue}`.padEnd(BYTES))),
  );
}

/** Consumes and returns all messages in the queues. */
export async function take(client: Client): Promise<string[]> {
  const texts: string[] = [];
  for (const queue of queues) {
    for await (const delivery of client.queue(queue).consume({ drain: true })) {
      texts.push(delivery.text().trim());
      await delivery.ack();
    }
  }
  return texts.sort();
}
