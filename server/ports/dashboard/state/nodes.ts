/**
 * Node status that the live stream does not include.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { endpoint } from "../api/request.ts";
import type { Cluster, Node } from "../../http/common/shapes.ts";
import { useResource } from "./resource.ts";
import { clusterStats } from "./live.ts";
import { hasPermission } from "./session.ts";

/** The refresh interval of `cluster`, in milliseconds. */
const REFRESH_MS = 60_000;

/** Changes when a node connects, disconnects, or gains or loses leaderships. */
function stampOf(): string {
  const { nodes = [] } = clusterStats.value ?? {};
  return nodes.map(({ id, connected, leads, state }) => [id, connected, leads, state]).join();
}

/** The node statuses; empty if the user lacks permission. */
export function useNodes(everyMs: number): readonly Node[] {
  const what = hasPermission("monitor") ? endpoint("GET /v1/nodes") : undefined;
  const { value } = useResource(what, {}, { stamp: stampOf(), everyMs });
  return value?.nodes ?? [];
}

/** The shards, and the HTTP address of each node. */
export const cluster = signal<Cluster | undefined>(undefined);

/** The CLI flag that targets this node; empty if it is the default. */
export function serverFlag(): string {
  const { nodes = [], nodeId } = cluster.value ?? {};
  const address = nodes.find(({ id }) => id === nodeId)?.address ?? location.hostname;
  return address === "127.0.0.1:7400" ? "" : ` --server ${address}`;
}

/** Keeps `cluster` up to date for all components. */
export function useFreshCluster(): void {
  const freshness = { stamp: stampOf(), everyMs: REFRESH_MS };
  const { value } = useResource(endpoint("GET /v1/cluster"), {}, freshness);
  useEffect(() => {
    if (value === undefined) return;
    // A node that is down has no port. Keep its last one, so that the link to its dashboard works
    // once it is back.
    const nodes = value.nodes.map((node) => ({
      ...cluster.value?.nodes.find(({ id }) => id === node.id),
      ...node,
    }));
    cluster.value = { ...value, nodes };
  }, [value]);
}
