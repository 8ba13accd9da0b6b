/**
 * Any error as one line for a person and an exit code for a script.
 *
 * @module
 */

import { ErrorCode } from "../../wire/mod.ts";
import {
  FlowMQError,
  MessageTooLargeError,
  QueueNotFoundError,
} from "../../client/common/errors.ts";
import {
  CorruptFileError,
  CorruptRecordError,
  DataDirectoryLockedError,
  DataDirectoryMismatchError,
  DiskFullError,
  ForeignDirectoryError,
  ForeignStateError,
  LeftOutNodeError,
  RemovedNodeError,
  StorageFailedError,
  UnsupportedFormatError,
} from "../../storage/files/errors.ts";
import { ExitCode } from "./exit_codes.ts";
import { CommandError } from "./failures.ts";

/** What a person and a script are told. */
export interface ErrorDescription {
  /** One line: what, with which value, what to do. */
  readonly line: string;
  readonly exitCode: ExitCode;
}

/** The exit code for each error of a cluster that is no failure, and what to do if its message does not say it. */
const endings: Readonly<Record<number, readonly [exitCode: ExitCode, advice?: string]>> = {
  [ErrorCode.notLeader]: [ExitCode.unreachable],
  [ErrorCode.noLeader]: [ExitCode.unreachable],
  [ErrorCode.leadershipLost]: [ExitCode.unreachable],
  [ErrorCode.overloaded]: [ExitCode.unreachable],
  [ErrorCode.shuttingDown]: [ExitCode.unreachable],
  [ErrorCode.requestTimeout]: [ExitCode.unreachable],
  [ErrorCode.connectionLost]: [ExitCode.unreachable],
  [ErrorCode.queueNotFound]: [ExitCode.notFound],
  [ErrorCode.partitionNotFound]: [ExitCode.notFound],
  [ErrorCode.scheduleNotFound]: [ExitCode.notFound],
  [ErrorCode.redriveNotFound]: [
    ExitCode.notFound,
    ": flowmq queue dlq redrives lists them",
  ],
  [ErrorCode.messageNotFound]: [ExitCode.notFound],
  [ErrorCode.userNotFound]: [ExitCode.notFound],
  [ErrorCode.tokenNotFound]: [ExitCode.notFound],
  [ErrorCode.unsupportedProtocol]: [ExitCode.refused],
  [ErrorCode.queueExists]: [ExitCode.refused, " (flowmq queue info shows them)"],
  [ErrorCode.scheduleExists]: [
    ExitCode.refused,
    ": flowmq queue schedule ls shows it, --replace changes it, flowmq queue schedule rm makes room",
  ],
  [ErrorCode.redriveRunning]: [ExitCode.refused, " (flowmq queue dlq cancel ends that)"],
  [ErrorCode.queueNameInvalid]: [ExitCode.refused],
  [ErrorCode.settingsInvalid]: [ExitCode.refused],
  [ErrorCode.messageTooLarge]: [ExitCode.refused],
  [ErrorCode.invalidArgument]: [ExitCode.refused],
  [ErrorCode.limitReached]: [ExitCode.refused],
  [ErrorCode.diskFull]: [ExitCode.refused, " (flowmq cluster status shows how much there is)"],
  [ErrorCode.queueFull]: [ExitCode.refused],
  [ErrorCode.uniqueConflict]: [ExitCode.refused],
  [ErrorCode.requestFailed]: [ExitCode.failed, " (flowmq queue dlq ls has the request)"],
  [ErrorCode.queueGrowing]: [ExitCode.refused, " (flowmq queue info shows when it is over)"],
  [ErrorCode.messageLeased]: [ExitCode.refused, " (flowmq msg get shows who has it)"],
  [ErrorCode.messageBlocked]: [ExitCode.refused],
  [ErrorCode.noHistory]: [ExitCode.refused, " (flowmq queue edit QUEUE --history 10m)"],
  [ErrorCode.loginRequired]: [ExitCode.refused],
  [ErrorCode.loginFailed]: [ExitCode.refused],
  [ErrorCode.permissionDenied]: [ExitCode.refused, " (flowmq user edit changes that)"],
  [ErrorCode.userExists]: [ExitCode.refused, " (flowmq user edit changes what it may do)"],
};

/** Part of the description of a request whose outcome is unknown. */
export const maybeAppliedNote = "; it may have been carried out all the same";

function describeClientError(error: FlowMQError): ErrorDescription {
  const [exitCode, advice = ""] = endings[error.code] ?? [ExitCode.failed];
  const message = lowerFirst(error.message);
  if (error instanceof QueueNotFoundError) {
    const name = JSON.stringify(error.queue);
    const line =
      `there is no queue ${name}: flowmq queue ls lists them, flowmq queue add makes one`;
    return { line, exitCode };
  }
  if (error instanceof MessageTooLargeError) {
    const command = error.queue === undefined
      ? "serve --message-bytes-max"
      : "queue edit --max-message-bytes";
    const line = `${message} (flowmq ${command} raises the limit)`;
    return { line, exitCode };
  }
  if (exitCode !== ExitCode.unreachable) return { line: message + advice, exitCode };
  const { cause } = error;
  const isPutOff = cause instanceof FlowMQError && cause.code === ErrorCode.overloaded;
  const reason = isPutOff ? `: ${lowerFirst(cause.message)}` : "";
  const unknown = error.maybeApplied ? maybeAppliedNote : "";
  const help = " (flowmq cluster status shows which nodes are up, --timeout waits longer)";
  return { line: message + reason + unknown + help, exitCode };
}

function describeStorageError(error: Error): string | undefined {
  if (error instanceof DataDirectoryLockedError) {
    const holder = error.pid === undefined ? "another process" : `process ${error.pid}`;
    return `data directory ${error.path} is in use by ${holder}: stop that one, or choose another ` +
      "directory with --data";
  }
  if (error instanceof DataDirectoryMismatchError) {
    const { path, field, found, expected } = error;
    switch (field) {
      case "clusterId":
        return `data directory ${path} belongs to another cluster (${found}, not ${expected}): ` +
          "start with the --node and --cluster it was made with, or choose another with --data";
      case "nodeId":
        // A node has no number before the cluster has given it one.
        if (found === "0") {
          return `data directory ${path} belongs to a node that was about to join a cluster: start it with --join, ` +
            "or choose another directory with --data";
        }
        return `data directory ${path} belongs to node ${found}, not to node ${expected}: ` +
          `start with --node ${found}, or choose another directory with --data (this one keeps its messages)`;
      case "shard":
        return `data directory ${path} holds shard ${found} where shard ${expected} belongs: ` +
          "its directories were moved; put them back";
    }
  }
  if (error instanceof ForeignDirectoryError) {
    return `${lowerFirst(error.message)}: choose an empty directory, or one that is not there yet`;
  }
  if (error instanceof LeftOutNodeError) {
    return `node ${error.node} was left out when the cluster was recovered, and ${error.path} may hold messages that the ` +
      `recovered cluster lacks. If the recovery was a mistake, run: flowmq cluster recover ${error.path} --undo. ` +
      "Otherwise move the directory aside, and start with --join to add this machine as a new node";
  }
  if (error instanceof RemovedNodeError) {
    return `node ${error.node} was removed from its cluster. Move its data directory ${error.path} aside, and start with ` +
      "--join to add this machine as a new node. If a mistaken recovery removed it, run: " +
      `flowmq cluster recover ${error.path} --undo`;
  }
  if (error instanceof UnsupportedFormatError) {
    return `${error.path} has format version ${error.version}, which is newer than this program ` +
      "reads: start a newer flowmq";
  }
  if (error instanceof ForeignStateError) {
    return `${lowerFirst(error.message)}; nothing was changed: start the version that wrote it`;
  }
  if (error instanceof CorruptRecordError || error instanceof CorruptFileError) {
    return `${lowerFirst(error.message)}; nothing was changed: restore the directory from a copy`;
  }
  // It may come from another thread, as a plain error of that name.
  if (error.name === "LaterVersionError") return lowerFirst(error.message);
  if (error instanceof DiskFullError) {
    return `${lowerFirst(error.message)}: make room on the disk and start the node again`;
  }
  if (error instanceof StorageFailedError) {
    return `${lowerFirst(error.message)}: check the disk and the permissions of the directory`;
  }
  return undefined;
}

function describeSystemError(error: Error): ErrorDescription | undefined {
  const message = lowerFirst(error.message);
  if (error instanceof Deno.errors.NotCapable) {
    return { line: `${message}, or with -A`, exitCode: ExitCode.failed };
  }
  if (error instanceof Deno.errors.PermissionDenied && !/^permission denied/.test(message)) {
    return { line: `${message}: no permission`, exitCode: ExitCode.failed };
  }
  // A full disk, a directory where a file should be: what the system refuses is no bug.
  if (error instanceof Deno.errors.NotFound || /\(os error \d+\)/.test(message)) {
    return { line: message, exitCode: ExitCode.failed };
  }
  return undefined;
}

/** An argument that the client refuses, such as a key that is too long. Other such errors are bugs. */
function describeArgumentError(error: Error): ErrorDescription | undefined {
  if (!(error instanceof RangeError || error instanceof TypeError)) return undefined;
  // Errors of the language itself, such as "Cannot read properties of undefined", have other verbs.
  return /^Cannot (bring|consume|make|open|publish) |: of what was given, /.test(error.message)
    ? { line: lowerFirst(error.message), exitCode: ExitCode.usage }
    : undefined;
}

/** What the runtime was doing with a file, where "open" would not say it. */
const callVerbs: Readonly<Record<string, string>> = {
  readfile: "read",
  readdir: "read",
  mkdir: "make",
  remove: "remove",
  rename: "rename",
  writefile: "write",
};

/**
 * Names a file once. The runtime says `no such file or directory (os error 2): readfile 'mail.txt'`, often behind
 * words that name the file already.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const told = "no such file or directory (os error 2): readfile 'mail.txt'";
 * assertEquals(nameFileOnce(told), "cannot read mail.txt: no such file or directory");
 * assertEquals(nameFileOnce(`no template: ${told}`), "no template: no such file or directory");
 * ```
 */
export function nameFileOnce(line: string): string {
  const match = /^(.*: )?([^:]+?) \(os error \d+\): ([a-z]+) '(.*?)'(?: -> '.*?')?(.*)$/.exec(line);
  if (match === null) return line;
  const [, said, reason, call, path, rest] = match;
  const start = said ?? `cannot ${callVerbs[call!] ?? "open"} ${path}: `;
  return start + lowerFirst(reason!) + rest;
}

/** Describes whatever a command threw. */
export function describeError(error: unknown): ErrorDescription {
  const description = describe(error);
  return { ...description, line: description.line.replaceAll(/\s*\n\s*/g, " ").trim() };
}

/** Says why a file cannot be used, for a line that names the file itself. */
export function fileFailure(error: unknown): string {
  return describeError(error).line.replace(/ \(os error.*/s, "");
}

function describe(error: unknown): ErrorDescription {
  // The first error matters. Another one while tidying up only follows from it.
  if (error instanceof SuppressedError) return describe(error.suppressed);
  if (error instanceof CommandError) return { line: error.message, exitCode: error.exitCode };
  if (error instanceof FlowMQError) return describeClientError(error);
  if (error instanceof Error) {
    const storage = describeStorageError(error);
    if (storage !== undefined) return { line: storage, exitCode: ExitCode.dataDirectory };
    const expected = describeSystemError(error) ?? describeArgumentError(error);
    if (expected !== undefined) return expected;
  }
  const text = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
  return {
    line: `unexpected error: ${text} (a bug; with FLOWMQ_STACK=1 it says where)`,
    exitCode: ExitCode.failed,
  };
}

/** A sentence as the continuation of `flowmq: `; an abbreviation such as `TLS` keeps its capitals. */
function lowerFirst(text: string): string {
  return /^[A-Z][a-z' ]/.test(text) ? text[0]!.toLowerCase() + text.slice(1) : text;
}
