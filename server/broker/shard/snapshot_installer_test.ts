import { assertEquals, assertThrows } from "@std/assert";
import { TermHistory } from "../../queue/tables/term_history.ts";
import type { ShardMachine } from "../../queue/mod.ts";
import type { InstallSnapshot, Raft, Snapshot } from "../../../raft/mod.ts";
import type { StagedShard } from "../../../storage/mod.ts";
import { runningShard } from "../cluster/_testing.ts";
import { SnapshotInstaller } from "./snapshot_installer.ts";

/** A shard with a log up to index 9 of term 2, committed up to index 5. Records snapshot events. */
class Rig {
  readonly events: string[] = [];
  readonly shard = {
    isClosed: false,
    machine: { terms: new TermHistory() },
    store: {
      term: (index: number) => index <= 9 ? 2 : undefined,
      installSnapshot: (_: unknown, staged: { readonly name: string }) => {
        this.events.push(`installed ${staged.name}`);
        return Promise.resolve();
      },
    },
    step: () => void this.events.push("asked"),
  };
  readonly installer = new SnapshotInstaller(
    runningShard(this.shard),
    { commitIndex: 5 } as Raft,
    (error) => void this.events.push(`failed: ${(error as Error).message}`),
  );

  /** Offers a snapshot, and returns it with its state machine. */
  offer(name: string, discard = () => Promise.resolve()) {
    const snapshot = { metadata: { index: 20, term: 2 } } as Snapshot;
    const machine = { name } as unknown as ShardMachine;
    const staged = {
      name,
      abandon: () => void this.events.push(`abandoned ${name}`),
      discard: () => {
        this.events.push(`discarded ${name}`);
        return discard();
      },
    };
    const message = { kind: "installSnapshot", snapshot } as InstallSnapshot;
    this.installer.offer(message, staged as unknown as StagedShard, machine);
    return { snapshot, machine };
  }
}

Deno.test("a snapshot is not needed if it is committed here, or the log has its last entry", () => {
  const { installer } = new Rig();
  const covered = ([index, term]: number[]) => installer.covers(index!, term!);
  assertEquals([[5, 1], [9, 2], [9, 3], [10, 2]].map(covered), [true, true, false, false]);
});

Deno.test("an accepted snapshot replaces the log and the state machine", () => {
  const rig = new Rig();
  const { snapshot, machine } = rig.offer("one");
  assertEquals(rig.installer.install(snapshot, undefined), machine);
  rig.installer.discard();
  assertEquals(rig.events, ["asked", "installed one"]);
  assertThrows(() => rig.installer.install(snapshot, undefined), Error, "was not received");
});

Deno.test("a declined snapshot is removed, and so is one that a newer one supersedes", async () => {
  const rig = new Rig();
  rig.offer("one");
  rig.offer("two", () => Promise.reject(new Error("the disk is broken")));
  rig.installer.discard();
  rig.installer.discard();
  await Promise.resolve();
  assertEquals(rig.events, [
    "asked",
    "discarded one",
    "asked",
    "discarded two",
    "failed: the disk is broken",
  ]);
});

Deno.test("a closing shard leaves a received snapshot for the next start to remove", () => {
  const rig = new Rig();
  rig.offer("one");
  rig.shard.isClosed = true;
  rig.installer.close();
  rig.offer("two");
  assertEquals(rig.events, ["asked", "abandoned one", "abandoned two"]);
});
