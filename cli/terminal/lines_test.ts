import { assertEquals, assertRejects } from "@std/assert";
import * as fc from "fast-check";
import { InvalidTextError } from "../../lib/text/decode_text.ts";
import { LineTooLongError, readLines } from "./lines.ts";

function stream(chunks: readonly Uint8Array[]): ReadableStream<Uint8Array> {
  return ReadableStream.from(chunks);
}

function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** The reference implementation: in memory. */
function linesOf(all: string): string[] {
  const lines = all.split("\n");
  if (lines.at(-1) === "") lines.pop();
  return lines.map((line) => line.replace(/\r$/, ""));
}

Deno.test("readLines() matches the reference implementation for any chunk boundaries", async () => {
  const letter = fc.constantFrom("a", "\n", "\r", "é");
  await fc.assert(
    fc.property(fc.array(fc.array(letter, { maxLength: 6 })), async (parts) => {
      const chunks = ["\n", ...parts.map((part) => part.join(""))];
      const lines = await Array.fromAsync(readLines(stream(chunks.map(bytes)), "stdin", 100));
      assertEquals(lines, linesOf(chunks.join("")));
    }),
  );
});

Deno.test("readLines() reads joined files from Windows, and names CR line ends", async () => {
  const read = (text: string) => Array.fromAsync(readLines(stream([bytes(text)]), "a.txt", 100));
  assertEquals(await read("\ufeff1\r\n2\r\n\ufeff3\r\n"), ["1", "2", "3"]);
  await assertRejects(() => read("1\r2\r"), InvalidTextError, "a.txt has lines that end in CR");
});

Deno.test("readLines() yields a line as soon as it is complete", async () => {
  let controller!: ReadableStreamDefaultController<Uint8Array>;
  const slow = new ReadableStream<Uint8Array>({ start: (given) => void (controller = given) });
  const lines = readLines(slow, "stdin", 100);
  controller.enqueue(bytes("now\n\nlater"));
  assertEquals((await lines.next()).value, "now");
  assertEquals((await lines.next()).value, "");
  controller.close();
  assertEquals((await lines.next()).value, "later");
  assertEquals((await lines.next()).done, true);
});

Deno.test("readLines() reports an overlong line, even if it never ends", async () => {
  const endless = new ReadableStream<Uint8Array>({
    pull: (controller) => controller.enqueue(bytes("x".repeat(64))),
  });
  await assertRejects(
    () => Array.fromAsync(readLines(endless, "stdin", 1_000)),
    LineTooLongError,
    "line 1",
  );
  const third = stream([bytes("a\nb\n"), bytes("12345"), bytes("678901\n")]);
  const error = await assertRejects(
    () => Array.fromAsync(readLines(third, "stdin", 10)),
    LineTooLongError,
  );
  assertEquals(error.lineNumber, 3);
});

Deno.test("readLines() yields the lines before an overlong one, for any chunk boundaries", async () => {
  const text = "one\n\ntwo\n" + "x".repeat(11) + "\nlater\n";
  for (let size = 1; size <= text.length; size++) {
    const chunks = text.match(new RegExp(`[^]{1,${size}}`, "g"))!.map(bytes);
    const lines: string[] = [];
    const error = await assertRejects(async () => {
      for await (const line of readLines(stream(chunks), "stdin", 10)) {
        lines.push(line);
      }
    }, LineTooLongError);
    assertEquals([error.lineNumber, ...lines], [4, "one", "", "two"], `chunks of ${size} bytes`);
  }
});
