import { assertEquals } from "@std/assert";
import type { Client, NodeInfo } from "../../mod.ts";
import { viewNodes } from "./cluster_view.ts";

Deno.test("a single node that takes three seconds to respond does not count as down", async () => {
  const address = "node:1";
  const nodeStatus = (_: string, { timeoutMs }: { timeoutMs: number }) =>
    timeoutMs < 3_000
      ? Promise.reject(new Error("Timed out"))
      : Promise.resolve({ nodeId: 1, address, shards: [] });
  const client = { cluster: { nodeStatus } } as unknown as Client;
  const [view] = await viewNodes(client, [{ id: 1, address } as NodeInfo], []);
  assertEquals([view!.status?.nodeId, view!.isReachable], [1, true]);
});
