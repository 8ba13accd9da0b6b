import { assertEquals } from "@std/assert";
import { encodeCbor } from "../../../lib/wire/format/cbor.ts";
import { writeU32 } from "../../../lib/wire/format/bytes.ts";
import { decodeSettle, encodeSettle, SettleOperation } from "../../../lib/wire/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { queueSettings } from "../../queue/mod.ts";
import { RefusedAcks } from "./refused_acks.ts";

const LEASE = { sessionId: 0, consumerId: 0, partitionId: 1, offsets: [0], deliveryCounts: [1] };

Deno.test("a nack whose options have the maximum size becomes a valid release", () => {
  const machine = { level: 5, identity: () => ({ settings: queueSettings() }) };
  const acks = new RefusedAcks({ machine } as unknown as RunningShard);
  acks.add(LEASE);
  const options = encodeCbor({ reason: "r".repeat(1_024), stack: "s".repeat(32), delayMs: 70_000 });
  // A client may encode the delay as a float of 5 bytes. This node's encoder takes 9 for 2^33.
  options.set([0xfa, 0x50, 0, 0, 0], options.length - 5);
  const head = encodeSettle({ kind: "settle", ...LEASE, operation: SettleOperation.nack });
  const nack = Uint8Array.of(...head, ...options);
  writeU32(nack, 36, options.length);
  assertEquals(acks.use, [1, 20_000]);
  assertEquals(decodeSettle(acks.withoutFailure(nack)).operation, SettleOperation.return);
});
