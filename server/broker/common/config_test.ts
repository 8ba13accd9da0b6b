import { assertEquals, assertThrows } from "@std/assert";
import {
  checkConfig,
  clusterIdOf,
  clusterIdsOf,
  type ClusterMember,
  connectionsMax,
  type NodeConfig,
  SHARDS_MAX,
  storageLimits,
} from "./config.ts";

function member(id: number, port: number): ClusterMember {
  return { id, peerAddress: { hostname: "127.0.0.1", port } };
}

function config(changes: Partial<NodeConfig>): NodeConfig {
  return {
    nodeId: 1,
    cluster: [member(1, 7402), member(2, 7412)],
    dataDirectory: "data",
    listen: { hostname: "127.0.0.1", port: 7400 },
    peerListen: { hostname: "127.0.0.1", port: 7402 },
    ...changes,
  };
}

Deno.test("checkConfig() accepts a cluster that names its node", () => {
  checkConfig(config({}));
  checkConfig(config({ shards: 16 }));
});

Deno.test("checkConfig() rejects inconsistent cluster lists, and reports the value", () => {
  assertThrows(() => checkConfig(config({ nodeId: 3 })), TypeError, "node 3");
  assertThrows(
    () => checkConfig(config({ cluster: [member(1, 7402), member(1, 7412)] })),
    TypeError,
    "node 1 is listed twice",
  );
  assertThrows(
    () => checkConfig(config({ cluster: [member(1, 7402), member(2, 7402)] })),
    TypeError,
    "127.0.0.1:7402 is listed twice",
  );
  assertThrows(() => checkConfig(config({ cluster: [member(0, 7402)] })), RangeError, "is 0");
  assertThrows(() => checkConfig(config({ shards: 0 })), RangeError, "current value is 0");
});

Deno.test("clusterIdsOf() depends on members and shards, not on their order", () => {
  const ids = [...clusterIdsOf([member(1, 7402), member(2, 7412)])];
  assertEquals([...clusterIdsOf([member(2, 7412), member(1, 7402)])], ids);
  assertEquals(new Set(ids).size, SHARDS_MAX);
  const others = [...clusterIdsOf([member(1, 7402), member(2, 7413)])];
  assertEquals(others.filter((id) => ids.includes(id)), []);
});

Deno.test("clusterIdsOf() includes the IDs that identify data of feature level 0", () => {
  const ids = [...clusterIdsOf([member(1, 7402), member(2, 7412)])];
  assertEquals(ids.slice(0, 2), ["584cb9ddfc3e30f7", "554cb524fd3e328a"]);
});

Deno.test("clusterIdOf() lets a single-node cluster move to another address", () => {
  assertEquals(clusterIdOf([member(1, 7402)], 3), clusterIdOf([member(1, 9999)], 3));
});

Deno.test("shards share the log caches, and have file descriptors reserved", () => {
  const sizes = (shards: number) => {
    const { recentBytesMax, loadedBytesMax } = storageLimits(config({}), shards);
    return [recentBytesMax, loadedBytesMax].map((bytes) => bytes! / 2 ** 20);
  };
  assertEquals([sizes(1), sizes(4), sizes(256)], [[4, 8], [1, 2], [1, 1]]);
  assertEquals(storageLimits(config({ storage: { recentBytesMax: 7 } }), 1).recentBytesMax, 7);
  assertEquals(
    [connectionsMax(1), connectionsMax(2, 1_024), connectionsMax(256, 1_024)],
    [Infinity, 777, 1],
  );
});
