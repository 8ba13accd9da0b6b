import { assertEquals, assertThrows } from "@std/assert";
import { formatAddress, parseAddress } from "../../lib/runtime/address.ts";
import type { DataDirectoryMeta } from "../../storage/mod.ts";
import { UsageError } from "../terminal/failures.ts";
import { resolveAddressing } from "./node_addressing.ts";

type Flags = Partial<Record<"node" | "cluster" | "join" | "peer" | "listen" | "advertise", string>>;

/** Formats the result as `ID @ peer address, listen address; other nodes`. */
function place(flags: Flags, known?: Partial<DataDirectoryMeta>): string {
  const { node = "1", peer = "127.0.0.1:7402", listen = "127.0.0.1:7400", advertise } = flags;
  const values = {
    node: Number(node),
    cluster: flags.cluster?.split(",").map((entry) => {
      const [id, address] = entry.split("=");
      return { id: Number(id), peerAddress: parseAddress(address!) };
    }),
    join: flags.join?.split(","),
    peer: parseAddress(peer),
    listen: parseAddress(listen),
    advertise: advertise === undefined ? undefined : parseAddress(advertise),
  };
  const found = resolveAddressing(values, new Set(Object.keys(flags)), known as DataDirectoryMeta);
  const self = found.cluster.find(({ id }) => id === found.nodeId)!;
  const others = found.cluster.filter((one) => one !== self);
  return `${found.nodeId} @ ${formatAddress(self.peerAddress)}, ${
    formatAddress(found.peerListen)
  }; ${others.map(({ id, peerAddress }) => `${id}=${formatAddress(peerAddress)}`).join()}`;
}

/** The metadata of node 4, which is not an initial member of its cluster. */
function known(...nodes: string[]): Partial<DataDirectoryMeta> {
  const list = ["4=d:7402", ...nodes].map((node) => {
    const [id, peerAddress] = node.split("=");
    return { id: Number(id), peerAddress: peerAddress! };
  });
  const members = { uid: "u", revision: 9, nodes: list, lastId: 9, followed: [9] };
  return { nodeId: 4, clusterId: "c", members };
}

Deno.test("the flags that bootstrap a cluster determine its addresses", () => {
  assertEquals(place({}), "1 @ 127.0.0.1:7402, 127.0.0.1:7402; ");
  assertEquals(place({ node: "2", cluster: "1=a:1,2=b:1" }), "2 @ b:1, b:1; 1=a:1");
  assertEquals(
    place({ node: "2", cluster: "1=a:1,2=b:1", peer: "0.0.0.0:1" }),
    "2 @ b:1, 0.0.0.0:1; 1=a:1",
  );
  const old = { nodeId: 2, clusterId: "c" };
  assertThrows(() => place({ cluster: "1=a:1,2=b:1" }, old), UsageError, "requires --node");
});

Deno.test("a joining node's peer address uses its listen host or its advertised host", () => {
  const join = "10.0.0.1:7400";
  assertEquals(place({ join, listen: "10.0.0.4:7400" }), "0 @ 10.0.0.4:7402, 10.0.0.4:7402; ");
  assertEquals(place({ join, peer: "d:9" }), "0 @ d:9, d:9; ");
  const everywhere = { join, listen: "0.0.0.0:7400", advertise: "d:7400" };
  assertEquals(place(everywhere), "0 @ d:7402, 0.0.0.0:7402; ");
  assertEquals(place({ ...everywhere, peer: "[::]:9" }), "0 @ d:9, [::]:9; ");
  assertEquals(place(everywhere, known("5=e:7402")), "4 @ d:7402, 0.0.0.0:7402; 5=e:7402");
  for (const flags of [{}, { listen: "0.0.0.0:7400" }, { peer: "0.0.0.0:7402" }]) {
    assertThrows(
      () => place({ join, ...flags }),
      UsageError,
      "the other nodes cannot reach this node at",
    );
  }
  assertEquals(place({ join: "127.0.0.1:7400" }), "0 @ 127.0.0.1:7402, 127.0.0.1:7402; ");
});

Deno.test("a directory with a member list needs no flags, and --cluster only provides addresses", () => {
  assertEquals(place({}, known("5=e:7402")), "4 @ d:7402, d:7402; 5=e:7402");
  assertEquals(place({ peer: "f:1" }, known("5=e:7402")), "4 @ f:1, f:1; 5=e:7402");
  assertEquals(place({}, known()), "4 @ 127.0.0.1:7402, 127.0.0.1:7402; ", "as ever for one node");
  assertEquals(place({ cluster: "5=new:1" }, known("5=e:1")), "4 @ d:7402, d:7402; 5=new:1");
  assertEquals(place({ cluster: "4=new:1,9=x:1" }, known("5=e:1")), "4 @ new:1, new:1; 9=x:1");
  assertThrows(
    () => place({ cluster: "1=a:1,2=b:1" }, known("5=e:1")),
    UsageError,
    "--cluster lists no member of this data directory's cluster, whose members are " +
      "4=d:7402,5=e:1",
  );
});

Deno.test("a node starts at an address that the list still has for another node", () => {
  assertEquals(place({ peer: "e:1" }, known("5=e:1", "6=f:1")), "4 @ e:1, e:1; 6=f:1");
  assertEquals(
    place({}, known("5=e:1", "6=e:1")),
    "4 @ d:7402, d:7402; 5=e:1",
    "halfway through a swap",
  );
});

Deno.test("the peer address follows a new --listen only if both had the same host", () => {
  const shared = { ...known("5=e:1"), isPeerOnListenHost: true };
  assertEquals(place({ listen: "f:7400" }, shared), "4 @ f:7402, f:7402; 5=e:1");
  for (const listen of ["0.0.0.0:7400", "127.0.0.1:7400"]) {
    assertEquals(place({ listen }, shared), "4 @ d:7402, d:7402; 5=e:1");
  }
  assertEquals(place({ listen: "f:7400" }, known("5=e:1")), "4 @ d:7402, d:7402; 5=e:1");
});
