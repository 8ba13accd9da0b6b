/**
 * The guarantees of the interfaces in `lib/runtime/`. The simulator's results hold in production
 * only if its implementations and the real ones pass the same checks. This file also runs on
 * Node.js.
 *
 * @module
 */

import { deepStrictEqual as equal, ok, rejects, throws } from "node:assert";
import { errorCode, type FileSystem, readFull, writeAll } from "../../lib/runtime/file_system.ts";
import type {
  ByteStream,
  Clock,
  Dialer,
  Listener,
  NodeRuntime,
} from "../../lib/runtime/runtime.ts";
import { sleep } from "../../lib/runtime/waiting.ts";

/** Checks by name. A broken guarantee makes one throw or hang. */
export type Contract<Subject> = Record<string, (subject: Subject) => void | Promise<void>>;

/** A check that is bound to an implementation. */
export type Check = readonly [name: string, run: () => Promise<void>];

/** @param provide Runs a check with a new instance of the implementation. */
export function checksOf<Subject>(
  implementation: string,
  contract: Contract<Subject>,
  provide: (check: (subject: Subject) => Promise<void>) => Promise<void>,
): Check[] {
  return Object.entries(contract).map(([name, check]) => [
    `${implementation}: ${name}`,
    () => provide(async (subject) => await check(subject)),
  ]);
}

export interface Host {
  readonly clock: Clock;
  readonly dialer: Dialer;
  /** How often to repeat a race. @default {300} */
  readonly races?: number;
  listen(): Listener | Promise<Listener>;
}

export interface Connection {
  readonly clock: Clock;
  readonly near: ByteStream;
  readonly far: ByteStream;
}

/** Runs a check with both ends of a new connection. `near` has dialed. */
export async function withConnection(
  { clock, dialer, listen }: Host,
  check: (connection: Connection) => Promise<void>,
): Promise<void> {
  const listener = await listen();
  // A TLS server starts its handshake on the first read.
  const [near, far] = await Promise.all([
    dialer.connect(listener.address).then(async (end) => (await end.write(oneByte()), end)),
    listener.accept().then(async (end) => (await end!.read(oneByte()), end!)),
  ]);
  try {
    await check({ clock, near, far });
  } finally {
    for (const resource of [near, far, listener]) resource.close();
  }
}

function oneByte(): Uint8Array {
  return new Uint8Array(1);
}

/** Blocks the event loop, so that timers and I/O become ready together. */
function stall(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** Reads until the stream ends or fails. */
async function drain(stream: ByteStream): Promise<void> {
  const buffer = new Uint8Array(65_536);
  while (await stream.read(buffer).catch(() => null) !== null);
}

/** Writes until the stream blocks. `failed` resolves when a write rejects. */
async function fill(stream: ByteStream, clock: Clock): Promise<{ failed: Promise<void> }> {
  const bytes = new Uint8Array(1 << 20);
  let total = 0;
  const failed = rejects(async () => {
    while (total < 1 << 28) total += await stream.write(bytes);
  });
  for (let before = -1; before !== total; await sleep(clock, 50)) before = total;
  return { failed };
}

export const clockContract: Contract<Connection> = {
  async "a due timer that an I/O callback clears never runs"({ clock, near, far }) {
    let lateCount = 0;
    for (let i = 0; i < 30; i++) {
      let isCleared = false;
      const timer = clock.setTimeout(() => lateCount += Number(isCleared), 1);
      const reading = near.read(oneByte()).then(() => {
        clock.clearTimeout(timer);
        isCleared = true;
      });
      const writing = far.write(oneByte());
      stall(3);
      await Promise.all([reading, writing]);
      await sleep(clock, 1);
    }
    equal(lateCount, 0);
  },

  async "a due timer that another timer clears never runs"({ clock }) {
    let count = 0;
    const timers = [1, 1, 1].map((ms) => clock.setTimeout(clearAll, ms));
    function clearAll(): void {
      count++;
      for (const timer of timers) clock.clearTimeout(timer);
    }
    stall(3);
    await sleep(clock, 10);
    equal(count, 1);
  },

  async "clearing an expired timer affects no other"({ clock }) {
    const expired = clock.setTimeout(() => {}, 0);
    await sleep(clock, 5);
    const sleeping = sleep(clock, 1);
    clock.clearTimeout(expired);
    await sleeping;
  },

  async "a delay of any size neither overflows nor runs synchronously"({ clock }) {
    const fired: number[] = [];
    const timers = [-5, 0, 0.5, 2 ** 31, 2 ** 53].map((ms) =>
      clock.setTimeout(() => fired.push(ms), ms)
    );
    await Promise.resolve();
    equal(fired.length, 0);
    await sleep(clock, 10);
    for (const timer of timers) clock.clearTimeout(timer);
    equal(fired.sort(), [-5, 0, 0.5]);
  },

  async "a timer is at most 2 ms early, even if it is set late in a long turn"({ clock }) {
    for (const ms of [5, 7.9, 12]) {
      stall(10);
      const startMs = clock.monotonic();
      await sleep(clock, ms);
      const elapsedMs = clock.monotonic() - startMs;
      ok(elapsedMs >= ms - 2, `${elapsedMs} ms instead of ${ms}`);
    }
  },

  async "a timer's microtasks run before the next timer"({ clock }) {
    const order: string[] = [];
    const run = (): void => {
      order.push("timer");
      void Promise.resolve().then(() => order.push("microtask"));
    };
    for (const ms of [1, 1]) clock.setTimeout(run, ms);
    stall(3);
    await sleep(clock, 10);
    equal(order, ["timer", "microtask", "timer", "microtask"]);
  },
};

export const streamContract: Contract<Connection> = {
  async "written bytes arrive in order before the end, from a reused buffer"({ near, far }) {
    const sent = new Uint8Array(200_000).map((_, at) => at % 251);
    const writing = (async () => {
      for (let at = 0; at < sent.length;) {
        const buffer = sent.slice(at, at + 70_000);
        at += await near.write(buffer);
        buffer.fill(0);
      }
      near.close();
    })();
    const received = new Uint8Array(sent.length + 1);
    let at = 0;
    for (let count; (count = await far.read(received.subarray(at, at + 9_000))) !== null;) {
      at += count;
    }
    await writing;
    equal(received.slice(0, at), sent);
    equal(await far.read(oneByte()), null);
  },

  async "close() ends pending reads at both ends, and is idempotent"({ near, far }) {
    const reads = [drain(near), drain(far)];
    near.close();
    near.close();
    await Promise.all(reads);
    await drain(near);
    await rejects(near.write(oneByte()));
  },

  async "close() ends a blocked write"({ clock, near }) {
    const { failed } = await fill(near, clock);
    near.close();
    await failed;
  },

  async "the peer's close() ends a blocked write"({ clock, near, far }) {
    const { failed } = await fill(near, clock);
    far.close();
    await failed;
  },
};

/** Runs `dial`, and waits until the listener has seen the end of every connection. */
async function leavesNoConnection(
  { dialer, listen }: Host,
  dial: (connect: (signal: AbortSignal) => Promise<ByteStream>) => Promise<void>,
): Promise<void> {
  const listener = await listen();
  const ends: Promise<void>[] = [];
  const serve = async (stream: ByteStream): Promise<void> => {
    // Only the last connection sends a byte.
    if (await stream.read(oneByte()).catch(() => null) !== null) listener.close();
    stream.close();
  };
  const accepting = (async () => {
    for (let stream; (stream = await listener.accept()) !== null;) ends.push(serve(stream));
  })();
  await dial((signal) => dialer.connect(listener.address, signal));
  const last = await dialer.connect(listener.address);
  await last.write(oneByte());
  await accepting;
  last.close();
  await Promise.all(ends);
}

export const networkContract: Contract<Host> = {
  async "a closed listener returns null, and refuses connections"({ clock, dialer, listen }) {
    const listener = await listen();
    const accepting = listener.accept();
    listener.close();
    listener.close();
    equal([await accepting, await listener.accept()], [null, null]);
    await sleep(clock, 5);
    await rejects(dialer.connect(listener.address));
  },

  async "a dial with an aborted signal rejects with its reason"({ dialer, listen }) {
    const listener = await listen();
    listener.close();
    await rejects(dialer.connect(listener.address, AbortSignal.abort(new Error("stop"))), /stop/);
  },

  "a dial that is aborted just as it completes leaves no socket open": (host) =>
    leavesNoConnection(host, async (connect) => {
      let abortedCount = 0;
      for (let i = 0; i < (host.races ?? 300); i++) {
        const controller = new AbortController();
        const dials = [1, 2, 3].map(() =>
          connect(controller.signal).then((stream) => stream.close(), () => abortedCount++)
        );
        stall(i % 10 / 5);
        for (let turn = 0; turn < i % 3; turn++) await sleep(host.clock, 0);
        controller.abort();
        await Promise.all(dials);
      }
      ok(abortedCount > 0);
    }),

  "a dial that is aborted just before the process stalls leaves no socket open": (host) =>
    leavesNoConnection(host, async (connect) => {
      for (let i = 0; i < (host.races ?? 300) / 50; i++) {
        const controller = new AbortController();
        const dial = connect(controller.signal);
        controller.abort(new Error("stop"));
        stall(110);
        await rejects(dial, /stop/);
        await sleep(host.clock, i % 2);
      }
    }),

  async "aborting a completed dial leaves its connection open"(host) {
    const controller = new AbortController();
    const dialer: Dialer = { connect: (to) => host.dialer.connect(to, controller.signal) };
    await withConnection({ ...host, dialer }, async ({ near, far }) => {
      controller.abort();
      equal(await Promise.all([near.read(oneByte()), far.write(oneByte())]), [1, 1]);
    });
  },
};

/** For a TLS dialer, and a plain listener that never responds. */
export const handshakeContract: Contract<Host> = {
  async "a dial can be aborted during its handshake"({ dialer, listen }) {
    const listener = await listen();
    const controller = new AbortController();
    const dial = rejects(dialer.connect(listener.address, controller.signal), /stop/);
    const far = (await listener.accept())!;
    await far.read(oneByte());
    controller.abort(new Error("stop"));
    await dial;
    far.close();
    listener.close();
  },
};

const READ_WRITE = { read: true, write: true, create: true } as const;

/** `path` is an empty directory. */
export const diskContract: Contract<{ files: FileSystem; path: string }> = {
  async "reads and writes at positions"({ files, path }) {
    const file = files.open(`${path}/x`, { read: true, write: true, createNew: true });
    writeAll(file, Uint8Array.of(1, 2, 3, 4, 5), 0);
    equal(file.writeSync(Uint8Array.of(9), 1), 1);
    writeAll(file, Uint8Array.of(7), 7);
    await file.syncData();
    equal(file.size(), 8);
    const buffer = new Uint8Array(3);
    equal([readFull(file, buffer, 1), ...buffer], [3, 9, 3, 4]);
    equal(file.readSync(buffer, 8), 0);
    file.truncateSync(2);
    equal(readFull(file, buffer, 0), 2);
    writeAll(file, Uint8Array.of(8), 2);
    equal([...files.readFile(`${path}/x`)], [1, 9, 8]);
    await file.truncate(1);
    file.truncateSync(3);
    file.close();
    equal([...files.readFile(`${path}/x`)], [1, 0, 0]);
  },

  async "a file can be used and closed during a sync"({ files, path }) {
    const file = files.open(`${path}/x`, READ_WRITE);
    const syncs: Promise<void>[] = [];
    for (let at = 0; at < 3; at++) {
      writeAll(file, oneByte(), at);
      syncs.push(file.syncData());
      equal([file.size(), file.readSync(oneByte(), at)], [at + 1, 1]);
    }
    file.close();
    await Promise.all(syncs);
  },

  "a shared and an exclusive lock exclude each other"({ files, path }) {
    const open = () => files.open(`${path}/x`, READ_WRITE);
    const [reader, other, taker, late] = [open(), open(), open(), open()];
    const sharesNoLock = process.platform === "win32" && !path.startsWith("/");
    ok(reader.share() && other.share());
    other.close();
    equal(taker.tryLock(), sharesNoLock);
    reader.close();
    ok(taker.tryLock());
    equal([late.tryLock(), late.share()], [false, sharesNoLock]);
    late.close();
    taker.close();
  },

  "closing a file again affects no other file"({ files, path }) {
    const open = () => files.open(`${path}/x`, READ_WRITE);
    const [first, second, third] = [open(), open(), open()];
    ok(first.tryLock());
    first.close();
    // These reuse the descriptors.
    const other = open();
    ok(second.tryLock());
    first.close();
    equal([other.size(), third.tryLock()], [0, false]);
    throws(() => first.size());
    for (const file of [second, third, other]) file.close();
  },

  async "creates, lists, renames and removes entries"({ files, path }) {
    files.makeDirectory(`${path}/b/c`);
    files.makeDirectory(`${path}/b/c`);
    for (const name of ["z", "a"]) files.open(`${path}/${name}`, READ_WRITE).close();
    files.rename(`${path}/z`, `${path}/a`);
    await files.syncDirectory(path);
    equal(files.list(path), [{ name: "a", isDirectory: false }, { name: "b", isDirectory: true }]);
    equal(["a", "b", "z"].map((name) => files.exists(`${path}/${name}`)), [true, true, false]);
    files.remove(`${path}/a`);
    ok(!files.exists(`${path}/a`));
    ok(files.freeBytes(path) > 0 && files.freeFiles(path) > 0);
  },

  "errors have the system's code"({ files, path }) {
    const fails = (code: string, call: () => unknown): void =>
      throws(call, (error) => (equal(errorCode(error), code), true));
    fails("ENOENT", () => files.open(`${path}/x`, { read: true }));
    fails("ENOENT", () => files.rename(`${path}/x`, `${path}/y`));
    for (const method of ["remove", "list", "readFile"] as const) {
      fails("ENOENT", () => files[method](`${path}/x`));
    }
    files.open(`${path}/x`, READ_WRITE).close();
    fails("EEXIST", () => files.open(`${path}/x`, { write: true, createNew: true }));
    fails("ENOTDIR", () => files.makeDirectory(`${path}/x/y`));
    fails("EISDIR", () => files.open(path, { write: true }));
    fails("ENOTEMPTY", () => files.remove(path));
  },
};

export const randomContract: Contract<
  Pick<NodeRuntime, "random"> & Partial<Pick<NodeRuntime, "secureRandom">>
> = {
  "random values vary within their range"({ random, secureRandom }) {
    const numbers = Array.from({ length: 1_000 }, random);
    ok(numbers.every((number) => number >= 0 && number < 1) && new Set(numbers).size > 900);
    if (secureRandom === undefined) return;
    const bytes = secureRandom(65_536);
    equal([bytes.length, new Set(bytes).size], [65_536, 256]);
  },
};
