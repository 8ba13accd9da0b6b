import { assertEquals } from "@std/assert";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import type { Address, ClientRuntime } from "../../lib/runtime/runtime.ts";
import { FakeNetwork } from "../_testing.ts";
import { connect } from "../connect.ts";

/** Publishes through a name whose first address belongs to node 1, while node 2 is the leader. */
async function publishThroughName(breakFirst: (network: FakeNetwork) => void): Promise<Address[]> {
  const network = new FakeNetwork(3);
  network.addQueue("orders");
  network.elect(2);
  breakFirst(network);
  const { runtime: own, servers } = network;
  const dialed: Address[] = [];
  const runtime: ClientRuntime = {
    ...own,
    lookUp: () => Promise.resolve(["192.0.2.0", "192.0.2.1", "192.0.2.2"]),
    dialer: {
      // A node that has never reached its peers advertises no other address.
      staysWithServers: true,
      connect(address, signal) {
        dialed.push(address);
        const at = address.hostname === "mq.test" ? 0 : Number(address.hostname.at(-1));
        return own.dialer.connect(servers[at]!.address, signal);
      },
    },
  };
  const outcome = outcomeOf((async () => {
    await using client = await connect("mq.test:7400", { runtime });
    return (await client.queue("orders").publish("x")).offset;
  })());
  await network.clock.advance(9_000);
  assertEquals(outcome.value, 0);
  return dialed;
}

Deno.test("a frozen node behind a name does not stop a new client", async () => {
  const dialed = await publishThroughName(({ servers }) => servers[0]!.isPaused = true);
  assertEquals(dialed.at(-1), { hostname: "192.0.2.2", port: 7400, serverName: "mq.test" });
});

Deno.test("a node without peers behind a name does not stop a new client", async () => {
  await publishThroughName(({ servers }) => servers[0]!.isPartitioned = true);
});
