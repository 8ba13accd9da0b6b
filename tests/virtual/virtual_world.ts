/**
 * The simulator's clock and network, for tests that are written as ordinary programs. Everything in
 * the process shares one world, from the first `VirtualWorld.enter()` until the last visit ends.
 *
 * @module
 */

import { formatAddress } from "../../lib/runtime/address.ts";
import type { Address, Clock, Listener, NodeRuntime } from "../../lib/runtime/runtime.ts";
import { clearRealTimeout, setRealTimeout } from "../../testing/real_time.ts";
import { Network } from "../simulation/world/network.ts";
import { EPOCH_MS, Machine, type Process, World } from "../simulation/world/world.ts";
import { EventDriver } from "./event_driver.ts";
import { redirectConnections } from "./virtual_connections.ts";
import { VirtualTime } from "./virtual_time.ts";

/** One seed suffices, because the simulator explores other timings. */
const SEED = 1;

const LOOPBACK = "127.0.0.1";

/** Linux assigns no port from here on, so these cannot hide a real socket of the test. */
const FIRST_PORT = 61_000;

/** These limits end a test that hangs. They far exceed the longest test, even on a busy machine. */
const REAL_SECONDS_MAX = 300;
const VIRTUAL_SECONDS_MAX = 3_600;

/** How long the last packets may take when the world ends. */
const DRAIN_MS_MAX = 100;

/** Keeps the world running until it is disposed. */
export interface Visit extends AsyncDisposable {
  readonly world: VirtualWorld;
}

export class VirtualWorld {
  /** The world in which the process runs, if any. */
  static current: VirtualWorld | undefined;
  readonly #world = new World(SEED);
  readonly #network = new Network(this.#world, this.#world.random.fork());
  readonly #wallOffsetMs: number;
  readonly #processes = new Map<string, Process>();
  /** Every address that has had a listener, so that a stopped node refuses connections. */
  readonly #addresses = new Set<string>();
  readonly #replacements = new DisposableStack();
  readonly driver: EventDriver = new EventDriver(this.#world.timeline);
  readonly random: () => number = this.#world.random.fork().next;
  /** The clock for nodes. Its timers end with the world. */
  readonly clock: Clock;
  #nextPort = FIRST_PORT;
  #hosts = 0;
  #visits = 0;

  /** @param wallMs The wall time at which a new world begins. */
  static enter(wallMs: number = Date.now()): Visit {
    const world = VirtualWorld.current ??= new VirtualWorld(wallMs);
    world.#visits++;
    const stack = new AsyncDisposableStack();
    stack.defer(() => world.#leave());
    return { world, [Symbol.asyncDispose]: () => stack.disposeAsync() };
  }

  private constructor(wallMs: number) {
    this.#wallOffsetMs = wallMs - EPOCH_MS;
    const { timeline } = this.#world;
    const process = this.#processOn(LOOPBACK);
    const { clock } = process;
    const noteTimer = (ms: number): void => this.driver.noteTimer(ms);
    this.clock = {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      setTimeout(callback, ms) {
        noteTimer(ms);
        return clock.setTimeout(callback, ms);
      },
      clearTimeout: (id) => clock.clearTimeout(id),
    };
    this.#replacements.use(new VirtualTime(timeline, this.clock.now, noteTimer));
    this.#replacements.use(redirectConnections({
      ...this.#network.dialer(process),
      has: (address) => this.#addresses.has(formatAddress(address)),
      pause: () => this.driver.sleep(0.01),
    }));
    // Created here so that the stack trace names the test.
    const error = new Error(
      `A test has run for more than ${REAL_SECONDS_MAX} s, or ${VIRTUAL_SECONDS_MAX} s of virtual time`,
    );
    const fail = (): never => {
      throw error;
    };
    timeline.after(VIRTUAL_SECONDS_MAX * 1_000, fail);
    const deadline = setRealTimeout(fail, REAL_SECONDS_MAX * 1_000).unref();
    this.#replacements.defer(() => clearRealTimeout(deadline));
  }

  /** Lets the running code take `ms`. Otherwise, code takes no time and never uses up a slice. */
  spend(ms: number): void {
    this.#world.timeline.stall(ms);
  }

  /** An unused host. A cluster's identity and its first leaders depend on its addresses. */
  newHost(): string {
    const number = ++this.#hosts;
    return `127.255.${number >> 8}.${number & 255}`;
  }

  /** The network of a node on a host. */
  networkOf(hostname: string): Pick<NodeRuntime, "listen" | "dialer"> {
    return {
      dialer: this.#network.dialer(this.#processOn(hostname)),
      listen: (address, tls) => {
        if (tls === undefined) return this.#listen(address);
        throw new Error("The simulated network has no TLS. Use TestCluster.startOnSockets()");
      },
    };
  }

  #listen({ hostname, port }: Address): Listener {
    const address = { hostname, port: port || this.#nextPort++ };
    this.#addresses.add(formatAddress(address));
    const listener = this.#network.listen(this.#processOn(hostname), address);
    return {
      address,
      close: () => listener.close(),
      async accept() {
        const socket = await listener.accept();
        // The HTTP port copies a stream's members, which a class keeps on its prototype.
        return socket && {
          read: (buffer) => socket.read(buffer),
          write: (bytes) => socket.write(bytes),
          close: () => socket.close(),
          remoteAddress: socket.remoteAddress,
          localAddress: formatAddress(address),
        };
      },
    };
  }

  #processOn(hostname: string): Process {
    return this.#processes.getOrInsertComputed(hostname, () => {
      const machine = new Machine(this.#world, hostname, this.#wallOffsetMs);
      this.#network.add(machine);
      return machine.spawn(hostname, this.#world.random.fork());
    });
  }

  async #leave(): Promise<void> {
    if (this.#visits === 1) await this.driver.idle(DRAIN_MS_MAX);
    if (--this.#visits > 0) return;
    VirtualWorld.current = undefined;
    this.#replacements.dispose();
    await this.driver.stop();
  }
}
