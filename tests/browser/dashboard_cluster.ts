/**
 * Three local node processes, each serving the dashboard.
 *
 * @module
 */

import { LocalCluster, type LocalClusterOptions } from "../../cli/local_cluster/local_cluster.ts";
import { freePorts } from "../../cli/local_cluster/ports.ts";
import { program } from "../process/program.ts";

export interface DashboardCluster {
  readonly cluster: LocalCluster;
  /** The URL of a node's dashboard. */
  url(node: number): string;
}

export async function startDashboardCluster(
  options: LocalClusterOptions = {},
): Promise<DashboardCluster> {
  const { nodes = 3 } = options;
  // One allocation, so that no HTTP port equals a client or peer port.
  const ports = freePorts(2 * nodes);
  const httpAddress = (node: number) => `127.0.0.1:${ports[nodes + node - 1]!.client}`;
  const cluster = await LocalCluster.start({
    program,
    ports,
    ...options,
    adapt(settings) {
      const http = `--http=${httpAddress(settings.id)}`;
      return { ...settings, serveArguments: [...settings.serveArguments, http] };
    },
  });
  const scheme = options.secure === true ? "https" : "http";
  return { cluster, url: (node) => `${scheme}://${httpAddress(node)}/` };
}
