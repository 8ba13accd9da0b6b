/** Schedules use the time zone rules that are built into Deno. */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { runProgram } from "../../packaging/run_program.ts";

/**
 * The release of the time zone database in this Deno, such as `2026e`. Deno's
 * `process.versions.tz` is a constant that does not follow its data. ICU's data contains the
 * release as a UTF-16 string.
 */
async function timeZoneReleaseOfDeno(): Promise<string> {
  const { buffer, byteOffset, length } = await Deno.readFile(Deno.execPath());
  const binary = Buffer.from(buffer, byteOffset, length);
  const century = Buffer.from("20", "utf16le");
  const releases: string[] = [];
  for (let at = binary.indexOf(century); at >= 0; at = binary.indexOf(century, at + 1)) {
    const release = /^20\d\d[a-z](?=\0)/.exec(binary.toString("utf16le", at, at + 12))?.[0];
    if (release !== undefined) releases.push(release);
  }
  assertEquals(releases.length, 1, `Expected one release in Deno's binary, not: ${releases}`);
  return releases[0]!;
}

Deno.test("Deno's time zone rules are at least as new as those of Node.js", async () => {
  const ofDeno = await timeZoneReleaseOfDeno();
  const ofNode = (await runProgram("node", ["--print", "process.versions.tz"])).trim();
  assert(
    /^20\d\d[a-z]$/.test(ofNode) && ofDeno >= ofNode,
    `Deno ${Deno.version.deno} has the time zone rules of ${ofDeno}, and Node.js those of ` +
      `${ofNode}. Schedules may run at the wrong time. Raise the version in .dvmrc.`,
  );
});
