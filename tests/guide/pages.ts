/**
 * Declares a test for each page of a folder of the manual.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";
import { program } from "../process/program.ts";
import { followPage } from "./reader.ts";
import { stepsOf } from "./steps.ts";

export function testPages(folder: string): void {
  const names = [...Deno.readDirSync(repositoryRoot + folder)].map(({ name }) => name).sort();
  for (const page of names.filter((name) => name.endsWith(".md")).map((name) => folder + name)) {
    Deno.test(`the examples of ${page} do what the page shows`, async () => {
      const steps = stepsOf(page, await Deno.readTextFile(repositoryRoot + page));
      await followPage(page, steps, program);
    });
  }
}
