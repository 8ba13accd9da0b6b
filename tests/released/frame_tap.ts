/**
 * A TCP proxy that records the frames between clients and a node.
 *
 * @module
 */

import { decodeReply, type Frame, readFrames, ReplyType } from "../../lib/wire/mod.ts";

export class FrameTap implements AsyncDisposable {
  /** The type of each request that a client has sent. */
  readonly requestTypes = new Set<number>();
  /** The errors that the node has returned. */
  readonly errors: { readonly code: number; readonly message: string }[] = [];
  readonly #listener: Deno.Listener;
  readonly #connections = new Set<Deno.Conn>();
  readonly #accepting: Promise<void>;

  /** Forwards the connections that arrive at `port` of a host to its `nodePort`. */
  constructor(hostname: string, port: number, nodePort: number) {
    this.#listener = Deno.listen({ hostname, port });
    this.#accepting = this.#accept({ hostname, port: nodePort });
  }

  /** Closes the open connections, as a network failure would. */
  disconnect(): void {
    for (const connection of this.#connections) this.#close(connection);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listener.close();
    this.disconnect();
    await this.#accepting;
  }

  async #accept(target: Deno.ConnectOptions): Promise<void> {
    const pipes: Promise<void>[] = [];
    for await (const client of this.#listener) {
      const node = await Deno.connect(target);
      for (const end of [client as Deno.TcpConn, node]) {
        end.setNoDelay(true);
        this.#connections.add(end);
      }
      pipes.push(
        this.#pipe(client, node, ({ type }) => this.requestTypes.add(type)),
        this.#pipe(node, client, ({ type, payload }) => {
          const reply = type === ReplyType.error ? decodeReply(type, payload) : undefined;
          if (reply?.kind === "error") this.errors.push(reply);
        }),
      );
    }
    await Promise.all(pipes);
  }

  async #pipe(from: Deno.Conn, to: Deno.Conn, onFrame: (frame: Frame) => void): Promise<void> {
    async function read(buffer: Uint8Array): Promise<number | null> {
      const count = await from.read(buffer);
      for (let at = 0; at < (count ?? 0);) at += await to.write(buffer.subarray(at, count!));
      return count;
    }
    // A read or a write fails when the other direction has closed the connections.
    await readFrames({ read }, onFrame).catch(() => {});
    this.#close(from);
    this.#close(to);
  }

  #close(connection: Deno.Conn): void {
    if (this.#connections.delete(connection)) connection.close();
  }
}
