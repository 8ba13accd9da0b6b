/**
 * A network with the promises of TCP and no more.
 *
 * A connection is two pipes. Bytes in a pipe keep their order and none is lost. They take time, and come in
 * pieces of any size. While the link is down in that direction they wait: until it is up again, or until the
 * sender gives up. A lost packet is therefore a pause.
 *
 * A process sees of its peer what TCP shows. If the peer closes, the stream ends; if it is killed, the
 * connection is reset. If its machine loses power nothing happens, until the machine is back and answers with
 * a reset.
 *
 * Connections are made by `dial.ts`. Their pipes are in `pipe.ts`, their ends in `socket.ts`.
 *
 * @module
 */

import type { ByteStream, Dialer } from "../../../runtime/runtime.ts";
import type { Address, Listener } from "../../../runtime/runtime.ts";
import { formatAddress } from "../../../runtime/address.ts";
import type { Machine, Process, World } from "./world.ts";
import { Dial } from "./dial.ts";
import { type FrameFaults, FrameShuffler, ORDERLY_FRAMES } from "./frame_shuffler.ts";
import type { Pipe } from "./pipe.ts";
import { PortListener } from "./port_listener.ts";
import type { Random } from "./random.ts";

/** How good the network is. */
export interface NetworkSettings {
  /** How long a packet takes at least, in milliseconds. */
  readonly latencyMs: number;
  /** How much longer it may take. */
  readonly jitterMs: number;
  /** The chance that a packet is lost: it arrives after a pause for its repetition. */
  readonly lossChance: number;
  /** How many bytes a connection carries in a millisecond, each way. */
  readonly bytesPerMs: number;
  /** The chance that a read or write moves fewer bytes than it could. */
  readonly shortChance: number;
  /** Bytes that a connection holds between writer and reader. */
  readonly bufferBytes: number;
  /** How long bytes may be held before their sender gives the connection up. */
  readonly giveUpMs: number;
}

/** A good network. */
export const CALM_NETWORK: NetworkSettings = {
  latencyMs: 0.1,
  jitterMs: 0.2,
  lossChance: 0,
  bytesPerMs: Infinity,
  shortChance: 0.05,
  bufferBytes: 256 << 10,
  giveUpMs: 60_000,
};

/** Pauses before a packet is sent again, in milliseconds. */
const REPEAT_MS_MIN = 200;
const REPEAT_MS_MAX = 3_000;

/** All machines of a simulation, and what is between them. */
export class Network {
  readonly world: World;
  settings: NetworkSettings = CALM_NETWORK;
  /** What happens to frames of Raft. */
  frameFaults: FrameFaults = ORDERLY_FRAMES;
  /** The chance that bytes under way still arrive after their connection was reset. */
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

  /** Gives two machines each other's address. No process may run on them. */
  swapAddresses(a: Machine, b: Machine): void {
    [a.name, b.name] = [b.name, a.name];
    this.add(a);
    this.add(b);
    this.#retry();
  }

  /** How a process makes connections. */
  dialer(process: Process): Dialer {
    return {
      connect: (address, signal) => this.#connect(process, address, signal),
    };
  }

  /** Opens a port, unless it is taken. */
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

  /** Mends one direction. */
  unblock(from: Machine, to: Machine): void {
    if (!this.#blocked.delete(`${from.name}>${to.name}`)) return;
    this.#retry();
  }

  /** Mends everything. */
  healAll(): void {
    this.#blocked.clear();
    this.#retry();
  }

  /** Whether anything is cut. */
  get partitioned(): boolean {
    return this.#blocked.size > 0;
  }

  /** A machine has power again: what waited for it is tried again. */
  poweredOn(): void {
    this.#retry();
  }

  /** Breaks the connections that `which` picks, in the middle of a message if one is under way. */
  resetSome(which: (a: Machine, b: Machine) => boolean): number {
    let count = 0;
    for (const pipe of [...this.#pipes]) {
      const { from, to } = pipe;
      if (from.closed || !which(from.process.machine, to.process.machine)) continue;
      from.fail("Connection reset by peer");
      to.pipe.tear(this.#random);
      if (this.lateBytesChance > 0 && this.#random.chance(this.lateBytesChance)) {
        // The other end goes on reading, for a while, what this one sent before it gave up.
        pipe.linger(this.#random.magnitude(1, 3_000));
        this.world.counters.add("network: connections that outlive their reset");
      } else {
        // What is under way arrives in part.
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

  /** A pause before something is sent again. */
  repeatMs(): number {
    return this.#random.magnitude(REPEAT_MS_MIN, REPEAT_MS_MAX);
  }

  /** `count`, or now and then less: reads and writes may be short. */
  short(count: number): number {
    if (count <= 1 || !this.#random.chance(this.settings.shortChance)) return count;
    return this.#random.integer(1, count);
  }

  /** Repeats and delays frames of Raft on the connections that a broker has made. */
  shuffler({ name }: Machine): FrameShuffler | undefined {
    const port = this.#peerPort;
    // Brokers dial nobody else.
    if (port === undefined || !this.#listeners.has(`${name}:${port}`)) return undefined;
    return new FrameShuffler(() => this.frameFaults, this.#random, this.world.counters);
  }

  opened(pipe: Pipe): void {
    this.#pipes.add(pipe);
  }

  closed(pipe: Pipe): void {
    this.#pipes.delete(pipe);
  }

  /** Packets that were held, and dials, are sent again, each after its own pause. */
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
