/**
 * The environment of a benchmark run. It owns the connections and queues and removes them
 * afterward. It also times the run, meters the nodes and injects faults on request.
 *
 * @module
 */

import { forEachConcurrently } from "../../lib/runtime/waiting.ts";
import type { Client } from "../../mod.ts";
import { type ClientAccess, connectTo } from "../messages/cluster_client.ts";
import type { LocalCluster } from "../local_cluster/local_cluster.ts";
import { Chaos, type InjectFault } from "./chaos.ts";
import type { Checker } from "./checker.ts";
import { type FaultKind, injectLeaderFault } from "./faults.ts";
import type { BenchLoad } from "./load.ts";
import { NodeMeter, type NodesUsage } from "./node_meter.ts";

export interface BenchQueue {
  readonly name: string;
  /** Index of the queue's first partition, counted across all queues of the run. */
  readonly firstPartition: number;
}

export interface BenchContextOptions {
  readonly servers: readonly string[];
  /** Client credentials and TLS settings. */
  readonly access: ClientAccess;
  /** Set only for a temporary cluster, the only kind that allows fault injection. */
  readonly cluster: LocalCluster | undefined;
  /** Returns the current process ID of each node, where known. */
  readonly pids: () => readonly (number | undefined)[];
  readonly checker?: Checker | undefined;
  /** Faults to inject in rotation during the measurement. Empty means none. */
  readonly faultKinds: readonly FaultKind[];
  /** Timeout for connecting and for each request. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Timeout for closing a client gracefully. */
const closeMs = 10_000;
/** Queues are created and deleted this many at a time. */
const queuesAtOnce = 64;

export class BenchContext implements AsyncDisposable {
  /** Completed messages, for the progress line. */
  done = 0;
  readonly servers: readonly string[];
  readonly checker: Checker | undefined;
  readonly signal: AbortSignal;
  readonly faultKinds: readonly FaultKind[];
  /** Resource usage of the nodes during the timed phase, if available. */
  usage: NodesUsage | undefined;
  /** Faults injected during the timed phase. */
  faults: Partial<Record<FaultKind, number>> = {};
  readonly #options: BenchContextOptions;
  readonly #stack = new AsyncDisposableStack();
  #partitions = 0;

  constructor(options: BenchContextOptions) {
    this.#options = options;
    this.servers = options.servers;
    this.checker = options.checker;
    this.signal = options.signal;
    this.faultKinds = options.faultKinds;
  }

  /** Connects `count` clients, which are closed when the run ends. */
  async connectAll(count: number, role: string): Promise<Client[]> {
    const clients: Client[] = [];
    for (let i = 0; i < count; i++) clients.push(await this.connect(`${role} ${i + 1}`));
    return clients;
  }

  /** Connects one client, which is closed when the run ends. */
  async connect(name: string): Promise<Client> {
    const { servers, access, timeoutMs, signal } = this.#options;
    const client = await connectTo(
      { ...access, server: servers, timeout: timeoutMs },
      { interrupted: signal },
      `flowmq bench ${name}`,
    );
    // After Ctrl-C the cluster may already have stopped, so do not wait for it.
    this.#stack.defer(() => client.close({ timeoutMs: signal.aborted ? 1 : closeMs }));
    return client;
  }

  /** Creates the queues for a load. They are deleted when the run ends. */
  async createQueues({ queues, partitions }: BenchLoad): Promise<BenchQueue[]> {
    const admin = await this.connect("admin");
    const id = crypto.randomUUID();
    const created = Array.from({ length: queues }, (_, i) => ({
      name: `bench-${id}-${i + 1}`,
      firstPartition: this.#partitions + i * partitions,
    }));
    this.#partitions += queues * partitions;
    this.#stack.defer(async () => {
      if (this.signal.aborted) return;
      await forEachConcurrently(queuesAtOnce, created, ({ name }) => admin.deleteQueue(name));
    });
    await forEachConcurrently(queuesAtOnce, created, async ({ name }) => {
      await admin.createQueue(name, { partitions });
    });
    return created;
  }

  /**
   * Times `work` while metering the nodes and injecting faults. With `calm`, no faults are injected
   * in the background, for a workload that injects its own.
   */
  async time<T>(
    work: () => Promise<T>,
    options: { readonly calm?: boolean } = {},
  ): Promise<{ readonly value: T; readonly seconds: number }> {
    using meter = new NodeMeter(this.#options.pids);
    const isCalm = options.calm === true || this.faultKinds.length === 0;
    const faults = isCalm ? undefined : new Chaos(this.faultKinds, await this.faultInjector());
    this.done = 0;
    const startedAt = performance.now();
    try {
      const value = await work();
      const seconds = (performance.now() - startedAt) / 1_000;
      this.usage = meter.usage();
      return { value, seconds };
    } finally {
      await faults?.stop();
      this.faults = faults?.counts ?? {};
    }
  }

  /** Returns a function that injects a fault into the leader. Requires a temporary cluster. */
  async faultInjector(): Promise<InjectFault> {
    const { cluster, signal } = this.#options;
    if (cluster === undefined) throw new TypeError("Cannot inject faults into an existing cluster");
    const watcher = await this.connect("watcher");
    return (kind, during) => injectLeaderFault(cluster, watcher, kind, during, signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
  }
}
