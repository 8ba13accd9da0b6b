/**
 * Reads the commands of the cutover from the manual, so that the test cannot drift from it.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";

/** The shell blocks under a heading of docs/clients/migrating-from-rabbitmq.md. */
export function commandsUnder(heading: string): string[] {
  const page = Deno.readTextFileSync(`${repositoryRoot}docs/clients/migrating-from-rabbitmq.md`);
  const section = page.split(/^#{2,} /m).find((text) => text.startsWith(`${heading}\n`)) ?? "";
  const blocks = Array.from(section.matchAll(/^```sh\n(.*?)^```/gms), ([, commands]) => commands!);
  if (blocks.length === 0) {
    throw new Error(`docs/clients/migrating-from-rabbitmq.md has no commands under "${heading}"`);
  }
  return blocks;
}
