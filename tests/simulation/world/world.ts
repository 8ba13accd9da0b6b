/**
 * Machines and the processes that run on them.
 *
 * A process reaches the outside only through its clock, sockets and files. Every event reaches it
 * through {@linkcode Process.deliver}. A dead process therefore stays dead: nothing calls it again,
 * and its promises never settle. A paused process receives all missed events when it resumes.
 *
 * @module
 */

import type { WriteLine } from "../../../server/broker/mod.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { type PlannedEvent, Timeline } from "./clock.ts";
import { Counters } from "./counters.ts";
import { EventHash } from "./event_hash.ts";
import { Random } from "./random.ts";

/** The wall clocks of a simulation start near this time. */
export const EPOCH_MS = Date.UTC(2030, 0, 1);

/** Maximum lateness of a timer, in milliseconds, as in a real event loop. */
const TIMER_LATE_MS_MAX = 0.5;

/** A violated invariant. */
export class Violation extends Error {
  override readonly name = "Violation";
  /** A short name for the invariant. */
  readonly invariant: string;
  readonly atMs: number;

  constructor(invariant: string, details: string, atMs: number) {
    super(`${invariant}: ${details}`);
    this.invariant = invariant;
    this.atMs = atMs;
  }
}

/** The state that all parts of one simulation share. */
export class World {
  readonly timeline = new Timeline();
  readonly hash = new EventHash();
  readonly counters = new Counters();
  readonly seed: number;
  readonly random: Random;
  readonly #trace: ((line: string) => void) | undefined;
  /** If set, receives every Raft step on every node as JSON. */
  raftTrace: WriteLine | undefined;
  /** Since when all nodes have had free disk space, or `Infinity` while one has none. */
  roomSinceMs = 0;

  constructor(seed: number, trace?: (line: string) => void) {
    this.seed = seed;
    this.random = new Random(seed);
    this.#trace = trace;
  }

  get nowMs(): number {
    return this.timeline.nowMs;
  }

  /** Whether {@linkcode note} writes to a trace. */
  get tracing(): boolean {
    return this.#trace !== undefined;
  }

  /** Writes a line to the trace and adds it to the hash. */
  note(text: string): void {
    this.hash.number(this.nowMs);
    this.hash.text(text);
    this.#trace?.(`${this.nowMs.toFixed(3).padStart(11)} ${text}`);
  }

  /** Writes a line to the trace only. */
  trace(text: () => string): void {
    this.#trace?.(`${this.nowMs.toFixed(3).padStart(11)} ${text()}`);
  }

  /** Ends the run with a violation. Returns it so that the caller can also throw it. */
  violated(invariant: string, details: string): Violation {
    const violation = new Violation(invariant, details, this.nowMs);
    this.note(`VIOLATION ${violation.message}`);
    this.timeline.fail(violation);
    return violation;
  }
}

/** A machine with a network address, its own clock, and processes. */
export class Machine {
  readonly world: World;
  /** Its address. */
  name: string;
  /** Added to the wall clock. */
  wallOffsetMs: number;
  /** The speed of this machine's clocks relative to virtual time, where 1 is exact. */
  readonly rate: number;
  /** A machine without power does not respond at all, not even with a reset. */
  poweredOn = true;
  readonly #processes = new Set<Process>();
  #nextPort = 40_000;

  constructor(world: World, name: string, wallOffsetMs = 0, rate = 1) {
    this.world = world;
    this.name = name;
    this.wallOffsetMs = wallOffsetMs;
    this.rate = rate;
  }

  /** Its wall-clock time. */
  get wallMs(): number {
    return Math.floor(EPOCH_MS + this.world.nowMs * this.rate + this.wallOffsetMs);
  }

  /** The running processes. */
  get processes(): Iterable<Process> {
    return this.#processes;
  }

  /** Starts a process. */
  spawn(name: string, random: Random): Process {
    const process = new Process(this, name, random, () => this.#processes.delete(process));
    this.#processes.add(process);
    return process;
  }

  /** A port that was not used before. */
  ephemeralPort(): number {
    return this.#nextPort++;
  }
}

/** One run of a program, from its start until it exits or is killed. */
export class Process {
  readonly machine: Machine;
  readonly name: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly #ended: () => void;
  #alive = true;
  #paused = false;
  /** The virtual time at which the current suspend began. */
  #suspendedAtMs: number | undefined;
  /** The total length of the earlier suspends. */
  #suspendedMs = 0;
  #held: (() => void)[] = [];
  #deathWatchers: ((cause: DeathCause) => void)[] = [];

  constructor(machine: Machine, name: string, random: Random, ended: () => void) {
    this.machine = machine;
    this.name = name;
    this.random = random;
    this.#ended = ended;
    this.clock = new ProcessClock(this);
  }

  get alive(): boolean {
    return this.#alive;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /**
   * Runs a callback in the process: immediately, on resume if it is paused, or never if it is dead.
   * An exception, which would crash a real process, ends the simulation.
   */
  deliver(run: () => void): void {
    if (!this.#alive) return;
    if (this.#paused) {
      this.#held.push(run);
      return;
    }
    try {
      run();
    } catch (error) {
      const text = error instanceof Error ? error.stack ?? error.message : String(error);
      this.machine.world.violated("no uncaught exception", `${this.name}: ${text}`);
    }
  }

  /** The virtual time without this process's suspends. Its monotonic clock and timers follow it. */
  get awakeMs(): number {
    return (this.#suspendedAtMs ?? this.machine.world.nowMs) - this.#suspendedMs;
  }

  /** Stops the process, like SIGSTOP. */
  pause(): void {
    this.#paused = true;
  }

  /** Stops the process and its monotonic clock, as when its machine sleeps. */
  suspend(): void {
    this.pause();
    this.#suspendedAtMs ??= this.machine.world.nowMs;
  }

  /** Resumes the process and delivers the missed events in order. */
  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    const { timeline, nowMs } = this.machine.world;
    this.#suspendedMs += nowMs - (this.#suspendedAtMs ?? nowMs);
    this.#suspendedAtMs = undefined;
    for (const run of this.#held.splice(0)) timeline.after(0, () => this.deliver(run));
  }

  /** Terminates the process. None of its code runs again. */
  die(cause: DeathCause): void {
    if (!this.#alive) return;
    this.#alive = false;
    this.#held = [];
    this.#ended();
    for (const watcher of this.#deathWatchers.splice(0)) watcher(cause);
  }

  /**
   * Registers a callback for the death of the process. Sockets and files use it to close
   * themselves.
   */
  whenDead(watcher: (cause: DeathCause) => void): void {
    this.#deathWatchers.push(watcher);
  }
}

/**
 * How a process ended: it exited or was killed, in which case the OS cleans up, or its machine lost
 * power.
 */
export type DeathCause = "killed" | "powerLost";

/** The clocks of a process. */
class ProcessClock implements Clock {
  readonly #process: Process;
  readonly #timers = new Map<TimerId, PlannedEvent>();
  #nextTimer = 1;

  constructor(process: Process) {
    this.#process = process;
  }

  now(): number {
    return this.#process.machine.wallMs;
  }

  monotonic(): number {
    return this.#process.awakeMs * this.#process.machine.rate;
  }

  setTimeout(callback: () => void, ms: number): TimerId {
    const process = this.#process;
    const { world, rate } = process.machine;
    const id = this.#nextTimer++;
    if (!process.alive) return id;
    const late = 0.05 + process.random.next() * TIMER_LATE_MS_MAX;
    const delayMs = Math.max(0, ms) / rate;
    const dueMs = process.awakeMs + delayMs;
    const fire = () => {
      process.deliver(() => {
        // Canceled while the process was paused.
        if (!this.#timers.delete(id)) return;
        // A suspend has postponed the timer.
        if (process.awakeMs < dueMs) return schedule(dueMs - process.awakeMs);
        world.hash.number(world.nowMs);
        world.hash.text(process.name);
        callback();
      });
    };
    const schedule = (afterMs: number): void => {
      this.#timers.set(id, world.timeline.after(afterMs + late, fire));
    };
    schedule(delayMs);
    return id;
  }

  clearTimeout(id: TimerId): void {
    const event = this.#timers.get(id);
    if (event === undefined) return;
    this.#timers.delete(id);
    this.#process.machine.world.timeline.cancel(event);
  }
}
