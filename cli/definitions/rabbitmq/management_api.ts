/**
 * Reads the definitions of a running RabbitMQ, and the policies that it has chosen.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { isJsonObject } from "../../../lib/runtime/realms.ts";
import type { RabbitMqAccess } from "./access.ts";
import { DEFINITIONS_LIMIT } from "../syntax/limits.ts";
import { type InputLimit, readStreamWithin } from "../../terminal/bounded_input.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import type { JsonObject } from "./fields.ts";
import type { ChosenPolicies, PolicyChoices } from "./policy_set.ts";

/** An export of many thousand queues is slow. */
const TIMEOUT_MS = 120_000;

const RESPONSE_LIMIT: InputLimit = {
  ...DEFINITIONS_LIMIT,
  fix: "export each virtual host to a file, and pass those",
};

const COLUMNS = "columns=vhost,name,policy,operator_policy,effective_policy_definition";

export function isManagementUrl(text: string): boolean {
  return /^https?:\/\//i.test(text);
}

export interface ManagementApi extends Disposable {
  /** Its URL, without credentials. */
  readonly name: string;
  /** @throws {CommandError} If the response is not JSON. */
  get(path: string): Promise<unknown>;
}

/** @param address The URL of the management UI, with an optional user name. */
export function openManagementApi(
  address: string,
  { passwordOf, caCerts }: RabbitMqAccess,
  signal: AbortSignal,
  timeoutMs: number = TIMEOUT_MS,
): ManagementApi {
  const url = URL.parse(address);
  if (url === null || url.password !== "") {
    throw new UsageError(
      "the management API's URL must be http[s]://USER@HOST:PORT, without a password: pass that " +
        "with --rabbitmq-password-file",
    );
  }
  const user = decodeURIComponent(url.username) || "guest";
  const name = url.origin + url.pathname.replace(/\/(api(\/definitions)?\/?)?$/, "");
  const authorization = `Basic ${Buffer.from(`${user}:${passwordOf(user)}`).toString("base64")}`;
  const client = Deno.createHttpClient({ caCerts: [...caCerts] });

  async function get(path: string): Promise<unknown> {
    let response: Response;
    let text: string;
    try {
      const ended = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
      // A redirect could send the password to another host.
      response = await fetch(`${name}/api/${path}`, {
        client,
        headers: { authorization },
        redirect: "manual",
        signal: ended,
      });
      const bytes = await readStreamWithin(
        response.body,
        `the response of ${name}`,
        RESPONSE_LIMIT,
      );
      text = new TextDecoder().decode(bytes);
    } catch (cause) {
      if (cause instanceof CommandError) throw cause;
      if (signal.aborted) throw new CommandError("interrupted", ExitCode.interrupted, { cause });
      const reason = ((cause as Error).cause as Error | undefined ?? cause as Error).message;
      throw new CommandError(
        `cannot reach RabbitMQ's management API at ${name} (${reason.replace(/^.*?\): /, "")}): ` +
          "check the port, usually 15672, and --rabbitmq-ca, or pass an exported file",
        ExitCode.unreachable,
        { cause },
      );
    }
    if (response.status === 401 || response.status === 403) {
      throw new CommandError(
        `${name} rejected user ${user}: check the password, and that the user has the tag ` +
          "administrator",
        ExitCode.refused,
      );
    }
    try {
      if (response.ok) return JSON.parse(text);
    } catch {
      // A proxy's login page, for example.
    }
    throw new CommandError(
      `${name}/api/${path.split("?")[0]} returned status ${response.status}, and no result: use ` +
        "the URL of RabbitMQ's management UI, or pass an exported file",
      ExitCode.refused,
    );
  }

  return { name, get, [Symbol.dispose]: () => client.close() };
}

export async function readManagementApi(
  address: string,
  access: RabbitMqAccess,
  signal: AbortSignal,
): Promise<{ name: string; value: unknown; choices: PolicyChoices }> {
  using api = openManagementApi(address, access, signal);
  const { name, get } = api;

  async function list(path: string): Promise<Map<string, JsonObject>> {
    const result = await get(path);
    const entries = Array.isArray(result) ? result.filter(isJsonObject) : [];
    return new Map(entries.map((one) => [JSON.stringify([one.vhost, one.name]), one]));
  }

  const value = await get("definitions");
  const listings = {
    queue: await list(`queues?disable_stats=true&${COLUMNS}`),
    exchange: await list(`exchanges?disable_stats=true&${COLUMNS}`),
  };
  // RabbitMQ 3 reports operator policies only with the statistics, which a new queue lacks.
  const withStats = listings.queue.values().every(hasOperatorPolicy)
    ? listings.queue
    : await list(`queues?${COLUMNS}`);
  const nameIn = (field: unknown): string | null => typeof field === "string" && field || null;
  const choices: PolicyChoices = (vhost, kind, name): ChosenPolicies => {
    const key = JSON.stringify([vhost, name]);
    const [entry, stats] = [listings[kind].get(key), withStats.get(key)];
    return {
      ...entry && { policy: nameIn(entry.policy) },
      ...stats && hasOperatorPolicy(stats) && { operatorPolicy: nameIn(stats.operator_policy) },
    };
  };
  return { name, value, choices };
}

function hasOperatorPolicy(queue: JsonObject): boolean {
  return "effective_policy_definition" in queue;
}
