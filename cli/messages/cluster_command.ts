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

/** Runs a command that connects for itself: see {@linkcode ClusterCommand}. */
export type Answer<F extends Flags = Record<never, never>> = (
  args: Arguments<F & typeof clusterFlags>,
  withCluster: WithCluster,
  terminal: Terminal,
) => Promise<CommandResult>;

/**
 * Most commands have `run`, which gets a connected client. A command has `answer` instead if it
 * must act before it connects, for example to reject flags that conflict.
 */
export type ClusterCommand<F extends Flags> =
  & Omit<CommandDeclaration<F>, "flags" | "run">
  & {
    /** The command's own flags. The connection flags and `--json` are added automatically. */
    readonly flags?: F;
  }
  & ({ readonly run: Run<F> } | { readonly answer: Answer<F> });

type Run<F extends Flags> = (
  args: Arguments<F & typeof clusterFlags>,
  client: Client,
  terminal: Terminal,
) => Promise<CommandResult>;

export function clusterCommand<const F extends Flags = Readonly<Record<never, never>>>(
  command: ClusterCommand<F>,
): Command<F & typeof clusterFlags> {
  return defineCommand({
    ...command,
    flags: { ...command.flags!, ...clusterFlags },
    run(args, terminal) {
      const withCluster: WithCluster = (work, options) =>
        withClient(args.flags, terminal, `flowmq ${command.name}`, work, options);
      return "run" in command
        ? withCluster((client) => command.run(args, client, terminal))
        : command.answer(args, withCluster, terminal);
    },
  });
}
