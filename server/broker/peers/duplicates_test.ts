import { assertEquals } from "@std/assert";
import { DuplicateDetector } from "./duplicates.ts";

const original = { nodeId: 2, peerAddress: "a:1" };
const copy = { nodeId: 2, peerAddress: "b:1" };
const dialing = { addresses: ["a:1"], answer: undefined, isFailing: false };
const failing = { ...dialing, isFailing: true };
const answering = (process: number | undefined, pingedAtMs: number) => {
  return { ...dialing, answer: { address: "a:1", process, pingedAtMs } };
};

Deno.test("a node at a new address is admitted only after its old address has failed", () => {
  const detector = new DuplicateDetector({ monotonic: () => 10 });
  const moved = { ...copy, process: 8 };
  assertEquals(detector.evaluate(moved, dialing), "wait");
  assertEquals(detector.evaluate(moved, answering(7, 9)), "wait", "that reply predates the call");
  assertEquals(detector.evaluate(moved, failing), "admit");
});

Deno.test("a second process that claims the same address is rejected", () => {
  const detector = new DuplicateDetector({ monotonic: () => 10 });
  assertEquals(detector.evaluate({ ...original, process: 8 }, answering(7, 9)), "wait");
  assertEquals(detector.evaluate({ ...original, process: 7 }, answering(7, 11)), "admit");
  assertEquals(detector.evaluate({ ...original, process: 8 }, answering(7, 11)), "refuse");
});

Deno.test("a copy stays rejected while its original restarts", () => {
  let nowMs = 10;
  const detector = new DuplicateDetector({ monotonic: () => nowMs });
  const second = { ...copy, process: 8 };
  assertEquals(detector.evaluate(second, answering(7, 9)), "wait");
  assertEquals(detector.evaluate(second, answering(7, 11)), "refuse");
  assertEquals(detector.evaluate(second, failing), "refuse");
  assertEquals(detector.evaluate({ ...original, process: 9 }, failing), "admit");
  nowMs += 5_000;
  assertEquals(detector.evaluate(second, failing), "admit", "it calls after the original ended");
});
