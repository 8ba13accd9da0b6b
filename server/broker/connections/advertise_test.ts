import { assertEquals } from "@std/assert";
import { advertisedAddress, advertisesDialedAddress } from "./advertise.ts";
import type { NodeConfig } from "../common/config.ts";
import { formatAddress, parseAddress } from "../../../lib/runtime/address.ts";

Deno.test("a node that listens on a wildcard address advertises its peer host", () => {
  const cases: [bound: string, advertise: string | undefined, peer: string, advertised: string][] =
    [
      ["10.0.0.1:7400", undefined, "10.0.0.1:7402", "10.0.0.1:7400"],
      ["0.0.0.0:7400", undefined, "10.0.0.1:7402", "10.0.0.1:7400"],
      ["[::]:7400", undefined, "node-1:7402", "node-1:7400"],
      ["0.0.0.0:7400", "mq.example.org:7500", "10.0.0.1:7402", "mq.example.org:7500"],
      ["0.0.0.0:7400", "0.0.0.0:7500", "10.0.0.1:7402", "10.0.0.1:7500"],
      ["0.0.0.0:7400", undefined, "0.0.0.0:7402", "127.0.0.1:7400"],
    ];
  for (const [bound, advertise, peer, advertised] of cases) {
    const config = {
      nodeId: 1,
      cluster: [{ id: 1, peerAddress: parseAddress(peer) }],
      ...(advertise === undefined ? {} : { advertise: parseAddress(advertise) }),
    } as unknown as NodeConfig;
    const address = parseAddress(bound);
    assertEquals(formatAddress(advertisedAddress(config, address)), advertised);
    assertEquals(
      advertisesDialedAddress(config, address),
      formatAddress(config.advertise ?? address) !== advertised,
    );
  }
});

Deno.test("a node with a certificate advertises its hostname, if it has one", () => {
  const cases: [listen: string, bound: string, peer: string, advertised: string][] = [
    ["a.example:0", "10.0.0.1:7400", "10.0.0.1:7402", "a.example:7400"],
    ["0.0.0.0:0", "0.0.0.0:7400", "a.example:7402", "a.example:7400"],
    ["10.0.0.1:0", "10.0.0.1:7400", "10.0.0.1:7402", "10.0.0.1:7400"],
    ["0.0.0.0:0", "0.0.0.0:7400", "10.0.0.1:7402", "10.0.0.1:7400"],
  ];
  for (const [listen, bound, peer, advertised] of cases) {
    const config = {
      nodeId: 1,
      cluster: [{ id: 1, peerAddress: parseAddress(peer) }],
      listen: parseAddress(listen),
      tls: {},
    } as unknown as NodeConfig;
    assertEquals(formatAddress(advertisedAddress(config, parseAddress(bound))), advertised);
  }
});
