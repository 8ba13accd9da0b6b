import { assert, assertEquals } from "@std/assert";
import { decodeFrame, encodeFrame } from "../../../lib/wire/mod.ts";
import { unwrapPeerFrame, wrapPeerFrame } from "./thread_frames.ts";
import { type FramesMessage, ThreadConnection } from "./thread_connection.ts";

/** Two ends whose messages are delivered when `carry` is called. */
function joined() {
  const taken: string[] = [];
  const messages: { readonly to: "a" | "b"; readonly message: FramesMessage }[] = [];
  const end = (name: "a" | "b") => {
    const to = name === "a" ? "b" : "a";
    const post = (message: unknown, given: readonly ArrayBuffer[] = []) => {
      const copy = structuredClone(message, { transfer: [...given] }) as FramesMessage;
      messages.push({ to, message: copy });
    };
    return new ThreadConnection(
      { post },
      ({ type, payload }) => taken.push(`${name} ${type} ${payload.length}`),
    );
  };
  const ends = { a: end("a"), b: end("b") };
  const carry = async () => {
    await Promise.resolve();
    const count = messages.length;
    for (const { to, message } of messages.splice(0)) ends[to].received(message);
    return count;
  };
  return { ...ends, carry, taken };
}

Deno.test("the frames of one turn go to the other thread in one message, in order", async () => {
  const { a, b, carry, taken } = joined();
  a.send([encodeFrame(1, 0, 0, new Uint8Array(5))]);
  const long = encodeFrame(2, 0, 0, new Uint8Array(100_000));
  a.send([long.subarray(0, 20), long.subarray(20)]);
  b.send([encodeFrame(3, 0, 0)]);
  assertEquals(await carry(), 2);
  assertEquals(taken.sort(), ["a 3 0", "b 1 5", "b 2 100000"]);
});

Deno.test("a thread tracks approximately how many bytes are in flight", async () => {
  const { a, carry } = joined();
  for (let i = 0; i < 10; i++) a.send([encodeFrame(1, 0, 0, new Uint8Array(100_000))]);
  assert(a.waitingBytes > 900_000);
  let isFlushed = false;
  void a.flushed().then(() => isFlushed = true);
  await carry();
  assert(!isFlushed);
  // The acknowledgment is sent even without return traffic.
  await carry();
  await Promise.resolve();
  assertEquals([a.waitingBytes, isFlushed], [0, true]);
  await a.flushed();
});

Deno.test("a peer's frame keeps its sender between threads", () => {
  const inner = encodeFrame(2, 3, 4, new Uint8Array(9));
  const parts = wrapPeerFrame(7, [inner.subarray(0, 12), inner.subarray(12)]);
  const [node, frame] = unwrapPeerFrame(
    decodeFrame(Uint8Array.from(parts.flatMap((part) => [...part]))),
  );
  assertEquals([node, frame.type, frame.shard, frame.payload.length], [7, 2, 3, 9]);
});
