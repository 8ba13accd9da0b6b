/**
 * The demo scenario, without output: three nodes, a publisher and two consumers. The leader is
 * killed halfway through and then restarted.
 *
 * @module
 */

import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { repeat } from "../../lib/runtime/waiting.ts";
import { type Client, connect, type Delivery } from "../../mod.ts";
import { statusOf, waitForApplied, waitForLeader } from "../messages/cluster_view.ts";
import { DeliveryLedger, type Verdict } from "../bench/delivery_ledger.ts";
import { GapMeter } from "../bench/gap_meter.ts";
import { LocalCluster } from "../local_cluster/local_cluster.ts";
import { sleep, waitForCount } from "../terminal/waiting.ts";

export interface DemoSettings {
  readonly bodies: readonly Uint8Array[];
  readonly nodes: number;
  /** The publish rate, low enough for a person to watch. */
  readonly ratePerSecond: number;
  readonly signal: AbortSignal;
}

/** Receives the demo's events as they occur. */
export interface DemoListener {
  started?(cluster: LocalCluster, ms: number): void;
  leading?(nodeId: number, term: number): void;
  progress?(ledger: DeliveryLedger): void;
  killed?(nodeId: number, ledger: DeliveryLedger): void;
  elected?(nodeId: number, term: number, ms: number): void;
  paused?(ms: number): void;
  restarted?(nodeId: number, ms: number, entriesBehind: number): void;
  caughtUp?(nodeId: number, ms: number): void;
}

interface Failover {
  readonly killedNode: number;
  readonly leaderBefore: number;
  readonly leaderAfter: number;
  /** Time from the kill to the election of a new leader. */
  readonly electionMs: number;
  /** The longest time without a confirmation around the kill. */
  readonly pauseMs: number;
  /** Time from the node's restart until it caught up. */
  readonly catchUpMs: number;
}

export interface DemoResult extends Failover {
  readonly verdict: Verdict;
  /** Deliveries by consumer. */
  readonly consumers: readonly number[];
  readonly seconds: number;
  /** The first failed publish or ack, or a description of a stall. */
  readonly failure: string | undefined;
  /** The directory with the nodes' data and logs, kept only after a failure. */
  readonly directory: string | undefined;
}

const queueName = "demo";
const consumerCount = 2;
/** The maximum number of messages in flight. */
const inFlightMax = 4_096;
/** The run fails if no message is confirmed or acked for this long. */
const stallMs = 20_000;
const prefetch = 100;
/**
 * This fraction of the messages is published only after the kill. On a busy machine, all others may
 * be confirmed before it, which would leave the new leader without work.
 */
const lastPart = 0.25;

class Demo {
  readonly #settings: DemoSettings;
  readonly #listener: DemoListener;
  readonly #cluster: LocalCluster;
  readonly #ledger: DeliveryLedger;
  readonly #gap = new GapMeter();
  readonly #delivered: number[] = new Array(consumerCount).fill(0);
  readonly #clients: Client[] = [];
  #published = 0;
  /**
   * How many messages may be published so far. The rest is held back until the leader is killed.
   */
  #allowed: number;
  #over = false;
  #failure: string | undefined;

  constructor(settings: DemoSettings, listener: DemoListener, cluster: LocalCluster) {
    this.#settings = settings;
    this.#listener = listener;
    this.#cluster = cluster;
    this.#ledger = new DeliveryLedger(settings.bodies.length);
    this.#allowed = Math.floor(settings.bodies.length * (1 - lastPart));
  }

  async run(): Promise<Omit<DemoResult, "directory">> {
    const { signal, bodies } = this.#settings;
    const ledger = this.#ledger;
    const startedAt = performance.now();
    const admin = await this.#connect("watcher");
    const { nodeId, shard } = await waitForLeader(admin, this.#cluster.servers, 0, signal);
    this.#listener.leading?.(nodeId, shard.term);
    await admin.createQueue(queueName, { partitions: 1 });

    const consumers: Promise<void>[] = [];
    for (let i = 0; i < consumerCount; i++) {
      consumers.push(this.#consume(await this.#connect(`consumer ${i + 1}`), i));
    }
    const publisher = this.#publish(await this.#connect("publisher"));
    // These may reject long before they are awaited, which must not be an unhandled rejection. A
    // failure still shows in the ledger as missing messages.
    for (const work of [publisher, ...consumers]) work.catch(() => {});
    const stopProgress = repeat(denoClock, 100, () => this.#listener.progress?.(ledger));
    try {
      await this.#until("publish the first half", bodies.length / 2, () => ledger.confirmed);
      const failover = await this.#killLeader(admin);
      await publisher;
      const done = () => Math.min(ledger.confirmed, ledger.acked);
      await this.#until("consume everything", bodies.length, done);
      // Leave time for duplicates to arrive.
      await sleep(200, signal);
      return {
        ...failover,
        verdict: ledger.verdict(),
        consumers: this.#delivered,
        seconds: rounded((performance.now() - startedAt) / 1_000),
        failure: this.#failure,
      };
    } finally {
      stopProgress();
      this.#over = true;
      // After Ctrl-C the nodes may already have stopped, so do not wait for them.
      const timeoutMs = signal.aborted ? 1 : 2_000;
      await Promise.all(this.#clients.map((client) => client.close({ timeoutMs })));
      await Promise.allSettled([publisher, ...consumers]);
    }
  }

  /** Kills the leader, waits for the election, restarts the node and waits for it to catch up. */
  async #killLeader(admin: Client): Promise<Failover> {
    const { signal } = this.#settings;
    const servers = this.#cluster.servers;
    const before = await waitForLeader(admin, servers, 0, signal);
    const node = this.#cluster.node(before.nodeId);
    const survivors = servers.filter((server) => server !== node.clientAddress);

    const killedAt = performance.now();
    // With no message in flight, the pause starts at the kill.
    if (this.#ledger.confirmed === this.#published) this.#gap.event(killedAt);
    this.#gap.restart();
    await node.kill();
    this.#listener.killed?.(node.id, this.#ledger);
    // Messages are confirmed in order, so a count above this one proves that the new leader has
    // confirmed a message.
    const publishedBefore = this.#published;
    this.#allowed = this.#settings.bodies.length;
    const after = await waitForLeader(admin, survivors, 0, signal);
    const electionMs = performance.now() - killedAt;
    this.#listener.elected?.(after.nodeId, after.shard.term, electionMs);

    const confirmed = () => this.#ledger.confirmed;
    await this.#until("publish to the new leader", publishedBefore + 1, confirmed);
    await sleep(500, signal);
    const pauseMs = this.#gap.longestMs();
    this.#listener.paused?.(pauseMs);

    const restartedAt = performance.now();
    await node.start();
    const [leader, restarted] = await Promise.all([
      waitForLeader(admin, survivors, 0, signal),
      statusOf(admin, node.clientAddress),
    ]);
    const target = leader.shard.commitIndex;
    const behind = target - (restarted?.shards[0]?.appliedIndex ?? 0);
    this.#listener.restarted?.(node.id, performance.now() - restartedAt, Math.max(0, behind));
    await waitForApplied(admin, node, 0, target, signal);
    const catchUpMs = performance.now() - restartedAt;
    this.#listener.caughtUp?.(node.id, catchUpMs);
    return {
      killedNode: node.id,
      leaderBefore: before.nodeId,
      leaderAfter: after.nodeId,
      electionMs: rounded(electionMs),
      pauseMs: rounded(pauseMs),
      catchUpMs: rounded(catchUpMs),
    };
  }

  async #connect(name: string): Promise<Client> {
    const client = await connect(this.#cluster.servers, {
      name: `flowmq demo ${name}`,
      signal: this.#settings.signal,
    });
    this.#clients.push(client);
    return client;
  }

  /** Publishes all messages at the configured rate, each with its line number in a header. */
  async #publish(client: Client): Promise<void> {
    const { bodies, ratePerSecond, signal } = this.#settings;
    const queue = client.queue(queueName);
    const startedAt = performance.now();
    while (this.#published < bodies.length) {
      signal.throwIfAborted();
      if (this.#failure !== undefined) return;
      const due = Math.min(
        this.#allowed,
        Math.ceil((performance.now() - startedAt) * ratePerSecond / 1_000),
        this.#ledger.confirmed + inFlightMax,
      );
      for (; this.#published < due; this.#published++) {
        const number = this.#published;
        this.#ledger.publish(number);
        queue.publish(bodies[number]!, { headers: { line: String(number + 1) } }).then(
          () => {
            this.#gap.event(performance.now());
            this.#ledger.confirm(number);
          },
          (error) => this.#fail(`publishing line ${number + 1}`, error),
        );
      }
      await sleep(5, signal);
    }
  }

  /** Verifies and acks each delivery. */
  async #consume(client: Client, consumer: number): Promise<void> {
    for await (const delivery of client.queue(queueName).consume({ prefetch })) {
      const number = Number(delivery.headers.line) - 1;
      this.#delivered[consumer]!++;
      this.#ledger.deliver(number, this.#isIntact(delivery, number));
      delivery.ack().then(
        () => this.#ledger.ack(number),
        (error) => this.#fail(`acking line ${number + 1}`, error),
      );
    }
  }

  #isIntact(delivery: Delivery, number: number): boolean {
    const published = this.#settings.bodies[number];
    const { body } = delivery;
    return published?.length === body.length &&
      published.every((byte, i) => byte === body[i]);
  }

  #fail(what: string, error: unknown): void {
    if (this.#over) return;
    this.#failure ??= `${what}: ${messageOf(error)}`;
  }

  /** Waits until `count()` reaches `messages`. Returns early after a stall or a failure. */
  async #until(what: string, messages: number, count: () => number): Promise<void> {
    const countOrEnd = () => this.#failure === undefined ? count() : Infinity;
    const { signal } = this.#settings;
    if (await waitForCount(countOrEnd, messages, stallMs, signal) >= messages) return;
    this.#failure = `no progress for ${stallMs / 1_000} s while trying to ${what}: ` +
      await this.#describeNodes();
  }

  /** Summarizes the Raft status of each node. */
  async #describeNodes(): Promise<string> {
    const nodes = this.#cluster.nodes.map(async ({ id, clientAddress }) => {
      const shard = (await statusOf(this.#clients[0]!, clientAddress))?.shards[0];
      if (shard === undefined) return `node ${id} is unreachable`;
      const { role, term, appliedIndex, commitIndex, lastIndex } = shard;
      return `node ${id} is ${role} in term ${term}, has applied ${appliedIndex}, committed ` +
        `${commitIndex} and written ${lastIndex}`;
    });
    return (await Promise.all(nodes)).join("; ");
  }
}

/** Rounds to two decimals, which already exceeds the precision of these measurements. */
function rounded(value: number): number {
  return Math.round(value * 100) / 100;
}

/** Runs the demo on a temporary cluster. */
export async function runDemo(
  settings: DemoSettings,
  listener: DemoListener,
): Promise<DemoResult> {
  const startedAt = performance.now();
  await using cluster = await LocalCluster.start({ nodes: settings.nodes });
  listener.started?.(cluster, performance.now() - startedAt);
  const result = await new Demo(settings, listener, cluster).run();
  const isGood = result.verdict.ok && result.failure === undefined;
  return { ...result, directory: isGood ? undefined : cluster.keep() };
}
