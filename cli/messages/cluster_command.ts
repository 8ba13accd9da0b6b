/**
 * Commands that ask a cluster something. Most commands are of this kind: such a one is its flags, its examples,
 * and what it asks and tells.
 *
 * @module
 */

import type { Client } from "../../mod.ts";
import type { Arguments } from "../flags/arguments.ts";
import { type Command, defineCommand, type Ending } from "../flags/command.ts";
import { clusterFlags } from "../flags/common_arguments.ts";
import type { Flags, FlagValues } from "../flags/flags.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { withClient, type WithClientOptions } from "./cluster_client.ts";

/** Connects to the cluster that the flags name, asks, and closes the connection. */
export type Ask = <T>(
  question: (client: Client) => Promise<T>,
  options?: WithClientOptions,
) => Promise<T>;

/** The values of the flags of such a command: its own, and those that all of them have. */
export type ClusterValues<F extends Flags> = FlagValues<F & typeof clusterFlags>;

/** The table of such a command. */
export interface ClusterCommand<F extends Flags> extends Omit<Command<F>, "flags" | "run"> {
  /** Its own flags, if it has any. Those that name the cluster, and `--json`, are added to them. */
  readonly flags?: F;
  /** Asks the cluster, and says what to tell. Arguments that cannot be used are refused before. */
  answer(
    args: Arguments<F & typeof clusterFlags>,
    ask: Ask,
    terminal: Terminal,
  ): Promise<Ending>;
}

/** Makes a command. */
export function clusterCommand<const F extends Flags = Readonly<Record<never, never>>>(
  { answer, flags, ...table }: ClusterCommand<F>,
): Command<F & typeof clusterFlags> {
  return defineCommand({
    ...table,
    flags: { ...flags!, ...clusterFlags },
    run: (args, terminal) =>
      answer(
        args,
        (question, options) =>
          withClient(args.flags, terminal, `flowmq ${table.name}`, question, options),
        terminal,
      ),
  });
}
