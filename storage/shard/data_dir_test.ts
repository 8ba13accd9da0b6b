import { assert, assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { newDisk, randomFrom, runMicrotasks } from "../_testing.ts";
import { DataDirectory, metaNames } from "./data_dir.ts";
import {
  CorruptFileError,
  DataDirectoryLockedError,
  DataDirectoryMismatchError,
  ForeignDirectoryError,
  LeftOutNodeError,
  RemovedNodeError,
  StorageFailedError,
  UnsupportedFormatError,
} from "../files/errors.ts";
import { writeCheckedFile } from "../files/checked_file.ts";

const random = randomFrom(7);

Deno.test("DataDirectory.open() creates a directory and reopens it", async () => {
  const { disk, clock } = newDisk();
  const open = () => clock.run(DataDirectory.open(disk, "a/b/data", { nodeId: 3, random }));
  const directory = await open();
  const { meta, salt } = directory;
  assertEquals([meta.nodeId, meta.clusterId], [3, null]);
  assert(/^[0-9a-f]{24}$/.test(meta.incarnation));
  assertEquals(directory.shardDirectory(2), "a/b/data/shard-2");
  directory.close();
  const again = await open();
  assertEquals(again.meta, meta);
  assertEquals(again.salt, salt);
  // The directory and its meta file survive a power cut.
  const survivor = disk.crash(() => 0);
  assertEquals(
    (await clock.run(DataDirectory.open(survivor, "a/b/data", { nodeId: 3, random }))).meta,
    meta,
  );
});

Deno.test("DataDirectory.open() syncs directory entries that a killed process left unsynced", async () => {
  for (let steps = 0; steps < 8; steps++) {
    const { disk, clock } = newDisk();
    const options = { nodeId: 3, random };
    void DataDirectory.open(disk, "a/b/data", options);
    await runMicrotasks();
    for (let step = 0; step < steps; step++) await clock.step();
    const restarted = disk.kill();
    const { meta } = await clock.run(DataDirectory.open(restarted, "a/b/data", options));
    const survivor = restarted.crash(() => 0);
    assertEquals((await clock.run(DataDirectory.open(survivor, "a/b/data", options))).meta, meta);
  }
});

Deno.test("DataDirectory.open() needs no permission on the parent of an existing directory", async () => {
  const { disk, clock } = newDisk();
  disk.makeDirectory("a/mine");
  const syncDirectory = disk.syncDirectory.bind(disk);
  disk.syncDirectory = (path) => {
    return path === "a"
      ? Promise.reject(Object.assign(new Error("Permission denied"), { code: "EACCES" }))
      : syncDirectory(path);
  };
  (await clock.run(DataDirectory.open(disk, "a/mine/data", { nodeId: 3, random }))).close();
  (await clock.run(DataDirectory.open(disk, "a/mine/data", { nodeId: 3, random }))).close();
});

Deno.test("DataDirectory.open() gives a wiped directory a new incarnation", async () => {
  const incarnations = await Promise.all([1, 2].map(async () => {
    const { disk, clock } = newDisk();
    const { meta } = await clock.run(DataDirectory.open(disk, "data", { nodeId: 3, random }));
    return meta.incarnation;
  }));
  assertNotEquals(incarnations[0], incarnations[1]);
});

Deno.test("DataDirectory.open() admits one process at a time and reports the lock holder", async () => {
  const { disk, clock } = newDisk();
  const options = { nodeId: 1, pid: 4242, random };
  const directory = await clock.run(DataDirectory.open(disk, "data", options));
  const error = await assertRejects(
    () => clock.run(DataDirectory.open(disk, "data", { ...options, pid: 1 })),
    DataDirectoryLockedError,
    "Cannot use data directory data: process 4242 is using it",
  );
  assertEquals((error as DataDirectoryLockedError).pid, 4242);
  directory.close();
  await clock.run(DataDirectory.open(disk, "data", options));
  // Process exit also releases the lock.
  await clock.run(DataDirectory.open(disk.kill(), "data", options));
});

Deno.test("DataDirectory.open() rejects the directory of another node or cluster", async () => {
  const { disk, clock } = newDisk();
  const open = (nodeId: number, ...clusterIds: string[]) => {
    return clock.run(DataDirectory.open(disk, "data", { nodeId, clusterIds, random }));
  };
  const directory = await open(1, "red", "green");
  assertEquals(directory.meta.clusterId, null);
  await clock.run(directory.setCluster("red", 1));
  directory.close();
  await assertRejects(
    () => open(2, "red"),
    DataDirectoryMismatchError,
    "Cannot use directory data for node 2: it belongs to node 1",
  );
  await assertRejects(
    () => open(1, "blue"),
    DataDirectoryMismatchError,
    "Cannot use directory data for cluster blue: it belongs to cluster red",
  );
  assertEquals((await open(1, "green", "red")).meta.clusterId, "red");
});

for (const expected of [RemovedNodeError, LeftOutNodeError]) {
  Deno.test(`DataDirectory.open() throws ${expected.name} whatever --cluster lists`, async () => {
    const { disk, clock } = newDisk();
    const open = (nodeId: number, clusterId: string) => {
      const options = { nodeId, clusterIds: [clusterId], random };
      return clock.run(DataDirectory.open(disk, "data", options));
    };
    const directory = await open(3, "red");
    await clock.run(directory.setCluster("red", 1));
    await clock.run(
      expected === RemovedNodeError
        ? directory.setLifecycleState("removed")
        : directory.setSplit({ isStopped: true }),
    );
    directory.close();
    for (const clusterId of ["red", "blue"]) {
      assertEquals((await assertRejects(() => open(3, clusterId), expected)).name, expected.name);
    }
    await assertRejects(() => open(1, "blue"), DataDirectoryMismatchError, "belongs to node 3");
  });
}

Deno.test("DataDirectory.open() rejects a newer format and a foreign directory", async () => {
  const { disk, clock } = newDisk();
  disk.makeDirectory("newer");
  await clock.run(writeCheckedFile(disk, "newer/meta", "meta", 3, {}));
  await assertRejects(
    () => clock.run(DataDirectory.open(disk, "newer", { nodeId: 1, random })),
    UnsupportedFormatError,
    "newer/meta",
  );
  disk.makeDirectory("home/documents");
  await assertRejects(
    () => clock.run(DataDirectory.open(disk, "home", { nodeId: 1, random })),
    ForeignDirectoryError,
    "home is not empty and is not a FlowMQ data directory (it holds documents)",
  );
  assertEquals(disk.list("home").length, 1, "nothing was left there");
  disk.makeDirectory("new/secure");
  (await clock.run(DataDirectory.open(disk, "new", { nodeId: 1, random }))).close();
});

Deno.test("DataDirectory.setLifecycleState() durably records the state and the initial members", async () => {
  const { disk, clock } = newDisk();
  const options = { nodeId: 1, random };
  const directory = await clock.run(DataDirectory.open(disk, "data", options));
  assertEquals(directory.meta.standing, "blank");
  const founders = { 1: directory.meta.incarnation, 2: "b" };
  await clock.run(directory.setLifecycleState("founding", founders));
  await clock.run(directory.setNewestReplica(4_097));
  await clock.run(directory.setShards(3));
  const again = await clock.run(DataDirectory.open(disk.crash(() => 0), "data", options));
  assertEquals(again.meta, directory.meta);
  const { standing, newestReplica, shards } = again.meta;
  assertEquals([standing, shards, again.meta.founders], ["member", 3, founders]);
  assertEquals(newestReplica, 4_097);
});

Deno.test("DataDirectory.open() treats a version 1 directory as a member's", async () => {
  const { disk, clock } = newDisk();
  disk.makeDirectory("data");
  const old = { nodeId: 1, clusterId: null, incarnation: "abc" };
  await clock.run(writeCheckedFile(disk, "data/meta", "meta", 2, old));
  const { meta } = await clock.run(DataDirectory.open(disk, "data", { nodeId: 1, random }));
  assertEquals(meta, { ...old, standing: "member" });
});

/** A directory with two shards, the first of which holds a file. */
async function directoryWithShards() {
  const { disk, clock } = newDisk();
  const options = { nodeId: 1, random, replaceable: true };
  const directory = await clock.run(DataDirectory.open(disk, "data", options));
  await clock.run(directory.setLifecycleState("member"));
  for (const shard of [0, 1]) disk.makeDirectory(directory.shardDirectory(shard));
  disk.open("data/shard-0/first", { write: true, create: true }).close();
  for (const path of ["data", "data/shard-0"]) await clock.run(disk.syncDirectory(path));
  return { disk, clock, options, directory };
}

Deno.test("DataDirectory.discardReplica() keeps the first copy, and deleteDiscarded() removes it", async () => {
  const { disk, clock, directory } = await directoryWithShards();
  await clock.run(directory.discardReplica(0));
  assertEquals(
    [directory.hasShard(0), directory.hasDiscarded(0), directory.hasDiscarded(1)],
    [false, true, false],
  );
  disk.makeDirectory("data/shard-0/log-1");
  await clock.run(directory.discardReplica(0));
  const survivor = disk.crash(() => 0);
  assertEquals(survivor.list("data/lost-shard-0").map(({ name }) => name), ["first"]);
  assertEquals(survivor.exists("data/shard-0"), false);
});

Deno.test("DataDirectory.deleteDiscarded() deletes a discarded replica and tolerates a missing one", async () => {
  const { disk, clock, directory } = await directoryWithShards();
  await clock.run(directory.discardReplica(0));
  await clock.run(directory.deleteDiscarded(0));
  await clock.run(directory.deleteDiscarded(0));
  assertEquals(disk.crash(() => 0).exists("data/lost-shard-0"), false);
});

Deno.test("DataDirectory.open() discards all shards when both meta files are corrupt", async () => {
  const { disk, clock, options, directory } = await directoryWithShards();
  directory.close();
  for (const name of metaNames) disk.flipBit(`data/${name}`, 40, 2);
  await assertRejects(
    () => clock.run(DataDirectory.open(disk, "data", { ...options, replaceable: false })),
    CorruptFileError,
  );
  assertEquals(disk.exists("data/shard-0/first"), true);
  const again = await clock.run(DataDirectory.open(disk, "data", options));
  assertEquals(again.damage?.path, "data/meta");
  assertEquals(again.meta.standing, "lost");
  assertNotEquals(again.meta.incarnation, directory.meta.incarnation);
  assertEquals(disk.crash(() => 0).exists("data/lost-shard-0/first"), true);
});

Deno.test("DataDirectory.open() replaces a corrupt meta file next to previously discarded replicas", async () => {
  const { disk, clock, options, directory } = await directoryWithShards();
  for (const shard of [0, 1]) await clock.run(directory.discardReplica(shard));
  directory.close();
  for (const name of metaNames) disk.flipBit(`data/${name}`, 3, 2);
  const again = await clock.run(DataDirectory.open(disk, "data", options));
  assertEquals(again.meta.standing, "lost");
});

Deno.test("DataDirectory serializes concurrent updates", async () => {
  const { disk, clock } = newDisk();
  const options = { nodeId: 1, random };
  const directory = await clock.run(DataDirectory.open(disk, "data", options));
  const changes = [
    directory.setNewestReplica(4_097),
    directory.setLifecycleState("member"),
    directory.setNewestReplica(8_193),
    // A late update must not lower the newest replica id, or an id could be assigned twice.
    directory.setNewestReplica(4_097),
  ];
  await clock.run(Promise.all(changes));
  const { meta } = await clock.run(DataDirectory.open(disk.crash(() => 0), "data", options));
  assertEquals([meta.standing, meta.newestReplica], ["member", 8_193]);
});

Deno.test("DataDirectory.open() reports a file system error and releases the lock", async () => {
  const { disk, clock } = newDisk();
  disk.makeDirectory("data");
  disk.failSyncs();
  const open = () => clock.run(DataDirectory.open(disk, "data", { nodeId: 1, random }));
  await assertRejects(open, StorageFailedError, "Input/output error");
  (await open()).close();
});

Deno.test("a joining node stores its id and the membership that the cluster sent", async () => {
  const { disk, clock } = newDisk();
  const open = (nodeId: number, ...clusterIds: string[]) => {
    return clock.run(DataDirectory.open(disk, "data", { nodeId, clusterIds, random }));
  };
  const directory = await open(0);
  const { incarnation } = directory.meta;
  const nodes = [{ id: 1, peerAddress: "a:1" }, { id: 4, peerAddress: "d:1", incarnation }];
  const members = { uid: "u", revision: 2, nodes, lastId: 4, followed: [1] };
  const membership = { nodeId: 4, clusterId: "red", firstShards: 3, members };
  await clock.run(directory.join(membership));
  directory.close();
  await assertRejects(() => open(0), DataDirectoryMismatchError);
  const again = await open(4, "blue");
  assertEquals(again.meta, { ...membership, incarnation, standing: "joining" });
  await clock.run(again.setLifecycleState("removed"));
  await clock.run(again.setShards(3));
  again.close();
  await assertRejects(
    () => open(4),
    RemovedNodeError,
    "Cannot use data directory data: node 4 was removed from the cluster",
  );
});

Deno.test("a directory is reported as in use if its lock also blocks reads, as on Windows", async () => {
  const { disk, clock } = newDisk();
  const options = { nodeId: 1, random, pid: 4242 };
  await clock.run(DataDirectory.open(disk, "data", options));
  const open = disk.open.bind(disk);
  disk.open = (path, mode) =>
    Object.assign(open(path, mode), {
      readSync(): number {
        throw new Error("Another process has locked a portion of the file. (os error 33)");
      },
    });
  await assertRejects(
    () => clock.run(DataDirectory.open(disk, "data", options)),
    DataDirectoryLockedError,
    "another process is using it",
  );
});
