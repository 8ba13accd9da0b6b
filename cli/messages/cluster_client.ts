/**
 * Connects a client for the duration of a command.
 *
 * @module
 */

import {
  type Client,
  connect,
  ConnectionLostError,
  FlowMQError,
  parseMessageId,
  type QueueInfo,
  QueueNotFoundError,
  RequestTimeoutError,
  type TlsSettings,
} from "../../mod.ts";
import { coreOf } from "../../client/internal.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import { denoClientRuntime, denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { TlsError } from "../../lib/runtime/tls_failure.ts";
import { ErrorCode, MalformedFrameError } from "../../lib/wire/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { formatMs } from "../terminal/format.ts";
import { deadLetterQueueOf } from "../../format/queue_name.ts";
import { closestWord } from "../../lib/text/edit_distance.ts";
import { describeError } from "../terminal/describe_error.ts";
import { describeRoute } from "../../format/rules/dead_letter_route.ts";
import { HINT_TIMEOUT_MS, intendedTopic, topicHint } from "./topic_lookup.ts";
import { readCertificates, readKey } from "../node/pem_files.ts";
import { readSecret } from "../node/secret_file.ts";
import { SecureFile } from "../node/secure_folder.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { interruptGrace, sleep } from "../terminal/waiting.ts";
import type { clientFlags } from "../flags/common_arguments.ts";
import type { FlagValues } from "../flags/flags.ts";

type AllValues = FlagValues<typeof clientFlags>;

/** The authentication and TLS flags. */
export type ClientAccess = Partial<Omit<AllValues, "server" | "timeout">>;

/** The values of all connection flags. */
export type ClientFlagValues = Pick<AllValues, "server" | "timeout"> & ClientAccess;

/** A short close timeout after Ctrl-C, so that an unreachable cluster does not delay the exit. */
const interruptedCloseMs = 500;

/** The retry delay when the nodes are at their client limit. */
const clientLimitRetryMs = 500;

/** Adds a suggestion to a queue-not-found error. Returns other errors unchanged. */
async function withQueueSuggestion(error: unknown, client: Client): Promise<unknown> {
  if (!(error instanceof QueueNotFoundError)) return error;
  // The user may lack the permission to list queues.
  const [queues, topic] = await Promise.all([
    client.queues({ timeoutMs: HINT_TIMEOUT_MS }).catch(() => []),
    intendedTopic(client, error.queue),
  ]);
  const hint = topic === undefined ? missingQueueHint(error.queue, queues) : topicHint(topic.name);
  if (hint === undefined) return error;
  const { exitCode } = describeError(error);
  const line = `queue ${JSON.stringify(error.queue)} not found: ${hint}`;
  return new CommandError(line, exitCode, { cause: error });
}

function missingQueueHint(missing: string, queues: readonly QueueInfo[]): string | undefined {
  const names = queues.map(({ name }) => name);
  const message = parseMessageId(missing);
  if (message !== undefined && names.includes(message.queue)) {
    return `this is the ID of a message in queue ${JSON.stringify(message.queue)}; use it with ` +
      "flowmq msg get or flowmq explain";
  }
  const origin = queues.find(({ name, settings }) => deadLetterQueueOf(name, settings) === missing);
  if (origin !== undefined) {
    const route = describeRoute(origin.settings);
    if (route !== undefined) {
      return `the dead letters of queue ${JSON.stringify(origin.name)} are ${route}`;
    }
    return `no message of queue ${JSON.stringify(origin.name)} has been dead-lettered yet`;
  }
  const suggestion = closestWord(missing, names);
  return suggestion &&
    `did you mean ${JSON.stringify(suggestion)}? (flowmq queue ls lists them all)`;
}

/**
 * Connects a client. Throws a {@linkcode CommandError} if no node accepts the connection in time.
 */
export async function connectTo(
  values: ClientFlagValues,
  { interrupted: signal, clock }: Pick<Terminal, "interrupted" | "clock">,
  name: string,
): Promise<Client> {
  const nowMs = () => (clock ?? denoClock).monotonic();
  const startMs = nowMs();
  for (;;) {
    try {
      const client = await connect(values.server, {
        name,
        ...credentialsOf(values),
        connectTimeoutMs: values.timeout,
        requestTimeoutMs: values.timeout,
        signal,
        ...(clock !== undefined && { runtime: { ...denoClientRuntime(), clock } }),
      });
      coreOf(client).isGateway = true;
      return client;
    } catch (error) {
      if (signal.aborted) {
        throw new CommandError(
          `interrupted while connecting to ${values.server.join(", ")}: nothing was changed`,
          ExitCode.interrupted,
          { cause: error },
        );
      }
      const isFull = error instanceof FlowMQError && error.code === ErrorCode.limitReached;
      // Scripts often run many short commands at once, so a connection slot should free up soon.
      if (isFull && nowMs() - startMs + clientLimitRetryMs < values.timeout) {
        await sleep(clientLimitRetryMs, signal, clock);
        continue;
      }
      if (error instanceof ConnectionLostError || error instanceof RequestTimeoutError) {
        throw unreachableError(values, error);
      }
      throw error;
    }
  }
}

/** Returns the token and TLS options for `connect()`. */
export function credentialsOf(values: ClientAccess): { token?: string; tls?: TlsSettings } {
  return omitUndefined({ token: values.token ?? readToken(values), tls: tlsOf(values) });
}

function readToken(values: ClientAccess): string | undefined {
  const { tokenFile = inSecureDir(values, SecureFile.adminToken) } = values;
  try {
    return tokenFile === undefined ? undefined : readSecret(tokenFile);
  } catch (error) {
    const isMissing = error instanceof UsageError && /no such file/i.test(error.message);
    if (!isMissing || values.tokenFile !== undefined) throw error;
    throw new UsageError(
      `${error.message}. Set --secure-dir to the output of flowmq secure init or to a node's ` +
        "DATA/secure, or pass --token-file",
    );
  }
}

function inSecureDir({ secureDir }: ClientAccess, name: string): string | undefined {
  return secureDir === undefined ? undefined : `${secureDir}/${name}`;
}

/** Returns the client's TLS settings, or `undefined` for plaintext. */
export function tlsOf(values: ClientAccess): TlsSettings | undefined {
  const { tls = false, tlsCa = inSecureDir(values, SecureFile.ca), tlsCert, tlsKey } = values;
  if ((tlsCert === undefined) !== (tlsKey === undefined)) {
    throw new UsageError("--tls-cert and --tls-key must be used together");
  }
  const settings = {
    ...(tlsCa === undefined ? {} : { caCerts: readCertificates(tlsCa) }),
    ...(tlsCert === undefined
      ? {}
      : { cert: readCertificates(tlsCert).join(""), key: readKey(tlsKey!) }),
  };
  const isPlain = !tls && tlsCa === undefined && tlsCert === undefined;
  return isPlain ? undefined : settings;
}

/** Builds the error for an unreachable cluster, with the cause and advice. */
function unreachableError({ server, timeout }: ClientFlagValues, error: Error): CommandError {
  let cause: unknown = error;
  while (cause instanceof Error && cause.cause instanceof Error) {
    cause = cause.cause;
    if (!(cause instanceof TlsError || cause instanceof MalformedFrameError)) continue;
    const fix = cause.message.endsWith("does not use TLS")
      ? ". Connect without --tls, --tls-ca and --secure-dir, or enable TLS on the node"
      : "";
    const line = `cannot use ${server.join(", ")}: ${cause.message.replace(/^C/, "c")}${fix}`;
    return new CommandError(line, ExitCode.unreachable, { cause: error });
  }
  if (cause instanceof FlowMQError && cause.code === ErrorCode.unsupportedProtocol) {
    return new CommandError(cause.message, ExitCode.unreachable, { cause: error });
  }
  const tryOtherNodes = "try other nodes with -s HOST:PORT,HOST:PORT";
  if (cause instanceof FlowMQError && cause.code === ErrorCode.limitReached) {
    return new CommandError(
      `${cause.message}. Otherwise ${tryOtherNodes}, or raise --timeout`,
      ExitCode.unreachable,
      { cause: error },
    );
  }
  // If several nodes were tried, the message lists their reasons. Use the first.
  const detail = cause instanceof Error && cause !== error
    ? cause.message
    : /any node: (?:Cannot connect to \S+: )?([^;]+)/.exec(error.message)?.[1];
  const reason = detail === undefined ? "" : ` (${detail})`;
  const fix = `start one with flowmq serve, ${tryOtherNodes}, or raise --timeout`;
  return new CommandError(
    `no node responded at ${server.join(", ")} within ${formatMs(timeout)}${reason}: ${fix}`,
    ExitCode.unreachable,
    { cause: error },
  );
}

/** Waits for work, but abandons it shortly after Ctrl-C if it ignores the signal. */
async function untilInterrupted<T>(work: Promise<T>, terminal: Terminal): Promise<T> {
  using grace = interruptGrace(terminal, interruptedCloseMs);
  const abandoned = grace.expired.then(() => {
    throw new CommandError(
      "interrupted before the response arrived: the request may have been applied",
      ExitCode.interrupted,
      { cause: terminal.interrupted.reason },
    );
  });
  return await Promise.race([work, abandoned]);
}

export interface WithClientOptions {
  /**
   * Set if the work limits its own shutdown time. Otherwise it is abandoned a few seconds after
   * Ctrl-C.
   */
  readonly ownsShutdown?: boolean;
}

/** Runs `work` with a connected client, and always closes the client afterward. */
export async function withClient<T>(
  values: ClientFlagValues,
  terminal: Terminal,
  name: string,
  work: (client: Client) => Promise<T>,
  { ownsShutdown = false }: WithClientOptions = {},
): Promise<T> {
  const client = await connectTo(values, terminal, name);
  try {
    if (ownsShutdown) return await work(client);
    return await untilInterrupted(work(client), terminal);
  } catch (error) {
    throw await withQueueSuggestion(error, client);
  } finally {
    const timeoutMs = terminal.interrupted.aborted ? interruptedCloseMs : values.timeout;
    await client.close({ timeoutMs });
  }
}
