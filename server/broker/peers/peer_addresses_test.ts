import { assertEquals } from "@std/assert";
import { formatAddress } from "../../../lib/runtime/address.ts";
import { membersOf } from "../cluster/_testing.ts";
import { PeerAddresses } from "./peer_addresses.ts";

Deno.test("an announced address takes priority over the member list, and the list over --cluster", () => {
  const members = membersOf(1, 2);
  const configured = [{ id: 2, peerAddress: { hostname: "old", port: 7402 } }];
  const places = new PeerAddresses(members, configured);
  const ofTwo = () => places.of(2).map(formatAddress);
  assertEquals(ofTwo(), ["node-2:7402", "old:7402"]);
  assertEquals(
    [places.recordAnnounced(2, "new:7402"), places.recordAnnounced(2, "new:7402")],
    [true, false],
  );
  assertEquals(
    [places.recordAnnounced(2, "nowhere"), places.recordAnnounced(2, "old:7402")],
    [false, true],
  );
  assertEquals(places.recordAnnounced(2, "new:7402"), true);
  assertEquals(ofTwo(), ["new:7402", "node-2:7402", "old:7402"]);

  const nodes = [{ id: 1, peerAddress: "node-1:7402" }, { id: 2, peerAddress: "newest:7402" }];
  members.follow({ uid: "u", revision: 1, nodes, lastId: 2, followed: [1] });
  assertEquals(ofTwo(), ["newest:7402", "new:7402", "old:7402"], "it may have moved again");
  assertEquals(places.of(3), []);
});

Deno.test("an announced address survives a late change of the list, even if it was the listed one", () => {
  const members = membersOf(1, 2);
  const places = new PeerAddresses(members, []);
  // Node 2 has moved away and back, and this node has yet to learn of either move.
  assertEquals(places.recordAnnounced(2, "node-2:7402"), false);
  const nodes = [{ id: 1, peerAddress: "node-1:7402" }, { id: 2, peerAddress: "away:7402" }];
  members.follow({ uid: "u", revision: 1, nodes, lastId: 2, followed: [1] });
  assertEquals(places.of(2).map(formatAddress), ["away:7402", "node-2:7402"]);
});
