/**
 * Measures the bare pipeline, a baseline that replicates and syncs data without any queue logic.
 * Starts its three processes (`pipeline_roles.ts`) and acts as their client.
 *
 * @module
 */

import { confirmationBytes, FramedConnection } from "./pipeline_roles.ts";
import { CommandError } from "../terminal/failures.ts";
import { Histogram } from "./histogram.ts";
import type { BenchLoad } from "./load.ts";
import { NodeMeter, type NodesUsage } from "./node_meter.ts";
import { sendOnSchedule } from "./schedule.ts";
import { selfCommand } from "../local_cluster/self_command.ts";

export interface PipelineResult {
  readonly messages: number;
  readonly seconds: number;
  /** From the time a frame was sent, or was due, to its confirmation. */
  readonly latency: Histogram;
  /** Resource usage of the three processes, if the OS reports it. */
  readonly usage: NodesUsage | undefined;
}

interface RoleProcess {
  readonly child: Deno.ChildProcess;
  readonly port: number;
}

export class Pipeline implements AsyncDisposable {
  readonly #directory: string;
  readonly #roles: RoleProcess[] = [];

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** Starts a leader and two followers. */
  static async start(): Promise<Pipeline> {
    const pipeline = new Pipeline(await Deno.makeTempDir({ prefix: "flowmq-pipeline-" }));
    try {
      const one = await pipeline.#start("follower", "follower-1");
      const two = await pipeline.#start("follower", "follower-2");
      await pipeline.#start("leader", "leader", String(one.port), String(two.port));
    } catch (error) {
      await pipeline[Symbol.asyncDispose]();
      throw error;
    }
    return pipeline;
  }

  /** Sends one frame per batch of messages, and waits for all confirmations. */
  async measure(load: BenchLoad): Promise<PipelineResult> {
    const latency = new Histogram();
    const port = this.#roles.at(-1)!.port;
    const connections = await Promise.all(
      Array.from({ length: load.clients }, () => FramedConnection.open(port)),
    );
    const framesEach = Math.max(1, Math.ceil(load.messages / load.clients / load.batch));
    using meter = new NodeMeter(() => this.#roles.map(({ child }) => child.pid));
    const startedAt = performance.now();
    await (load.rate > 0 ? sendAtRate(connections, load, framesEach, latency) : Promise.all(
      connections.map((connection) => sendInWindow(connection, load, framesEach, latency)),
    ));
    const seconds = (performance.now() - startedAt) / 1_000;
    const usage = meter.usage();
    for (const connection of connections) connection.close();
    return { messages: framesEach * load.batch * load.clients, seconds, latency, usage };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { child } of this.#roles) child.kill("SIGKILL");
    await Promise.all(this.#roles.map(({ child }) => child.status));
    await Deno.remove(this.#directory, { recursive: true });
  }

  async #start(role: string, file: string, ...ports: string[]): Promise<RoleProcess> {
    const program = selfCommand();
    const child = new Deno.Command(program.path, {
      args: [...program.args, "bench-role", role, `${this.#directory}/${file}`, ...ports],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const reader = child.stdout.getReader();
    const { value } = await reader.read();
    const port = Number(new TextDecoder().decode(value));
    if (!(port > 0)) throw new CommandError(`the ${role} of the bare pipeline did not start`);
    void reader.read().catch(() => {}); // ends with the process
    const process = { child, port };
    this.#roles.push(process);
    return process;
  }
}

/** Creates a frame stamped with its send or due time, which the confirmation echoes. */
function frameOf({ batch, size }: BenchLoad, from: number): Uint8Array {
  const frame = new Uint8Array(confirmationBytes + batch * size);
  new DataView(frame.buffer).setFloat64(0, from, true);
  return frame;
}

/** Reads confirmations until `frames` have arrived. */
async function readConfirmations(
  connection: FramedConnection,
  frames: number,
  latency: Histogram,
  onConfirmed: (confirmed: number) => void,
): Promise<void> {
  const done = Promise.withResolvers<void>();
  let confirmed = 0;
  void connection.read((confirmation) => {
    const view = new DataView(confirmation.buffer, confirmation.byteOffset);
    latency.record(performance.now() - view.getFloat64(0, true));
    if (++confirmed === frames) done.resolve();
    else onConfirmed(confirmed);
  }).then(() =>
    done.reject(new CommandError("the bare pipeline exited before confirming all messages"))
  );
  await done.promise;
}

/** Closed loop: keeps one client's window full until every frame is confirmed. */
async function sendInWindow(
  connection: FramedConnection,
  load: BenchLoad,
  frames: number,
  latency: Histogram,
): Promise<void> {
  const inFlightMax = Math.max(1, Math.floor(load.window / load.batch));
  let sent = 0;
  function fill(confirmed: number): void {
    for (; sent < frames && sent - confirmed < inFlightMax; sent++) {
      connection.send(frameOf(load, performance.now()));
    }
  }
  const confirmed = readConfirmations(connection, frames, latency, fill);
  fill(0);
  await confirmed;
}

/**
 * Open loop: the clients take turns sending each frame when it is due, without waiting for
 * confirmations.
 */
async function sendAtRate(
  connections: readonly FramedConnection[],
  load: BenchLoad,
  framesEach: number,
  latency: Histogram,
): Promise<void> {
  const confirmed = connections.map((connection) =>
    readConfirmations(connection, framesEach, latency, () => {})
  );
  const pace = { ratePerSecond: load.rate, messages: framesEach * connections.length };
  await Promise.all([
    ...confirmed,
    sendOnSchedule(pace, (number, dueAt) => {
      connections[number % connections.length]!.send(frameOf(load, dueAt));
    }),
  ]);
}
