import { assertEquals, assertThrows } from "@std/assert";
import { formatTable } from "./format.ts";
import { MemoryOutput } from "./_memory_terminal.ts";
import { ignoringClosedPipe, type Sink, StreamOutput } from "./terminal.ts";

Deno.test("StreamOutput waits for a full pipe that is in non-blocking mode", async () => {
  const taken: number[] = [];
  let calls = 0;
  /** Accepts two bytes on every other call. */
  function writeSync(bytes: Uint8Array): number {
    if (calls++ % 2 === 0) throw new Deno.errors.WouldBlock("Resource temporarily unavailable");
    taken.push(...bytes.subarray(0, 2));
    return Math.min(2, bytes.length);
  }
  const pipe: Sink = {
    isTerminal: () => false,
    write: (bytes) => new Promise((resolve) => resolve(writeSync(bytes))),
    writeSync,
  };
  const output = new StreamOutput(pipe, false);
  await output.write(Uint8Array.of(1, 2, 3));
  output.text("!");
  assertEquals(taken, [1, 2, 3, 33]);
});

Deno.test("StreamOutput prevents text from moving the cursor or starting a line", async () => {
  const name = "\x1b]0;title\x07\x1b[2Jworker\nrow \u009b2J\u202egnp.exe";
  const shown = "\\u001b]0;title\\u0007\\u001b[2Jworker\\nrow \\u009b2J\\u202egnp.exe";
  const pipe = new MemoryOutput();
  pipe.line(name);
  assertEquals(pipe.lines, [shown]);
  assertEquals(formatTable([{ title: "name" }], [[name]]), ["name", shown]);
  await pipe.write(new TextEncoder().encode(name));
  assertEquals(pipe.all, `${shown}\n${name}`);

  const watched = new MemoryOutput(true);
  await watched.write(new TextEncoder().encode(`a\r\n\tb ${name}`));
  watched.line(watched.paint.red("\x1b[32m"));
  assertEquals(
    watched.all,
    `a\r\n\tb ${shown.replace("\\n", "\n")}\x1b[31m\\u001b[32m\x1b[39m\n`,
  );
  const record = new MemoryOutput(true);
  record.line(JSON.stringify({ name }));
  assertEquals(JSON.parse(record.all), { name });
});

Deno.test("a closed pipe on stderr does not end a command, but other write errors do", async () => {
  const failing = (error: Error) =>
    new StreamOutput(
      ignoringClosedPipe({
        isTerminal: () => false,
        write: () => Promise.reject(error),
        writeSync() {
          throw error;
        },
      }),
      false,
    );
  const closed = failing(new Deno.errors.BrokenPipe("Broken pipe"));
  closed.line("warning");
  await closed.write(Uint8Array.of(1));
  assertThrows(() => failing(new Error("No space")).line("warning"), Error, "No space");
});
