/**
 * Runs the examples as a reader would: each is copied to another directory and run.
 *
 * Only the URL of the client module is changed, because port 7401 may be in use.
 *
 * @module
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import denoJson from "../../deno.json" with { type: "json" };
import { repositoryRoot } from "../paths.ts";
import { TestCluster } from "./test_cluster.ts";

interface Example {
  /** The other files that it loads. */
  readonly modules?: readonly string[];
  readonly input?: string;
  readonly says: readonly string[];
}

/** The expected output of each example, in order or in any order. */
const examples: Record<string, Example> = {
  "cpu_heavy.ts": {
    modules: ["cpu_heavy_thread.ts"],
    says: [
      "78498 primes are below one million",
      "primes/0/1 is running after 4 s, in attempt 1",
      "primes/0/1: canceledRunning",
      "primes/0/1 was stopped: JobCanceledError",
    ],
  },
  "from_bullmq.ts": {
    says: ["welcome ada 0", "reminder ada 0", "password bob 0", "failed: missing recipient"],
  },
  "from_deno_kv.ts": {
    says: ["ada: You have mail", "ada: Still there?", "undelivered: ", "Missing recipient"],
  },
  "long_job.ts": { says: ["starts after step 0", "step 1000", "intro.mp4 is encoded"] },
  "pipeline.ts": { says: ["parcel 1 shipped", "parcel 3 shipped"] },
  "web_hooks.ts": {
    says: ["429 too many requests", "200 thank you", "dead-lettered: the endpoint is gone"],
  },
  "web_shop.ts": { says: ["confirm: order 2", "ask for a review: order 3", "6 jobs completed"] },
  "log_shipper.ts": { input: "one\ntwo\nthree\n", says: ["3 lines written to "] },
};

Deno.test("there is a test for each example", () => {
  const names = [...Deno.readDirSync(`${repositoryRoot}examples`)].map(({ name }) => name);
  const modules = Object.values(examples).flatMap(({ modules = [] }) => modules);
  // The photo album has its own tests.
  assertEquals(names.sort(), [...Object.keys(examples), ...modules, "photo_album"].sort());
});

for (const [name, { modules = [], input = "", says }] of Object.entries(examples)) {
  Deno.test(`examples/${name} runs unmodified`, async () => {
    await using cluster = await TestCluster.startOnSockets(1);
    const directory = await Deno.makeTempDir({ prefix: "flowmq-example-" });
    try {
      for (const file of [name, ...modules]) {
        await Deno.copyFile(`${repositoryRoot}examples/${file}`, `${directory}/${file}`);
      }
      await Deno.writeTextFile(
        `${directory}/client.ts`,
        `import { connect as connectTo } from "${repositoryRoot}mod.ts";
export * from "${repositoryRoot}mod.ts";
export const connect = () => connectTo("${cluster.server()}");`,
      );
      const imports = {
        "http://127.0.0.1:7401/client.js": "./client.ts",
        "jsr:@std/streams@1": denoJson.imports["jsr:@std/streams@1"],
      };
      await Deno.writeTextFile(`${directory}/deno.json`, JSON.stringify({ imports }));
      const process = new Deno.Command(Deno.execPath(), {
        args: ["run", "--quiet", "--allow-all", "--no-lock", name],
        cwd: directory,
        env: { NO_COLOR: "1" },
        stdin: "piped",
        stdout: "piped",
        stderr: "piped",
      }).spawn();
      await new Blob([input]).stream().pipeTo(process.stdin);
      const { code, stdout, stderr } = await process.output();
      const text = new TextDecoder().decode(stdout);
      assertEquals([code, code === 0 ? "" : new TextDecoder().decode(stderr)], [0, ""], text);
      for (const line of says) assertStringIncludes(text, line);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}
