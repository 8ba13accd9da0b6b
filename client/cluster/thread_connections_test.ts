import { assertEquals } from "@std/assert";
import { ManualClock } from "../../lib/runtime/_testing.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import type { Connection } from "./connection.ts";
import { ThreadConnections } from "./thread_connections.ts";

const NODE: Address = { hostname: "10.0.0.2", port: 7400 };

/** Connections to the threads of node 2, at ports 0, 41 and 42. */
function connections(open: (port: number) => Promise<Connection>) {
  const clock = new ManualClock();
  const dialled: number[] = [];
  const threads = new ThreadConnections(clock, ({ port }) => {
    dialled.push(port);
    return open(port);
  });
  threads.setPorts(2, [0, 41, 42]);
  return { clock, dialled, threads };
}

function connectionTo(port: number): Connection {
  return { address: { ...NODE, port }, isEnded: false } as Connection;
}

Deno.test("a client connects once to the thread of each shard, and to the node for the first", async () => {
  const { dialled, threads } = connections((port) => Promise.resolve(connectionTo(port)));
  const ports: (number | undefined)[] = [];
  for (const shard of [0, 1, 2, 3, 4, 5]) {
    ports.push((await threads.find(2, NODE, shard))?.address.port);
  }
  assertEquals(ports, [undefined, 41, 42, undefined, 41, 42]);
  assertEquals(dialled, [41, 42]);
  assertEquals(await threads.find(3, NODE, 1), undefined, "Node 3 has one thread");

  const [first] = threads.list();
  assertEquals([threads.ended(first!), threads.ended(first!)], [true, false]);
  await threads.find(2, NODE, 1);
  assertEquals(dialled, [41, 42, 41]);
});

Deno.test("a firewalled thread delays the client once, and is retried later", async () => {
  const dial = Promise.withResolvers<Connection>();
  const { clock, dialled, threads } = connections(() => dial.promise);
  const first = threads.find(2, NODE, 1);
  await clock.advance(200);
  assertEquals(await first, undefined, "The node can relay");
  assertEquals(await threads.find(2, NODE, 1), undefined, "This one does not wait");
  dial.reject(new Error("no answer"));
  await clock.advance(0);
  assertEquals(await threads.find(2, NODE, 1), undefined);
  assertEquals(dialled, [41]);
  await clock.advance(5_000);
  assertEquals(await threads.find(2, NODE, 1), undefined);
  assertEquals(dialled, [41, 41]);
});
