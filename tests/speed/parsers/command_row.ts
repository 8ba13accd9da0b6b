/**
 * Measures one input on a fresh process of a command, which has a fresh node to connect to.
 *
 * @module
 */

import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../../cli/local_cluster/local_processes.ts";
import { connect } from "../../../mod.ts";
import type { ParserRow } from "./row.ts";

/** The kernel's figures end with the process, so they are sampled while it runs. */
const SAMPLE_MS = 5;

/**
 * @param command The arguments, as the shell reads them. `$FILE` is the input, queue `q` has one
 *   message, and `$SILENT_SERVER` never responds.
 * @param write Writes the input at `scale` times the limit.
 */
export function commandRow(
  name: string,
  limit: string,
  command: string,
  write: (path: string, scale: number) => void,
): ParserRow {
  return {
    name,
    limit,
    async measure(program, scale) {
      await using cluster = await LocalCluster.start({ nodes: 1, program });
      await using client = await connect(cluster.servers);
      await client.createQueue("q");
      await client.queue("q").publish("a");
      const path = Deno.makeTempFileSync();
      using cleanup = new DisposableStack();
      cleanup.defer(() => Deno.removeSync(path));
      write(path, scale);
      using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
      const child = new Deno.Command("/bin/sh", {
        args: ["-c", `exec "$@" ${command}`, "sh", program.path, ...program.args],
        env: {
          FILE: path,
          SILENT_SERVER: `127.0.0.1:${silent.addr.port}`,
          FLOWMQ_SERVER: [cluster.servers].flat().join(),
        },
        stdin: "null",
        stdout: "null",
        stderr: "null",
      }).spawn();
      let [cpuMs, peakBytes] = [0, 0];
      const timer = setInterval(() => {
        const { cpuSeconds = 0, memoryPeakBytes = 0 } = processUsage([child.pid]) ?? {};
        cpuMs = Math.max(cpuMs, cpuSeconds * 1_000);
        peakBytes = Math.max(peakBytes, memoryPeakBytes);
      }, SAMPLE_MS);
      const { code } = await child.status;
      clearInterval(timer);
      return { cpuMs, peakBytes, outcome: `exit ${code}` };
    },
  };
}
