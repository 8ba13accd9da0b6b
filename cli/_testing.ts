/**
 * Test helpers that run commands in-process, on in-memory terminals, against a dedicated node.
 *
 * @module
 */

import type { NodeConfig } from "../server/broker/mod.ts";
import { TestCluster } from "../tests/cluster/test_cluster.ts";
import { VirtualWorld } from "../tests/virtual/virtual_world.ts";
import type { ExitCode } from "./terminal/exit_codes.ts";
import { MemoryTerminal } from "./terminal/_memory_terminal.ts";
import { SteppedClock } from "./terminal/_stepped_clock.ts";
import { run } from "./run.ts";

/** Storage settings for nodes with several shards, whose journal would otherwise take 16 MiB. */
export const SMALL_FILES = { segmentBytesMax: 256 * 1024, reserveBytes: 4 * 1024 };

export interface CommandOutcome {
  readonly code: ExitCode;
  readonly stdout: string;
  readonly stderr: string[];
}

/**
 * Runs a command line and captures its exit code and output. Outside virtual time, the command gets
 * a {@linkcode SteppedClock}, so that a stalled machine does not trip its timeouts. A word
 * such as `FLOWMQ_TOKEN=x` sets that variable.
 */
export async function flowmq(
  words: readonly string[],
  terminal = new MemoryTerminal(),
): Promise<CommandOutcome> {
  if (VirtualWorld.current === undefined) terminal.clock ??= new SteppedClock();
  const isVariable = (word: string): boolean => /^FLOWMQ_\w+=/.test(word);
  for (const word of words.filter(isVariable)) {
    const at = word.indexOf("=");
    terminal.setVariable(word.slice(0, at), word.slice(at + 1));
  }
  const code = await run(words.filter((word) => !isVariable(word)), terminal);
  return { code, stdout: terminal.stdout.all, stderr: terminal.stderr.lines };
}

/** Returns a terminal for a command that waits out a timeout, which then takes little real time. */
export function fastTerminal(
  options: ConstructorParameters<typeof MemoryTerminal>[0] = {},
): MemoryTerminal {
  return new MemoryTerminal({ ...options, clock: new SteppedClock("fast") });
}

/** Runs a command. Pass an array if an argument contains a space. */
export type Call = (
  command: string | readonly string[],
  input?: string | Uint8Array | MemoryTerminal,
) => Promise<CommandOutcome>;

/** Starts a node for one test. `server` is its address, and `call` runs a command against it. */
export async function withNode(
  test: (call: Call, server: string, cluster: TestCluster) => Promise<void>,
  config: Partial<NodeConfig> = {},
  startCluster = TestCluster.start,
): Promise<void> {
  const listen = { hostname: "127.0.0.1", port: 0 };
  await using cluster = await startCluster(1, { listen, ...config });
  await test(
    (command, input) => {
      const words = typeof command === "string" ? command.split(" ") : command;
      const terminal = input instanceof MemoryTerminal
        ? input
        : new MemoryTerminal(input === undefined ? {} : { stdin: input });
      return flowmq([...words, "--server", cluster.server()], terminal);
    },
    cluster.server(),
    cluster,
  );
}

/** Runs `test` with a temporary directory, and removes the directory afterward. */
export async function withDirectory(test: (directory: string) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir();
  try {
    await test(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
