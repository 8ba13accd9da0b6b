/**
 * A typical user project with the client's npm package, and the runtimes and tools that
 * `docs/guide/install.md` lists, from npm.
 *
 * @module
 */

import { silentLogger } from "../../server/broker/mod.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { npmPackage } from "../install/npm_package.ts";
import { longSeconds, Shell, type ShellResult } from "../process/shell.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { tracingFiles, tracingPackages } from "./tracing.ts";
import { testBrokerFiles } from "./test_broker_files.ts";

const bundlerPackages = {
  "@rollup/plugin-node-resolve": "16.1.0",
  "@vercel/ncc": "0.45.0",
  "next": "16.5.3",
  "react": "19.3.1",
  "react-dom": "19.3.1",
  "rollup": "5.2.1",
  "webpack": "5.114.6",
};

/** The installed packages. */
const manifest = {
  private: true,
  dependencies: {
    "@flowmq/flowmq": "file:flowmq.tgz",
    ...tracingPackages,
    ...bundlerPackages,
    "@types/node": "26.6.13",
    "esbuild": "0.28.2",
    "jest": "30.5.2",
    "jest-environment-jsdom": "30.5.2",
    "jsdom": "31.3.0",
    "miniflare": "5.20261225.2",
    // The types must work with the oldest compiler that the manual lists.
    "typescript-5": "npm:typescript@5.9.3",
    "typescript-7": "npm:typescript@7.1.2",
    "vite": "8.4.6",
    "vitest": "5.1.2",
  },
  // Only the package for this platform is installed.
  optionalDependencies: {
    "bun-arm64": "npm:@oven/bun-linux-aarch64@1.5.0",
    "bun-x64": "npm:@oven/bun-linux-x64@1.5.0",
  },
};

/** A client program in syntax that every runtime and tool supports. */
const use = `
async function use(connect) {
  const client = await connect(process.env.FLOWMQ_SERVER);
  const queue = client.queue("greetings");
  const { signal } = new AbortController();
  const publish = () => queue.publish(Buffer.from("hello"), { at: new Date(), signal });
  await Promise.all(Array.from({ length: 20 }, publish));
  let count = 0;
  for await (const delivery of queue.consume({ signal })) {
    count += delivery.text() === "hello" ? 1 : 0;
    await delivery.ack();
    if (count === 20) break;
  }
  await client.close();
  return "greeted " + count + " times";
}
`;

const test = `
test("greets", async () => expect(await use(connect)).toBe("greeted 20 times"));
`;

/** The files of the project. */
const files: Readonly<Record<string, string>> = {
  ...testBrokerFiles,
  "package.json": JSON.stringify(manifest),
  ...tracingFiles,
  "program.mjs": `import { connect } from "@flowmq/flowmq";${use}use(connect).then(console.log);`,
  "program.cjs":
    `const { connect } = require("@flowmq/flowmq");${use}use(connect).then(console.log);`,
  "signal.mjs": `
    import { connect } from "@flowmq/flowmq";
    const client = await connect(process.env.FLOWMQ_SERVER);
    const { signal } = new AbortController();
    await Promise.all(Array.from({ length: 20 }, () => client.ensureQueue("jobs", { signal })));
    await client.queue("jobs").publish("hello", { signal });
    await client.close();
    // Node stores a signal's listeners and dependent signals in these properties.
    console.log(Object.getOwnPropertySymbols(signal).filter((key) => signal[key]?.size > 0));`,
  // Electron's windows have the timers of a browser; the rest is Node.
  "electron.mjs": `
    const { setTimeout, setInterval } = globalThis;
    globalThis.setTimeout = (...all) => Number(setTimeout(...all));
    globalThis.setInterval = (...all) => Number(setInterval(...all));
    await import("./program.mjs");`,
  "edge.mjs": `
    import { readFileSync } from "node:fs";
    import { convertV4MiniflareOptions, Miniflare } from "miniflare";
    const contents = readFileSync("node_modules/@flowmq/flowmq/client.js", "utf8");
    const worker = new Miniflare(convertV4MiniflareOptions({
      cf: false,
      compatibilityDate: "2026-04-01",
      compatibilityFlags: ["nodejs_compat"],
      bindings: { FLOWMQ_SERVER: process.env.FLOWMQ_HTTP },
      modules: [{ type: "ESModule", path: "worker.mjs", contents: \`
        import { connect } from "./client.mjs";${use}
        export default { fetch: async () => new Response(await use(connect)) };\` },
        { type: "ESModule", path: "client.mjs", contents }],
    }));
    console.log(await (await worker.dispatchFetch("http://localhost/")).text());
    await worker.dispose();`,
  "typed.ts": `
    import { type Client, connect } from "@flowmq/flowmq";
    import { startTestBroker } from "@flowmq/flowmq/testing";
    export const tested: Promise<Client> = startTestBroker().then((broker) => broker.connect());
    export const client: Promise<Client> = connect("127.0.0.1:7400");
    export async function greet(): Promise<number> {
      return (await (await client).queue("greetings").publish("hello")).offset;
    }`,
  "greets.test.js": `const { connect } = require("@flowmq/flowmq");${use}${test}`,
  "vitest/greets.test.js": `
    import { expect, test } from "vitest";
    import { connect } from "@flowmq/flowmq";${use}${test}`,
  "webpack.cjs": `
    const output = { path: __dirname + "/out", filename: "webpack.cjs" };
    require("webpack")({ mode: "production", target: "node", entry: "./program.mjs", output },
      (error, stats) => { if (error ?? stats.hasErrors()) throw error ?? stats.toString(); });`,
  "app/layout.js": `export default ({ children }) => <html><body>{children}</body></html>;`,
  "app/greet/route.js": `
    import { connect } from "@flowmq/flowmq";${use}
    export const dynamic = "force-dynamic";
    export const GET = async () => new Response(await use(connect));`,
  "next.mjs": `
    import { createServer } from "node:http";
    import next from "next";
    const app = next({ hostname: "127.0.0.1" });
    await app.prepare();
    const server = createServer(app.getRequestHandler()).listen(0, "127.0.0.1", async () => {
      const answer = await fetch("http://127.0.0.1:" + server.address().port + "/greet");
      console.log(await answer.text());
      process.exit();
    });`,
  "vite.config.mjs": `export default {
    build: { ssr: "program.mjs", outDir: "out/vite" }, ssr: { noExternal: true }, logLevel: "warn" };`,
};

export class Project {
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** Builds the package and installs everything, which takes a minute. */
  static async make(): Promise<Project> {
    const project = new Project(await Deno.makeTempDir({ prefix: "flowmq-runtimes-" }));
    for (const [name, text] of Object.entries(files)) {
      const path = `${project.#directory}/${name}`;
      await Deno.mkdir(path.replace(/[^/]*$/, ""), { recursive: true });
      await Deno.writeTextFile(path, text);
    }
    const shell = project.#shell({});
    await shell.output(`mv "$(npm pack --silent ${await npmPackage()})" flowmq.tgz`, longSeconds);
    await shell.output("npm install --no-audit --no-fund", longSeconds);
    return project;
  }

  /**
   * Runs a command line that can use a node: `FLOWMQ_SERVER`, or `FLOWMQ_HTTP` for its HTTP port.
   */
  async run(line: string): Promise<ShellResult> {
    await using cluster = await TestCluster.startOnSockets(1);
    const listen = { hostname: "127.0.0.1", port: 0 };
    const http = serveHttp(cluster.nodes.get(1)!, denoNodeRuntime(), {
      listen,
      log: silentLogger,
    });
    try {
      return await this.#shell({
        FLOWMQ_SERVER: formatAddress(cluster.address(1)),
        FLOWMQ_HTTP: `http://${formatAddress(http.address)}`,
      }).run(line, longSeconds);
    } finally {
      await http.close();
    }
  }

  remove(): void {
    Deno.removeSync(this.#directory, { recursive: true });
  }

  #shell(environment: Record<string, string>): Shell {
    return Shell.withoutProgram(this.#directory, {
      PATH: `${this.#directory}/node_modules/.bin:${Deno.env.get("PATH")}`,
      NEXT_TELEMETRY_DISABLED: "1",
      ...environment,
    });
  }
}
