import { assert, assertEquals, assertThrows } from "@std/assert";
import { DeadLetterHeader } from "../../../../../lib/wire/mod.ts";
import { withCpuTime } from "../../../../../tests/cpu_time.ts";
import { SqsError } from "../protocol/errors.ts";
import type { MessageAttributes } from "./attributes.ts";
import {
  attributeFilter,
  checkAttributes,
  digestOfTrace,
  toResponseAttributes,
} from "./attributes.ts";

/** Digests from the real service, as recorded by the LocalStack project (Apache-2.0). */
const RECORDED: [MessageAttributes, string][] = [
  [{ k: text("x") }, "a45daa70926828a2f0a1db3418e6feb4"],
  [{ MyAttribute: text("foobar") }, "adb59cd4678ea5a855436b949cd07ab6"],
  [{ Hello: text("There") }, "a311262e065454b75da111d535b8dacd"],
  [{ Hello: text("There"), General: text("Kenobi") }, "fca026605781cb4126a1e9044df24232"],
  [{ Hello: text("There"), "Help.Me": text("Me") }, "83fee93c1bcd8b9a5a923ffacdc636c7"],
];

/** Digests computed by the algorithm in the SQS documentation. */
const COMPUTED: [MessageAttributes, string][] = [
  [{ size: text("9", "Number") }, "24761cbfa15862f75e3810bb013442fe"],
  [{ price: text("19.90", "Number.decimal") }, "1dd39ef0e55c37dfba66254d4806c991"],
  [{ day: text("2030-01-31", "String.date") }, "d85c9275651b475a090174992058a1b6"],
  [{ raw: binary("AAH+/w==") }, "6070e2d3cebe9dd223eb790e5138d579"],
  [{ icon: binary("R0lGODlh", "Binary.gif") }, "2f9374856111cf7e3bdb757263eba7f6"],
  [{ city: text("Malmö") }, "cfba17fd5fe11275eecb464491a4877e"],
  [
    { b: text("2"), B: text("1"), "a-b": text("3"), "a.b": text("4"), a_b: text("5") },
    "ba3ffd2b3b1c137372e09651f7040362",
  ],
  [
    { s: text("text"), n: text("7", "Number"), x: binary("Ynl0ZXM=") },
    "2555c1ac0c6a32eca6270c5da6e53c0c",
  ],
];

function text(StringValue: string, DataType = "String") {
  return { StringValue, DataType };
}

function binary(BinaryValue: string, DataType = "Binary") {
  return { BinaryValue, DataType };
}

Deno.test("attributes have the digests that SDKs check, and round-trip through headers", () => {
  for (const [attributes, digest] of [...RECORDED, ...COMPUTED]) {
    const checked = checkAttributes(attributes)!;
    assertEquals(checked.digest, digest);
    const shown = toResponseAttributes(checked.headers, () => true);
    assertEquals(shown, { MessageAttributes: attributes, MD5OfMessageAttributes: digest });
  }
});

Deno.test("the trace has its own digest", () => {
  const trace = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1";
  assertEquals(digestOfTrace(trace), "5ae4d5d7636402d80f4eb6d213245a88");
});

Deno.test("attributes are stored as readable headers", () => {
  const { headers } = checkAttributes({
    table: text("7"),
    size: text("9", "Number"),
    icon: binary("R0lGODlh", "Binary.gif"),
  })!;
  assertEquals(headers, {
    table: "7",
    size: "9",
    icon: "R0lGODlh",
    "aws.attribute-types": "size=Number icon=Binary.gif",
  });
});

Deno.test("attributes that SQS does not accept are rejected", () => {
  const refused: [MessageAttributes, RegExp][] = [
    [
      { ErrorDetails: text("") },
      /^Message \(user\) attribute 'ErrorDetails' must contain a non-empty value of type 'String'\.$/,
    ],
    [{ a: {} }, /'a' has an invalid message attribute type/],
    [{ a: text("1", "Integer") }, /'a' has an invalid message attribute type/],
    [{ a: text("seven", "Number") }, /Can't cast the value of message \(user\) attribute 'a'/],
    [{ a: binary("?") }, /'a' is not valid Base64/],
    [{ a: text("\u0001") }, /'a' has invalid characters/],
    [Object.fromEntries(Array.from({ length: 11 }, (_, at) => [`a${at}`, text("1")])), /\[11\]/],
    ...["aWs.a", "AMAZON.a", "a..b", ".a", "a.", "a b", "é", ""].map((name) =>
      [{ [name]: text("1") }, /name '.*' is invalid/] as [MessageAttributes, RegExp]
    ),
  ];
  for (const [attributes, message] of refused) {
    const error = assertThrows(() => checkAttributes(attributes), SqsError);
    assertEquals([error.code, message.test(error.message)], ["InvalidParameterValue", true]);
  }
});

Deno.test("receivers choose attributes by names and prefixes", () => {
  const all = ["Hello", "Help.Me", "General"];
  const chosen = (...names: string[]) => all.filter(attributeFilter(names) ?? (() => false));
  assertEquals(chosen(), []);
  assertEquals(chosen("Hel.*"), ["Hello", "Help.Me"]);
  assertEquals(chosen("Help.*", "General"), ["Help.Me", "General"]);
  for (const names of [["Foo", "Help"], ["AWS."], ["..foo"]]) assertEquals(chosen(...names), []);
  for (const name of ["All", ".*", "*"]) assertEquals(chosen(name), all);
});

Deno.test("filtering many headers by many attribute names takes linear time", () => {
  const [filter, buildMs] = withCpuTime(() =>
    attributeFilter(Array.from({ length: 100_000 }, (_, i) => `none-${i}.*`))!
  );
  const headers = Object.fromEntries(Array.from({ length: 2_000 }, (_, i) => [`header-${i}`, ""]));
  const [attributes, filterMs] = withCpuTime(() => toResponseAttributes(headers, filter));
  assertEquals(attributes, undefined);
  // Comparing every name with every header would take 2,000 passes over the names.
  assert(filterMs < 10 * buildMs, `${filterMs} ms to filter, ${buildMs} ms to build the filter`);
});

Deno.test("headers from non-SQS publishers become attributes where valid", () => {
  const headers = {
    traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
    "content type": "text/plain",
    "aws.trace-header": "Root=1",
    bell: "\u0007",
    size: "many",
    icon: "no base 64!",
    "aws.attribute-types": "size icon=Binary bell=Zip",
  };
  assertEquals(toResponseAttributes(headers, () => true)?.MessageAttributes, {
    traceparent: text(headers.traceparent),
    bell: binary("Bw=="),
    size: text("many"),
    icon: binary("bm8gYmFzZSA2NCE="),
  });
  assertEquals(toResponseAttributes({ "content type": "text/plain" }, () => true), undefined);
});

Deno.test("custom types can have spaces and non-ASCII characters", () => {
  const attributes = {
    to: text("y", "String.postal address"),
    size: text("1", "Number.größe"),
    raw: binary("AAH+/w==", "Binary.a=b c%20"),
    escaped: text("z", "String.a%20b"),
  };
  const { headers, digest } = checkAttributes(attributes)!;
  assertEquals(toResponseAttributes(headers, () => true), {
    MessageAttributes: attributes,
    MD5OfMessageAttributes: digest,
  });
  assertThrows(
    () => checkAttributes({ a: text("y", "String.\0") }),
    SqsError,
    "The type of message",
  );
  const malformed = toResponseAttributes(
    { a: "1", "aws.attribute-types": "a*=Number.%00%" },
    () => true,
  );
  assertEquals(malformed?.MessageAttributes, { a: text("1") });
});

Deno.test("an attribute that a receive would hide is rejected", () => {
  for (const name of ["flowmq-type", "flowmq-checkpoint", DeadLetterHeader.checkpoint]) {
    assertThrows(() => checkAttributes({ [name]: text("x") }), SqsError, `'${name}' is reserved`);
  }
});
