import { assert, assertEquals } from "@std/assert";
import { encodeFrame, FrameParser, PeerFrameType } from "../../../lib/wire/mod.ts";
import { Counters } from "./counters.ts";
import { type FrameFaults, FrameShuffler, NO_FRAME_FAULTS } from "./frame_shuffler.ts";
import { Random } from "./random.ts";

const COUNT = 500;

/**
 * Sends frames through a shuffler in pieces, every other one a Raft frame. Returns the numbers and
 * types of the frames that it emits.
 */
function shuffled(faults: FrameFaults, counters = new Counters()) {
  const random = new Random(7);
  const shuffler = new FrameShuffler(() => faults, random, counters);
  const came: { number: number; type: number }[] = [];
  const parser = new FrameParser(({ correlationId: number, type }) => came.push({ number, type }));
  const stream: number[] = [];
  for (let i = 0; i < COUNT; i++) {
    const type = i % 2 === 0 ? PeerFrameType.raft : PeerFrameType.relayFrame;
    stream.push(...encodeFrame(type, 0, i, new Uint8Array(random.below(100))));
  }
  const bytes = new Uint8Array(stream);
  for (let at = 0; at < bytes.length;) {
    const end = Math.min(bytes.length, at + random.integer(1, 150));
    for (const piece of shuffler.take(bytes.subarray(at, end))) parser.push(piece);
    at = end;
  }
  assertEquals(parser.pendingBytes, 0);
  return came;
}

const numbers = (came: { number: number }[]) => came.map(({ number }) => number);

Deno.test("a fault-free stream is unchanged, however it is split", () => {
  assertEquals(numbers(shuffled(NO_FRAME_FAULTS)), Array.from({ length: COUNT }, (_, i) => i));
});

Deno.test("Raft frames are duplicated", () => {
  const counters = new Counters();
  const came = numbers(shuffled({ duplicateChance: 0.2, lateChance: 0 }, counters));
  assertEquals(new Set(came).size, COUNT);
  const twice = counters.get("network: frames duplicated");
  // The last ones may still wait for others to overtake them.
  assert(came.length > COUNT + twice - 20 && came.length <= COUNT + twice && twice > 20);
});

Deno.test("only Raft frames are reordered", () => {
  const came = shuffled({ duplicateChance: 0, lateChance: 0.2 });
  const isRising = (all: number[]) => all.every((one, i) => i === 0 || all[i - 1]! < one);
  assert(!isRising(numbers(came.filter(({ type }) => type === PeerFrameType.raft))));
  assert(isRising(numbers(came.filter(({ type }) => type !== PeerFrameType.raft))));
  assertEquals(came.filter(({ type }) => type !== PeerFrameType.raft).length, COUNT / 2);
});
