/**
 * Reads definitions from a file, with the secrets that it refers to, or from a running RabbitMQ.
 *
 * @module
 */

import { decodeText } from "../../../lib/text/decode_text.ts";
import { type LineFinding, parseText } from "../../definitions/document.ts";
import type { Definitions, Finding, Unmapped } from "../../definitions/model.ts";
import { isManagementUrl, readManagementApi } from "../../definitions/rabbitmq/management_api.ts";
import {
  type Converted,
  convertRabbitMq,
  isRabbitMqDefinitions,
  type ReservedUser,
} from "../../definitions/rabbitmq/mod.ts";
import type { RabbitMqAccess } from "../../definitions/rabbitmq/access.ts";
import { readDefinitions, type SecretSource } from "../../definitions/read_file.ts";
import { DEFINITIONS_LIMIT } from "../../definitions/syntax/limits.ts";
import { readSecret } from "../../node/secret_file.ts";
import { readFileWithin, readStreamWithin } from "../../terminal/bounded_input.ts";
import { dirname, resolve } from "../../terminal/paths.ts";
import type { Terminal } from "../../terminal/terminal.ts";

export interface Input {
  /** The file's name in messages. */
  readonly name: string;
  readonly definitions: Definitions;
  readonly problems: readonly LineFinding[];
  readonly unmapped: readonly Unmapped[];
  /** Set for RabbitMQ's definitions. */
  readonly rabbitMqQueues?: Converted["queues"];
  /** The line is 0 if there is no file. */
  locate(finding: Finding): LineFinding;
}

export interface InputOptions {
  readonly prune?: boolean;
  readonly withUser?: readonly ReservedUser[];
  readonly rabbitMq: () => RabbitMqAccess;
}

const NO_PRUNING = "RabbitMQ's format cannot describe everything in a cluster, so --prune would " +
  "delete too much: apply the file without it, and export the result";

/** What CI systems and template tools leave in place of a value that they do not know. */
const PLACEHOLDER = /^(\$\{.*\}|\$\(.*\)|\$[A-Z][A-Z0-9]*(_[A-Z0-9]+)+|\{\{.*\}\})$/s;

function secretIn(variable: string, terminal: Terminal): string {
  // A tool such as envsubst may have put the secret in place of the name, so do not print it.
  if (!/^[A-Za-z_]\w*$/.test(variable)) {
    throw new Error("env must be the name of a variable, such as SHOP_TOKEN, without $ or braces");
  }
  const secret = terminal.environment(variable)?.trim();
  if (secret) return secret;
  // Any other name may be the secret itself, pasted by mistake.
  const named = /^[A-Z][A-Z\d_]*$/.test(variable) ? variable : "that env names";
  throw new Error(`the variable ${named} is not set, or empty: set it to the secret`);
}

/** @param path A file, `-` for stdin, or the URL of RabbitMQ's management API. */
export async function readInput(
  path: string,
  { prune = false, withUser, rabbitMq }: InputOptions,
  terminal: Terminal,
): Promise<Input> {
  const imported = (
    { definitions, problems, unmapped, queues }: Converted,
    source: Pick<Input, "name" | "locate">,
  ): Input => ({
    ...source,
    definitions,
    problems: [...problems, ...prune ? [{ message: NO_PRUNING }] : []].map(source.locate),
    unmapped,
    rabbitMqQueues: queues,
  });
  if (isManagementUrl(path)) {
    const { name, value, choices } = await readManagementApi(
      path,
      rabbitMq(),
      terminal.interrupted,
    );
    const locate = ({ message }: Finding): LineFinding => ({ line: 0, message });
    return imported(convertRabbitMq(value, { choices, withUsers: withUser }), { name, locate });
  }
  const isStdin = path === "-";
  const name = isStdin ? "stdin" : path;
  const text = decodeText(
    isStdin
      ? await readStreamWithin(terminal.stdin, name, DEFINITIONS_LIMIT)
      : readFileWithin(path, DEFINITIONS_LIMIT),
    name,
  );
  const { value, problems: syntaxErrors, isComplete, impliedVersion, lastLine, locate } = parseText(
    text,
  );
  const input = { name, locate };
  if (syntaxErrors.length > 0) {
    return { ...input, definitions: {}, problems: syntaxErrors, unmapped: [] };
  }
  if (isRabbitMqDefinitions(value)) {
    return imported(convertRabbitMq(value, { withUsers: withUser }), input);
  }
  const secretOf = ({ file, env }: SecretSource): string => {
    const secret = file === undefined
      ? secretIn(env!, terminal)
      : readSecret(resolve(isStdin ? "." : dirname(path), file));
    if (!PLACEHOLDER.test(secret)) return secret;
    throw new Error(`${file ?? env} holds an unexpanded placeholder: set it to the secret itself`);
  };
  const read = readDefinitions(value, secretOf, impliedVersion);
  const problems = read.problems.map(locate);
  if (prune && !isComplete && problems.length === 0) {
    const message = "--prune needs proof that the file is not truncated: end it with the line ...";
    problems.push({ line: lastLine, message });
  }
  return { ...input, definitions: read.definitions, problems, unmapped: [] };
}

/** The start of a message about a finding: `FILE:LINE`, or the URL. */
export function placeIn({ name }: Pick<Input, "name">, { line }: LineFinding): string {
  return line === 0 ? name : `${name}:${line}`;
}
