/**
 * Runs current nodes on the files of a fixture, with the simulator's clock, disks and network.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { globSync } from "node:fs";
import { run } from "../../cli/run.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { parentPath, writeAll } from "../../lib/runtime/file_system.ts";
import { localStreams } from "../../lib/runtime/local_streams.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import type { Address, ByteStream, NodeRuntime } from "../../lib/runtime/runtime.ts";
import { type Client, connect } from "../../mod.ts";
import { type RunningNode, silentLogger, startNode } from "../../server/broker/mod.ts";
import { serveAmqp } from "../../server/ports/amqp/mod.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import { Network } from "../simulation/world/network.ts";
import { EPOCH_MS, Machine, type Process, World } from "../simulation/world/world.ts";
import { filesIn, type Fixture } from "./fixture.ts";
import type { Ports } from "./ports.ts";

export const DATA_DIRECTORY = "/data";

const ANY_PORT: Address = { hostname: "127.0.0.1", port: 0 };

/** A test fails after this much virtual time, for example if a message never arrives. */
const TEST_MS_MAX = 300_000;

/** The nodes of a fixture. Their wall clock continues from the time of the recording. */
export class ReopenedCluster {
  readonly #fixture: Fixture;
  readonly #wallOffsetMs: number;
  readonly #world = new World(1);
  readonly #network = new Network(this.#world, this.#world.random.fork());
  readonly #application: Process;
  readonly #disks = new Map<number, SimulatedDisk>();
  readonly #changedFiles = new Map<number, Fixture["files"]>();
  readonly #nodes = new Map<number, RunningNode>();
  readonly #clients: Client[] = [];
  #isPaced = false;

  private constructor(fixture: Fixture, laterMs: number) {
    this.#fixture = fixture;
    this.#wallOffsetMs = fixture.stoppedAtMs + laterMs - EPOCH_MS;
    this.#application = this.#spawn("application");
  }

  /** Runs a test that begins `laterMs` after the release stopped. No node is started yet. */
  static async run(
    fixture: Fixture,
    test: (cluster: ReopenedCluster) => Promise<void>,
    laterMs = 1_000,
  ): Promise<void> {
    const cluster = new ReopenedCluster(fixture, laterMs);
    try {
      await cluster.#drive(test(cluster));
    } finally {
      await cluster.#drive(cluster.stop());
    }
  }

  /** The disk of a node. It initially has the node's files, if the fixture has any. */
  disk(id: number): SimulatedDisk {
    return this.#disks.getOrInsertComputed(id, () => this.#diskWith(this.#filesOf(id)));
  }

  /**
   * Runs a command on the data directory of a node that has not been started, and returns its
   * output. The command needs real files, so the directory is copied out and back.
   */
  async offline(id: number, words: readonly string[]): Promise<string> {
    const directory = Deno.makeTempDirSync();
    try {
      for (const [name, bytes] of this.#filesOf(id)) {
        Deno.mkdirSync(parentPath(`${directory}/${name}`), { recursive: true });
        Deno.writeFileSync(`${directory}/${name}`, bytes);
      }
      const output = await this.#command([...words, directory]);
      const names = globSync("**", { cwd: directory })
        .filter((name) => Deno.statSync(`${directory}/${name}`).isFile);
      const read = (name: string): Uint8Array => Deno.readFileSync(`${directory}/${name}`);
      this.#changedFiles.set(id, new Map(names.map((name) => [name, read(name)])));
      return output;
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  }

  /** Starts nodes, and waits until they serve. */
  async start(...ids: readonly number[]): Promise<void> {
    const cluster = this.#fixture.peers.map((peer, at) => {
      const { hostname, port } = new URL(`tcp://${peer}`);
      return { id: at + 1, peerAddress: { hostname, port: Number(port) } };
    });
    await Promise.all(ids.map(async (nodeId) => {
      const peerListen = cluster[nodeId - 1]!.peerAddress;
      const node = await startNode({
        nodeId,
        cluster,
        dataDirectory: DATA_DIRECTORY,
        listen: ANY_PORT,
        peerListen,
        storage: { segmentBytesMax: 1 << 20, reserveBytes: 0 },
      }, this.#runtime(this.#spawn(peerListen.hostname), this.disk(nodeId)));
      this.#nodes.set(nodeId, node);
      await node.whenServing();
    }));
  }

  /** Closes the clients, and stops all nodes gracefully. */
  async stop(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close({ timeoutMs: 1_000 })));
    await Promise.all(this.#nodes.values().map((node) => node.stop()));
    this.#nodes.clear();
  }

  async connect(token: string | undefined = this.#fixture.token): Promise<Client> {
    const { clock, random } = this.#application;
    const dialer = { connect: (address: Address) => this.#dial(address) };
    const runtime = { clock, dialer, random: () => random.next() };
    const client = await connect(this.#servers(), { token, runtime });
    this.#clients.push(client);
    return client;
  }

  /** Waits for a condition on the virtual clock. */
  async until(condition: () => boolean | Promise<boolean>): Promise<void> {
    while (!await condition()) {
      await new Promise<void>((resolve) => this.#application.clock.setTimeout(resolve, 50));
    }
  }

  /** Runs a command that must succeed, and returns its output. */
  flowmq(
    words: readonly string[],
    stdin?: Uint8Array,
    variables?: Readonly<Record<string, string>>,
  ): Promise<string> {
    return this.#command([...words, `--server=${this.#servers()[0]}`], stdin, variables);
  }

  /** Opens the HTTP and AMQP ports of node 1 during `use`. */
  withPorts<T>(use: (ports: Ports) => Promise<T>): Promise<T> {
    return this.#paced(async () => {
      const runtime = { ...denoNodeRuntime(), clock: this.#application.clock };
      const options = { listen: ANY_PORT, log: silentLogger };
      const http = serveHttp(this.#nodes.get(1)!, runtime, options);
      const amqp = serveAmqp(this.#nodes.get(1)!, runtime, options);
      try {
        return await use({
          http: `http://${formatAddress(http.address)}`,
          amqp: `amqp://guest:guest@${formatAddress(amqp.address)}`,
        });
      } finally {
        await Promise.all([http.close(), amqp.close()]);
      }
    });
  }

  #command(
    words: readonly string[],
    stdin: Uint8Array = new Uint8Array(),
    variables: Readonly<Record<string, string>> = {},
  ): Promise<string> {
    return this.#paced(async () => {
      const terminal = new MemoryTerminal({ stdin, variables, clock: this.#application.clock });
      assertEquals(await run(words, terminal), 0, terminal.stdout.all + terminal.stderr.all);
      return terminal.stdout.all;
    });
  }

  #filesOf(id: number): Fixture["files"] {
    return this.#changedFiles.get(id) ?? filesIn(this.#fixture.files, `node-${id}`);
  }

  #diskWith(files: Fixture["files"]): SimulatedDisk {
    const { clock } = this.#application;
    const disk = new SimulatedDisk({ clock, random: () => 0, capacityBytes: 2 ** 36 });
    for (const [name, bytes] of files) {
      const path = `${DATA_DIRECTORY}/${name}`;
      disk.makeDirectory(parentPath(path));
      using file = disk.open(path, { write: true, createNew: true });
      writeAll(file, bytes, 0);
    }
    return disk;
  }

  #spawn(host: string): Process {
    const machine = new Machine(this.#world, host, this.#wallOffsetMs);
    this.#network.add(machine);
    return machine.spawn(host, this.#world.random.fork());
  }

  /** Only commands and the clients of other protocols need real sockets. */
  #runtime(process: Process, files: SimulatedDisk): NodeRuntime {
    const { listen, secureRandom } = denoNodeRuntime();
    return {
      clock: process.clock,
      random: () => process.random.next(),
      secureRandom,
      files,
      dialer: this.#network.dialer(process),
      listen: (address, ...rest) =>
        address.port === 0 ? listen(address, ...rest) : this.#network.listen(process, address),
      processId: 1,
      memoryBytes: () => 1,
    };
  }

  #servers(): string[] {
    return this.#nodes.values().map((node) => formatAddress(node.clientAddress)).toArray();
  }

  #dial({ port }: Address): Promise<ByteStream> {
    const node = this.#nodes.values().find((node) => node.clientAddress.port === port);
    if (node === undefined) return Promise.reject(new Error("Connection refused"));
    const [clientEnd, nodeEnd] = localStreams("test");
    void node.serveClient(nodeEnd);
    return Promise.resolve(clientEnd);
  }

  async #paced<T>(use: () => Promise<T>): Promise<T> {
    this.#isPaced = true;
    try {
      return await use();
    } finally {
      this.#isPaced = false;
    }
  }

  /**
   * Advances the clock until an operation ends. During real I/O, the clock moves by 1 ms per turn
   * of the event loop, so that it cannot outrun the I/O, even if the machine stalls.
   */
  async #drive(operation: Promise<void>): Promise<void> {
    const { timeline } = this.#world;
    const endMs = timeline.nowMs + TEST_MS_MAX;
    let isSettled = false;
    operation.catch(() => {}).then(() => isSettled = true);
    while (!isSettled) {
      if (timeline.nowMs > endMs) throw new Error(`Timed out after ${TEST_MS_MAX} virtual ms`);
      await timeline.run(() => isSettled || this.#isPaced || timeline.nowMs > endMs);
      if (!this.#isPaced) continue;
      await timeline.pass(1);
      await new Promise((resolve) => setTimeout(resolve, 0));
    }
    await operation;
  }
}
