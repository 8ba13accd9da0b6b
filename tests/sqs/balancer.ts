/**
 * A load balancer: each connection goes to a reachable node, as with a Kubernetes Service.
 *
 * @module
 */

export class Balancer implements Disposable {
  readonly url: string;
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly #nodes: readonly Deno.ConnectOptions[];
  #turn = 0;

  constructor(nodes: readonly Deno.ConnectOptions[]) {
    this.#nodes = nodes;
    this.url = `http://127.0.0.1:${this.#listener.addr.port}`;
    void this.#serve();
  }

  [Symbol.dispose](): void {
    this.#listener.close();
  }

  async #serve(): Promise<void> {
    // The loop ends when the listener is closed.
    for await (const client of this.#listener) void this.#forward(client).catch(() => {});
  }

  async #forward(client: Deno.TcpConn): Promise<void> {
    const node = await this.#connect();
    if (node === undefined) return client.close();
    // When a node fails, its clients' connections are closed.
    await Promise.allSettled([
      client.readable.pipeTo(node.writable),
      node.readable.pipeTo(client.writable),
    ]);
  }

  async #connect(): Promise<Deno.TcpConn | undefined> {
    for (const _ of this.#nodes) {
      try {
        return await Deno.connect(this.#nodes[this.#turn++ % this.#nodes.length]!);
      } catch {
        // The node is down.
      }
    }
    return undefined;
  }
}
