/**
 * Flags of other tools and their FlowMQ equivalents. They appear only as a hint in the error for an
 * unknown flag, not in help.
 *
 * @module
 */

import type { Flags } from "./flags.ts";

const foreignFlags: readonly {
  readonly names: RegExp;
  /** The hint applies only to commands that have this flag. */
  readonly needs: string;
  /** The text that follows "unknown flag --host: ". */
  readonly say: string;
}[] = [
  {
    names: /^(-h(?!elp).*|--(host|hostname|port|url|addr|address|brokers?|bootstrap-servers?))$/,
    needs: "server",
    say: "-s HOST:PORT names the server",
  },
  {
    names: /^(-f|--(file|input|data-binary))$/,
    needs: "whole",
    say: "a file comes from stdin, flowmq pub QUEUE --whole < FILE",
  },
  {
    names: /^(-[md]|--(message|body|data|payload))$/,
    needs: "whole",
    say: "the message needs no flag, flowmq pub QUEUE BODY",
  },
  {
    names: /^(-c|--conf(ig)?(uration)?(-file)?)$/,
    needs: "config",
    say: "--config FILE names the file",
  },
  {
    names: /^(-c|--conf(ig)?(uration)?(-file)?)$/,
    needs: "server",
    say: "only nodes have a file of settings; -s HOST:PORT or FLOWMQ_SERVER names a server",
  },
  { names: /^-k$/, needs: "key", say: "--key TEXT does that" },
  { names: /^(-[tq]|--(topic|queue))$/, needs: "server", say: "the name of a queue needs no flag" },
  {
    names: /^(-[nc]|--(limit|max|number|max-messages))$/,
    needs: "count",
    say: "--count N does that",
  },
];

/** Returns the hint for another tool's flag, if `name` is one. */
export function foreignFlagHint(name: string, flags: Flags): string | undefined {
  return foreignFlags.find(({ names, needs }) => names.test(name) && needs in flags)?.say;
}
