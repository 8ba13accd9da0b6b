import { assertThrows } from "@std/assert";
import { checkRequest } from "./check_request.ts";

Deno.test("checkRequest() rejects a lone surrogate in short text, and accepts it in long text", () => {
  const check = (name: string) => checkRequest("delete a queue", { kind: "deleteQueue", name });
  for (const name of ["\ud83c", "a\udc00", "\ud83c".padEnd(63)]) {
    assertThrows(() => check(name), TypeError, "not UTF-8");
  }
  for (const name of ["\ufffd", "\ud83c\udf89", "\ud83c".padEnd(64)]) check(name);
});
