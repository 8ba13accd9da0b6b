import { assertEquals, assertThrows } from "@std/assert";
import { encodeUtf8 } from "../../lib/wire/mod.ts";
import { typeMarkOf, valueOf } from "./type_mark.ts";

function read(text: string, typeMark?: string): unknown {
  return valueOf({ body: encodeUtf8(text), typeMark, text: () => text });
}

Deno.test("a body has a type mark only if it could be read as another type", () => {
  for (const value of ["", "hello", "007", "2027-01-09", "[INFO] up", 42, Uint8Array.of(255)]) {
    assertEquals(typeMarkOf(value), undefined);
  }
  assertEquals(["42", " null\n", '"ü"', "\ufeff{}", Uint8Array.of(1)].map(typeMarkOf), [
    "text 2",
    "text 6",
    "text 4",
    "text 5",
    "bytes 1",
  ]);
});

Deno.test("a type mark that was copied from another body has no effect", () => {
  assertEquals([read("42", "text 2"), read('{"a":1}', "text 2")], ["42", { a: 1 }]);
});

Deno.test("an unmarked integer stays a string if parsing would change it", () => {
  assertEquals(read("1234567890123456789"), "1234567890123456789");
  for (const number of [42, 2 ** 60, 1e21, 0.5]) assertEquals(read(String(number)), number);
  assertEquals(read("1.10"), 1.1);
});

Deno.test("an unmarked number stays a string if it would become Infinity", () => {
  for (const text of ["12e4567", "-1E+400", "9007199254740993"]) assertEquals(read(text), text);
});

Deno.test("a nested number that is too large throws when it is read, with its path", () => {
  const value = read('{"to":[{"id": 1234567890123456789,"n":1.0}],"far":1e400}') as {
    to: [{ id: number; n: number }];
    far: number;
  };
  assertEquals(value.to[0].n, 1);
  assertThrows(() => value.to[0].id, RangeError, "value.to[0].id: a JavaScript number cannot hold");
  assertThrows(() => value.far, RangeError, "1e400. Send it as a string");
  assertThrows(() => JSON.stringify(value), RangeError);
});

Deno.test("floats of other languages, and large numbers of JavaScript, are read as numbers", () => {
  const text = `[0.10000000000000001,1e+300,-0,${
    2 ** 60
  },9007199254740991,":12345678901234567890"]`;
  assertEquals(read(text), JSON.parse(text));
});

Deno.test("a large integer that ends in .0 throws, unless it is the text of a float", () => {
  for (const id of ["1234567890123456789.0", "-9007199254740993.00"]) {
    assertThrows(() => (read(`{"id":${id}}`) as { id: number }).id, RangeError, id);
  }
  const floats = "[1e21,6.02214076e23,1.2345678901234568e18,9007199254740994.0," +
    "1234567890123456800.0,602214076000000000000000.0,602214075999999987023872.000000]";
  assertEquals(read(floats), JSON.parse(floats));
});

Deno.test("unmarked JSON may start with a byte order mark, which other text keeps", () => {
  assertEquals([read('\ufeff{"a":1}'), read("\ufeffhello")], [{ a: 1 }, "\ufeffhello"]);
});
