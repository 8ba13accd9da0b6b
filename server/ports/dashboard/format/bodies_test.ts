import { assert, assertEquals } from "@std/assert";
import { bytesOf, escapeControls, indented } from "./bodies.ts";

Deno.test("control characters are escaped, but not white space or emoji", () => {
  assertEquals(escapeControls("\x1b[31m\u202ea\tü👩‍💻"), "\\u001b[31m\\u202ea\tü👩‍💻");
});

Deno.test("a binary body is decoded without Uint8Array.fromBase64()", () => {
  const original = Object.getOwnPropertyDescriptor(Uint8Array, "fromBase64")!;
  Reflect.deleteProperty(Uint8Array, "fromBase64");
  try {
    assertEquals(bytesOf({ bodyBase64: "AP/+" }), Uint8Array.of(0, 255, 254));
  } finally {
    Object.defineProperty(Uint8Array, "fromBase64", original);
  }
});

Deno.test("the layout of deeply nested JSON grows linearly, and keeps its content", () => {
  const json = "[".repeat(30_000) + "]".repeat(30_000);
  const shown = indented(json)!;
  assert(shown.length < 100 * json.length);
  assertEquals(shown.replaceAll(/\s/g, ""), json);
});
