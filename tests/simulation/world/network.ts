/**
 * A network with the guarantees of TCP and no more.
 *
 * A connection is two pipes. A pipe delivers bytes in order and without loss, after a delay and in
 * chunks of any size. While the link is down in that direction, the bytes wait until it is up again
 * or the sender times out. Packet loss therefore appears as a delay.
 *
 * A process sees its peer as it would over TCP. If the peer closes, the stream ends. If the peer is
 * killed, the connection is reset. If the peer's machine loses power, nothing happens until the
 * machine is back and responds with a reset.
 *
 * See `dial.ts` for connection setup, `pipe.ts` for the pipes and `socket.ts` for their ends.
 *
 * @module
 */

import type { ByteStream, Dialer } from "../../../lib/runtime/runtime.ts";
import type { Address, Listener } from "../../../lib/runtime/runtime.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Machine, Process, World } from "./world.ts";
import { Dial } from "./dial.ts";
import { type FrameFaults, FrameShuffler, NO_FRAME_FAULTS } from "./frame_shuffler.ts";
import type { Pipe } from "./pipe.ts";
import { PortListener } from "./port_listener.ts";
import type { Random } from "./random.ts";

/** The quality of the network. */
export interface NetworkSettings {
  /** Minimum packet latency, in milliseconds. */
  readonly latencyMs: number;
  /** Maximum additional latency. */
  readonly jitterMs: number;
  /** Probability that a packet is lost. It then arrives after a retransmission delay. */
  readonly lossChance: number;
  /** Bandwidth of a connection in each direction, in bytes per millisecond. */
  readonly bytesPerMs: number;
  /** Probability of a short read or write. */
  readonly shortChance: number;
  /** Bytes that a connection buffers between writer and reader. */
  readonly bufferBytes: number;
  /** How long bytes may be stalled before the sender's connection times out. */
  readonly giveUpMs: number;
}

/** A healthy network. */
export const HEALTHY_NETWORK: NetworkSettings = {
  latencyMs: 0.1,
  jitterMs: 0.2,
  lossChance: 0,
  bytesPerMs: Infinity,
  shortChance: 0.05,
  bufferBytes: 256 << 10,
  giveUpMs: 60_000,
};

/** Bounds of the retransmission delay, in milliseconds. */
const REPEAT_MS_MIN = 200;
const REPEAT_MS_MAX = 3_000;

/** All machines of a simulation and the links between them. */
export class Network {
  readonly world: World;
  settings: NetworkSettings = HEALTHY_NETWORK;
  /** The faults injected into Raft frames. */
  frameFaults: FrameFaults = NO_FRAME_FAULTS;
  /** Probability that in-flight bytes still arrive after their connection was reset. */
  lateBytesChance = 0;
  readonly #peerPort: number | undefined;
  readonly #random: Random;
  readonly #listeners = new Map<string, PortListener>();
  readonly #machines = new Map<string, Machine>();
  readonly #blocked = new Set<string>();
  readonly #pipes = new Set<Pipe>();
  readonly #dials = new Set<Dial>();

  constructor(world: World, random: Random, peerPort?: number) {
    this.world = world;
    this.#random = random;
    this.#peerPort = peerPort;
  }

  /** Connects a machine. */
  add(machine: Machine): void {
    this.#machines.set(machine.name, machine);
  }

  /** Swaps the addresses of two machines. No process may be running on them. */
  swapAddresses(a: Machine, b: Machine): void {
    [a.name, b.name] = [b.name, a.name];
    this.add(a);
    this.add(b);
    this.#retry();
  }

  /** Returns the dialer of a process. */
  dialer(process: Process): Dialer {
    return {
      connect: (address, signal) => this.#connect(process, address, signal),
    };
  }

  /** Listens on a port. Throws if it is in use. */
  listen(process: Process, address: Address): Listener {
    const { name } = process.machine;
    const port = address.port === 0 ? process.machine.ephemeralPort() : address.port;
    const key = formatAddress({ hostname: name, port });
    if (this.#listeners.has(key)) throw new Deno.errors.AddrInUse(`Address in use: ${key}`);
    const listener = new PortListener(process, { hostname: name, port }, () => {
      if (this.#listeners.get(key) === listener) this.#listeners.delete(key);
    });
    this.#listeners.set(key, listener);
    return listener;
  }

  /** Cuts one direction between two machines. */
  block(from: Machine, to: Machine): void {
    this.#blocked.add(`${from.name}>${to.name}`);
  }

  /** Cuts both directions between two machines. */
  cut(a: Machine, b: Machine): void {
    if (a === b) return;
    this.block(a, b);
    this.block(b, a);
  }

  /** Heals one direction. */
  unblock(from: Machine, to: Machine): void {
    if (!this.#blocked.delete(`${from.name}>${to.name}`)) return;
    this.#retry();
  }

  /** Heals all links. */
  healAll(): void {
    this.#blocked.clear();
    this.#retry();
  }

  /** Whether any link is cut. */
  get partitioned(): boolean {
    return this.#blocked.size > 0;
  }

  /** Retries the traffic that waited for a machine to regain power. */
  poweredOn(): void {
    this.#retry();
  }

  /** Resets the connections that `which` selects, mid-message if one is in flight. */
  resetSome(which: (a: Machine, b: Machine) => boolean): number {
    let count = 0;
    for (const pipe of [...this.#pipes]) {
      const { from, to } = pipe;
      if (from.closed || !which(from.process.machine, to.process.machine)) continue;
      from.fail("Connection reset by peer");
      to.pipe.tear(this.#random);
      if (this.lateBytesChance > 0 && this.#random.chance(this.lateBytesChance)) {
        // For a while, the other end keeps receiving what this end sent before the reset.
        pipe.linger(this.#random.magnitude(1, 3_000));
        this.world.counters.add("network: connections that outlive their reset");
      } else {
        // Only part of the in-flight data arrives.
        pipe.tear(this.#random);
        to.fail("Connection reset by peer");
      }
      count++;
    }
    return count;
  }

  /** Whether packets travel in this direction. */
  open(from: Machine, to: Machine): boolean {
    return from.poweredOn && to.poweredOn &&
      (from === to || this.#blocked.size === 0 || !this.#blocked.has(`${from.name}>${to.name}`));
  }

  /** How long the next packet takes. */
  travelMs(from: Machine, to: Machine): number {
    const { latencyMs, jitterMs, lossChance } = this.settings;
    if (from === to) return 0.02 + this.#random.next() * 0.05;
    let ms = latencyMs + this.#random.next() * this.#random.next() * jitterMs;
    if (lossChance > 0 && this.#random.chance(lossChance)) {
      this.world.counters.add("network: packets lost");
      ms += this.repeatMs();
    }
    return ms;
  }

  /** Draws a retransmission delay. */
  repeatMs(): number {
    return this.#random.magnitude(REPEAT_MS_MIN, REPEAT_MS_MAX);
  }

  /** Returns `count`, or occasionally less, to simulate short reads and writes. */
  short(count: number): number {
    if (count <= 1 || !this.#random.chance(this.settings.shortChance)) return count;
    return this.#random.integer(1, count);
  }

  /** Returns a shuffler of Raft frames for a connection that a broker has dialed. */
  shuffler({ name }: Machine): FrameShuffler | undefined {
    const port = this.#peerPort;
    // Brokers dial only other brokers, so every connection from a broker's machine is a peer
    // connection.
    if (port === undefined || !this.#listeners.has(`${name}:${port}`)) return undefined;
    return new FrameShuffler(() => this.frameFaults, this.#random, this.world.counters);
  }

  opened(pipe: Pipe): void {
    this.#pipes.add(pipe);
  }

  closed(pipe: Pipe): void {
    this.#pipes.delete(pipe);
  }

  /** Retransmits stalled packets and dials, each after its own delay. */
  #retry(): void {
    for (const pipe of this.#pipes) pipe.retry();
    for (const dial of this.#dials) dial.retry();
  }

  #connect(process: Process, address: Address, signal?: AbortSignal): Promise<ByteStream> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason);
      if (!process.alive) return;
      const dial = new Dial(this, process, address, this.#machines, this.#listeners, (result) => {
        this.#dials.delete(dial);
        signal?.removeEventListener("abort", onAbort);
        if (result instanceof Error) reject(result);
        else resolve(result);
      });
      const onAbort = () => {
        this.#dials.delete(dial);
        dial.abandon();
        reject(signal!.reason);
      };
      signal?.addEventListener("abort", onAbort, { once: true });
      this.#dials.add(dial);
      dial.start();
    });
  }
}
