import { assertEquals } from "@std/assert";
import { MemoryOutput } from "./_memory_terminal.ts";
import { TableWriter } from "./table_writer.ts";

Deno.test("a short table omits its empty columns", () => {
  const output = new MemoryOutput();
  const table = new TableWriter(["id", "key", "body"], output, String, "-");
  table.add(["1", "", "a"]);
  table.add(["2", "", ""]);
  table.end();
  assertEquals(output.lines, ["id  body", "1   a", "2   -"]);
});

Deno.test("a long table is printed as it grows, with its titles once and every column", () => {
  const output = new MemoryOutput();
  const table = new TableWriter(["id", "key"], output, String);
  for (let id = 0; id < 2_500; id++) table.add([String(id), id === 2_499 ? "late" : ""]);
  assertEquals(output.lines.length, 2_001);
  table.end();
  const { lines } = output;
  assertEquals([lines[0], lines.at(-1), lines.length], ["id   key", "2499  late", 2_501]);
});
