/**
 * Injects faults into a cluster of real processes. Afterward all nodes are running and caught up,
 * unless a method's name says otherwise.
 *
 * @module
 */

import { findLeader, type LeaderView, statusOf } from "../../cli/messages/cluster_view.ts";
import type { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import type { Client } from "../../mod.ts";
import { until, within } from "../waiting.ts";

/** Waits until the workload has made progress during a fault. */
export type Progress = () => Promise<void>;

/** A process keeps running after SIGSTOP until the scheduler lets it handle the signal. */
async function untilPaused({ id, pid }: LocalNode): Promise<void> {
  const state = new Deno.Command("ps", { args: ["-o", "state=", "-p", `${pid}`] });
  await until(`node ${id} is paused`, async () => {
    return new TextDecoder().decode((await state.output()).stdout).includes("T");
  });
}

export class Nemesis {
  readonly #cluster: LocalCluster;
  readonly #watcher: Client;

  constructor(cluster: LocalCluster, watcher: Client) {
    this.#cluster = cluster;
    this.#watcher = watcher;
  }

  /**
   * Waits until one of the nodes leads the shard. Do not pass a paused node, because it never
   * responds.
   */
  async leader(
    among: readonly LocalNode[] = this.#cluster.nodes.filter((node) => node.running),
    shard = 0,
  ): Promise<LeaderView> {
    const addresses = among.map((node) => node.clientAddress);
    let leader: LeaderView | undefined;
    await until(`one of ${addresses.join(", ")} leads shard ${shard}`, async () => {
      leader = await findLeader(this.#watcher, addresses, shard);
      return leader !== undefined;
    });
    return leader!;
  }

  /** The node that leads the shard. */
  async leadingNode(): Promise<LocalNode> {
    return this.#cluster.node((await this.leader()).nodeId);
  }

  /** All nodes but one. */
  othersThan(node: LocalNode): LocalNode[] {
    return this.#cluster.nodes.filter((other) => other !== node);
  }

  /** Starts a node that is down. */
  async restart(node: LocalNode): Promise<void> {
    await within(`node ${node.id} is ready again`, node.start());
  }

  /** Waits until a node has applied all currently committed entries. */
  async untilLevel(node: LocalNode): Promise<void> {
    const { shard } = await this.leader();
    await until(`node ${node.id} has applied entry ${shard.commitIndex}`, async () => {
      const status = await statusOf(this.#watcher, node.clientAddress);
      return (status?.shards[shard.id]?.appliedIndex ?? 0) >= shard.commitIndex;
    });
  }

  /** Kills a node with SIGKILL, waits for progress, restarts it, and waits until it catches up. */
  async killAndRestart(node: LocalNode, progress: Progress): Promise<void> {
    await node.kill();
    await progress();
    await this.restart(node);
    await this.untilLevel(node);
  }

  /** Kills the nodes round-robin with SIGKILL. */
  async killInTurn(kills: number, progress: Progress): Promise<void> {
    for (let kill = 0; kill < kills; kill++) {
      await this.killAndRestart(
        this.#cluster.nodes[kill % this.#cluster.nodes.length]!,
        progress,
      );
    }
  }

  /** Kills all nodes at once with SIGKILL, then restarts them. */
  async killAllAndRestart(): Promise<void> {
    await Promise.all(this.#cluster.nodes.map((node) => node.kill()));
    await Promise.all(this.#cluster.nodes.map((node) => this.restart(node)));
    await this.leader();
  }

  /** Pauses a follower with SIGSTOP, waits for progress, and resumes it. */
  async pauseFollower(progress: Progress): Promise<void> {
    const [node] = this.othersThan(await this.leadingNode());
    node!.pause();
    try {
      await progress();
    } finally {
      node!.resume();
    }
    await this.untilLevel(node!);
  }

  /**
   * Pauses all followers with SIGSTOP, runs `meanwhile`, and kills the leader. The caller restarts
   * it.
   */
  async isolateAndKillLeader(meanwhile: Progress): Promise<LocalNode> {
    const leader = await this.leadingNode();
    const followers = this.othersThan(leader);
    for (const follower of followers) follower.pause();
    try {
      await Promise.all(followers.map(untilPaused));
      await meanwhile();
      await leader.kill();
    } finally {
      for (const follower of followers) follower.resume();
    }
    await this.leader(followers);
    return leader;
  }

  /**
   * Pauses the leader with SIGSTOP, waits for a failover and for progress, and resumes it. Returns
   * both leaders.
   */
  async pauseLeader(
    progress: Progress,
  ): Promise<{ readonly before: LeaderView; readonly after: LeaderView }> {
    const before = await this.leader();
    const node = this.#cluster.node(before.nodeId);
    node.pause();
    let after: LeaderView;
    try {
      after = await this.leader(this.othersThan(node));
      await progress();
    } finally {
      node.resume();
    }
    await this.untilLevel(node);
    return { before, after };
  }
}
