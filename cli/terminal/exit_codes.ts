/**
 * The exit codes of commands. Scripts depend on them, so their meanings never change.
 *
 * @module
 */

export const ExitCode = {
  ok: 0,
  failed: 1,
  usage: 2,
  unreachable: 3,
  notFound: 4,
  refused: 5,
  dataDirectory: 6,
  addressInUse: 7,
  nothingCame: 8,
  /** The shell convention for Ctrl-C: 128 plus the number of SIGINT. */
  interrupted: 130,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** The help text of each exit code. */
export const exitCodeMeanings: Readonly<Record<ExitCode, string>> = {
  [ExitCode.ok]: "Done.",
  [ExitCode.failed]:
    "Failed: a message was not confirmed, a check did not hold, a node had to stop.",
  [ExitCode.usage]: "Unknown command or flag, or a value that a flag does not take.",
  [ExitCode.unreachable]: "No server answered in time, or the cluster has no leader.",
  [ExitCode.notFound]: "There is no such queue or message.",
  [ExitCode.refused]:
    "The server refused: a name, a setting or a message it does not take, or a limit.",
  [ExitCode.dataDirectory]:
    "The data directory cannot be used: locked, of another cluster or node, damaged, no permission.",
  [ExitCode.addressInUse]: "The address to listen on is in use, or is not one of this machine.",
  [ExitCode.nothingCame]: "No message came: only flowmq sub --fail-empty says so.",
  [ExitCode.interrupted]: "Stopped by Ctrl-C or SIGTERM before the work was done.",
};
