import { assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import { array, assert, nat, property, record, tuple, uint8Array } from "fast-check";
import { concatBytes, writeU32 } from "./bytes.ts";
import { ErrorCode } from "./error_codes.ts";
import { MalformedFrameError } from "./errors.ts";
import { decodeFrame, encodeFrame, type Frame, FrameParser, writeFrameHeader } from "./frame.ts";

interface Plain {
  readonly type: number;
  readonly shard: number;
  readonly correlationId: number;
  readonly payload: Uint8Array;
}

const anyFrame = record({
  type: nat({ max: 255 }),
  shard: nat({ max: 0xffff }),
  correlationId: nat({ max: 0xffff_ffff }),
  payload: uint8Array({ maxLength: 300 }),
});

function encode(frame: Plain): Uint8Array {
  return encodeFrame(frame.type, frame.shard, frame.correlationId, frame.payload);
}

function plain(frame: Frame): Plain {
  const { type, shard, correlationId, payload } = frame;
  return { type, shard, correlationId, payload };
}

Deno.test("FrameParser finds the same frames wherever the stream is cut, in chunks of any size", async () => {
  const cuts = array(nat({ max: 120 }), { minLength: 1, maxLength: 8 });
  await assert(property(
    tuple(array(anyFrame, { maxLength: 12 }), cuts, nat({ max: 400 })),
    ([frames, steps, chunk]: [Plain[], number[], number]) => {
      const stream = concatBytes(frames.map(encode));
      const found: Frame[] = [];
      const parser = new FrameParser((frame) => found.push(frame), { chunkBytes: chunk + 16 });
      for (let at = 0, i = 0; at < stream.length; i++) {
        const space = parser.space();
        const count = Math.min(space.length, steps[i % steps.length]! + 1, stream.length - at);
        space.set(stream.subarray(at, at + count));
        parser.filled(count);
        at += count;
      }
      // Checked only now, to show that payloads stay valid while the parser continues.
      assertEquals(found.map(plain), frames);
      assertEquals(concatBytes(found.map((frame) => frame.bytes)), stream);
      assertEquals(parser.pendingBytes, 0);
    },
  ));
});

Deno.test("FrameParser throws MalformedFrameError and nothing else on any bytes", async () => {
  await assert(property(uint8Array({ maxLength: 100 }), (bytes: Uint8Array) => {
    try {
      new FrameParser(() => {}, { frameBytesMax: 1_000 }).push(bytes);
    } catch (error) {
      if (!(error instanceof MalformedFrameError)) throw error;
    }
  }));
});

Deno.test("FrameParser rejects a length over the limit as soon as it can be read", () => {
  const length = new Uint8Array(4);
  writeU32(length, 0, 1_001);
  const error = assertThrows(
    () => new FrameParser(() => {}, { frameBytesMax: 1_000 }).push(length),
    MalformedFrameError,
  );
  assertEquals(error.code, ErrorCode.frameTooLarge);
  writeU32(length, 0, 7);
  assertThrows(() => new FrameParser(() => {}).push(length), MalformedFrameError, "shorter");
});

Deno.test("FrameParser does not allocate for a declared length before the bytes arrive", () => {
  const parser = new FrameParser(() => {}, { chunkBytes: 1_024 });
  const header = new Uint8Array(12);
  writeFrameHeader(header, 0, 1, 0, 1, 16_000_000);
  parser.push(header);
  assertEquals(parser.space().length <= 4_096, true);
});

Deno.test("FrameParser reads a stream of long frames into little more memory than they take", () => {
  const frame = encodeFrame(20, 0, 1, new Uint8Array(512 << 10).fill(7));
  const found: Frame[] = [];
  const parser = new FrameParser((frame) => found.push(frame));
  const chunks = new Set<ArrayBufferLike>();
  const stream = new Uint8Array(20 * frame.length);
  for (let at = 0; at < stream.length; at += frame.length) stream.set(frame, at);
  for (let at = 0; at < stream.length;) {
    const space = parser.space();
    const read = stream.subarray(at, at + space.length);
    chunks.add(space.buffer);
    space.set(read);
    parser.filled(read.length);
    at += read.length;
  }
  assertEquals(found.map(({ bytes }) => bytes), new Array(20).fill(frame));
  const allocated = chunks.values().reduce((sum, { byteLength }) => sum + byteLength, 0);
  assertEquals(allocated < 1.1 * stream.length, true, `${allocated} bytes`);
});

Deno.test("FrameParser accepts a frame that spans many chunks", () => {
  const payload = crypto.getRandomValues(new Uint8Array(60_000));
  const found: Frame[] = [];
  const parser = new FrameParser((frame) => found.push(frame), { chunkBytes: 1_024 });
  parser.push(encodeFrame(9, 0, 1));
  parser.push(encodeFrame(20, 3, 7, payload));
  assertEquals(found[1]!.payload, payload);
});

Deno.test("decodeFrame() accepts exactly one frame and returns a view", () => {
  const bytes = encodeFrame(20, 3, 7, new Uint8Array([1, 2]));
  const frame = decodeFrame(bytes);
  assertEquals(plain(frame), {
    type: 20,
    shard: 3,
    correlationId: 7,
    payload: new Uint8Array([1, 2]),
  });
  assertStrictEquals(frame.payload.buffer, bytes.buffer);
  for (let length = 0; length < bytes.length; length++) {
    assertThrows(() => decodeFrame(bytes.subarray(0, length)), MalformedFrameError);
  }
  assertThrows(() => decodeFrame(new Uint8Array([...bytes, 0])), MalformedFrameError);
});

Deno.test("FrameParser applies the smaller limit only to the first frame", () => {
  const sizes: number[] = [];
  const options = { frameBytesMax: 1_000, firstFrameBytesMax: 100 };
  const parser = new FrameParser(({ payload }) => sizes.push(payload.length), options);
  parser.push(encodeFrame(1, 0, 1, new Uint8Array(92)));
  parser.push(encodeFrame(1, 0, 1, new Uint8Array(992)));
  assertEquals(sizes, [92, 992]);
  const other = new FrameParser(() => {}, options);
  assertThrows(
    () => other.push(encodeFrame(1, 0, 1, new Uint8Array(93))),
    MalformedFrameError,
    "first frame over 100 bytes: its length is 101",
  );
});

Deno.test("FrameParser recognizes an HTTP request", () => {
  const request = new TextEncoder().encode("GET / HTTP/1.1\r\n\r\n");
  assertThrows(() => new FrameParser(() => {}).push(request), MalformedFrameError, "the HTTP port");
});

Deno.test("FrameParser recognizes an AMQP protocol header", () => {
  const header = new TextEncoder().encode("AMQP\0\0\x09\x01");
  assertThrows(() => new FrameParser(() => {}).push(header), MalformedFrameError, "--amqp");
});

Deno.test("a connection has a large chunk only while it is busy", () => {
  let nowMs = 0;
  const parser = new FrameParser(() => {}, { clock: { monotonic: () => nowMs } });
  const chunkBytes = (): number => parser.space().buffer.byteLength;
  parser.push(encodeFrame(2, 0, 1, new Uint8Array(250_000)));
  assertEquals(chunkBytes(), 4_096);
  for (let i = 0; i < 1_000; i++) parser.push(encodeFrame(2, 0, 1, new Uint8Array(1_000)));
  assertEquals(chunkBytes(), 256 * 1_024);
  nowMs += 2_000;
  parser.push(encodeFrame(2, 0, 1));
  assertEquals(chunkBytes(), 1_024);
});
