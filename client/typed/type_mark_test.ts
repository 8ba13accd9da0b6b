import { assertEquals } from "@std/assert";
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

Deno.test("unmarked JSON may start with a byte order mark, which other text keeps", () => {
  assertEquals([read('\ufeff{"a":1}'), read("\ufeffhello")], [{ a: 1 }, "\ufeffhello"]);
});
