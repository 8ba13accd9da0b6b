import { assertEquals, assertStrictEquals } from "@std/assert";
import { argumentRangeError, argumentTypeError } from "./argument_errors.ts";

Deno.test("argument errors look like plain errors to applications", () => {
  const pairs = [[argumentTypeError, TypeError], [argumentRangeError, RangeError]] as const;
  for (const [create, Class] of pairs) {
    assertStrictEquals(create("invalid").constructor, Class);
    assertEquals(Reflect.ownKeys(create("invalid")), Reflect.ownKeys(new Class("invalid")));
  }
});
