import { assertEquals } from "@std/assert";
import { type Entry, EntryKind } from "../../../raft/mod.ts";
import { type EncodableCommand, encodeCommand } from "../../../lib/wire/mod.ts";
import { runningShard } from "../cluster/_testing.ts";
import { AccessGate } from "./access_gate.ts";

const TICK = encodeCommand({ kind: "tick" });
const CHANGE = encodeCommand({ kind: "removeUser", name: "ann" });

function entry(index: number, data: Uint8Array): Entry {
  return { index, term: 1, kind: EntryKind.command, data };
}

/** A gate with a fake shard. */
class Rig {
  readonly shard = {
    leading: false,
    hasBegunTerm: false,
    isClosed: false,
    machine: { appliedIndex: 0, access: { isOpen: true } },
  };
  readonly gate: AccessGate;
  readonly passed: string[] = [];

  constructor(lastIndex = 0) {
    this.gate = new AccessGate(runningShard(this.shard), lastIndex);
  }

  lead(leading: boolean, hasBegunTerm = false): void {
    Object.assign(this.shard, { leading, hasBegunTerm });
    this.gate.leadershipChanged();
  }

  ask(name: string, then?: () => void): void {
    this.gate.whenOpen(() => {
      this.passed.push(name);
      then?.();
    });
  }

  apply(index: number): void {
    this.shard.machine.appliedIndex = index;
    this.gate.check();
  }
}

Deno.test("requests wait from the proposal of a change until it is applied, and keep their order", () => {
  const rig = new Rig();
  rig.lead(true, true);
  assertEquals(rig.gate.proposing(TICK), undefined);
  rig.ask("before");
  const ended = rig.gate.proposing(CHANGE)!;
  rig.ask("a");
  rig.gate.appended([entry(1, CHANGE), entry(2, TICK)]);
  rig.apply(0);
  let endedAgain: (() => void) | undefined;
  rig.ask("b", () => endedAgain = rig.gate.proposing(CHANGE));
  rig.ask("c");
  assertEquals([rig.passed, rig.gate.isOpen], [["before"], false]);
  ended();
  rig.apply(1);
  assertEquals(rig.passed, ["before", "a", "b"], "The second request changes users, too");
  rig.gate.appended([entry(3, CHANGE)]);
  endedAgain!();
  rig.apply(2);
  assertEquals(rig.passed.length, 3);
  rig.apply(3);
  assertEquals([rig.passed.at(-1), rig.gate.isOpen], ["c", true]);
});

Deno.test("a new leader holds requests back for changes in its log, unless they were truncated", () => {
  for (const isCut of [false, true]) {
    const rig = new Rig();
    rig.gate.appended([entry(1, TICK), entry(2, TICK), entry(3, CHANGE)]);
    assertEquals(rig.gate.isOpen, true);
    if (isCut) rig.gate.appended([entry(2, TICK)]);
    rig.lead(true);
    rig.ask("a");
    rig.apply(1);
    assertEquals(rig.passed, isCut ? ["a"] : []);
    rig.apply(3);
    assertEquals(rig.passed, ["a"]);
  }
});

Deno.test("any entry of the recovered log counts as a possible user change", () => {
  const rig = new Rig(7);
  rig.lead(true);
  rig.ask("a");
  rig.gate.appended([entry(8, TICK)]);
  rig.apply(6);
  assertEquals(rig.passed, []);
  rig.apply(8);
  assertEquals(rig.passed, ["a"]);
});

Deno.test("with users, a new leader first applies the entries of earlier terms", () => {
  const rig = new Rig();
  rig.shard.machine.access.isOpen = false;
  rig.lead(true);
  rig.ask("a");
  rig.apply(5);
  assertEquals(rig.passed, []);
  rig.shard.hasBegunTerm = true;
  rig.apply(6);
  assertEquals(rig.passed, ["a"]);
});

Deno.test("waiting requests are released when the node loses leadership or closes", () => {
  for (const change of [{ leading: false }, { isClosed: true }]) {
    const rig = new Rig();
    rig.lead(true, true);
    rig.gate.proposing(CHANGE);
    rig.ask("a");
    rig.ask("b");
    Object.assign(rig.shard, change);
    rig.gate.check();
    assertEquals(rig.passed, ["a", "b"]);
  }
});

Deno.test("AccessGate recognizes every command that changes users", () => {
  const { gate } = new Rig();
  const knows = (command: EncodableCommand) => gate.proposing(encodeCommand(command)) !== undefined;
  assertEquals(knows({ kind: "setUser", name: "ann", create: false }), true);
  assertEquals(knows({ kind: "copyUsers", since: 0, revision: 1, users: [] }), true);
  assertEquals(knows({ kind: "setCalendar", aheadMs: 0 }), false);
});

Deno.test("requests wait for a restore of users, which can create the first admin", () => {
  const rig = new Rig();
  rig.lead(true, true);
  rig.gate.proposing(encodeCommand({ kind: "restoreUsers", users: [] }));
  rig.ask("remove that admin");
  assertEquals(rig.passed, []);
});
