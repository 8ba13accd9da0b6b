/**
 * `deno task bench parsers [WORD]`: prints the table of `docs/reference/input-limits.md`, or its
 * rows whose name contains the word. Each file in `rows/` exports its parsers as `rows`.
 *
 * Exits with 1 if a process exceeds the memory cap. Needs Linux.
 *
 * @module
 */

import { program } from "../../process/program.ts";
import { type Measurement, MEMORY_CAP_MIB, type ParserRow } from "./row.ts";

const MIB = 1024 * 1024;

async function loadRows(): Promise<ParserRow[]> {
  const folder = new URL("rows/", import.meta.url);
  const names = [...Deno.readDirSync(folder)].map(({ name }) => name).sort();
  const modules: { rows: readonly ParserRow[] }[] = await Promise.all(
    names.map((name) => import(new URL(name, folder).href)),
  );
  return modules.flatMap((module) => module.rows);
}

function formatCell({ cpuMs, peakBytes, outcome }: Measurement): string {
  return `${Math.round(cpuMs)} ms, ${Math.round(peakBytes / MIB)} MiB, ${outcome}`;
}

const [word = ""] = Deno.args;
console.log("| Parser | Limit | At the limit | At ten times the limit |");
console.log("| --- | --- | --- | --- |");
for (const row of (await loadRows()).filter(({ name }) => name.includes(word))) {
  const results = [await row.measure(program, 1), await row.measure(program, 10)];
  console.log(`| ${[row.name, row.limit, ...results.map(formatCell)].join(" | ")} |`);
  if (results.every(({ peakBytes }) => peakBytes <= MEMORY_CAP_MIB * MIB)) continue;
  console.error(`${row.name} exceeds the cap of ${MEMORY_CAP_MIB} MiB`);
  Deno.exitCode = 1;
}
