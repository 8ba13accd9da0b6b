/**
 * One FlowMQ cluster in Kubernetes, as its operator and its clients see it.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect, type ConnectOptions } from "../../mod.ts";
import { until } from "../waiting.ts";
import { type KubernetesCluster, stepSeconds } from "./cluster.ts";

/** Messages that wait through a whole test, so that every new node has data to copy. */
export const BACKLOG_MESSAGES = 20_000;

const backlogBody = (number: number): string => `${number}`.padEnd(1_024, ".");

export class Installation {
  readonly cluster: KubernetesCluster;
  readonly namespace: string;
  /** The name of the StatefulSet. */
  readonly name: string;
  /** The credentials of an admin. */
  access: ConnectOptions = {};

  private constructor(cluster: KubernetesCluster, namespace: string, name: string) {
    this.cluster = cluster;
    this.namespace = namespace;
    this.name = name;
  }

  /** Creates the namespace and empty volumes. */
  static async prepare(
    cluster: KubernetesCluster,
    namespace: string,
    name: string,
  ): Promise<Installation> {
    await cluster.addVolumes(6);
    await cluster.run(`kubectl create namespace ${namespace}`);
    return new Installation(cluster, namespace, name);
  }

  /** The Service for clients. */
  get host(): string {
    return `${this.name}-client.${this.namespace}.svc`;
  }

  kubectl(line: string): Promise<string> {
    return this.cluster.run(`kubectl --namespace ${this.namespace} ${line}`);
  }

  helm(line: string): Promise<string> {
    return this.cluster.run(`helm --namespace ${this.namespace} ${line}`);
  }

  async withClient<T>(work: (client: Client) => Promise<T>): Promise<T> {
    await using client = await connect(this.host, this.access);
    return await work(client);
  }

  /** Waits until exactly these pods exist, are up to date, and are the healthy members. */
  async settled(replicas: number): Promise<void> {
    await this.kubectl(`rollout status statefulset ${this.name}`);
    const pods = Array.from({ length: replicas }, (_, ordinal) => `${this.name}-${ordinal}`);
    await until(`the pods are ${pods}`, async () => {
      await sleep(1_000);
      const ready = await this.kubectl(
        `get pods -l app=${this.name} --no-headers | awk '{ print $1, $2, $3 }'`,
      );
      return ready === pods.map((pod) => `${pod} 1/1 Running`).join("\n");
    }, stepSeconds);
    await this.cluster.retry(
      `kubectl --namespace ${this.namespace} exec ${pods[0]} -- flowmq cluster status`,
    );
    await this.withClient(async (client) => {
      await until("no node is joining or leaving", async () => {
        return (await client.cluster.nodes()).every(({ state }) => state === "member");
      });
      const members = await client.cluster.nodes();
      assertEquals(members.map(({ peerAddress }) => podOf(peerAddress)).sort(), pods);
    });
  }

  /** Returns the pod that leads the cluster's one shard, and another one. */
  roles(): Promise<{ readonly leader: string; readonly follower: string }> {
    return this.withClient(async (client) => {
      const { nodes, shards: [shard] } = await client.cluster.metadata();
      const pod = (isLeader: boolean): string =>
        podOf(nodes.find(({ id }) => (id === shard!.leader) === isLeader)!.address!);
      return { leader: pod(true), follower: pod(false) };
    });
  }

  fillBacklog(): Promise<void> {
    return this.withClient(async (client) => {
      const queue = client.queue("backlog");
      await Promise.all(
        Array.from({ length: BACKLOG_MESSAGES }, (_, number) => queue.publish(backlogBody(number))),
      );
    });
  }

  /** Consumes the backlog, and fails unless it is complete and in order. */
  checkBacklog(): Promise<void> {
    return this.withClient(async (client) => {
      const signal = AbortSignal.timeout(stepSeconds * 1_000);
      let count = 0;
      for await (const delivery of client.queue("backlog").consume({ prefetch: 500, signal })) {
        assertEquals(delivery.text(), backlogBody(count));
        const acked = delivery.ack();
        if (++count < BACKLOG_MESSAGES) continue;
        await acked;
        break;
      }
      console.log(`  Backlog: ${BACKLOG_MESSAGES} confirmed, ${BACKLOG_MESSAGES - count} lost`);
      assertEquals(count, BACKLOG_MESSAGES);
    });
  }

  /** Waits until no node's pod exists. */
  async stopped(): Promise<void> {
    await this.kubectl(`wait pods -l app=${this.name} --for delete --timeout 5m`);
  }

  /** Frees the machine for the next test. */
  async remove(): Promise<void> {
    await this.kubectl(`delete statefulset ${this.name}`);
    await this.stopped();
  }
}

function podOf(address: string): string {
  return address.split(".")[0]!;
}
