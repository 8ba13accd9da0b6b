/**
 * `flowmq ping`.
 *
 * @module
 */

import { parseServer } from "../../client/cluster/servers.ts";
import { formatAddress } from "../../runtime/address.ts";
import { denoClientRuntime } from "../../runtime/platforms/deno_client_runtime.ts";
import type { Dialer } from "../../runtime/runtime.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { TlsError } from "../../runtime/tls_failure.ts";
import { untilAborted } from "../../runtime/waiting.ts";
import { encodeRequest } from "../../wire/mod.ts";
import { tlsOf } from "../messages/cluster_client.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { formatMs } from "../terminal/format.ts";

/**
 * Waits for a response from the server. Any response counts, including a rejection.
 *
 * @throws If the server does not respond.
 */
async function ask(dialer: Dialer, server: string, signal: AbortSignal): Promise<void> {
  try {
    const stream = await dialer.connect(parseServer(server), signal);
    try {
      await stream.write(encodeRequest({ kind: "ping" }, 0, 1));
      const count = await untilAborted(stream.read(new Uint8Array(64)), signal);
      if (count === null) throw new Error("it hung up");
    } finally {
      stream.close();
    }
  } catch (error) {
    const isThere = error instanceof TlsError && !error.mayPass;
    if (!isThere) throw error;
  }
}

export const ping = clusterCommand({
  name: "ping",
  summary: "Check that a node answers, without a login",
  synonyms: ["health", "healthcheck", "cluster ping", "cluster health"],
  description: [
    "For containers, load balancers and whoever else watches a single node. The exit code is 0 if it answers, " +
    "whatever it says, and 3 if it does not. Whether the node takes part in its cluster is another question: " +
    "flowmq cluster status tells, and /readyz at the HTTP port of the node.",
  ],
  positionals: [],
  examples: {
    "flowmq ping -s 10.0.0.1:7400": "Is this node there?",
  },

  async answer({ flags }, _ask, { interrupted }) {
    const { dialer: plain, tlsDialer } = denoClientRuntime();
    const tls = tlsOf(flags);
    const dialer = tls === undefined ? plain : tlsDialer!(tls);
    const late = AbortSignal.timeout(flags.timeout);
    const signal = AbortSignal.any([late, interrupted]);
    const answers = await Promise.all(flags.server.map(async (text) => {
      const server = formatAddress(parseServer(text));
      const sinceMs = performance.now();
      try {
        await ask(dialer, text, signal);
        return { server, answers: true, ms: Math.round(performance.now() - sinceMs) };
      } catch (error) {
        interrupted.throwIfAborted();
        return {
          server,
          answers: false,
          reason: late.aborted ? "it takes too long" : messageOf(error),
        };
      }
    }));
    return {
      json: answers,
      text: answers.map(({ server, ms, reason }) =>
        ms === undefined
          ? `${server} does not answer: ${reason}`
          : `${server} answers after ${formatMs(ms)}`
      ),
      exitCode: answers.every((one) => one.answers) ? ExitCode.ok : ExitCode.unreachable,
    };
  },
});
