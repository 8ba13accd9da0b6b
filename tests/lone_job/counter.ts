/**
 * Counts the operations of this process for each job, by wrapping the functions of Deno.
 *
 * @module
 */

import process from "node:process";
import v8 from "node:v8";
import { exists } from "../../cli/terminal/paths.ts";

export const OPERATIONS = [
  "turns",
  "timers set",
  "timers cleared",
  "promises",
  "queueMicrotask calls",
  "abort controllers",
  "event listeners",
  "clock reads",
  "socket reads",
  "socket writes",
  "file writes",
  "file syncs",
  "other file calls",
  "calls into libraries",
  "read and write system calls",
] as const;

export type Operation = typeof OPERATIONS[number];
export type Counts = Record<Operation, number>;

/** The body of every job. A node recognizes the start of a job by it. */
export const BODY = "a lone job";

/** Few enough that the test still ends if each job waits for a slowed timer of 1 ms. */
const JOBS = 100;

/** The first jobs run at the real speed of time, because connecting and attaching need timers. */
const WARM_UP_JOBS = 20;

/**
 * After the warm-up, clocks and timers are slower by this factor. On a busy machine, periodic work
 * such as a Raft tick would otherwise fall into most jobs.
 */
const SLOWDOWN = 1_000;

/**
 * Linux counts the reads and writes of all threads there: those of files, and the wake-ups of one
 * thread by another. It omits `send()` and `recv()`, which Deno uses for sockets.
 */
const IO_PATH = "/proc/self/io";

export const canCountSystemCalls: boolean = exists(IO_PATH);

type Method = (...args: unknown[]) => unknown;

function countsOf(count: (operation: Operation) => number): Counts {
  return Object.fromEntries(OPERATIONS.map((one) => [one, count(one)])) as Counts;
}

function wrap(owner: object, name: string, handler: ProxyHandler<Method>): void {
  const value = new Proxy(Reflect.get(owner, name) as Method, handler);
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
}

function slowDownTime(): void {
  for (const clock of [Date, performance]) {
    const startMs = clock.now();
    wrap(clock, "now", {
      apply: (now, self) => {
        const ms = startMs + (now.call(self) as number - startMs) / SLOWDOWN;
        return clock === Date ? Math.floor(ms) : ms;
      },
    });
  }
  wrap(globalThis, "setTimeout", {
    apply: (start, _, [callback, ms = 0, ...args]) =>
      start(callback, Math.min(ms * SLOWDOWN, 2 ** 31 - 1), ...args),
  });
}

/** Create it before the program opens a connection or a library. */
export class Counter {
  /** Called with the bytes of each socket read, before the program gets them. */
  onRead = (_bytes: Uint8Array): void => {};
  /** Called at the end of a turn. Its operations are not counted. */
  onTurnEnd = (): void => {};
  readonly #path: string;
  #counts = countsOf(() => 0);
  readonly #jobs: Counts[] = [];
  readonly #io = canCountSystemCalls ? Deno.openSync(IO_PATH) : undefined;
  #systemCallsBefore = 0;
  #isInTurn = false;
  #isPaused = false;

  /** @param path The file that receives the median counts after the last job, as JSON. */
  constructor(path: string) {
    this.#path = path;
    v8.promiseHooks.createHook({
      init: () => this.#count("promises"),
      before: () => this.#enterTurn(),
    });
    this.#watch(globalThis, ["setTimeout", "setInterval", "setImmediate"], "timers set");
    this.#watch(globalThis, ["clearTimeout", "clearInterval", "clearImmediate"], "timers cleared");
    this.#watch(globalThis, ["queueMicrotask"], "queueMicrotask calls");
    this.#watch(globalThis, ["AbortController"], "abort controllers");
    this.#watch(AbortSignal, ["any", "timeout"], "abort controllers");
    this.#watch(EventTarget.prototype, ["addEventListener"], "event listeners");
    for (const clock of [Date, performance]) this.#watch(clock, ["now"], "clock reads");
    const file = Deno.FsFile.prototype;
    this.#watch(file, ["write", "writeSync"], "file writes");
    this.#watch(file, ["sync", "syncSync", "syncData", "syncDataSync"], "file syncs");
    for (const name of ["read", "seek", "stat", "truncate"]) {
      this.#watch(file, [name, `${name}Sync`], "other file calls");
    }
    for (const name of ["open", "stat", "lstat", "readFile", "writeFile", "rename", "remove"]) {
      this.#watch(Deno, [name, `${name}Sync`], "other file calls");
    }
    this.#after(Deno, "dlopen", ({ symbols }: { symbols: Record<string, unknown> }) => {
      const functions = Object.keys(symbols).filter((name) => typeof symbols[name] === "function");
      this.#watch(symbols, functions, "calls into libraries");
    });
    this.#after(Deno, "connect", (conn: Deno.Conn) => this.#watchSocket(conn));
    this.#after(Deno, "listen", (listener: Deno.Listener) => {
      this.#after(listener, "accept", (conn: Deno.Conn) => this.#watchSocket(conn));
    });
  }

  /** Discards the operations since the last job. */
  startJob(): void {
    // The call that reads the total is not in it yet.
    this.#systemCallsBefore = this.#systemCalls() + 1;
    this.#counts = countsOf(() => 0);
  }

  /** Records the operations since the last job. Returns whether more jobs are needed. */
  endJob(): boolean {
    const systemCalls = this.#systemCalls() - this.#systemCallsBefore;
    this.#counts["read and write system calls"] = canCountSystemCalls ? systemCalls : 0;
    const count = this.#jobs.push(this.#counts);
    if (count === WARM_UP_JOBS) slowDownTime();
    if (count === JOBS) Deno.writeTextFileSync(this.#path, JSON.stringify(this.#medians()));
    this.startJob();
    return count < JOBS;
  }

  #systemCalls(): number {
    const bytes = new Uint8Array(256);
    this.#uncounted(() => {
      this.#io?.seekSync(0, Deno.SeekMode.Start);
      this.#io?.readSync(bytes);
    });
    const matches = new TextDecoder().decode(bytes).matchAll(/^sysc[rw]: (\d+)/gm);
    return matches.reduce((sum, [, count]) => sum + Number(count), 0);
  }

  #medians(): Counts {
    const jobs = this.#jobs.slice(WARM_UP_JOBS);
    return countsOf((one) => jobs.map((job) => job[one]).sort((a, b) => a - b)[jobs.length >> 1]!);
  }

  #count(operation: Operation): void {
    if (!this.#isPaused) this.#counts[operation]++;
  }

  #uncounted(task: () => void): void {
    const wasPaused = this.#isPaused;
    this.#isPaused = true;
    task();
    this.#isPaused = wasPaused;
  }

  /** A turn lasts from a promise callback until no microtask is left, when the next tick runs. */
  #enterTurn(): void {
    if (this.#isInTurn) return;
    this.#isInTurn = true;
    this.#count("turns");
    process.nextTick(() => {
      this.#isInTurn = false;
      this.#uncounted(this.onTurnEnd);
    });
  }

  #watch(owner: object, names: readonly string[], operation: Operation): void {
    for (const name of names) {
      wrap(owner, name, {
        apply: (method, self, args) => {
          this.#count(operation);
          return Reflect.apply(method, self, args);
        },
        construct: (method, args, target) => {
          this.#count(operation);
          return Reflect.construct(method, args, target);
        },
      });
    }
  }

  /**
   * Passes each result of a method to `callback`. The caller gets the original result or promise.
   */
  #after<T>(owner: object, name: string, callback: (result: T, args: unknown[]) => void): void {
    wrap(owner, name, {
      apply: (method, self, args) => {
        const result = Reflect.apply(method, self, args);
        if (!(result instanceof Promise)) callback(result as T, args);
        else this.#uncounted(() => void result.then((value) => callback(value, args), () => {}));
        return result;
      },
    });
  }

  #watchSocket(conn: Deno.Conn): void {
    this.#watch(conn, ["write"], "socket writes");
    this.#watch(conn, ["read"], "socket reads");
    this.#after(conn, "read", (count: number | null, [buffer]) => {
      this.onRead((buffer as Uint8Array).subarray(0, count ?? 0));
    });
  }
}
