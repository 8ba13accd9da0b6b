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
  [ExitCode.ok]: "Success.",
  [ExitCode.failed]: "Failure: a message was not confirmed, a check failed, or a node had to stop.",
  [ExitCode.usage]: "Usage error: an unknown command or flag, or an invalid value.",
  [ExitCode.unreachable]: "No server responded in time, or the cluster has no leader.",
  [ExitCode.notFound]: "The queue or message was not found.",
  [ExitCode.refused]:
    "The server rejected the request: an invalid name, setting or message, or a limit was reached.",
  [ExitCode.dataDirectory]:
    "The data directory is locked, corrupt or inaccessible, or belongs to another cluster or node.",
  [ExitCode.addressInUse]: "The listen address is in use, or does not belong to this machine.",
  [ExitCode.nothingCame]:
    "No message was received (flowmq sub --fail-empty), or a job has not finished (flowmq job wait --max-wait).",
  [ExitCode.interrupted]: "Interrupted by Ctrl-C or SIGTERM before the work was done.",
};
