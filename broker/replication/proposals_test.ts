import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { assertEquals } from "@std/assert";
import type { Raft } from "../../raft/mod.ts";
import { Proposals } from "./proposals.ts";

/** Lists the values that `work` puts into any `Map`. A map's old backing tables retain them all. */
function valuesSetBy(work: () => void): unknown[] {
  const values: unknown[] = [];
  const { set } = Map.prototype;
  Map.prototype.set = function (key, value) {
    values.push(value);
    return set.call(this, key, value);
  };
  try {
    work();
  } finally {
    Map.prototype.set = set;
  }
  return values;
}

Deno.test("an applied proposal releases its frame, even if an old table of the map still references it", async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc") as () => void;
  const proposals = new Proposals();
  const raft = { propose: () => ({ kind: "accepted", firstIndex: 1, term: 1 }) } as unknown as Raft;
  const answered: number[] = [];
  const frames = [100, 200].map((length) => {
    const frame = new Uint8Array(length);
    proposals.add(frame, () => answered.push(frame.length));
    return new WeakRef(frame);
  });
  const formerTable = valuesSetBy(() => proposals.proposeTo(raft, 0));
  proposals.applied(1, 1, { kind: "ok" });
  // A WeakRef's target survives until the end of the turn.
  await new Promise((resolve) => setTimeout(resolve));
  collectGarbage();
  assertEquals(frames.map((frame) => frame.deref()?.length), [undefined, 200]);
  assertEquals([answered, formerTable.length], [[100], 2]);
  proposals.applied(2, 1, { kind: "ok" });
  assertEquals(answered, [100, 200]);
});
