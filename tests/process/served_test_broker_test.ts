/** The test broker that a node serves, as a user with only the executable and Deno imports it. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { version } from "../../format/release/version.ts";
import { runScript } from "../../packaging/compile.ts";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "./process_test_case.ts";
import { longSeconds, Shell, type ShellCommand } from "./shell.ts";

const guide = await Deno.readTextFile(`${repositoryRoot}docs/guide/testing-applications.md`);
const reference = await Deno.readTextFile(`${repositoryRoot}docs/reference/test-broker.md`);
const install = await Deno.readTextFile(`${repositoryRoot}docs/guide/install.md`);

/** Passes only if the application's client and the test broker share their classes and types. */
const sharingTest = (client: string, testing: string) => `
import assert from "node:assert/strict";
import { Client, FlowMQError, Queue, QueueNotFoundError } from "${client}";
import { startTestBroker, type TestBroker } from "${testing}";
Deno.test("shares classes", async () => {
  await using broker = await startTestBroker();
  const client: Client = await broker.connect();
  const same: Awaited<ReturnType<TestBroker["connect"]>> = client;
  // @ts-expect-error The line would pass if the types were missing.
  same.noSuchMember;
  assert(client instanceof Client);
  assert(client.queue("missing") instanceof Queue);
  await assert.rejects(client.queue("missing").info(), QueueNotFoundError);
  await assert.rejects(client.queue("missing").info(), FlowMQError);
});
`;

/** An empty folder with an empty Deno cache. */
class Project {
  readonly folder: string;
  readonly shell: Shell;

  constructor(folder: string) {
    Deno.mkdirSync(folder);
    this.folder = folder;
    this.shell = Shell.withoutProgram(folder, {
      DENO_DIR: `${folder}.cache`,
      PATH: `${Deno.execPath().replace(/\/[^/]*$/, "")}:${Deno.env.get("PATH")}`,
    });
  }

  write(name: string, text: string): void {
    Deno.writeTextFileSync(`${this.folder}/${name}`, text);
  }

  async passes(line: string, count = 1): Promise<void> {
    assertStringIncludes(await this.shell.output(line, longSeconds), `${count} passed | 0 failed`);
  }

  /** Runs a command that must fail. @returns Its output. */
  async fails(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.shell.run(line, longSeconds);
    assert(code !== 0, `\`${line}\` succeeded: ${stdout}`);
    return stdout + stderr;
  }
}

function startNode(shell: Shell): ShellCommand {
  const ports = "--listen=127.0.0.1:0 --peer=127.0.0.1:0 --http=127.0.0.1:0";
  return shell.start(`exec flowmq serve --data=data ${ports} 2>&1`);
}

async function httpAddressOf(node: ShellCommand): Promise<string> {
  const [, address] = await node.printed(/HTTP: http:\/\/(\S+)[^]* ready: /, longSeconds);
  return address!;
}

processTest(
  "the guide's test passes in an empty folder, and again without the node",
  { nodes: 0 },
  async ({ shell, directory }) => {
    await using node = startNode(shell);
    const address = await httpAddressOf(node);
    const sample = (text: string, pattern: RegExp) =>
      pattern.exec(text)![1]!.replaceAll("127.0.0.1:7401", address);
    const command = sample(guide, /^\$ (deno test .*) reminders_test\.ts$/m);
    const [client, testing] = [`http://${address}/client.js`, `http://${address}/testing.js`];

    const project = new Project(`${directory}/project`);
    project.write("reminders.ts", sample(guide, /^(\/\/ reminders\.ts\n.*?)^```/ms));
    project.write("reminders_test.ts", sample(guide, /^(\/\/ reminders_test\.ts\n.*?)^```/ms));
    await project.passes(command);

    node.signal("SIGTERM");
    await node.result();
    project.write("sharing_test.ts", sharingTest(client, testing));
    project.write("pinned_test.ts", sharingTest(`http://${address}/client/${version}.js`, testing));
    await project.passes(command, 3);
    assertEquals([...Deno.readDirSync(`${project.folder}.cache/npm`)], []);
    const hosts = [...Deno.readDirSync(`${project.folder}.cache/remote`)].map(({ name }) => name);
    assertEquals(hosts, ["http"]);
  },
);

processTest(
  "the install page's vendored client and test broker need no node and no cache",
  { nodes: 0 },
  async ({ shell, directory }) => {
    await using node = startNode(shell);
    const address = await httpAddressOf(node);
    const project = new Project(`${directory}/project`);
    const downloads = (install + reference).match(/curl .* flowmq\/.*/g)!;
    await project.shell.output(downloads.join(" && ").replaceAll("127.0.0.1:7401", address));
    node.signal("SIGTERM");
    await node.result();
    project.write("sharing_test.ts", sharingTest("./flowmq/client.js", "./flowmq/testing.js"));
    await project.passes("deno test --no-remote --no-npm");
  },
);

processTest(
  "a client that does not match the test broker fails the import, and the error's fix works",
  { nodes: 0 },
  async ({ shell, directory }, context) => {
    await using node = startNode(shell);
    const nodeUrl = `http://${await httpAddressOf(node)}`;
    // The proxy gives the node a second URL, and imitates other versions of the node.
    let clientVersion: string = version;
    let brokerVersion: string = version;
    await using proxy = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      async (request) => {
        const { pathname } = new URL(request.url);
        if (pathname === "/client.js") {
          return Response.redirect(
            `${url}/client/${clientVersion}.js`,
          );
        }
        const ofClient = /^\/client\/(.*)\.js$/.exec(pathname)?.[1];
        const response = await fetch(nodeUrl + (ofClient ? "/client.js" : pathname));
        if (!pathname.endsWith(".js")) return response;
        const imitated = ofClient ?? brokerVersion;
        const code = (await response.text()).replaceAll(`"${version}"`, `"${imitated}"`);
        return new Response(code, { headers: { "content-type": "text/javascript" } });
      },
    );
    const url: string = `http://127.0.0.1:${proxy.addr.port}`;
    const command = "deno test --allow-import";
    const test = sharingTest(`${url}/client.js`, `${url}/testing.js`);

    await context.step("the client was cached and locked before an upgrade", async () => {
      const project = new Project(`${directory}/stale-client`);
      project.write("deno.json", "{}");
      clientVersion = "0.0.1";
      await project.shell.output(`deno cache --allow-import ${url}/client.js`);
      clientVersion = version;
      project.write("sharing_test.ts", test);
      assertStringIncludes(
        await project.fails(command),
        `The test broker has version ${version}, but ${url}/client.js has version 0.0.1. ` +
          `Remove the entries for ${url} from deno.lock`,
      );
      await project.passes(`rm deno.lock && ${command} --reload`);
    });

    await context.step("the test broker was cached before an upgrade", async () => {
      const project = new Project(`${directory}/stale-broker`);
      brokerVersion = "0.0.9";
      await project.shell.output(`deno cache --allow-import ${url}/testing.js`);
      brokerVersion = version;
      project.write("sharing_test.ts", test);
      assertStringIncludes(
        await project.fails(command),
        `The test broker has version 0.0.9, but ${url}/client.js has version ${version}.`,
      );
      await project.passes(`${command} --reload`);
    });

    await context.step("the application imports the client from another URL", async () => {
      const project = new Project(`${directory}/second-copy`);
      const other = `${nodeUrl}/client/${version}.js`;
      project.write("late.ts", `import "${url}/testing.js"; await import("${other}");`);
      const late = await project.fails("deno run --allow-import late.ts");
      assertStringIncludes(late, `the program also imports ${other}`);

      project.write("sharing_test.ts", sharingTest(other, `${url}/testing.js`));
      const output = await project.fails(`${command} --no-check`);
      project.write("test_imports.json", /this import map: (\{.*\})/.exec(output)![1]!);
      await project.passes(`${command} --import-map=test_imports.json`);
    });

    await context.step("the reference's import map replaces another node's client", async () => {
      const project = new Project(`${directory}/mapped`);
      project.write("sharing_test.ts", sharingTest(`${nodeUrl}/client.js`, `${url}/testing.js`));
      await project.fails(command);
      const map = /^```json\n(.*?)^```/ms.exec(reference)![1]!
        .replace("http://10.0.0.1:7401", nodeUrl).replace("http://127.0.0.1:7401", url);
      project.write("test_imports.json", map);
      await project.passes(`${command} --import-map=test_imports.json`);
    });
  },
);

processTest(
  "the release's client and test broker work from a folder, without permissions",
  { nodes: 0 },
  async ({ directory }) => {
    const project = new Project(`${directory}/project`);
    await runScript("packaging/testing_module.ts", project.folder);
    const files = [...Deno.readDirSync(project.folder)].map(({ name }) => name);
    assertEquals(files.toSorted(), ["client.d.ts", "client.js", "testing.d.ts", "testing.js"]);
    const imported = "http://127.0.0.1:1/client.js";
    project.write("test_imports.json", JSON.stringify({ imports: { [imported]: "./client.js" } }));
    project.write("sharing_test.ts", sharingTest(imported, "./testing.js"));
    await project.passes("deno test --import-map=test_imports.json");
  },
);
