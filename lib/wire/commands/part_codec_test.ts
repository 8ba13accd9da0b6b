import { assertEquals } from "@std/assert";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import { decodePart, encodePart } from "./part_codec.ts";

Deno.test("the settings of an arriving partition are the same after a snapshot", () => {
  const part = { kind: "carried", part: { kind: "partition", settings: { leaseMs: 500 } } };
  const decoded = decodePart(encodePart(part as SnapshotPart, true)) as unknown as typeof part;
  assertEquals(Object.entries(decoded.part.settings), [["leaseMs", 500]]);
});
