/**
 * Flags of other tools and their FlowMQ equivalents. They appear only as a hint in the error for an
 * unknown flag, not in help.
 *
 * @module
 */

import type { Flags } from "./flags.ts";

const ATTEMPTS = /^--(max-)?(attempts|retries|tries)$/;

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
    say: "use -s HOST:PORT to set the server",
  },
  {
    names: /^(-f|--(file|input|data-binary))$/,
    needs: "whole",
    say: "pass the file on stdin: flowmq pub QUEUE --whole < FILE",
  },
  {
    names: /^(-[md]|--(message|body|data|payload))$/,
    needs: "whole",
    say: "pass the message as an argument: flowmq pub QUEUE BODY",
  },
  {
    names: /^(-c|--conf(ig)?(uration)?(-file)?)$/,
    needs: "config",
    say: "use --config FILE",
  },
  {
    names: /^(-c|--conf(ig)?(uration)?(-file)?)$/,
    needs: "server",
    say: "only nodes have a config file; set the server with -s HOST:PORT or FLOWMQ_SERVER",
  },
  { names: ATTEMPTS, needs: "maxDeliveries", say: "use --max-deliveries N" },
  {
    names: ATTEMPTS,
    needs: "server",
    say: "attempts are a queue setting: flowmq queue edit QUEUE --max-deliveries N",
  },
  {
    names: /^--concurrency$/,
    needs: "maxConcurrency",
    say: "use --max-concurrency N to limit all workers together",
  },
  { names: /^-k$/, needs: "key", say: "use --key TEXT" },
  {
    names: /^(-[tq]|--(topic|queue))$/,
    needs: "server",
    say: "pass the queue name as an argument",
  },
  {
    names: /^(-[nc]|--(limit|max|number|max-messages))$/,
    needs: "count",
    say: "use --count N",
  },
];

/** Returns the hint for another tool's flag, if `name` is one. */
export function foreignFlagHint(name: string, flags: Flags): string | undefined {
  return foreignFlags.find(({ names, needs }) => names.test(name) && needs in flags)?.say;
}
