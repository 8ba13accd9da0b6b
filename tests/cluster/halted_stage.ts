/** A cluster whose shards the tests halt and repair. */

import { assertEquals, assertRejects } from "@std/assert";
import { type Finding, findingsOf } from "../../lib/health/findings.ts";
import { healthOf } from "../../lib/health/cluster_health.ts";
import { type Client, FlowMQError, type Queue } from "../../mod.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import { TestCluster } from "./test_cluster.ts";
import { ErrorCode, type ShardStatus } from "../../lib/wire/mod.ts";
import type { NodeConfig } from "../../server/broker/common/config.ts";
import { type LogFields, silentLogger } from "../../server/broker/common/logger.ts";
import type { RunningShard } from "../../server/broker/common/running_shard.ts";
import { skipEntry, type SkipResult } from "../../server/broker/recovery/skip_entry.ts";
import type { SkipRequest } from "../../server/broker/recovery/skip_plan.ts";

/** A cluster with the queue `bad` in one of its two shards, and `good` in the other. */
export class Stage implements AsyncDisposable {
  readonly errors: LogFields[] = [];
  /** The replicas of the shard of `bad`, by node. */
  readonly replicas = new Map<number, RunningShard>();
  cluster!: TestCluster;
  client!: Client;
  bad!: Queue;
  good!: Queue;
  readonly shard: number;

  constructor(shard: number) {
    this.shard = shard;
  }

  static async start(nodes: number, shard = 1, settings: Partial<NodeConfig> = {}): Promise<Stage> {
    const stage = new Stage(shard);
    const ignore = () => {};
    const opened = (one: RunningShard) => {
      if (one.id === shard) stage.replicas.set(one.replica % 4_096, one);
    };
    stage.cluster = await TestCluster.start(nodes, {
      shards: 2,
      log: { ...silentLogger, error: (_, fields = {}) => stage.errors.push(fields) },
      observer: { opened, ready: ignore, durable: ignore, applied: ignore },
      ...settings,
    });
    const client = stage.client = await stage.cluster.connect();
    for (let i = 0; stage.bad === undefined || stage.good === undefined; i++) {
      const queue = client.queue(`queue-${i}`);
      await queue.publish("secret body");
      if ((await queue.info()).partitions[0]!.shard === shard) stage.bad ??= queue;
      else stage.good ??= queue;
    }
    // A replica that lags cannot skip the entry that halts the others.
    await stage.cluster.advanceUntil("all replicas have caught up", () => {
      const indexes = stage.cluster.nodes.keys().map((node) => stage.status(node).appliedIndex);
      return new Set(indexes).size === 1 && stage.status(1).leader !== 0;
    });
    return stage;
  }

  status(node: number): ShardStatus {
    return this.cluster.nodes.get(node)!.status().shards[this.shard]!;
  }

  /** Waits until every running node reports the shard as halted. Returns the failed entry. */
  async halted(): Promise<SkipRequest & { partitionId?: number }> {
    const all = () => Array.from(this.cluster.nodes.keys(), (node) => this.status(node));
    await this.cluster.advanceUntil("halted", () => all().every(({ isHalted }) => isHalted));
    return { shard: this.shard, ...all().find((one) => one.failedEntry)!.failedEntry! };
  }

  /** Purges `bad`, and waits for the halt. */
  async purge(): Promise<SkipRequest> {
    const purged: Promise<FlowMQError> = assertRejects(() => this.bad.purge(), FlowMQError);
    const error = await purged;
    assertEquals([error.code, error.maybeApplied], [ErrorCode.shardHalted, true]);
    return await this.halted();
  }

  skip(node: number, request: SkipRequest, files?: FileSystem): Promise<SkipResult> {
    const runtime = { files: files ?? this.cluster.disk(node), random: Math.random, processId: 1 };
    const format = ({ body }: { body: Uint8Array }) => new TextDecoder().decode(body);
    return skipEntry(runtime, { directory: "/data", node }, request, format);
  }

  async repair(node: number, request: SkipRequest): Promise<SkipResult> {
    return (await this.repairTogether([node], request))[0]!;
  }

  /**
   * Stops all the nodes first: once a majority is repaired, the others may discard their replica.
   */
  async repairTogether(nodes: number[], request: SkipRequest): Promise<SkipResult[]> {
    for (const node of nodes) await this.cluster.stopNode(node);
    const results = await Promise.all(nodes.map((node) => this.skip(node, request)));
    for (const node of nodes) await this.cluster.startNode(node);
    return results;
  }

  /** Follows the manual: runs the command that the status prints on all nodes. */
  async quarantine(): Promise<SkipResult> {
    const { partitionId: quarantine, ...entry } = await this.halted();
    const results = await this.repairTogether([...this.cluster.nodes.keys()], {
      ...entry,
      quarantine,
    });
    assertEquals(new Set(results.map(({ repairId }) => repairId)).size, 1);
    await this.serving();
    return results[0]!;
  }

  /** Waits until only a quarantine is left to report, and the replicas are equal. */
  serving(): Promise<void> {
    return this.cluster.advanceUntil("the shard is served", () => {
      const hashes = this.replicas.values().map(({ machine }) => machine.stateHash());
      return this.findings().every((one) => one === "critical quarantined") &&
        this.replicas.values().some(({ hasBegunTerm }) => hasBegunTerm) &&
        new Set(hashes).size === 1;
    });
  }

  /** Creates another queue in the shard of `bad`, with the message "before". */
  async neighbor(): Promise<string> {
    for (let i = 0;; i++) {
      const queue = this.client.queue(`neighbor-${i}`);
      await queue.publish("before");
      if ((await queue.info()).partitions[0]!.shard === this.shard) return queue.name;
    }
  }

  copy(node: number, { copy }: SkipResult, name: string): string {
    return new TextDecoder().decode(this.cluster.disk(node).readFile(`${copy}/${name}`));
  }

  findings(): string[] {
    return this.problems().map(({ severity, kind }) => `${severity} ${kind}`);
  }

  problems(): Finding[] {
    const views = Array.from(this.cluster.nodes, ([id, node]) => {
      const reach = { isReachable: true, refusal: undefined };
      return { id, address: null, status: node.status(), ...reach };
    });
    return findingsOf(healthOf(views), 0);
  }

  /** Waits until the cluster is healthy and its replicas are equal. Returns the state of `bad`. */
  async recovered(): Promise<{ ready: number; delayed: number; nextOffset: number }> {
    await this.cluster.advanceUntil("healthy", () => this.findings().length === 0);
    await using client = await this.cluster.connect();
    const { offset } = await client.queue(this.bad.name).publish("after");
    const { ready, delayed } = await client.queue(this.bad.name).info();
    const replicas = [...this.replicas.values()];
    await this.cluster.advanceUntil("equal replicas", () => {
      return new Set(replicas.map(({ machine }) => machine.stateHash())).size === 1;
    });
    return { ready, delayed, nextOffset: offset + 1 };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.client.close({ timeoutMs: 0 });
    await this.cluster[Symbol.asyncDispose]();
  }
}
