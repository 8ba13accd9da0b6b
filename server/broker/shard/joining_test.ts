import { assertEquals } from "@std/assert";
import { bootstrapConfiguration, type Configuration } from "../../../raft/mod.ts";
import { membersOf } from "../cluster/_testing.ts";
import { JOIN_MS, Joining } from "./joining.ts";
import { silentLogger } from "../common/logger.ts";
import type { Shard } from "./shard.ts";

/** A node with one replica that has no vote. */
function newJoining() {
  let nowMs = 0;
  const joinRequests: number[] = [];
  const joined: number[] = [];
  const failures: string[] = [];
  const shard = { id: 0, replica: 8_193, configuration: bootstrapConfiguration([1, 2, 3]) };
  const joining = new Joining({
    clock: {
      now: () => nowMs,
      monotonic: () => nowMs,
      setTimeout: () => 0,
      clearTimeout: () => {},
    },
    log: silentLogger,
    members: membersOf(1, 2, 3),
    send: (to) => joinRequests.push(to) > 0,
    joined: ({ id }) => joined.push(id),
    fail: (error) => failures.push(error.message),
  });
  joining.add(shard as unknown as Shard);
  return {
    joining,
    asked: joinRequests,
    joined,
    failures,
    setConfiguration: (configuration: Configuration) => shard.configuration = configuration,
    pass(ms: number, meanwhile: () => void = () => {}) {
      for (const endMs = nowMs + ms; nowMs < endMs; nowMs += JOIN_MS) {
        meanwhile();
        joining.check();
      }
    },
  };
}

Deno.test("Joining sends requests to all peers until the replica is admitted", () => {
  const { pass, asked: joinRequests, joined, setConfiguration } = newJoining();
  pass(JOIN_MS);
  assertEquals(joinRequests, [2, 3]);
  const joint = { ...bootstrapConfiguration([8_193, 2, 3]), votersOutgoing: [1, 2, 3] };
  setConfiguration(joint);
  pass(JOIN_MS);
  assertEquals([joinRequests.length, joined], [4, []]);
  setConfiguration({ ...joint, votersOutgoing: [] });
  pass(JOIN_MS);
  assertEquals([joinRequests.length, joined], [4, [0]]);
});

Deno.test("Joining fails only when every node is requesting to join", () => {
  const { joining, pass, failures } = newJoining();
  pass(60_000, () => joining.recordJoinRequest(0, 2));
  assertEquals(failures, []);
  // The third node has stopped requesting, so it may have been admitted.
  joining.recordJoinRequest(0, 3);
  pass(60_000, () => joining.recordJoinRequest(0, 2));
  assertEquals(failures, []);
  pass(10_000, () => {
    joining.recordJoinRequest(0, 2);
    joining.recordJoinRequest(0, 3);
  });
  assertEquals(failures, []);
  pass(JOIN_MS, () => joining.recordJoinRequest(0, 3));
  assertEquals(failures, [
    "Every node has lost its replica of shard 0, so the cluster cannot continue. " +
    "Corrupt data, if any, is kept as lost-shard-0 in the data directories. " +
    "To keep what is readable, run flowmq cluster recover on each. Otherwise " +
    "stop all nodes, move their data directories aside, start them, and restore a backup",
  ]);
});
