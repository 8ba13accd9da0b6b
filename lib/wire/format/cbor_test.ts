import { assertEquals, assertLessOrEqual, assertThrows } from "@std/assert";
import {
  array,
  assert,
  boolean,
  constant,
  dictionary,
  double,
  integer,
  letrec,
  maxSafeNat,
  oneof,
  property,
  string,
  uint8Array,
} from "fast-check";
import { unicodeText } from "../../../tests/unicode_text.ts";
import { runInNewContext } from "node:vm";
import { testWithData } from "../../../tests/external_data.ts";
import { borrowCbor, checkTextMap, decodeCbor, decodeCborMap, encodeCbor } from "./cbor.ts";
import { MalformedFrameError } from "./errors.ts";
import { cborDepthMax } from "./limits.ts";

function bytesOf(hex: string): Uint8Array {
  return Uint8Array.from(hex.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/** Valid CBOR that is not part of the subset, with the reason. */
const refused: Record<string, string> = {
  "1bffffffffffffffff": "over 2^53 - 1",
  "3bffffffffffffffff": "over 2^53 - 1",
  "c249010000000000000000": "tag",
  "c349010000000000000000": "tag",
  "c074323031332d30332d32315432303a30343a30305a": "tag",
  "c11a514b67b0": "tag",
  "c1fb41d452d9ec200000": "tag",
  "d74401020304": "tag",
  "d818456449455446": "tag",
  "d82076687474703a2f2f7777772e6578616d706c652e636f6d": "tag",
  "f0": "simple value",
  "f818": "simple value",
  "f8ff": "simple value",
  "a201020304": "keys that are not strings",
};

/** The expected values of the test vectors that have only diagnostic notation, not JSON. */
const diagnosed: Record<string, unknown> = {
  "Infinity": Infinity,
  "-Infinity": -Infinity,
  "NaN": NaN,
  "undefined": undefined,
  "h''": new Uint8Array(0),
  "h'01020304'": new Uint8Array([1, 2, 3, 4]),
};

interface Vector {
  readonly hex: string;
  readonly decoded?: unknown;
  readonly diagnostic?: string;
}

testWithData(
  "decodeCbor() agrees with RFC 8949 Appendix A, or refuses what is outside the subset",
  "cbor-vectors/cbor_appendix_a.json",
  (path) => {
    const vectors: Vector[] = JSON.parse(Deno.readTextFileSync(path));
    assertEquals(vectors.length, 82);
    for (const { hex, decoded, diagnostic } of vectors) {
      // Major types 2 to 5 with the length 31: indefinite.
      const isIndefinite = /^(5f|7f|9f|bf)/.test(hex) || /9f|bf61/.test(hex.slice(2));
      const reason = isIndefinite ? "indefinite length" : refused[hex];
      if (reason !== undefined) {
        assertThrows(() => decodeCbor(bytesOf(hex)), MalformedFrameError, reason, hex);
      } else {
        const expected = diagnostic === undefined ? decoded : diagnosed[diagnostic];
        assertEquals(normalized(decodeCbor(bytesOf(hex))), normalized(expected), hex);
      }
    }
  },
);

function normalized(value: unknown): unknown {
  return value instanceof Uint8Array ? [...value] : value;
}

Deno.test("values round-trip through encodeCbor() and decodeCbor()", async () => {
  const { value } = letrec((tie) => ({
    value: oneof(
      { maxDepth: 5 },
      constant(null),
      boolean(),
      integer(),
      maxSafeNat(),
      double({ noNaN: true }),
      unicodeText(),
      array(tie("value"), { maxLength: 5 }),
      dictionary(string().filter((key: string) => key !== "__proto__"), tie("value"), {
        maxKeys: 5,
        noNullPrototype: true,
      }),
    ),
  }));
  await assert(property(value, (original: unknown) => {
    assertEquals(decodeCbor(encodeCbor(original)), original);
  }));
});

Deno.test("encodeCbor() accepts arrays, bytes and maps from another realm", () => {
  const code = `({ list: ["a", [new Uint8Array([7])]], bytes: new Uint8Array([1, 2]) })`;
  const foreign = runInNewContext(code);
  assertEquals(foreign.bytes instanceof Uint8Array, false);
  assertEquals(decodeCbor(encodeCbor(foreign)), {
    list: ["a", [new Uint8Array([7])]],
    bytes: new Uint8Array([1, 2]),
  });
});

Deno.test("decodeCbor() preserves a leading byte order mark", () => {
  for (const length of [0, 1, 20, 64, 300]) {
    const text = `\ufeff\ufeff${"x".repeat(length)}`;
    const value = { [text]: [text, { a: 1.5, b: null, c: [] }], bytes: new Uint8Array([1, 2]) };
    assertEquals(decodeCbor(encodeCbor(value)), value, `${length}`);
  }
});

Deno.test("decodeCbor() throws MalformedFrameError and nothing else on any bytes", async () => {
  await assert(
    property(uint8Array({ maxLength: 64 }), (bytes: Uint8Array) => {
      try {
        decodeCbor(bytes);
      } catch (error) {
        if (!(error instanceof MalformedFrameError)) throw error;
      }
    }),
    { numRuns: 5_000 },
  );
});

Deno.test("decodeCbor() rejects truncated input and trailing bytes", () => {
  const whole = encodeCbor({
    text: "abc",
    list: [1, 70_000, 2 ** 40, -5, 1.5, true],
    bytes: new Uint8Array(3),
  });
  for (let length = 0; length < whole.length; length++) {
    assertThrows(() => decodeCbor(whole.subarray(0, length)), MalformedFrameError);
  }
  assertThrows(
    () => decodeCbor(new Uint8Array([...whole, 0])),
    MalformedFrameError,
    "trailing bytes",
  );
});

Deno.test("decodeCbor() rejects impossible lengths and counts before allocating", () => {
  for (
    const hex of ["5affffffff", "7affffffff", "9affffffff", "baffffffff", "9b00000000ffffffff00"]
  ) {
    assertThrows(() => decodeCbor(bytesOf(hex)), MalformedFrameError, "truncated");
  }
});

Deno.test("decodeCbor() bounds the depth of nesting", () => {
  const nested = (depth: number) => new Uint8Array([...new Array(depth).fill(0x81), 0]);
  decodeCbor(nested(cborDepthMax));
  assertThrows(() => decodeCbor(nested(cborDepthMax + 1)), MalformedFrameError, "deeper");
  assertThrows(() => decodeCbor(nested(100_000)), MalformedFrameError, "deeper");
});

Deno.test("decodeCbor() does not decode records, dates, sets or references", () => {
  // Tags that cbor-x gives a meaning of its own: records, packed values, shared references, sets.
  for (
    const hex of [
      "d9dfff8301818161610200",
      "d9dffe8200",
      "d81c8100",
      "d90102810a",
      "c100",
      "d833810a",
    ]
  ) {
    assertThrows(() => decodeCbor(bytesOf(hex)), MalformedFrameError, "tag");
  }
});

Deno.test("decodeCborMap() rejects non-maps and the key __proto__", () => {
  assertThrows(() => decodeCborMap(encodeCbor([1])), MalformedFrameError, "not a CBOR map");
  assertThrows(() => decodeCborMap(new Uint8Array(0)), MalformedFrameError, "not a CBOR map");
  const polluted = new Uint8Array([0xa1, 0x69, ...new TextEncoder().encode("__proto__"), 0xa0]);
  assertThrows(() => decodeCborMap(polluted), MalformedFrameError, "__proto__");
});

Deno.test("checkTextMap() accepts only maps of strings to strings", () => {
  const check = (value: unknown) => {
    const bytes = encodeCbor(value);
    checkTextMap(bytes, 0, bytes.length);
  };
  check({});
  check({ a: "b", long: "x".repeat(300) });
  assertThrows(() => check({ a: 1 }), MalformedFrameError);
  assertThrows(() => check({ a: { b: "c" } }), MalformedFrameError);
  assertThrows(() => check(["a", "b"]), MalformedFrameError);
  assertThrows(() => checkTextMap(encodeCbor({ a: "b" }), 0, 3), MalformedFrameError);
  assertThrows(() => checkTextMap(new Uint8Array([0xa0, 0]), 0, 2), MalformedFrameError);
});

Deno.test("the encoder releases its buffer after a large value", () => {
  const text = "é".repeat(2 << 20);
  const large = borrowCbor(text);
  const small = borrowCbor({ text: "é".repeat(100) });
  assertLessOrEqual(small.buffer.byteLength, 8_192);
  assertEquals(decodeCbor(small), { text: "é".repeat(100) });
  assertEquals(decodeCbor(large), text);
});
