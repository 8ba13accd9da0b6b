import { assertEquals } from "@std/assert";
import { bootstrapConfiguration } from "../../../raft/mod.ts";
import { newReplica } from "../common/replica_id.ts";
import { isSettled, isSole, laterReplica } from "./replacement.ts";

const replacement = newReplica(3, 0);

Deno.test("laterReplica() finds only a replica's replacement", () => {
  const configuration = bootstrapConfiguration([1, 2, 3], [replacement]);
  const later = [1, 3, replacement].map((replica) => laterReplica(configuration, replica));
  assertEquals(later, [0, replacement, 0]);
});

Deno.test("isSettled() holds for a node's only replica, voter or not", () => {
  const settled = (configuration: ReturnType<typeof bootstrapConfiguration>) =>
    [1, replacement].map((replica) => isSettled(configuration, replica));
  assertEquals(settled(bootstrapConfiguration([1, 2, 3])), [true, false]);
  assertEquals(settled(bootstrapConfiguration([1, 2, 3], [replacement])), [true, false]);
  assertEquals(settled(bootstrapConfiguration([1, 2], [replacement])), [true, true]);
  const joint = { ...bootstrapConfiguration([1, 2, replacement]), votersOutgoing: [1, 2] };
  assertEquals(settled(joint), [false, false]);
});

Deno.test("isSole() does not hold until a node's lost replica has left the configuration", () => {
  const voters = bootstrapConfiguration([1, 2, replacement]);
  const sole = (votersOutgoing: number[]) => {
    return [1, replacement].map((replica) => isSole({ ...voters, votersOutgoing }, replica));
  };
  assertEquals(sole([1, 2, 3]), [true, false]);
  assertEquals(sole([]), [true, true]);
});
