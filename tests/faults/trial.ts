/**
 * One trial: injects faults into a node while a thousand messages pass through it, and restarts it.
 * The node must keep every confirmed message.
 *
 * A client publishes and consumes throughout. Only the first runs of the node get faults; later
 * runs continue until all messages are acked. After one more restart, no acked message may remain.
 * Finally, every byte of the data directory is verified.
 *
 * @module
 */

import { CommandError } from "../../cli/terminal/failures.ts";
import { LocalNode } from "../../cli/local_cluster/local_node.ts";
import { ownHost } from "../loopback.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { liveSetOf } from "../../server/broker/snapshots/live_set.ts";
import { decodeMachine } from "../../server/broker/snapshots/machine_codec.ts";
import { type Client, connect } from "../../mod.ts";
import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
import { verifyDataDirectory } from "../../storage/mod.ts";
import type { History } from "../process/history.ts";
import { within } from "../waiting.ts";
import type { TestDisk } from "./disks.ts";
import {
  buildShim,
  type CountedCall,
  countedCalls,
  type InjectedFault,
  shimEnvironment,
} from "./fault_injection.ts";
import { Load } from "./load.ts";

export interface TrialOptions {
  readonly program: SelfCommand;
  readonly disk: TestDisk;
  /** One fault for each of the node's first runs. */
  readonly faults: readonly InjectedFault[];
  /** @default {1000} */
  readonly messages?: number;
  /** How many shards the messages are spread over. @default {1} */
  readonly shards?: number;
  /** @default {false} */
  readonly shortWrites?: boolean;
  /** @default {false} */
  readonly noSyncs?: boolean;
  /** The trial counts as stuck after this long without progress. @default {30_000} */
  readonly stuckMs?: number;
}

/** How one run of the node's process ended. */
export interface ProcessExit {
  /** `SIGKILL`, or `exit code 1`. */
  readonly how: string;
  /** The node's last output. */
  readonly lastWords: string;
  /** The time from the fault to the exit. */
  readonly ms: number;
}

export interface TrialReport {
  /** The storage calls of each run. */
  readonly calls: readonly (readonly CountedCall[])[];
  /** For each run, the call at which its fault was injected, if it was reached. */
  readonly hits: readonly (CountedCall | undefined)[];
  /** How the runs that reached their fault ended. */
  readonly ends: readonly ProcessExit[];
  /** Messages confirmed when the first run ended. */
  readonly confirmedBefore: number;
  readonly violations: readonly string[];
}

const queueName = "trial";
const clusterArguments = [
  "--segment-bytes=16KiB",
  "--snapshot-bytes=64KiB",
  // The disks of trials are smaller than the default reserve.
  "--disk-reserve-bytes=1MiB",
  "--stop-with-stdin",
];

/** An upper bound for a trial, since each of its waits has a timeout. */
const secondsMax = 180;

export async function runTrial(options: TrialOptions): Promise<TrialReport> {
  const trial = new Trial(options, await buildShim());
  return await within("the trial ended", trial.run(), secondsMax);
}

class Trial {
  readonly #options: TrialOptions;
  readonly #shim: string;
  readonly #logs: string;
  readonly #host = ownHost();
  readonly #clientAddress = `${this.#host}:7400`;
  #load: Load | undefined;
  readonly #ends: ProcessExit[] = [];
  readonly #hits: (CountedCall | undefined)[] = [];
  #incarnation = 0;
  #node: LocalNode | undefined;
  #isOver = false;
  #isRestarting = false;
  #confirmedBefore = 0;
  readonly #calls: (readonly CountedCall[])[] = [];

  constructor(options: TrialOptions, shim: string) {
    this.#options = options;
    this.#shim = shim;
    this.#logs = Deno.makeTempDirSync({ prefix: "flowmq-trial-" });
  }

  async run(): Promise<TrialReport> {
    const living = this.#live();
    try {
      await using client = await this.#connect();
      const { messages = 1_000, stuckMs = 30_000, shards = 1 } = this.#options;
      if (shards > 1) await client.ensureQueue(queueName, { partitions: shards });
      const isRestarting = () => this.#isRestarting;
      this.#load = new Load(client, { queue: queueName, messages, stuckMs, isRestarting });
      await this.#load.finish();
    } finally {
      this.#isOver = true;
      await this.#node?.stop();
      await living;
    }
    const { history } = this.#load!;
    await this.#checkWhatIsLeft(history);
    const violations = history.check();
    // With syncs disabled, data loss is the expected result and needs no evidence.
    const isExpected = violations.length === 0 || this.#options.noSyncs === true;
    if (isExpected) await Deno.remove(this.#logs, { recursive: true });
    else violations.push(await this.#keepEvidence());
    return {
      calls: this.#calls,
      hits: this.#hits,
      ends: this.#ends,
      confirmedBefore: this.#confirmedBefore,
      violations,
    };
  }

  /** Copies the node's data next to the logs. @returns The location. */
  async #keepEvidence(): Promise<string> {
    const args = ["-a", this.#data, this.#logs];
    const { success } = await new Deno.Command("cp", { args, stderr: "null" }).output();
    return `logs${success ? " and data" : ""} are in ${this.#logs}`;
  }

  #connect(): Promise<Client> {
    return connect(this.#clientAddress, {
      name: "trial",
      connectTimeoutMs: 30_000,
      // Long enough for the node to restart after a crash.
      requestTimeoutMs: 30_000,
    });
  }

  /** Restarts the node until the trial is over. */
  async #live(): Promise<void> {
    while (!this.#isOver) {
      const incarnation = this.#incarnation++;
      const node = this.#newNode(incarnation);
      this.#node = node;
      try {
        await node.start();
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
      }
      this.#isRestarting = false;
      const how = await node.ended();
      // Only a restart after a fault is planned, so a crash loop still counts as stuck.
      this.#isRestarting = incarnation < this.#options.faults.length;
      this.#noteEnd(incarnation, how);
      await this.#options.disk.recover();
    }
  }

  #newNode(incarnation: number): LocalNode {
    const { program, disk, faults, shards = 1, shortWrites = false, noSyncs = false } =
      this.#options;
    const clientAddress = this.#clientAddress;
    const peerAddress = `${this.#host}:7402`;
    return new LocalNode({
      id: 1,
      clientAddress,
      peerAddress,
      dataDirectory: this.#data,
      logPath: `${this.#logs}/node-${incarnation}.log`,
      serveArguments: [
        "serve",
        `--data=${this.#data}`,
        `--listen=${clientAddress}`,
        `--peer=${peerAddress}`,
        `--shards=${shards}`,
        ...clusterArguments,
      ],
      program,
      environment: shimEnvironment(this.#shim, {
        directory: disk.directory,
        logPath: this.#callLog(incarnation),
        fault: faults[incarnation],
        mount: disk.mount,
        shortWrites,
        noSyncs,
      }),
    });
  }

  get #data(): string {
    return `${this.#options.disk.directory}/data`;
  }

  #callLog(incarnation: number): string {
    return `${this.#logs}/calls-${incarnation}.log`;
  }

  #noteEnd(incarnation: number, how: string): void {
    const endedAt = Date.now();
    const callLog = this.#callLog(incarnation);
    const calls = countedCalls(callLog);
    this.#calls.push(calls);
    if (incarnation === 0) this.#confirmedBefore = this.#load?.history.totals.confirmed ?? 0;
    if (this.#options.faults[incarnation] === undefined) return;
    const hit = calls.find((call) => call.hit);
    this.#hits.push(hit);
    if (hit === undefined) return;
    // The time of the last logged call approximates the time of the fault, although later calls may
    // have been logged too.
    const hitAt = Deno.statSync(callLog).mtime!.getTime();
    const words = Deno.readTextFileSync(`${this.#logs}/node-${incarnation}.log`).trim().split("\n");
    this.#ends.push({ how, lastWords: words.at(-1)!, ms: endedAt - hitAt });
  }

  /** Restarts the node once more, and checks that no message remains, since all were acked. */
  async #checkWhatIsLeft(history: History): Promise<void> {
    const incarnation = this.#options.faults.length + this.#incarnation;
    const node = this.#newNode(incarnation);
    this.#node = node;
    try {
      await node.start();
      await using client = await this.#connect();
      const queue = client.queue(queueName);
      for await (const delivery of queue.consume({ drain: true })) {
        await delivery.ack();
        if (history.isComplete) {
          history.violation(`offset ${delivery.offset} was redelivered in the final check`);
        }
      }
      const { ready, leased, acked, published } = await queue.info();
      if (history.isComplete && (ready + leased > 0 || acked !== published)) {
        history.violation(
          `final counts: ${published} published, ${ready} ready, ${leased} leased, ${acked} acked`,
        );
      }
    } catch (error) {
      history.violation(`final check: ${(error as Error).message}`);
    } finally {
      await node.stop();
      this.#calls.push(countedCalls(this.#callLog(incarnation)));
    }
    for (const { name } of Deno.readDirSync(this.#data)) {
      if (name.startsWith("journal-")) {
        history.violation(`${name} still exists after a graceful shutdown`);
      }
    }
    const { findings } = verifyDataDirectory(
      denoFileSystem(),
      this.#data,
      (shard, state) => liveSetOf(decodeMachine(shard, state)),
    );
    for (const { path, offset, reason } of findings) {
      // A stopping node leaves its `.trash` files for the next start to delete, so they are not
      // errors.
      if (path.endsWith(".trash")) continue;
      history.violation(`${path}, byte ${offset ?? "-"}: ${reason}`);
    }
  }
}
