/**
 * `flowmq ping`.
 *
 * @module
 */

import { parseServer } from "../../client/internal.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Dialer } from "../../lib/runtime/runtime.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { TlsError } from "../../lib/runtime/tls_failure.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import { encodeRequest, isAmqp } from "../../lib/wire/mod.ts";
import { tlsOf } from "../messages/cluster_client.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { formatMs } from "../terminal/format.ts";

/**
 * Waits for a response from the server. Any response counts, including a rejection, except from
 * an AMQP port, which may not even be FlowMQ's.
 *
 * @throws If the server does not respond.
 */
async function sendPing(dialer: Dialer, server: string, signal: AbortSignal): Promise<void> {
  try {
    const stream = await dialer.connect(parseServer(server), signal);
    try {
      await stream.write(encodeRequest({ kind: "ping" }, 0, 1));
      const response = new Uint8Array(64);
      const count = await untilAborted(stream.read(response), signal);
      if (count === null) throw new Error("connection closed");
      if (isAmqp(response)) {
        throw new Error("this is an AMQP port. Use the client port (7400 by default)");
      }
    } finally {
      stream.close();
    }
  } catch (error) {
    const hasResponded = error instanceof TlsError && !error.isTransient;
    if (!hasResponded) throw error;
  }
}

export const ping = clusterCommand({
  name: "ping",
  summary: "Check that a node responds, without logging in",
  synonyms: ["health", "healthcheck", "cluster ping", "cluster health"],
  description: [
    "A liveness check of a single node, for containers and load balancers. The exit code is " +
    "0 if the node sends any response, and 3 otherwise. To check that the node is also a " +
    "working member of its cluster, use flowmq cluster status, or /readyz on its HTTP port.",
  ],
  examples: {
    "flowmq ping -s 10.0.0.1:7400": "Check one node.",
  },

  async answer({ flags }, _withCluster, { interrupted }) {
    const { dialer: plain, tlsDialer } = denoClientRuntime();
    const tls = tlsOf(flags);
    const dialer = tls === undefined ? plain : tlsDialer!(tls);
    const deadline = AbortSignal.timeout(flags.timeout);
    const ended = AbortSignal.any([deadline, interrupted]);
    const answers = await Promise.all(flags.server.map(async (text) => {
      const server = formatAddress(parseServer(text));
      const startMs = performance.now();
      try {
        await sendPing(dialer, text, ended);
        return { server, answers: true, ms: Math.round(performance.now() - startMs) };
      } catch (error) {
        interrupted.throwIfAborted();
        return {
          server,
          answers: false,
          reason: deadline.aborted ? "timed out" : messageOf(error),
        };
      }
    }));
    return {
      json: answers,
      text: answers.map(({ server, ms, reason }) =>
        ms === undefined
          ? `${server} did not respond: ${reason}`
          : `${server} responded in ${formatMs(ms)}`
      ),
      exitCode: answers.every((one) => one.answers) ? ExitCode.ok : ExitCode.unreachable,
    };
  },
});
