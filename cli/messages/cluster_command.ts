/**
 * `clusterCommand()` defines a command that connects to a cluster, as most do. Such a command
 * declares only its own flags, its help, and its requests and output.
 *
 * @module
 */

import type { Client } from "../../mod.ts";
import type { Arguments } from "../flags/arguments.ts";
import {
  type Command,
  type CommandDeclaration,
  type CommandResult,
  defineCommand,
} from "../flags/command.ts";
import { clusterFlags } from "../flags/common_arguments.ts";
import type { Flags, FlagValues } from "../flags/flags.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { withClient, type WithClientOptions } from "./cluster_client.ts";

/** Connects to the cluster named by the flags, runs `work` and closes the connection. */
export type WithCluster = <T>(
  work: (client: Client) => Promise<T>,
  options?: WithClientOptions,
) => Promise<T>;

/** The values of a cluster command's own flags and the shared ones. */
export type ClusterValues<F extends Flags> = FlagValues<F & typeof clusterFlags>;

export interface ClusterCommand<F extends Flags>
  extends Omit<CommandDeclaration<F>, "flags" | "run"> {
  /** The command's own flags. The connection flags and `--json` are added automatically. */
  readonly flags?: F;
  /**
   * Runs the command and returns its output. Only `ask` connects to the cluster, so validate the
   * arguments before calling it.
   */
  answer(
    args: Arguments<F & typeof clusterFlags>,
    ask: WithCluster,
    terminal: Terminal,
  ): Promise<CommandResult>;
}

export function clusterCommand<const F extends Flags = Readonly<Record<never, never>>>(
  { answer, flags, ...table }: ClusterCommand<F>,
): Command<F & typeof clusterFlags> {
  return defineCommand({
    ...table,
    flags: { ...flags!, ...clusterFlags },
    run: (args, terminal) =>
      answer(
        args,
        (work, options) => withClient(args.flags, terminal, `flowmq ${table.name}`, work, options),
        terminal,
      ),
  });
}
