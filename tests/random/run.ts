/**
 * The state that the operations of one run share.
 *
 * @module
 */

import type { Client, ReceivedMessage } from "../../client/mod.ts";
import { FEATURE_LEVEL } from "../../server/queue/mod.ts";
import { type ScenarioClient, ScenarioHarness } from "../simulation/scenarios/harness.ts";
import { Random } from "../simulation/world/random.ts";
import type { World } from "../simulation/world/world.ts";
import { Calls, REQUEST_TIMEOUT_MS } from "./calls.ts";
import { Choices, QUEUES, TOPICS } from "./choices.ts";
import { type Debt, Ledger, type Message } from "./ledger.ts";

/** Selects the random number stream of the operations. */
const OPERATIONS = 100;

/** One kind of step in a run. Steps overlap: the next starts without waiting for this one. */
export interface Operation {
  /** Its relative frequency. */
  readonly weight: number;
  /** The share of the runs that use it. */
  readonly share: number;
  perform(run: Run, client: Client): Promise<unknown>;
}

export interface Backup {
  readonly bytes: Uint8Array;
  /** What a restore of it must deliver. */
  readonly debts: readonly Debt[];
}

export interface KnownBatch {
  readonly id: string;
  readonly members: { mayDiscard: boolean };
}

export class Run {
  readonly stage: ScenarioHarness;
  readonly world: World;
  readonly random: Random;
  readonly choices: Choices;
  readonly calls: Calls;
  readonly ledger: Ledger;
  readonly clients: ScenarioClient[] = [];
  readonly backups: Backup[] = [];
  readonly batches: KnownBatch[] = [];

  /** @param log Receives a line for each call and each result. */
  constructor(seed: number, log: string[], trace?: (line: string) => void) {
    this.random = new Random(seed, OPERATIONS);
    this.stage = new ScenarioHarness(seed, {
      // Replication has its own simulator, and a single node is three times as fast.
      nodes: this.random.pick([1, 1, 3]),
      shards: this.random.integer(1, 3),
      // Also sets the size of the journal, which is zeroed at each start.
      storage: { segmentBytesMax: 64 << 10 },
      // Small enough that a restart often loads a snapshot.
      limits: this.random.chance(0.5) ? { snapshotBytes: 4_000 } : {},
      hasQueueModel: false,
      ...(trace && { trace }),
    });
    this.world = this.stage.world;
    this.choices = new Choices(this.random);
    this.calls = new Calls(this.world, log);
    this.ledger = new Ledger(this.world);
  }

  /** Starts the cluster, and waits until it supports all features. */
  async start(): Promise<void> {
    const { cluster } = this.stage;
    const { nodes, shards } = cluster.settings;
    this.calls.note(`start ${nodes} nodes with ${shards} shards`);
    for (const node of cluster.nodes) node.start();
    await this.stage.until(() =>
      cluster.nodes.every((node) => node.running !== undefined) &&
      Array.from({ length: shards }, (_, id) => cluster.raftChecker.shards(id)).flat()
        .every((shard) => shard?.machine.level === FEATURE_LEVEL)
    );
  }

  async connect(): Promise<ScenarioClient> {
    const options = { requestTimeoutMs: REQUEST_TIMEOUT_MS, sessionTimeoutMs: 3_000 };
    return await this.stage.connect(this.stage.cluster.nodes, options);
  }

  /** The wall-clock time of the clients. */
  get wallMs(): number {
    return this.clients[0]!.machine.wallMs;
  }

  queue(): string {
    return this.random.pick(QUEUES);
  }

  /** A queue, or sometimes a dead-letter queue. */
  anyQueue(): string {
    if (this.random.chance(0.85)) return this.queue();
    return this.random.pick(["failed", `${this.queue()}.dead`]);
  }

  /** A queue, or sometimes a topic if the run uses them. */
  target(): string {
    const isTopic = this.usesTopics && this.random.chance(0.35);
    return isTopic ? `topic:${this.random.pick(TOPICS)}` : this.queue();
  }

  get usesTopics(): boolean {
    return this.choices.uses("topics", 0.6);
  }

  /** Draws a message and records it. */
  message(queue: string, properties = this.choices.properties(this.wallMs)): [Message, string] {
    const message = this.ledger.add(queue, properties);
    return [message, `${message.name} `.padEnd(this.random.pick([0, 0, 60, 250]), ".")];
  }

  /** Looks up a message that the cluster has returned. The messages of schedules have no record. */
  recognize(received: Pick<ReceivedMessage, "text">): Message | undefined {
    const message = this.ledger.messages.get(nameOf(received));
    if (message?.isRefused) {
      this.world.violated("a publish that certainly failed stores nothing", message.name);
    }
    return message;
  }
}

export function nameOf(received: Pick<ReceivedMessage, "text">): string {
  return received.text().split(" ")[0]!;
}
