import { assertEquals, assertThrows } from "@std/assert";
import { withDirectory } from "../_testing.ts";
import { CommandError } from "../terminal/failures.ts";
import { CONFIG_LIMIT, readConfig } from "./config_file.ts";
import { textFlag } from "./flags.ts";

const FLAGS = { name: textFlag({ valueName: "NAME", help: "A name." }) };

Deno.test("a config file is read in linear time up to its limit, and refused above it", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/flowmq.toml`;
    const linesOfProblems = (text: string): number[] => {
      Deno.writeTextFileSync(path, text);
      return readConfig(path, FLAGS).problems.map(({ line }) => line);
    };
    const unknown = Array.from({ length: 20_000 }, (_, at) => `k${at} = 1\n`);
    assertEquals(linesOfProblems(unknown.join("")).at(-1), 20_000);
    assertEquals(linesOfProblems(`name = a${" ".repeat(200_000)}b`), [1]);
    await Deno.writeTextFile(path, "#".repeat(CONFIG_LIMIT.bytesMax + 1));
    assertThrows(() => readConfig(path, FLAGS), CommandError, "the limit for a config file");
  }));
