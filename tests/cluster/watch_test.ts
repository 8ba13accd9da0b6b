/**
 * The events that a client receives when it watches a cluster over HTTP.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { HttpNode } from "./http_port.ts";

interface Event {
  readonly isComplete?: boolean;
  readonly queues?: readonly { readonly name: string; readonly ready: number }[];
  readonly gone?: readonly string[];
  readonly nodes?: readonly { readonly id: number; readonly version?: string }[];
  readonly shards?: { readonly count: number; readonly leaderless: readonly number[] };
}

/** Reads events until it is closed. */
class Watcher implements AsyncDisposable {
  readonly #reader: ReadableStreamDefaultReader<string>;
  #text = "";

  constructor(response: Response) {
    this.#reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  }

  async next(): Promise<Event> {
    while (!this.#text.includes("\n")) {
      const { value, done } = await this.#reader.read();
      if (done) throw new Error("There are no more events");
      this.#text += value;
    }
    const end = this.#text.indexOf("\n");
    const line = this.#text.slice(0, end);
    this.#text = this.#text.slice(end + 1);
    return JSON.parse(line);
  }

  /** The queue changes in the next event that has any. */
  async changes(): Promise<readonly [name: string, ready: number][]> {
    for (;;) {
      const { queues = [] } = await this.next();
      if (queues.length > 0) return queues.map(({ name, ready }) => [name, ready]);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#reader.cancel();
  }
}

Deno.test("a watcher gets the full state first, then changes", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.queue("mails").publish("hello");
  await client.createQueue("orders");
  await using watcher = new Watcher(await node.ask("GET /v1/watch"));
  const first = await watcher.next();
  assertEquals(first.isComplete, true);
  assertEquals(first.queues!.map(({ name, ready }) => [name, ready]), [
    ["mails", 1],
    ["orders", 0],
  ]);
  assertEquals(
    [first.nodes!.map(({ id }) => id), first.shards],
    [[1], {
      count: 1,
      leaderless: [],
    }],
  );
  // A later watcher shares the statistics, and also gets the full state first.
  await using other = new Watcher(await node.ask("GET /v1/watch"));
  assertEquals((await other.next()).queues!.length, 2);
  await client.queue("orders").publish("one coffee");
  for (const one of [watcher, other]) assertEquals(await one.changes(), [["orders", 1]]);
  await client.deleteQueue("mails");
  let gone: readonly string[] = [];
  while (gone.length === 0) ({ gone = [] } = await watcher.next());
  assertEquals(gone, ["mails"]);
});

Deno.test("a watcher sees only the queues and nodes that its permissions cover", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.queue("mails").publish("hello");
  await client.queue("orders").publish("one coffee");
  await client.users.add("admin", ["admin"]);
  const headersOf = async (allow: string[]) => {
    const { token } = await client.users.add(`user ${allow}`.replace(/\W/g, "-"), allow);
    return { authorization: `Bearer ${token}` };
  };
  const headers = await headersOf(["consume=mails"]);
  assertEquals(await node.json("GET /v1/whoami", { headers }), {
    user: "user-consume-mails",
    allow: ["consume=mails"],
    isOpen: false,
  });
  await using some = new Watcher(await node.ask("GET /v1/watch", { headers }));
  const { queues, nodes } = await some.next();
  assertEquals(queues!.map(({ name }) => name), ["mails"]);
  assertEquals(Object.keys(nodes![0]!).toSorted(), ["address", "connected", "id", "leads"]);
  assertEquals((await node.ask("GET /v1/queues/mails/trend", { headers })).status, 200);
  assertEquals((await node.ask("GET /v1/queues/orders/trend", { headers })).status, 403);
  assertEquals((await node.ask("GET /v1/whoami")).status, 401);
});
