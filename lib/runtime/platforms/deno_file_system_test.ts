import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import "../../../tests/load_libc.ts";
import { entriesFrom, plain, randomFrom, soloConfiguration } from "../../../storage/_testing.ts";
import { DataDirectory } from "../../../storage/shard/data_dir.ts";
import { denoFileSystem } from "./deno_file_system.ts";
import { DataDirectoryLockedError } from "../../../storage/files/errors.ts";
import { errorCode } from "../file_system.ts";
import { ShardStore } from "../../../storage/shard/shard_store.ts";

const files = denoFileSystem();

function withDirectory(name: string, body: (path: string) => Promise<void>): void {
  Deno.test(name, async () => {
    const path = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
    try {
      await body(path);
    } finally {
      Deno.removeSync(path, { recursive: true });
    }
  });
}

withDirectory(
  "denoFileSystem() creates files and directories that only their owner can read",
  (path) => {
    if (Deno.build.os === "windows") return Promise.resolve();
    files.makeDirectory(`${path}/data/shard`);
    files.open(`${path}/data/x`, { read: true, write: true, create: true }).close();
    const modes = ["data", "data/shard", "data/x"].map((name) =>
      Deno.statSync(`${path}/${name}`).mode! & 0o777
    );
    assertEquals(modes, [0o700, 0o700, 0o600]);
    return Promise.resolve();
  },
);

Deno.test({
  name: "denoFileSystem() reports ENOSPC on a full disk",
  ignore: Deno.build.os !== "linux",
  fn() {
    const file = files.open("/dev/full", { write: true });
    assertEquals(errorCode(assertThrows(() => file.writeSync(new Uint8Array(1), 0))), "ENOSPC");
    file.close();
  },
});

withDirectory(
  "a data directory stays locked even if its lock file is deleted",
  async (path) => {
    const options = { nodeId: 1, clusterId: "c", pid: Deno.pid, random: randomFrom(1) };
    const directory = await DataDirectory.open(files, path, options);
    Deno.removeSync(`${path}/lock`);
    if (Deno.build.os !== "windows") {
      await assertRejects(() => DataDirectory.open(files, path, options), DataDirectoryLockedError);
    }
    directory.close();
    (await DataDirectory.open(files, path, options)).close();
  },
);

withDirectory("DataDirectory and ShardStore work on a real disk", async (path) => {
  const options = { nodeId: 1, clusterId: "c", pid: Deno.pid, random: randomFrom(1) };
  const directory = await DataDirectory.open(files, `${path}/data`, options);
  await assertRejects(
    () => DataDirectory.open(files, `${path}/data`, options),
    DataDirectoryLockedError,
    `process ${Deno.pid}`,
  );
  const open = () => {
    return ShardStore.open(files, directory.shardDirectory(0), {
      shard: 0,
      replica: 1,
      configuration: soloConfiguration,
      segmentBytesMax: 20_000,
      recentBytesMax: 0,
      salt: directory.salt,
    });
  };
  const store = await open();
  const entries = entriesFrom(1, 201, 1, 1_000);
  const calls = [store.persist({ term: 1, vote: 1, commit: 0 }, [])];
  for (const entry of entries) calls.push(store.persist(undefined, [entry]));
  await Promise.all(calls);
  assert(store.segments.length > 5);
  await store.persist({ term: 2, vote: 0, commit: 0 }, entriesFrom(100, 102, 2));
  await store.close();
  const again = await open();
  const expected = [...entries.slice(0, 99), ...entriesFrom(100, 102, 2)];
  assertEquals(again.entries(1, 102, Infinity).map(plain), expected);
  await again.close();
  directory.close();
  (await DataDirectory.open(files, `${path}/data`, options)).close();
});
