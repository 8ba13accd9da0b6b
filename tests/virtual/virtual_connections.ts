/**
 * Routes the platform's outgoing connections to a simulated network: `Deno.connect()` for clients
 * and commands, `node:net` for amqplib, and `fetch()`. Other addresses get real sockets.
 *
 * @module
 */

import { Agent } from "node:http";
import net from "node:net";
import { Duplex } from "node:stream";
import { parseAddress } from "../../lib/runtime/address.ts";
import type { Address, ByteStream, Dialer } from "../../lib/runtime/runtime.ts";
import { fetchThrough } from "./agent_fetch.ts";

const READ_BYTES = 64 * 1024;

/** The part of a simulated network that connections need. */
export interface VirtualNetwork extends Dialer {
  /** Whether an address belongs to the simulated network. */
  has(address: Address): boolean;
  /** Resolves after less time than a packet takes. */
  readonly pause: () => Promise<void>;
}

/** Redirects connections until the result is disposed. */
export function redirectConnections(network: VirtualNetwork): Disposable {
  const system = { connect: Deno.connect, connectNode: net.connect, fetch };
  const connectNode = (options: net.TcpNetConnectOpts, onConnect?: () => void): Duplex => {
    const address = { hostname: options.host ?? "localhost", port: Number(options.port) };
    if (!network.has(address)) return system.connectNode(options, onConnect);
    return nodeSocket(network.connect(address), network.pause, onConnect);
  };
  const agent = Object.assign(new Agent({ keepAlive: true }), {
    createConnection: (options: net.TcpNetConnectOpts) => connectNode(options),
  });
  const stack = new DisposableStack();
  const replace = (owner: object, name: string, value: unknown): void => {
    const original = Reflect.get(owner, name);
    Reflect.set(owner, name, value);
    stack.defer(() => void Reflect.set(owner, name, original));
  };
  stack.defer(() => agent.destroy());
  replace(net, "connect", connectNode);
  replace(Deno, "connect", async (options: Deno.ConnectOptions) => {
    const address = { hostname: options.hostname ?? "127.0.0.1", port: options.port };
    if (!network.has(address)) return await system.connect(options);
    return denoConnection(await network.connect(address, options.signal));
  });
  replace(globalThis, "fetch", (input: RequestInfo | URL, init?: RequestInit) => {
    const url = new URL(input instanceof Request ? input.url : input);
    return network.has({ hostname: url.hostname, port: Number(url.port) })
      ? fetchThrough(agent, input, init)
      : system.fetch(input, init);
  });
  return stack;
}

/** The members of a `Deno.TcpConn` that the client and the tests use. */
function denoConnection(stream: ByteStream): Partial<Deno.TcpConn> {
  const ignore = (): void => {};
  return {
    remoteAddr: { transport: "tcp", ...parseAddress(stream.remoteAddress) },
    read: (buffer) => stream.read(buffer),
    write: (bytes) => stream.write(bytes),
    close: () => stream.close(),
    [Symbol.dispose]: () => stream.close(),
    setNoDelay: ignore,
    ref: ignore,
    unref: ignore,
  };
}

/** The members of a `net.Socket` that amqplib and `node:http` use. */
function nodeSocket(
  dial: Promise<ByteStream>,
  pause: () => Promise<void>,
  onConnect?: () => void,
): Duplex {
  let stream: ByteStream | undefined;
  const buffer = new Uint8Array(READ_BYTES);
  const socket = new Duplex({
    allowHalfOpen: false,
    construct(done): void {
      dial.then((connected) => {
        stream = connected;
        done();
        onConnect?.();
      }, done);
    },
    read(): void {
      stream!.read(buffer).then(
        (count) => this.push(count === null ? null : buffer.slice(0, count)),
        (error) => this.destroy(error),
      );
    },
    writev(chunks, done): void {
      // The writes of the pause share a packet, as they do in the buffer of a real socket.
      writeAll(stream!, Buffer.concat(chunks.map(({ chunk }) => chunk))).then(pause)
        .then(() => done(), done);
    },
    final(done): void {
      // A simulated socket cannot be half closed.
      done();
      this.destroy();
    },
    destroy(error, done): void {
      stream?.close();
      done(error);
    },
  });
  const ignore = (): Duplex => socket;
  const options = ["setNoDelay", "setKeepAlive", "setTimeout", "ref", "unref"];
  return Object.assign(socket, Object.fromEntries(options.map((name) => [name, ignore])));
}

async function writeAll(stream: ByteStream, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length;) at += await stream.write(bytes.subarray(at));
}
