/**
 * The thread that pings for `longest_block.ts`. It responds to the servers with 0 once it is
 * connected, to "stop" with the slowest ping, and to either with an error.
 *
 * @module
 */

import { sleep } from "../../cli/terminal/waiting.ts";
import { parseServer } from "../../client/internal.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { clientProtocolVersion, encodeRequest } from "../../lib/wire/mod.ts";

/** Leaves the CPU to the node. A block can be this much longer than measured. */
const PAUSE_MS = 1;

const HELLO = encodeRequest(
  { kind: "hello", protocol: clientProtocolVersion, clientName: "pinger" },
  0,
  1,
);
const PING = encodeRequest({ kind: "ping" }, 0, 2);

/** The part of the worker's global scope that is used here. */
const scope = globalThis as unknown as {
  onmessage: (event: MessageEvent<readonly string[] | "stop">) => void;
  postMessage(result: unknown): void;
};

let isStopped = false;
let slowestMs: Promise<number[]>;

/** Returns a function that pings the server. */
async function connectTo(server: string): Promise<() => Promise<void>> {
  const { dialer } = denoClientRuntime();
  const stream = await dialer.connect(parseServer(server), new AbortController().signal);
  const response = new Uint8Array(1 << 16);
  const request = async (frame: Uint8Array): Promise<void> => {
    await stream.write(frame);
    if (await stream.read(response) === null) throw new Error(`${server} closed the connection`);
  };
  await request(HELLO);
  await request(PING);
  return () => request(PING);
}

async function slowestOf(ping: () => Promise<void>): Promise<number> {
  let slowest = 0;
  while (!isStopped) {
    const sentMs = performance.now();
    await ping();
    slowest = Math.max(slowest, performance.now() - sentMs);
    await sleep(PAUSE_MS);
  }
  return slowest;
}

async function handle(request: readonly string[] | "stop"): Promise<number> {
  if (request === "stop") {
    isStopped = true;
    return Math.max(...await slowestMs);
  }
  const pings = await Promise.all(request.map(connectTo));
  slowestMs = Promise.all(pings.map(slowestOf));
  // The response to "stop" reports the error.
  slowestMs.catch(() => {});
  return 0;
}

scope.onmessage = ({ data }) => {
  void handle(data).catch((error) => error).then((result) => scope.postMessage(result));
};
