import { assertEquals } from "@std/assert";
import { makeBody, nameBytes, nameOf, publishedAtOf } from "./bodies.ts";

Deno.test("a body encodes its publish time and message name", () => {
  for (const size of [nameBytes, 17, 256]) {
    const body = makeBody(size, 1234.5, { publisher: 3, number: 70_000 });
    assertEquals(body.length, size);
    assertEquals(publishedAtOf(body), 1234.5);
    assertEquals(nameOf(body, size), { publisher: 3, number: 70_000 });
  }
});

Deno.test("a body of any size can be created with only a timestamp, or none", () => {
  for (const size of [0, 7]) {
    assertEquals(makeBody(size, 5).length, size);
    assertEquals(publishedAtOf(makeBody(size, 5)), undefined);
  }
  assertEquals(publishedAtOf(makeBody(8, 5)), 5);
});

Deno.test("nameOf() detects truncation, and corruption anywhere after the name", () => {
  const body = makeBody(256, 0, { publisher: 1, number: 2 });
  for (const at of [nameBytes - 1, nameBytes, 100, 255]) {
    const damaged = body.slice();
    damaged[at]! ^= 1;
    assertEquals(nameOf(damaged, 256), undefined);
  }
  assertEquals(nameOf(body.subarray(0, 255), 256), undefined);
});
