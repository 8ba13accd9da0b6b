import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Buffer } from "node:buffer";
import { decodeText, decodeTextStream, InvalidTextError } from "./decode_text.ts";

const TEXT = "Grüße 😀\r\n";

async function decodeBytewise(bytes: Uint8Array): Promise<string> {
  const chunks = ReadableStream.from(Array.from(bytes, (byte) => Uint8Array.of(byte)));
  return (await Array.fromAsync(decodeTextStream(chunks, "a.txt"))).join("");
}

Deno.test("decodeText() honors a byte order mark, however a stream is split", async () => {
  for (
    const bytes of [
      Buffer.from(TEXT),
      Buffer.from(`\ufeff${TEXT}`),
      Buffer.from(`\ufeff${TEXT}`, "utf16le"),
      Buffer.from(`\ufeff${TEXT}`, "utf16le").swap16(),
    ]
  ) {
    assertEquals(decodeText(bytes, "a.txt"), TEXT);
    assertEquals(await decodeBytewise(bytes), TEXT);
  }
  assertEquals(await decodeBytewise(new Uint8Array()), "");
});

Deno.test("decodeText() names the source and the cause if the bytes are not text", async () => {
  for (
    const [bytes, cause] of [
      [Buffer.from("Grüße", "latin1"), "is not valid UTF-8"],
      [Buffer.from("é").subarray(0, 1), "is not valid UTF-8"],
      [Uint8Array.of(0xff), "is not valid UTF-8"],
      [Uint8Array.of(0xff, 0xfe, 0x61), "is not valid UTF-16LE"],
      [Buffer.from("plain", "utf16le"), "has NUL bytes, as in UTF-16 without a byte order mark"],
    ] as const
  ) {
    const message = `a.txt ${cause}: save it as UTF-8`;
    assertThrows(() => decodeText(bytes, "a.txt"), InvalidTextError, message);
    await assertRejects(() => decodeBytewise(bytes), InvalidTextError, message);
  }
});
