import { assertEquals } from "@std/assert";
import { frameOf, keyOf } from "./screen.ts";
import { paintFor } from "./terminal.ts";

Deno.test("a screen escapes control characters and renders colors", () => {
  const { red } = paintFor(true);
  assertEquals(
    frameOf([red("a\x1b[2J"), "b\nc"]),
    "\x1b[?2026h\x1b[H\x1b[31ma\\u001b[2J\x1b[39m\x1b[K\r\nb\\nc\x1b[K\x1b[J\x1b[?2026l",
  );
});

Deno.test("a key has a name and its typed text", () => {
  assertEquals(keyOf("a", { name: "a" }), { name: "a", text: "a" });
  assertEquals(keyOf("é", {}), { name: "", text: "é" });
  assertEquals(keyOf("\x03", { name: "c", ctrl: true }), { name: "ctrl-c", text: "" });
  assertEquals(keyOf(undefined, { name: "up" }), { name: "up", text: "" });
  assertEquals(keyOf("\r", { name: "return" }), { name: "return", text: "" });
  assertEquals(keyOf("\x1bq", { name: "q", meta: true }), { name: "q", text: "" });
});
