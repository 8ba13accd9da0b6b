/**
 * The real clock, randomness and TCP connections.
 *
 * @module
 */

import { abortableDial, denoByteStream } from "./deno_stream.ts";
import { awaitHandshake, startTls } from "./deno_tls.ts";
import { CLIENT_DENO_MIN, outdatedDenoMessage } from "./deno_version.ts";
import { permittedDialer } from "./deno_permissions.ts";
import type { Address, ClientRuntime, Clock, Dialer, TimerId } from "../runtime.ts";

/** The longest delay that Deno's timers support. A longer one would fire immediately. */
const timerMsMax = 2 ** 31 - 1;

type SystemTimer = ReturnType<typeof setTimeout>;

let lastTimerId: TimerId = 0;

/**
 * Creates a real clock. Clients with the same clock share one timer for their periodic work.
 *
 * @param unref Stops a timer from keeping the process alive.
 */
export function systemClock(unref?: (timer: SystemTimer) => void): Clock {
  // A busy `Map` would retain deleted timers, and their callbacks, until a major collection.
  const pending: Record<TimerId, SystemTimer> = {};
  function start(id: TimerId, callback: () => void, ms: number): TimerId {
    const timer = setTimeout(() => {
      delete pending[id];
      if (ms > timerMsMax) start(id, callback, ms - timerMsMax);
      else callback();
    }, ms > 0 ? Math.min(ms, timerMsMax) : 0);
    unref?.(timer);
    pending[id] = timer;
    return id;
  }
  return {
    now: () => Date.now(),
    monotonic: () => performance.now(),
    setTimeout: (callback, ms) => start(++lastTimerId, callback, ms),
    clearTimeout(id) {
      clearTimeout(pending[id]);
      delete pending[id];
    },
  };
}

/** The system's clock. */
export const denoClock: Clock = systemClock();

/** A clock whose timers do not keep the process alive. */
export const denoUnrefClock: Clock = systemClock((timer) => Deno.unrefTimer(timer));

/**
 * Connects to an IP address, or to the address of a name that responds first. Nagle's algorithm is
 * disabled, because small frames are already batched before sending.
 */
export const denoTcp: Dialer<Deno.TcpConn> = {
  async connect({ hostname, port }, signal) {
    signal?.throwIfAborted();
    const conn = signal === undefined
      ? await Deno.connect({ hostname, port })
      : await abortableDial(cancelableConnect({ hostname, port }, signal), signal);
    conn.setNoDelay(true);
    return conn;
  },
};

/**
 * If its signal aborts just as the connection opens, `Deno.connect()` throws and leaks the socket.
 * With a signal that never throws, it returns the socket, and the caller can close it.
 */
async function cancelableConnect(address: Address, signal: AbortSignal): Promise<Deno.TcpConn> {
  const cancel = new AbortController();
  cancel.signal.throwIfAborted = () => {};
  const onAbort = (): void => cancel.abort();
  signal.addEventListener("abort", onAbort, { once: true });
  try {
    return await Deno.connect({ ...address, signal: cancel.signal });
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}

/**
 * Creates a runtime's plain and TLS dialers.
 *
 * @param tcp Opens the underlying connections.
 * @param prepare Called with each connection.
 */
export function denoDialers(
  tcp: Dialer<Deno.TcpConn>,
  prepare: (conn: Deno.TcpConn | Deno.TlsConn) => void = () => {},
): Required<Pick<ClientRuntime, "dialer" | "tlsDialer">> {
  return {
    dialer: {
      async connect(address, signal) {
        const conn = await tcp.connect(address, signal);
        prepare(conn);
        return denoByteStream(conn);
      },
    },
    tlsDialer: (settings) => ({
      async connect(address, signal) {
        const conn = await startTls(tcp, address, settings, signal);
        prepare(conn);
        return await awaitHandshake(conn, address.hostname, signal);
      },
    }),
  };
}

/**
 * The runtime of the clients that a node or a CLI command creates. Its timers and connections keep
 * the process alive.
 */
export function denoClientRuntime(): ClientRuntime {
  return { clock: denoClock, ...denoDialers(denoTcp), random: () => Math.random() };
}

/**
 * The default runtime of clients on Deno. It keeps the process alive only while operations are
 * pending.
 *
 * @param servers The addresses that the program configured. Addresses discovered from the cluster
 *   never trigger a permission prompt.
 * @throws {Error} If this Deno is too old for the client.
 */
export function denoUnrefRuntime(servers: readonly Address[] = []): ClientRuntime {
  const outdated = outdatedDenoMessage(CLIENT_DENO_MIN);
  if (outdated !== undefined) throw new Error(outdated);
  const { dialer, tlsDialer } = denoDialers(denoTcp, (conn) => conn.unref());
  return unrefRuntime({
    dialer: permittedDialer(dialer, servers),
    tlsDialer: (settings) => permittedDialer(tlsDialer(settings), servers),
  }, denoUnrefClock);
}

/** Uses the system's resolver, as a dial does. `Deno.resolveDns()` would skip the hosts file. */
async function lookUp(hostname: string): Promise<string[]> {
  // Without permission for every host, Deno would prompt for the lookup or for its addresses.
  if ("Deno" in globalThis && Deno.permissions.querySync({ name: "net" }).state !== "granted") {
    return [];
  }
  const found = await process.getBuiltinModule("node:dns").promises.lookup(hostname, { all: true });
  return found.map(({ address }) => address);
}

/**
 * A runtime that keeps the process alive only while operations are pending.
 *
 * @param dialers Their connections do not keep the process alive.
 * @param clock Its timers do not keep the process alive.
 */
export function unrefRuntime(
  dialers: Pick<ClientRuntime, "dialer" | "tlsDialer">,
  clock: Clock,
): ClientRuntime {
  let keepAliveTimer: ReturnType<typeof setInterval> | undefined;
  return {
    clock,
    ...dialers,
    lookUp,
    random: () => Math.random(),
    keepAlive(isNeeded) {
      clearInterval(keepAliveTimer);
      keepAliveTimer = isNeeded ? setInterval(() => {}, timerMsMax) : undefined;
    },
  };
}
