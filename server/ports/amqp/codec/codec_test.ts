import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { unicodeText } from "../../../../tests/unicode_text.ts";
import {
  AmqpError,
  BinaryString,
  ByteReader,
  ByteWriter,
  checkProperties,
  Decimal,
  decodeTable,
  editProperties,
  encodedPropertyOf,
  encodeProperties,
  encodeTable,
  type FieldTable,
  type FieldValue,
  FrameParser,
  FrameType,
  FrameWriter,
  type Method,
  METHOD_IDS,
  type MethodKind,
  propertyOf,
  readFields,
  readMethod,
  skipTable,
  splitTable,
  TABLE_DEPTH_MAX,
  Timestamp,
  writeFields,
  writeMethod,
} from "./mod.ts";
import { decodeProperties } from "./_decode_properties.ts";

const text = unicodeText({ maxLength: 20 });
const bytes = fc.uint8Array({ maxLength: 20 });

const { table } = fc.letrec<{ table: FieldTable; value: FieldValue }>((tie) => ({
  table: fc.array(fc.tuple(fc.oneof(text, fc.constant("__proto__")), tie("value")), {
    maxLength: 4,
  })
    .map((entries) => new Map(entries)),
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constant(null),
    fc.boolean(),
    fc.maxSafeInteger(),
    fc.double().filter((value) => !Object.is(value, -0)),
    fc.bigInt(2n ** 53n, 2n ** 63n - 1n),
    text,
    bytes,
    bytes.map((rest) => new BinaryString(Uint8Array.of(0xff, ...rest))),
    fc.oneof(fc.maxSafeNat(), fc.constant(2n ** 64n - 1n)).map((value) => new Timestamp(value)),
    fc.tuple(fc.nat(255), fc.integer()).map(([scale, digits]) => new Decimal(scale, digits)),
    fc.array(tie("value"), { maxLength: 3 }),
    tie("table"),
  ),
}));

const properties = fc.record(
  {
    contentType: text,
    headers: table,
    priority: fc.nat(255),
    replyTo: text,
    timestamp: fc.maxSafeNat(),
    clusterId: text,
  },
  { requiredKeys: [], noNullPrototype: true },
);

const method: fc.Arbitrary<Method> = fc.oneof(
  fc.record(
    {
      kind: fc.constant("basic.nack"),
      deliveryTag: fc.maxSafeNat(),
      multiple: fc.boolean(),
      requeue: fc.boolean(),
    },
    { noNullPrototype: true },
  ),
  fc.record(
    {
      kind: fc.constant("queue.bind"),
      queue: text,
      exchange: text,
      routingKey: text,
      noWait: fc.boolean(),
      arguments: table,
    },
    { noNullPrototype: true },
  ),
);

const traffic = fc.array(
  fc.tuple(fc.nat(65_535), method, properties, fc.oneof(fc.nat(20), fc.nat(40_000))),
  { maxLength: 4 },
);

const mutations = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 });

const FRAME_MAX = 16_384;

function mutate(original: Uint8Array, changes: [number, number][]): Uint8Array {
  const copy = original.slice();
  for (const [at, value] of changes) copy[at % copy.length] = value;
  return copy;
}

function bodyOf(length: number): Uint8Array {
  return new Uint8Array(length).map((_, i) => i * 7);
}

/** Feeds a stream to a parser in chunks of the given sizes, and decodes its frames. */
function parse(stream: Uint8Array, sizes: number[]): unknown[] {
  const parser = new FrameParser();
  parser.frameMax = FRAME_MAX;
  const frames: unknown[] = [];
  for (let at = 0, i = 0; at < stream.length; i++) {
    const space = parser.space();
    assert(space.length > 0 && space.buffer.byteLength <= 65_536);
    const chunk = stream.subarray(at, at + Math.min(space.length, sizes[i % sizes.length]!));
    space.set(chunk);
    parser.filled(chunk.length);
    at += chunk.length;
    while (parser.next()) {
      const { type, channel, payload } = parser;
      if (type === FrameType.method) frames.push([channel, readMethod(payload)]);
      else if (type === FrameType.header) {
        payload.skip(4);
        const size = payload.longlong();
        const start = payload.at;
        checkProperties(payload);
        frames.push([size, decodeProperties(payload.copy(start))]);
      } else frames.push(payload.bytes.subarray(payload.at, payload.end).join());
    }
  }
  return frames;
}

/** Returns the reply code with which a function fails, if it does. */
function failureOf(run: () => unknown): number | undefined {
  try {
    return void run();
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error;
    return error.code;
  }
}

Deno.test("tables survive a round trip, and splitting keeps their bytes", async () => {
  await fc.assert(fc.property(table, (value) => {
    const encoded = encodeTable(value);
    assertEquals(decodeTable(encoded), value);
    assertEquals(encodeTable(splitTable(encoded)), encoded);
  }));
});

Deno.test("every type letter that clients send is decoded", () => {
  const ones = (count: number): number[] => new Array(count).fill(255);
  const cases: [string, number[], FieldValue][] = [
    ["b", ones(1), -1],
    ["B", ones(1), 255],
    ["s", ones(2), -1],
    ["U", ones(2), -1],
    ["u", ones(2), 65_535],
    ["I", ones(4), -1],
    ["i", ones(4), 2 ** 32 - 1],
    ["l", ones(8), -1],
    ["L", [0, 0, 0, 1, 0, 0, 0, 0], 2 ** 32],
    ["f", [0x3f, 0xc0, 0, 0], 1.5],
    ["S", [0, 0, 0, 3, 0xef, 0xbb, 0xbf], "\uFEFF"],
  ];
  for (const [letter, value, expected] of cases) {
    const encoded = Uint8Array.of(0, 0, 0, 2 + value.length, 0, letter.charCodeAt(0), ...value);
    assertEquals(decodeTable(encoded).get(""), expected, letter);
    assertEquals(splitTable(encoded).get("")!.decode(), expected, letter);
  }
});

Deno.test("validating and decoding a corrupt table agree, and fail only with 502", async () => {
  await fc.assert(
    fc.property(table, mutations, (value, changes) => {
      const corrupt = mutate(encodeTable(value), changes);
      const code = failureOf(() => decodeTable(corrupt));
      assert(code === undefined || code === 502);
      assertEquals(failureOf(() => skipTable(new ByteReader(corrupt))), code);
    }),
    { numRuns: 500 },
  );
});

Deno.test("nesting is limited", () => {
  const nested = (depth: number): Uint8Array => {
    let value: FieldValue = null;
    for (let i = 1; i < depth; i++) value = i % 2 === 0 ? [value] : new Map([["", value]]);
    return encodeTable(new Map([["", value]]));
  };
  decodeTable(nested(TABLE_DEPTH_MAX));
  assertThrows(() => decodeTable(nested(TABLE_DEPTH_MAX + 1)), AmqpError, "nested");
  assertThrows(() => splitTable(nested(TABLE_DEPTH_MAX + 1)), AmqpError, "nested");
});

Deno.test("properties are read one by one, and edited without changing the others", async () => {
  await fc.assert(fc.property(properties, (value) => {
    const encoded = encodeProperties(value);
    for (const name of ["headers", "priority", "timestamp", "clusterId"] as const) {
      assertEquals(propertyOf(encoded, name), value[name]);
    }
    assertEquals(
      encodedPropertyOf(encoded, "headers"),
      value.headers && encodeTable(value.headers),
    );
    const { priority: _, ...rest } = value;
    const edited = editProperties(encoded, { priority: null, replyTo: "r" });
    assertEquals(decodeProperties(edited), { ...rest, replyTo: "r" });
  }));
});

Deno.test("every method encodes to the bytes that it was decoded from", () => {
  for (const [kind, id] of Object.entries(METHOD_IDS)) {
    const zeros = new ByteWriter();
    zeros.long(id);
    zeros.reserve(40);
    const reader = new ByteReader(zeros.written());
    const decoded = readMethod(reader);
    const writer = new ByteWriter();
    writeMethod(writer, decoded);
    assertEquals([decoded.kind, writer.written()], [kind, reader.copy(0)]);
  }
});

Deno.test("the methods with their own code agree with the table of fields", async () => {
  // Small bytes are short ASCII strings, and all combinations of two bits.
  const payload = fc.uint8Array({ minLength: 40, maxLength: 40, max: 3 });
  for (const kind of Object.keys(METHOD_IDS) as MethodKind[]) {
    await fc.assert(fc.property(payload, (fields) => {
      const frame = new ByteWriter();
      frame.long(METHOD_IDS[kind]);
      frame.raw(fields);
      // The length of a table or long string is rarely valid.
      const code = failureOf(() => readFields(new ByteReader(fields), kind));
      assertEquals(failureOf(() => readMethod(new ByteReader(frame.written()))), code);
      if (code !== undefined) return;
      const decoded = readFields(new ByteReader(fields), kind);
      assertEquals(readMethod(new ByteReader(frame.written())), decoded);
      const [own, generic] = [new ByteWriter(), new ByteWriter()];
      writeMethod(own, decoded);
      writeFields(generic, decoded);
      assertEquals(own.written().subarray(4), generic.written());
    }));
  }
});

Deno.test("a long reply text is cut between characters", () => {
  const writer = new ByteWriter();
  writer.shortstr("é".repeat(200));
  assertEquals(new ByteReader(writer.written()).shortstr(), "é".repeat(127));
});

Deno.test("frames are parsed in any chunking, and corrupt ones fail only with a reply code", async () => {
  const sizes = fc.array(
    fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 1, max: 70_000 })),
    {
      minLength: 1,
    },
  );
  await fc.assert(
    fc.property(traffic, sizes, mutations, (messages, sizes, changes) => {
      const writer = new FrameWriter();
      writer.frameMax = FRAME_MAX;
      const expected: unknown[] = [];
      for (const [channel, method, properties, length] of messages) {
        const body = bodyOf(length);
        writer.content(channel, method, encodeProperties(properties), body);
        expected.push([channel, method], [length, properties]);
        for (let at = 0; at < length; at += FRAME_MAX - 8) {
          expected.push(body.subarray(at, at + FRAME_MAX - 8).join());
        }
      }
      assertEquals(parse(writer.written(), sizes), expected);
      // Most of a long stream is body, where any byte is valid.
      const early = changes.map(([at, value]): [number, number] => [at % 100, value]);
      const code = failureOf(() => parse(mutate(writer.written(), early), sizes));
      assert([undefined, 501, 502, 540].includes(code));
    }),
    { numRuns: 60 },
  );
});

Deno.test("an oversized frame is rejected from its first seven bytes", () => {
  const head = Uint8Array.of(FrameType.body, 0, 1, 255, 255, 255, 255);
  assertThrows(() => parse(head, [7]), AmqpError, "exceeds the negotiated frame_max");
});
