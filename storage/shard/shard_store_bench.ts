/**
 * `persist()` and snapshots on the real disk, in the directory for temporary files.
 */

import type { Entry } from "../../raft/state/types.ts";
import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
import { IndexSet } from "../mod.ts";
import { ShardStore } from "./shard_store.ts";

const configuration = {
  voters: [1],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};
const directory = Deno.makeTempDirSync({ prefix: "flowmq-bench-" });
addEventListener("unload", () => Deno.removeSync(directory, { recursive: true }));

for (const [dataBytes, perCall] of [[256, 1], [8_240, 1], [8_240, 16]] as const) {
  const data = Uint8Array.from({ length: dataBytes }, (_, i) => i * 17);
  const path = `${directory}/${dataBytes}-${perCall}`;
  const store = await ShardStore.open(denoFileSystem(), path, {
    shard: 0,
    replica: 1,
    configuration,
  });
  await store.persist({ term: 1, vote: 1, commit: 0 }, []);
  Deno.bench(`persist ${perCall} × ${dataBytes} bytes, one call at a time`, async () => {
    const first = store.lastIndex() + 1;
    const entries = Array.from({ length: perCall }, (_, i): Entry => {
      return { index: first + i, term: 1, kind: 0, data };
    });
    await store.persist(undefined, entries);
  });
}

const SNAPSHOT_MIB = 32;
const piece = Uint8Array.from({ length: 1024 * 1024 }, (_, i) => i * 17);
const noPause = (): Promise<void> => Promise.resolve();
const store = await ShardStore.open(denoFileSystem(), `${directory}/snapshots`, {
  shard: 0,
  replica: 1,
  configuration,
});

async function writeSnapshot(): Promise<void> {
  const index = store.lastIndex() + 1;
  const entry: Entry = { index, term: 1, kind: 0, data: new Uint8Array(1) };
  await store.persist({ term: 1, vote: 1, commit: index }, [entry]);
  const snapshot = store.beginSnapshot({ index, term: 1, configuration, neededIndex: index + 1 });
  for (let i = 0; i < SNAPSHOT_MIB; i++) snapshot.write(piece);
  await snapshot.finish(new IndexSet(), noPause);
}

Deno.bench(`write a snapshot of ${SNAPSHOT_MIB} MiB`, writeSnapshot);

Deno.bench("write it and its second copy", async () => {
  await writeSnapshot();
  await store.copySnapshot(noPause);
});

Deno.bench("verify both, as the scrubber does without its rate limit", () => {
  if (store.checkSnapshot().reduce((sum, bytes) => sum + bytes, 0) === 0) {
    throw new Error("There is no snapshot: run all benchmarks of this file");
  }
});
