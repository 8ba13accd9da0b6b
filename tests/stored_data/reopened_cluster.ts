/**
 * Runs current nodes on the files of a fixture, with the simulator's clock, disks and network.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { globSync } from "node:fs";
import { flowmq } from "../../cli/_testing.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { parentPath, writeAll } from "../../lib/runtime/file_system.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import type { NodeRuntime } from "../../lib/runtime/runtime.ts";
import { type Client, connect } from "../../mod.ts";
import { type RunningNode, silentLogger, startNode } from "../../server/broker/mod.ts";
import { decodeMachine } from "../../server/broker/snapshots/machine_codec.ts";
import { serveAmqp } from "../../server/ports/amqp/mod.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import { readShardSnapshot } from "../../storage/mod.ts";
import { VirtualWorld, type Visit } from "../virtual/virtual_world.ts";
import { filesIn, type Fixture } from "./fixture.ts";
import type { Ports } from "./ports.ts";

const DATA_DIRECTORY = "/data";

/** The nodes of a fixture. The wall clock continues from the time of the recording. */
export class ReopenedCluster implements AsyncDisposable {
  readonly #fixture: Fixture;
  readonly #visit: Visit;
  /** The files of each node that an offline command has used. */
  readonly #changedFiles = new Map<number, Fixture["files"]>();
  readonly #disks = new Map<number, SimulatedDisk>();
  readonly #nodes = new Map<number, RunningNode>();
  readonly #clients: Client[] = [];

  /** Sets the clock to `laterMs` after the release stopped. No node is started yet. */
  constructor(fixture: Fixture, laterMs = 1_000) {
    this.#fixture = fixture;
    this.#visit = VirtualWorld.enter(fixture.stoppedAtMs + laterMs);
  }

  /** Starts nodes, and waits until they serve. */
  async start(...ids: readonly number[]): Promise<void> {
    const cluster = this.#fixture.peers.map((peer, at) => {
      const { hostname, port } = new URL(`tcp://${peer}`);
      return { id: at + 1, peerAddress: { hostname, port: Number(port) } };
    });
    await Promise.all(ids.map(async (nodeId) => {
      const peerListen = cluster[nodeId - 1]!.peerAddress;
      const { hostname } = peerListen;
      const node = await startNode({
        nodeId,
        cluster,
        dataDirectory: DATA_DIRECTORY,
        listen: { hostname, port: 0 },
        peerListen,
        storage: { segmentBytesMax: 1 << 20, reserveBytes: 0 },
      }, this.#runtime(hostname, this.#diskOf(nodeId)));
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

  /** Connects a client, as an administrator if the fixture has users. */
  async connect(): Promise<Client> {
    const client = await connect(this.#servers(), { token: this.#fixture.token });
    this.#clients.push(client);
    return client;
  }

  /** The feature level of the newest snapshot of each shard, on each running node. */
  snapshotLevels(): (number | undefined)[] {
    return [...this.#nodes].flatMap(([id, node]) =>
      Array.from({ length: node.shardCount }, (_, shard) => {
        const found = readShardSnapshot(this.#diskOf(id), `${DATA_DIRECTORY}/shard-${shard}`);
        return found && decodeMachine(shard, found.state).level;
      })
    );
  }

  /** Runs a command that must succeed, and returns its output. */
  flowmq(
    words: readonly string[],
    stdin: Uint8Array = new Uint8Array(),
    variables: Readonly<Record<string, string>> = {},
  ): Promise<string> {
    const terminal = new MemoryTerminal({ stdin, variables });
    return outputOf([...words, `--server=${this.#servers()[0]}`], terminal);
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
      const output = await outputOf([...words, directory]);
      const names = globSync("**", { cwd: directory })
        .filter((name) => Deno.statSync(`${directory}/${name}`).isFile);
      const read = (name: string): Uint8Array => Deno.readFileSync(`${directory}/${name}`);
      this.#changedFiles.set(id, new Map(names.map((name) => [name, read(name)])));
      return output;
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  }

  /** Opens the HTTP and AMQP ports of node 1 during `use`. */
  async withPorts<T>(use: (ports: Ports) => Promise<T>): Promise<T> {
    const { clock, random } = this.#visit.world;
    const runtime = { ...denoNodeRuntime(), clock, random };
    const options = { listen: { hostname: "127.0.0.1", port: 0 }, log: silentLogger };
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
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _visit = this.#visit;
    await this.stop();
  }

  #filesOf(id: number): Fixture["files"] {
    return this.#changedFiles.get(id) ?? filesIn(this.#fixture.files, `node-${id}`);
  }

  #diskOf(id: number): SimulatedDisk {
    return this.#disks.getOrInsertComputed(id, () => {
      const { clock, random } = this.#visit.world;
      const disk = new SimulatedDisk({ clock, random, capacityBytes: 2 ** 36 });
      for (const [name, bytes] of this.#filesOf(id)) {
        const path = `${DATA_DIRECTORY}/${name}`;
        disk.makeDirectory(parentPath(path));
        using file = disk.open(path, { write: true, createNew: true });
        writeAll(file, bytes, 0);
      }
      return disk;
    });
  }

  #runtime(hostname: string, files: SimulatedDisk): NodeRuntime {
    const { world } = this.#visit;
    return {
      ...world.networkOf(hostname),
      clock: world.clock,
      random: world.random,
      secureRandom: denoNodeRuntime().secureRandom,
      files,
      processId: 1,
      memoryBytes: () => 1,
    };
  }

  #servers(): string[] {
    return this.#nodes.values().map((node) => formatAddress(node.clientAddress)).toArray();
  }
}

async function outputOf(words: readonly string[], terminal?: MemoryTerminal): Promise<string> {
  const { code, stdout, stderr } = await flowmq(words, terminal);
  assertEquals(code, 0, [stdout, ...stderr].join("\n"));
  return stdout;
}
