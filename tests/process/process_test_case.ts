/**
 * The harness for tests with real processes. It stops everything that a test has started. After a
 * failure it keeps the logs and prints their location.
 *
 * @module
 */

import { LocalCluster, type LocalClusterOptions } from "../../cli/local_cluster/local_cluster.ts";
import { type Client, connect, type ConnectOptions } from "../../mod.ts";
import { Nemesis } from "./nemesis.ts";
import { allocateAddresses } from "../loopback.ts";
import { program } from "./program.ts";
import { longSeconds, Shell } from "./shell.ts";
import { waitSeconds, within } from "../waiting.ts";

export interface ProcessTestOptions {
  /** Reports the test as skipped. */
  readonly ignore?: boolean;
  /** The number of nodes to start; 0 for a test that starts its own. @default {3} */
  readonly nodes?: number;
  /** More arguments for `flowmq serve`. */
  readonly serveArguments?: readonly string[];
  /** Changes how a node is started. */
  readonly adapt?: LocalClusterOptions["adapt"];
  /** Extends the timeout, for a test whose size is configurable. @default {0} */
  readonly extraSeconds?: number;
}

/** The environment of a test. */
export class ProcessTest {
  readonly cluster: LocalCluster;
  /** The test's own directory, which is kept if the test fails. */
  readonly directory: string;
  /** A shell in which `flowmq` connects to the nodes by default. */
  readonly shell: Shell;
  readonly #clients: Client[] = [];

  /** Created by {@linkcode processTest}. */
  constructor(cluster: LocalCluster, directory: string, shell: Shell) {
    this.cluster = cluster;
    this.directory = directory;
    this.shell = shell;
  }

  /** Connects a client, which is closed when the test ends. */
  async connect(name: string, options: ConnectOptions = {}, how = connect): Promise<Client> {
    const client = await how(this.cluster.servers, { name, ...options });
    this.#clients.push(client);
    return client;
  }

  /** Creates a fault injector for the nodes. */
  async nemesis(): Promise<Nemesis> {
    return new Nemesis(this.cluster, await this.connect("nemesis"));
  }

  async closeClients(timeoutMs: number): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close({ timeoutMs })));
  }
}

/** Describes where the logs of a failed test are. */
function whereToLook(directory: string): string {
  const logs: string[] = [];
  for (const entry of Deno.readDirSync(directory)) {
    if (entry.name.endsWith(".log")) logs.push(`${directory}/${entry.name}`);
  }
  return logs.length > 0 ? `logs: ${logs.sort().join(" ")}` : `files: ${directory}`;
}

/** Registers a test. */
export function processTest(
  name: string,
  options: ProcessTestOptions,
  body: (test: ProcessTest, context: Deno.TestContext) => Promise<void>,
): void {
  const { nodes = 3, extraSeconds = 0, serveArguments = [], adapt, ignore = false } = options;
  // Each wait has its own timeout. This one detects a hang elsewhere, and leaves time to clean up.
  const seconds = longSeconds + extraSeconds;
  Deno.test(name, { ignore, timeout: (seconds + 2 * waitSeconds) * 1_000 }, async (context) => {
    const directory = await Deno.makeTempDir({ prefix: "flowmq-process-test-" });
    let failed = true;
    try {
      await using cluster = await LocalCluster.start({
        nodes,
        directory,
        ...allocateAddresses(nodes),
        serveArguments,
        program,
        ...(adapt && { adapt }),
      });
      const shell = await Shell.open(directory, program, cluster.servers);
      const test = new ProcessTest(cluster, directory, shell);
      try {
        await within(`"${name}" was done`, body(test, context), seconds);
        failed = false;
      } finally {
        await test.closeClients(failed ? 100 : 5_000);
      }
    } catch (error) {
      failed = true;
      if (error instanceof Error) error.message += `\n${whereToLook(directory)}`;
      throw error;
    } finally {
      if (!failed) await Deno.remove(directory, { recursive: true });
    }
  });
}
