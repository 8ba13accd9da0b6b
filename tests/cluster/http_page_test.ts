/** Runs the commands of docs/clients/http.md in order, and checks their documented output. */

import { assertEquals, assertMatch } from "@std/assert";
import { repositoryRoot } from "../paths.ts";
import { HttpNode } from "./http_port.ts";

/** A command line and its expected output, in which `…` is a wildcard. */
interface Step {
  readonly line: string;
  readonly output: string;
}

/** Extracts the shell sessions of a Markdown page. */
function stepsIn(page: string): Step[] {
  const blocks = [...page.matchAll(/^```console\n(.*?)^```$/gms)].map(([, text]) => text!);
  return blocks.join("").split(/^\$ /m).slice(1).map((step) => {
    const [, line, output] = /^(.*(?:\n> .*)*)\n([^]*)$/.exec(step)!;
    return { line: line!.replaceAll("\n> ", "\n"), output: output!.trimEnd() };
  });
}

function patternOf(text: string): RegExp {
  const parts = text.split("…").map((part) => part.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&"));
  return new RegExp(`^${parts.join("[^]*")}$`);
}

Deno.test("the commands of docs/clients/http.md print the documented output", async () => {
  await using node = await HttpNode.startOnSockets();
  const directory = await Deno.makeTempDir();
  await Deno.writeFile(`${directory}/photo.png`, Uint8Array.from({ length: 999 }, (_, i) => i));
  const page = await Deno.readTextFile(`${repositoryRoot}docs/clients/http.md`);
  const steps = stepsIn(page);
  const end = "--- the end of a command ---";
  const script = steps.map(({ line }) => `${line}\necho; echo '${end}'`).join("\n")
    .replaceAll("localhost:7401", new URL(node.url).host);
  const { stdout } = await new Deno.Command("bash", { args: ["-c", script], cwd: directory })
    .output();
  const outputs = new TextDecoder().decode(stdout).split(`${end}\n`);
  assertEquals(outputs.length, steps.length + 1);
  for (const [i, { line, output }] of steps.entries()) {
    assertMatch(outputs[i]!.trimEnd(), patternOf(output), line);
  }
  assertEquals(node.errors, []);
  await Deno.remove(directory, { recursive: true });
});
