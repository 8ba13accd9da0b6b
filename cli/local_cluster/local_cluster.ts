/**
 * A multi-process cluster on this machine, for `flowmq dev`, `flowmq demo`, `flowmq bench` and the
 * tests that kill, pause and restart nodes.
 *
 * Node `k` keeps its data in `DIRECTORY/node-k` and its log in `DIRECTORY/node-k.log`. Nodes stop
 * when their stdin closes, so none outlives its parent process.
 *
 * @module
 */

import { LocalNode, type LocalNodeSettings } from "./local_node.ts";
import { exists } from "../terminal/paths.ts";
import { freePorts, type NodePorts } from "./ports.ts";
import { makeNodeFolders } from "../node/secure_folder.ts";
import { type SelfCommand, selfCommand } from "./self_command.ts";

export interface LocalClusterOptions {
  /** Defaults to 3. */
  readonly nodes?: number;
  /**
   * The directory for data and logs. Defaults to a temporary directory, which is removed on stop.
   */
  readonly directory?: string;
  /** The ports of each node. Defaults to free ports. */
  readonly ports?: readonly NodePorts[];
  /** The listen host of each node. Defaults to the loopback address. */
  readonly hosts?: readonly string[];
  /** Extra `flowmq serve` arguments for every node. */
  readonly serveArguments?: readonly string[];
  /** Enables TLS and authentication, as `flowmq secure init` does. */
  readonly secure?: boolean;
  /** The program to run. Defaults to this one. */
  readonly program?: SelfCommand;
  /** Adjusts a node's settings, for tests that give a node its own network or disk. */
  readonly adapt?: (settings: LocalNodeSettings) => LocalNodeSettings;
}

export class LocalCluster implements AsyncDisposable {
  readonly nodes: readonly LocalNode[];
  readonly directory: string;
  /** The `--secure-dir` for clients, if the cluster is secured. */
  readonly secureDir: string | undefined;
  #temporary: boolean;
  #stopped: Promise<void> | undefined;

  private constructor(nodes: readonly LocalNode[], directory: string, temporary: boolean) {
    this.nodes = nodes;
    this.directory = directory;
    this.secureDir = exists(secureDirOf(directory)) ? secureDirOf(directory) : undefined;
    this.#temporary = temporary;
  }

  /**
   * Starts a cluster and waits until every node reports ready, which may be before a leader is
   * elected. If a node fails to start, the others are stopped.
   */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    const count = options.nodes ?? 3;
    const directory = options.directory ?? await Deno.makeTempDir({ prefix: "flowmq-" });
    await Deno.mkdir(directory, { recursive: true });
    if (options.secure === true) await secure(directory, count);
    const ports = options.ports ?? freePorts(count);
    const program = options.program ?? selfCommand();
    const hostOf = (i: number): string => options.hosts?.[i] ?? "127.0.0.1";
    const members = ports.slice(0, count).map((port, i) => `${i + 1}=${hostOf(i)}:${port.peer}`);
    const nodes = ports.slice(0, count).map((port, i) => {
      const id = i + 1;
      const clientAddress = `${hostOf(i)}:${port.client}`;
      const dataDirectory = `${directory}/node-${id}`;
      const serveArguments = [
        "serve",
        `--node=${id}`,
        `--cluster=${members.join(",")}`,
        `--data=${dataDirectory}`,
        `--listen=${clientAddress}`,
        "--stop-with-stdin",
        ...options.serveArguments ?? [],
      ];
      const settings = {
        id,
        clientAddress,
        peerAddress: `${hostOf(i)}:${port.peer}`,
        dataDirectory,
        logPath: `${directory}/node-${id}.log`,
        serveArguments,
        program,
      };
      return new LocalNode(options.adapt?.(settings) ?? settings);
    });
    const cluster = new LocalCluster(nodes, directory, options.directory === undefined);
    try {
      // Fail on the first error, because the other nodes might wait for the failed one forever.
      await Promise.all(nodes.map((node) => node.start()));
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** The client address of each node. */
  get servers(): string[] {
    return this.nodes.map((node) => node.clientAddress);
  }

  node(id: number): LocalNode {
    const node = this.nodes[id - 1];
    if (node === undefined) {
      throw new RangeError(`Node ${id} not found: IDs are from 1 to ${this.nodes.length}`);
    }
    return node;
  }

  /** Keeps the data and logs after the cluster stops, for debugging. Returns their directory. */
  keep(): string {
    this.#temporary = false;
    return this.directory;
  }

  /** Stops every node, and removes the directory if it is temporary. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
    if (this.#temporary) await Deno.remove(this.directory, { recursive: true });
  }
}

function secureDirOf(directory: string): string {
  return `${directory}/secure`;
}

/** Creates each node's certificate and secrets, unless an earlier start already did. */
async function secure(directory: string, nodes: number): Promise<void> {
  const folder = secureDirOf(directory);
  if (exists(folder)) return;
  const names = Array.from({ length: nodes }, (_, i) => `node-${i + 1}`);
  await makeNodeFolders(folder, names.map((name) => [name]));
  for (const name of names) {
    await Deno.mkdir(`${directory}/${name}`, { recursive: true, mode: 0o700 });
    await Deno.rename(`${folder}/${name}`, `${directory}/${name}/secure`);
  }
}
