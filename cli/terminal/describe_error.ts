/**
 * Converts any error to a one-line message and an exit code.
 *
 * @module
 */

import { InvalidTextError } from "../../lib/text/decode_text.ts";
import { ErrorCode, isArgumentError } from "../../lib/wire/mod.ts";
import {
  asTopicError,
  FlowMQError,
  isUpgradeDeferred,
  QueueNotFoundError,
  TopicNotFoundError,
} from "../../client/basics.ts";
import {
  CorruptFileError,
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

export interface ErrorDescription {
  /** One line with the problem, the value and the fix. */
  readonly line: string;
  readonly exitCode: ExitCode;
}

/**
 * Exit codes by error code, with advice if the error's message has none. Other errors exit with 1.
 */
const exitCodesByError: Readonly<Record<number, readonly [exitCode: ExitCode, advice?: string]>> = {
  [ErrorCode.notLeader]: [ExitCode.unreachable],
  [ErrorCode.noLeader]: [ExitCode.unreachable],
  [ErrorCode.shardHalted]: [ExitCode.unreachable],
  [ErrorCode.leadershipLost]: [ExitCode.unreachable],
  [ErrorCode.overloaded]: [ExitCode.unreachable],
  [ErrorCode.shuttingDown]: [ExitCode.unreachable],
  [ErrorCode.requestTimeout]: [ExitCode.unreachable],
  [ErrorCode.connectionLost]: [ExitCode.unreachable],
  [ErrorCode.queueNotFound]: [ExitCode.notFound],
  [ErrorCode.topicNotFound]: [ExitCode.notFound],
  [ErrorCode.topicExists]: [ExitCode.refused],
  [ErrorCode.topicInUse]: [ExitCode.refused, " (see it with: flowmq topic info)"],
  [ErrorCode.partitionNotFound]: [ExitCode.notFound],
  [ErrorCode.scheduleNotFound]: [ExitCode.notFound],
  [ErrorCode.batchNotFound]: [ExitCode.notFound],
  [ErrorCode.batchSealed]: [ExitCode.refused],
  [ErrorCode.batchRunning]: [ExitCode.refused],
  [ErrorCode.exclusiveConsumer]: [ExitCode.refused],
  [ErrorCode.redriveNotFound]: [
    ExitCode.notFound,
    " (list them with: flowmq queue dlq redrives)",
  ],
  [ErrorCode.messageNotFound]: [ExitCode.notFound],
  [ErrorCode.jobNotFound]: [ExitCode.notFound],
  [ErrorCode.jobRecordExpired]: [ExitCode.notFound],
  [ErrorCode.noJobRecords]: [ExitCode.refused],
  [ErrorCode.userNotFound]: [ExitCode.notFound],
  [ErrorCode.tokenNotFound]: [ExitCode.notFound],
  [ErrorCode.unsupportedProtocol]: [ExitCode.refused],
  [ErrorCode.queueExists]: [ExitCode.refused, " (see its settings with: flowmq queue info)"],
  [ErrorCode.scheduleExists]: [
    ExitCode.refused,
    ": see it with flowmq queue schedule ls, overwrite it with --replace, or remove it with " +
    "flowmq queue schedule rm",
  ],
  [ErrorCode.redriveRunning]: [ExitCode.refused, " (cancel it with: flowmq queue dlq cancel)"],
  [ErrorCode.queueNameInvalid]: [ExitCode.refused],
  [ErrorCode.settingsInvalid]: [ExitCode.refused],
  [ErrorCode.policyViolation]: [ExitCode.refused, " (see it with: flowmq policy info)"],
  [ErrorCode.policyNotFound]: [ExitCode.notFound],
  [ErrorCode.connectionNotFound]: [ExitCode.notFound],
  [ErrorCode.messageTooLarge]: [ExitCode.refused],
  [ErrorCode.invalidArgument]: [ExitCode.refused],
  [ErrorCode.limitReached]: [ExitCode.refused],
  [ErrorCode.diskFull]: [
    ExitCode.refused,
    " (see disk space and memory with: flowmq cluster status)",
  ],
  [ErrorCode.queueFull]: [ExitCode.refused],
  [ErrorCode.queueLocked]: [ExitCode.refused],
  [ErrorCode.queueNotEmpty]: [ExitCode.refused],
  [ErrorCode.queueInUse]: [ExitCode.refused],
  [ErrorCode.queueProtected]: [ExitCode.refused],
  [ErrorCode.dataLoss]: [ExitCode.refused],
  [ErrorCode.uniqueConflict]: [ExitCode.refused],
  [ErrorCode.requestFailed]: [ExitCode.failed, " (see the request with: flowmq queue dlq ls)"],
  [ErrorCode.queueGrowing]: [ExitCode.refused, " (see the progress with: flowmq queue info)"],
  [ErrorCode.messageLeased]: [ExitCode.refused, " (see the lease holder with: flowmq msg get)"],
  [ErrorCode.messageBlocked]: [ExitCode.refused],
  [ErrorCode.noHistory]: [ExitCode.refused, " (flowmq queue edit QUEUE --history 10m)"],
  [ErrorCode.loginRequired]: [ExitCode.refused],
  [ErrorCode.loginFailed]: [ExitCode.refused],
  [ErrorCode.permissionDenied]: [ExitCode.refused, " (grant permissions with: flowmq user edit)"],
  [ErrorCode.userExists]: [ExitCode.refused, " (change its permissions with: flowmq user edit)"],
};

/** Appended to the error of a request whose outcome is unknown. */
export const maybeAppliedNote = "; the request may still have been applied";

function describeClientError(error: FlowMQError): ErrorDescription {
  const [exitCode, advice = ""] = exitCodesByError[error.code] ?? [ExitCode.failed];
  const message = lowerFirst(error.message);
  if (isUpgradeDeferred(error)) return { line: message, exitCode: ExitCode.refused };
  if (error instanceof QueueNotFoundError && message.startsWith("queue ")) {
    const topicError = asTopicError(error);
    if (topicError !== error) return describeError(topicError);
    const name = JSON.stringify(error.queue);
    const line =
      `queue ${name} not found: list queues with flowmq queue ls, or create it with flowmq queue ` +
      "add";
    return { line, exitCode };
  }
  if (error instanceof TopicNotFoundError) {
    const line =
      `topic ${JSON.stringify(error.topic)} not found: list topics with flowmq topic ls, ` +
      "or create it with flowmq topic add";
    return { line, exitCode };
  }
  if (exitCode !== ExitCode.unreachable) return { line: message + advice, exitCode };
  // The cluster is reachable, and the message of the unanswered request has the cause and the fix.
  if (/^cannot get a reply .* ms: the (request|queue) /.test(message)) {
    return { line: message, exitCode };
  }
  const { cause } = error;
  const isOverloaded = cause instanceof FlowMQError && cause.code === ErrorCode.overloaded;
  // The message already quotes a cause that has a resource.
  const reason = isOverloaded && cause.resource === undefined
    ? `: ${lowerFirst(cause.message)}`
    : "";
  const unknown = error.maybeApplied ? maybeAppliedNote : "";
  const help = error.code === ErrorCode.shardHalted
    ? " (check the nodes with flowmq cluster status)"
    : " (check the nodes with flowmq cluster status, or raise --timeout)";
  return { line: message + reason + unknown + help, exitCode };
}

function describeStorageError(error: Error): string | undefined {
  if (error instanceof DataDirectoryLockedError) {
    const holder = error.pid === undefined ? "another process" : `process ${error.pid}`;
    return `data directory ${error.path} is in use by ${holder}: stop it, or choose another ` +
      "directory with --data";
  }
  if (error instanceof DataDirectoryMismatchError) {
    const { path, field, found, expected } = error;
    switch (field) {
      case "clusterId":
        return `data directory ${path} belongs to another cluster (${found}, not ${expected}): ` +
          "start with the --node and --cluster it was created with, or choose another " +
          "directory with --data";
      case "nodeId":
        // A node's ID is 0 until the cluster assigns one.
        if (found === "0") {
          return `data directory ${path} belongs to a node that was about to join a cluster: start it with --join, ` +
            "or choose another directory with --data";
        }
        return `data directory ${path} belongs to node ${found}, not to node ${expected}: ` +
          `start with --node ${found}, or choose another directory with --data (this one keeps its messages)`;
      case "shard":
        return `data directory ${path} holds shard ${found} where shard ${expected} belongs: the ` +
          "shard directories were moved; move them back";
    }
  }
  if (error instanceof ForeignDirectoryError) {
    return `${lowerFirst(error.message)}: choose an empty directory, or one that does not exist ` +
      "yet. A node's folder from flowmq secure init must be named secure";
  }
  if (error instanceof LeftOutNodeError) {
    return `node ${error.node} was excluded when the cluster was recovered, and ${error.path} ` +
      "may hold messages that the recovered cluster lacks. If the recovery was a mistake, run: " +
      `flowmq cluster recover ${error.path} --undo. Otherwise move the directory aside, and ` +
      "start with --join to add this machine as a new node";
  }
  if (error instanceof RemovedNodeError) {
    return `node ${error.node} was removed from its cluster. Move its data directory ${error.path} aside, and start with ` +
      "--join to add this machine as a new node. If a mistaken recovery removed it, run: " +
      `flowmq cluster recover ${error.path} --undo`;
  }
  if (error instanceof UnsupportedFormatError) {
    return `${error.path} has format version ${error.version}, which is newer than this version ` +
      "supports: use a newer flowmq";
  }
  if (error instanceof ForeignStateError) {
    return `${lowerFirst(error.message)}; nothing was changed: start the version that wrote it`;
  }
  // Matched by name, because an error from another thread arrives as a plain `Error`.
  const isSalvageable = error.name === "CorruptRecordError" ||
    error instanceof CorruptFileError && !/meta(\.copy)?$/.test(error.path);
  if (isSalvageable) {
    return `${lowerFirst(error.message)}; nothing was changed: restore the directory from a ` +
      "copy, or run flowmq cluster recover on it to keep what is readable";
  }
  if (error instanceof CorruptFileError) {
    return `${lowerFirst(error.message)}; nothing was changed: restore the directory from a ` +
      "copy, or save its messages with flowmq log dump, and import them into a new one";
  }
  // Matched by name, because an error from another thread arrives as a plain `Error`.
  if (error.name === "LaterVersionError") return lowerFirst(error.message);
  if (error instanceof DiskFullError) {
    return `${lowerFirst(error.message)}: free up disk space and restart the node`;
  }
  if (error instanceof StorageFailedError) {
    return `${lowerFirst(error.message)}: check the disk and the permissions of the directory`;
  }
  return undefined;
}

function describeSystemError(error: Error): string | undefined {
  const message = lowerFirst(error.message);
  if (error instanceof Deno.errors.NotCapable) return `${message}, or with -A`;
  if (error instanceof Deno.errors.PermissionDenied && !/^permission denied/.test(message)) {
    return `${message}: permission denied`;
  }
  // OS errors, such as a full disk or a directory in place of a file, are not bugs.
  if (error instanceof Deno.errors.NotFound || /\(os error \d+\)/.test(message)) return message;
  return undefined;
}

/**
 * The verb for the error message, by the runtime's name for a file operation. The default is
 * "open".
 */
const callVerbs: Readonly<Record<string, string>> = {
  readfile: "read",
  readdir: "read",
  mkdir: "create",
  remove: "remove",
  rename: "rename",
  writefile: "write",
};

/**
 * Rewrites an OS error so that it names the file once. The runtime reports `no such file or
 * directory (os error 2): readfile 'mail.txt'`, often after text that already names the file.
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
  const [, prefix, reason, call, path, rest] = match;
  const start = prefix ?? `cannot ${callVerbs[call!] ?? "open"} ${path}: `;
  return start + lowerFirst(reason!) + rest;
}

/**
 * In `scheme://user:password@host` and `user:password@host:port`, wherever a user has put those.
 */
const URL_PASSWORD =
  /(?<=\/\/[^\s:/@]{0,255}:)(?!\d+\b)[^"]{1,255}(?=@)|(?<=(?:^|[\s"])[\w.-]{1,255}:)(?!\/\/)\S{1,255}(?=@[\w.-]{1,255}:\d)/g;

/** Describes any error that a command throws. */
export function describeError(error: unknown): ErrorDescription {
  const description = describe(error);
  const line = description.line.replaceAll(/\s*\n\s*/g, " ").replaceAll(URL_PASSWORD, "***");
  return { ...description, line: line.trim() };
}

/**
 * Returns the reason for a file error without the path, for messages that already name the file.
 */
export function fileFailure(error: unknown): string {
  return describeError(error).line.replace(/ \(os error.*/s, "");
}

function describe(error: unknown): ErrorDescription {
  // Report the original error. An error during cleanup is only a consequence of it.
  if (error instanceof SuppressedError) return describe(error.suppressed);
  if (error instanceof CommandError) return { line: error.message, exitCode: error.exitCode };
  if (error instanceof InvalidTextError) return { line: error.message, exitCode: ExitCode.usage };
  if (error instanceof FlowMQError) return describeClientError(error);
  if (error instanceof Error) {
    // Matched by name, because an error from another thread arrives as a plain `Error`, and the
    // code for backups is loaded on demand.
    if (/^(AllReplicasLost|BackupFile|RestoreChoice)Error$/.test(error.name)) {
      return { line: lowerFirst(error.message), exitCode: ExitCode.failed };
    }
    const storage = describeStorageError(error);
    if (storage !== undefined) return { line: storage, exitCode: ExitCode.dataDirectory };
    const system = describeSystemError(error);
    if (system !== undefined) return { line: system, exitCode: ExitCode.failed };
    // The client rejects arguments such as an overlong key. Other range and type errors are bugs.
    if (isArgumentError(error)) {
      return { line: lowerFirst(error.message), exitCode: ExitCode.usage };
    }
  }
  const text = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
  return {
    line: `unexpected error: ${text} (this is a bug; set FLOWMQ_STACK=1 for a stack trace)`,
    exitCode: ExitCode.failed,
  };
}

/** Lowercases the first letter to follow `flowmq: `. Acronyms such as `TLS` are kept. */
function lowerFirst(text: string): string {
  return /^[A-Z][a-z' ]/.test(text) ? text[0]!.toLowerCase() + text.slice(1) : text;
}
