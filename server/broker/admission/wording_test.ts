import { assertEquals, assertStringIncludes } from "@std/assert";
import { describeFloor, describeLastSpace, excessVerdict } from "./wording.ts";
import { blockedSnapshotCause } from "../../../lib/text/snapshots.ts";

/** The advice for a tenant whose only queue keeps `own` of 1,000 bytes. */
function fixFor(own: number, reserved: number): string {
  const owner = { used: own, quota: 0, max: Infinity };
  return excessVerdict({
    resource: "disk",
    owner: { kind: "tenant", name: "lab" },
    usage: { capacity: 1_000, used: own, reserved, owner, own },
    shares: 8,
    use: { name: "lab.logs", bytes: own },
    partitions: 1,
    node: 1,
  }).fix;
}

Deno.test("a disk without space for compaction gets no advice to purge", () => {
  const advice = (freeBytes: number) => [
    describeFloor(1, freeBytes).fix,
    describeLastSpace(1, freeBytes).fix,
    blockedSnapshotCause(1, 1 << 20, freeBytes),
  ];
  for (const text of advice(0)) {
    assertEquals([/free space on/i.test(text), /purg/i.test(text)], [true, false]);
  }
  for (const text of advice(256 << 10)) assertEquals(/purg/i.test(text), true);
});

Deno.test("a tenant that has filled the disks is advised a smaller reserve, and no quota", () => {
  assertStringIncludes(fixFor(940, 0), "lower --disk-reserve-bytes");
  assertEquals(fixFor(940, 0).includes("--disk-quota"), false);
});

Deno.test("a tenant that waits for the quotas of others is advised a quota", () => {
  assertStringIncludes(fixFor(470, 500), 'raise --disk-quota of policy "lab"');
});
