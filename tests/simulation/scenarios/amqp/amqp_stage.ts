/**
 * Three simulated nodes with AMQP ports, the programs that connect to them, and their faults.
 *
 * @module
 */

import { type AmqpServer, serveAmqp } from "../../../../server/ports/amqp/mod.ts";
import type { SimulatedNode } from "../../cluster.ts";
import type { Random } from "../../world/random.ts";
import { Machine, type World } from "../../world/world.ts";
import { ScenarioHarness } from "../harness.ts";
import { AmqpClient, type AmqpMessage, Disconnected } from "./amqp_client.ts";

const AMQP_PORT = 5672;

/** Longer than the session timeout of AMQP connections. */
const LONG_OUTAGE_MS = [10_000, 15_000] as const;
/** With the retransmission delay and an election, it stays below that timeout. */
const SHORT_OUTAGE_MS = [50, 3_000] as const;
/** Enough for stalled connections between nodes to resume. */
const RECOVERY_MS = 3_500;

export const FAULTS = [
  "kill",
  "losePower",
  "stop",
  "pause",
  "isolate",
  "cutOneLink",
  "resetPeers",
  "isolateLong",
  "splitAll",
] as const;

export type Fault = typeof FAULTS[number];

/** One connection of a program. */
export class Link {
  onMessage: (message: AmqpMessage) => void = () => {};
  /** Its node has stopped or was cut off, or its program has crashed, so it may lose acks. */
  isDoomed = false;
  /** Its node has been cut off for longer than its session lasts, so deliveries may be stale. */
  isCutOff = false;

  constructor(readonly name: string, readonly node: SimulatedNode, readonly client: AmqpClient) {}

  /** Ends the connection as a crash of its program would. */
  drop(): void {
    this.isDoomed = true;
    this.client.drop();
  }
}

export class AmqpStage {
  readonly harness: ScenarioHarness;
  readonly world: World;
  /** Set when the programs must finish their work. */
  isEnding = false;
  readonly #servers = new Map<number, AmqpServer>();
  readonly #links = new Set<Link>();
  readonly #programs = new Set<string>();
  readonly #machine: Machine;
  /** The node whose connections the current fault may end. */
  #victim: { readonly node: SimulatedNode; readonly isCutOff: boolean } | undefined;

  constructor(seed: number, trace?: (line: string) => void, hasPeerSecret = false) {
    this.harness = new ScenarioHarness(seed, {
      hasPeerSecret,
      ...trace && { trace },
      shards: 3,
      // Fewer ticks and heartbeats, which would take most of the CPU time.
      raft: { tickMs: 100, heartbeatTicks: 2, electionTicks: 6 },
      hasQueueModel: false,
      onStarted: (node, runtime, log) => {
        const server = serveAmqp(node, runtime, {
          listen: { hostname: "0.0.0.0", port: AMQP_PORT },
          afterTurn: (callback) => void runtime.clock.setTimeout(callback, 0),
          log: {
            ...log,
            error: (...line) => void this.world.violated("no internal error", Deno.inspect(line)),
          },
        });
        this.#servers.set(node.nodeId, server);
      },
    });
    this.world = this.harness.world;
    this.#machine = new Machine(this.world, "10.0.1.100");
    this.harness.cluster.network.add(this.#machine);
  }

  async start(): Promise<void> {
    for (const node of this.harness.cluster.nodes) node.start();
    // The feature level is raised once all nodes have connected to each other.
    await this.harness.pass(2_000);
  }

  /** The names in the replica of the catalog that has applied the most entries. */
  get catalog(): string[] {
    const machines = this.harness.cluster.raftChecker.shards(0).map(({ machine }) => machine);
    const newest = machines.reduce((a, b) => a.appliedIndex > b.appliedIndex ? a : b);
    return newest.catalog!.list().map(({ name }) => name);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.timeline.after(ms, resolve));
  }

  check(holds: boolean, invariant: string, details: string): void {
    if (!holds) this.world.violated(invariant, details);
  }

  /**
   * Runs a program on a connection to a random node, and again on a new one until it returns true.
   * Any failure on a connection whose node lives is a violation.
   */
  async run(
    name: string,
    program: (link: Link, random: Random) => Promise<boolean>,
  ): Promise<void> {
    const { network, nodes } = this.harness.cluster;
    const random = this.world.random.fork();
    const dialer = network.dialer(this.#machine.spawn(name, random.fork()));
    this.#programs.add(name);
    for (let number = 1;; number++) {
      await this.sleep(random.between(1, 100));
      const node = random.pick(nodes.filter(({ running }) => running !== undefined));
      const address = { hostname: node.machine.name, port: AMQP_PORT };
      const stream = await dialer.connect(address).catch(() => undefined);
      if (stream === undefined) continue;
      const link = new Link(`${name}.${number}`, node, new AmqpClient(stream));
      try {
        await this.#open(link);
        const isDone = await program(link, random);
        if (link.client.isOpen) await link.client.close();
        if (isDone) return void this.#programs.delete(name);
      } catch (error) {
        if (error instanceof Disconnected) continue;
        return this.world.timeline.fail(error as Error);
      } finally {
        this.#links.delete(link);
      }
    }
  }

  /** Opens a connection outside any program, which records its failures instead of reconnecting. */
  async connect(
    node: SimulatedNode,
    password?: string,
  ): Promise<{ client: AmqpClient; failures: string[] }> {
    const process = this.#machine.spawn("client", this.world.random.fork());
    const dialer = this.harness.cluster.network.dialer(process);
    const client = new AmqpClient(
      await dialer.connect({ hostname: node.machine.name, port: AMQP_PORT }),
    );
    await client.open(password);
    const failures: string[] = [];
    client.events = { received() {}, failed: (what) => void failures.push(what) };
    return { client, failures };
  }

  async #open(link: Link): Promise<void> {
    this.#links.add(link);
    this.#doomLinks();
    await link.client.open();
    this.world.note(`${link.name} is connected to node ${link.node.id}`);
    link.client.events = {
      received: (message) => link.onMessage(message),
      failed: (what) => {
        const details = `${link.name} on node ${link.node.id}: ${what}`;
        this.world.note(details);
        this.check(link.isDoomed, "a connection whose node lives sees no failure", details);
        // Like a real program, reconnect after a canceled consumer or a nack.
        queueMicrotask(() => link.drop());
      },
    };
  }

  #doomLinks(): void {
    for (const link of this.#links) {
      if (link.node !== this.#victim?.node) continue;
      link.isDoomed = true;
      link.isCutOff ||= this.#victim.isCutOff;
    }
  }

  /** A fault at a random time would rarely hit a declaration, a cancellation or a close. */
  async #untilMidCall(): Promise<void> {
    const { harness, world } = this;
    const program = world.random.pick([...this.#programs]);
    const isCalling = () =>
      this.#links.values().some(({ name, client }) => client.isCalling && name.startsWith(program));
    const endMs = world.nowMs + 2_000;
    await harness.until(() => world.nowMs > endMs || isCalling());
    await harness.pass(world.random.magnitude(0.5, 30));
  }

  /** Injects a fault into a node, repairs it, and lets the cluster recover. */
  async inject(fault: Fault, node: SimulatedNode): Promise<void> {
    const { harness, world } = this;
    const { network, nodes } = harness.cluster;
    const others = nodes.filter((other) => other !== node).map(({ machine }) => machine);
    const isCutOff = fault === "isolateLong";
    await this.#untilMidCall();
    world.note(`FAULT ${fault} node ${node.id}`);
    if (isCutOff || fault === "kill" || fault === "losePower" || fault === "stop") {
      this.#victim = { node, isCutOff };
      this.#doomLinks();
    }
    if (fault === "isolate" || isCutOff) harness.cut([node.machine], others);
    else if (fault === "splitAll") harness.cut(others, [node.machine, ...others]);
    else if (fault === "cutOneLink") network.block(node.machine, world.random.pick(others));
    else if (fault === "resetPeers") {
      network.resetSome((from, to) => from === node.machine && others.includes(to));
    } else if (fault === "stop") {
      await harness.wait(this.#servers.get(node.id)!.close());
      node.stop();
      await harness.until(() => !node.alive);
    } else node[fault]();
    const [lowMs, highMs] = isCutOff ? LONG_OUTAGE_MS : SHORT_OUTAGE_MS;
    await harness.pass(world.random.between(lowMs, highMs));
    // Instead of heartbeats, without which an idle client would not notice.
    if (fault === "losePower") {
      for (const link of this.#links) {
        if (link.node === node) link.drop();
      }
    }
    world.note(`REPAIR node ${node.id}`);
    if (!isCutOff) this.#victim = undefined;
    network.healAll();
    node.resume();
    node.start();
    await harness.pass(fault === "resetPeers" ? 0 : RECOVERY_MS);
    this.#victim = undefined;
  }
}
