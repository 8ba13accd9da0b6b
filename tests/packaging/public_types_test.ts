/**
 * Checks the type declarations of the npm package and of the module that nodes serve.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { withoutInternalMembers } from "../../packaging/public_types.ts";
import { runProgram } from "../../packaging/run_program.ts";

Deno.test("internal members are removed whole, and constructors lose only hidden types", () => {
  const declare = (...members: string[]) =>
    `declare class Core {\n}\ndeclare class Job {\n${members.join("\n")}\n}\nexport { Job };\n`;
  const kept = "    /** Public. */\n    ack(): void;";
  const constructor = (core: string) =>
    `    /** @ignore */\n    constructor(core: ${core}, next: (a: Job, b: number) => Job);`;
  const types = withoutInternalMembers(declare(
    constructor("Map<string, Core>"),
    "    /**\n     * Internal.\n     *\n     * @ignore\n     */\n    get state(): {\n        a: 1;\n    };",
    kept,
    "    /** @ignore */\n    static leave(): void;",
  ));
  assertEquals(types.slice(types.indexOf("declare")), declare(constructor("Internal"), kept));
});

const PROGRAM = `
import * as T from "./client.d.ts";
declare const client: InstanceType<typeof T.Client>;
declare const delivery: T.Delivery;
export const list: Promise<T.BatchStatus[]> = client.batches.list("a");
export const work: T.Queue["work"] = client.queue("a").work;
export const batch: T.ConsumerBatch = new T.ConsumerBatch([delivery]);
// @ts-expect-error: only connect() creates a client.
new T.Client({ url: "localhost" });
// @ts-expect-error: internal.
client.liveReports();
`;

Deno.test("the published types have the public members, and no internal one", async () => {
  const script = 'import { bundleTypes } from "./packaging/client_module.ts";' +
    "console.log(await bundleTypes());";
  const types = await runProgram(Deno.execPath(), ["eval", "--no-lock", script]);
  const ignored = types.matchAll(/@ignore\s+\*\/\n +(?! |constructor)(.*)/g);
  assertEquals(Array.from(ignored, ([, member]) => member), []);
  assertEquals(
    types.match(
      /\b(ClientCore|QueueHost|MessageMemory|releaseOnDetach|nackOnLoopExit|settleOperation)\b/g,
    ),
    null,
  );

  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir({ prefix: "flowmq-types-" });
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  await Deno.writeTextFile(`${directory}/client.d.ts`, types);
  await Deno.writeTextFile(`${directory}/program.ts`, PROGRAM);
  await runProgram(Deno.execPath(), ["check", "--quiet", "program.ts"], directory);
});
