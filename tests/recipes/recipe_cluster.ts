/**
 * The cluster that the recipes share.
 *
 * @module
 */

import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import type { Client } from "../../mod.ts";
import type { ProcessTest } from "../process/process_test_case.ts";

/**
 * Three nodes with users. The programs from conda-forge are in `conda/` of the test's directory.
 */
export interface RecipeCluster {
  readonly test: ProcessTest;
  readonly admin: Client;
  readonly adminToken: string;
}

/** The address of a node's HTTP port. */
export function httpAddressOf({ clientAddress }: LocalNode): string {
  return clientAddress.replace(/\d+$/, "7401");
}

/** Returns the status and the body of a response. */
export async function get(url: string, authorization?: string): Promise<[number, string]> {
  const response = await fetch(url, authorization ? { headers: { authorization } } : {});
  return [response.status, await response.text()];
}
