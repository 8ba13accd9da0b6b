import { assertEquals } from "@std/assert";
import { type LogFormat, type LogLevel, StderrLogger } from "./stderr_logger.ts";

function logger(format: LogFormat, level: LogLevel): { log: StderrLogger; lines: string[] } {
  const lines: string[] = [];
  const log = new StderrLogger({
    format,
    level,
    fields: { node: 1 },
    write: (line) => lines.push(line),
    now: () => Date.UTC(2026, 0, 31, 10, 20, 30, 123),
  });
  return { log, lines };
}

Deno.test("StderrLogger writes text lines, and quotes values as needed", () => {
  const { log, lines } = logger("text", "info");
  log.info("leader elected", { shard: 0, queue: "two words", odd: 'a"b', none: undefined });
  assertEquals(lines, [
    "2026-01-31T10:20:30.123Z INFO  leader elected node=1 shard=0 " +
    'queue="two words" odd="a\\"b" none=null',
  ]);
});

Deno.test("StderrLogger writes one line for any field values", () => {
  for (const format of ["text", "json"] as const) {
    const { log, lines } = logger(format, "debug");
    log.warn("disk", {
      text: "two\nlines",
      error: new Error("outer", { cause: new Error("inner") }),
      list: [1, "x"],
      big: 12n,
      bytes: new Uint8Array(3),
    });
    assertEquals(lines.length, 1);
    assertEquals(lines[0]!.includes("\n"), false);
    assertEquals(lines[0]!.includes("outer: inner"), true);
  }
});

Deno.test("StderrLogger writes valid JSON", () => {
  const { log, lines } = logger("json", "info");
  log.error("sync failed", { path: "/data", cause: new Error("I/O") });
  assertEquals(JSON.parse(lines[0]!), {
    time: "2026-01-31T10:20:30.123Z",
    level: "error",
    message: "sync failed",
    node: 1,
    path: "/data",
    cause: "I/O",
  });
});

Deno.test("StderrLogger drops events below its level", () => {
  const { log, lines } = logger("text", "warn");
  log.debug("a");
  log.info("b");
  log.warn("c");
  log.error("d");
  assertEquals(lines.map((line) => line.slice(25, 30)), ["WARN ", "ERROR"]);
});

Deno.test("StderrLogger writes the further audit lines of a turn together, and keeps the order", async () => {
  const writes: unknown[][] = [];
  const writeAll = (lines: readonly string[]) =>
    void writes.push(lines.map((line) => JSON.parse(line).id));
  const write = (line: string) => writeAll([line]);
  const log = new StderrLogger({ format: "json", level: "info", write, writeAll, now: () => 0 });
  for (const id of [1, 2, 3]) log.info("audit", { id });
  log.error("Stopping", { id: 4 });
  for (const id of [5, 6]) log.info("audit", { id });
  assertEquals(writes, [[1], [2, 3], [4]]);
  await Promise.resolve();
  log.info("audit", { id: 7 });
  assertEquals(writes.slice(3), [[5, 6], [7]]);
});

Deno.test("StderrLogger writes each stack trace once per minute", () => {
  let [nowMs, lines] = [0, 0];
  const write = () => lines++;
  const log = new StderrLogger({ format: "text", level: "info", write, now: () => nowMs });
  const repeat = () => {
    for (let i = 0; i < 5; i++) log.error("bug", { stack: `Error: request ${i}\n    at serve` });
  };
  repeat();
  assertEquals(lines, 1);
  log.error("bug", { stack: "Error: request 0\n    at another" });
  log.error("no stack");
  log.error("no stack");
  assertEquals(lines, 4);
  nowMs = 60_000;
  repeat();
  assertEquals(lines, 5);
});
