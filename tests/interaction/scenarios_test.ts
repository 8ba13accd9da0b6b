/** Runs the recorded scenarios, the quorum tables and our own scripts against the Raft core. */

import { assert, assertEquals } from "@std/assert";
import { testWithData } from "../external_data.ts";
import { runQuorumTable } from "./quorum_table.ts";
import { compareRecording, record, runScript } from "./scenario.ts";

const SCRIPTS = new URL("./testdata/", import.meta.url);

/**
 * The reasons why our core differs at intermediate steps. Required fields still match. In scenarios
 * not listed here, every recorded field matches after every step.
 */
const EXPLAINED: Readonly<Record<string, string>> = {
  "confchange_v2_add_double_auto.ndjson":
    "our leader accepts a membership change only after it has committed an entry of its own term, and " +
    "so the change is proposed again in the next Ready",
};

/**
 * The sorted names of a directory's files. Fails if there are none, because a test would check
 * nothing.
 */
function filesIn(directory: string | URL, extension: string): string[] {
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name)
    .filter((name) => name.endsWith(extension)).sort();
  assert(names.length > 0, `${directory} has no ${extension} files. Restore the test data there.`);
  return names;
}

for (const [folder, what] of [["transcripts", "transcripts"], ["random", "random schedules"]]) {
  testWithData(
    `The recorded ${what} agree with ours`,
    `raft-scenarios/${folder}`,
    async (directory, t) => {
      for (const name of filesIn(directory, ".ndjson")) {
        const reason = EXPLAINED[name];
        await t.step(reason === undefined ? name : `${name} (${reason})`, () => {
          const text = Deno.readTextFileSync(`${directory}/${name}`);
          const { difference, otherDifferences } = compareRecording(text);
          assertEquals(difference, undefined);
          assertEquals(otherDifferences.length > 0, reason !== undefined);
        });
      }
    },
  );
}

testWithData("The quorum tables agree with ours", "raft-scenarios/quorum", (directory) => {
  let total = 0;
  for (const name of filesIn(directory, ".txt")) {
    const { cases, differences } = runQuorumTable(Deno.readTextFileSync(`${directory}/${name}`));
    assertEquals(differences, [], name);
    total += cases;
  }
  assertEquals(total, 127);
});

Deno.test("Our own scenarios produce their expected output", async (t) => {
  for (const name of filesIn(SCRIPTS, ".txt")) {
    await t.step(name, () => {
      const { difference } = runScript(Deno.readTextFileSync(new URL(name, SCRIPTS)));
      assertEquals(difference, undefined);
    });
  }
});

const COMMANDS = [
  { step: 1, cmd: "add-nodes", args: ["3", "voters=(1, 2, 3)", "index=2"] },
  { step: 2, cmd: "campaign", args: ["1"] },
  { step: 3, cmd: "stabilize", args: [] },
].map((line) => JSON.stringify(line)).join("\n");

Deno.test("record() prints a recording that compareRecording() agrees with", () => {
  const recorded = record(COMMANDS);
  const { steps, difference, otherDifferences } = compareRecording(recorded);
  assertEquals(
    { steps, difference, otherDifferences },
    { steps: 3, difference: undefined, otherDifferences: [] },
  );
});

Deno.test("compareRecording() shows the first difference", () => {
  const altered = record(COMMANDS).replaceAll('"lead":1', '"lead":2');
  assertEquals(
    compareRecording(altered).difference,
    "step 3, stabilize: node 1 lead: expected 2, got 1",
  );
});

Deno.test("runScript() shows the actual output", () => {
  const { difference, rewritten } = runScript("raft-state\n----\nsomething else\n");
  assertEquals(difference, "raft-state\n--- expected\nsomething else\n--- got\nok\n");
  assertEquals(rewritten, "raft-state\n----\nok\n");
});
