import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { withDirectory } from "../_testing.ts";
import { readFileWithin, readStreamWithin } from "./bounded_input.ts";
import { CommandError, UsageError } from "./failures.ts";

const LIMIT = { bytesMax: 128 * 1024, kind: "a sample", fix: "shorten it" };
const REFUSAL = "is larger than 128KiB, the limit for a sample: shorten it";

Deno.test("a file is read up to its limit, and refused with its name, the limit and the fix", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/input`;
    assertThrows(() => readFileWithin(path, LIMIT), UsageError, `cannot read ${path}`);
    const bytes = Uint8Array.from({ length: LIMIT.bytesMax }, (_, at) => at % 251);
    await Deno.writeFile(path, bytes);
    assertEquals(readFileWithin(path, LIMIT), bytes);
    await Deno.writeFile(path, new Uint8Array(1), { append: true });
    assertThrows(() => readFileWithin(path, LIMIT), CommandError, `${path} ${REFUSAL}`);
  }));

Deno.test("an endless device is refused", { ignore: Deno.build.os === "windows" }, () => {
  assertThrows(() => readFileWithin("/dev/zero", LIMIT), CommandError, REFUSAL);
});

Deno.test("a stream is read up to its limit, and an endless one is refused", async () => {
  const half = new Uint8Array(LIMIT.bytesMax / 2);
  const bytes = await readStreamWithin(ReadableStream.from([half, half]), "stdin", LIMIT);
  assertEquals(bytes.length, LIMIT.bytesMax);
  const endless = new ReadableStream({ pull: (controller) => controller.enqueue(half) });
  await assertRejects(() => readStreamWithin(endless, "stdin", LIMIT), CommandError, REFUSAL);
});
