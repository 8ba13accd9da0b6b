/**
 * Measures how long a killed node takes to serve a backlog again, on a cold page cache.
 *
 * ```sh
 * deno task bench restart --gigabytes 20    # large messages
 * deno task bench restart --keyed 3000000   # small messages, each with its own key
 * ```
 *
 * For a smaller backlog, scale `--snapshot-bytes` down too.
 *
 * Needs Linux, and the space for the backlog in `TMPDIR`.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { connect } from "../../mod.ts";
import { program } from "../process/program.ts";

const BODY_BYTES = 60_000;

async function fill(cluster: LocalCluster, gigabytes: number, keyed: number): Promise<void> {
  await using client = await connect(cluster.servers);
  await client.createQueue("backlog", { order: keyed > 0 ? "key" : "fifo" });
  const queue = client.queue("backlog");
  const body = crypto.getRandomValues(new Uint8Array(BODY_BYTES));
  for (let bytes = 0; bytes < gigabytes * 1e9; bytes += 100 * BODY_BYTES) {
    await queue.publishBatch(Array.from({ length: 100 }, () => ({ body })));
  }
  for (let done = 0; done < keyed; done += 5_000) {
    await queue.publishBatch(Array.from({ length: Math.min(5_000, keyed - done) }, (_, i) => {
      return { body: body.subarray(0, 100), key: `key-${done + i}` };
    }));
  }
}

/** Evicts the files in a directory from the page cache. */
function dropCache(directory: string): void {
  for (const { name, isDirectory } of Deno.readDirSync(directory)) {
    const path = `${directory}/${name}`;
    if (isDirectory) {
      dropCache(path);
      continue;
    }
    // Dirty pages cannot be evicted.
    using file = Deno.openSync(path);
    file.syncDataSync();
    const args = [`if=${path}`, "iflag=nocache", "count=0"];
    if (!new Deno.Command("dd", { args }).outputSync().success) {
      throw new Error(`Cannot evict ${path} from the page cache`);
    }
  }
}

const flags = parseArgs(Deno.args, { string: ["gigabytes", "keyed", "runs", "snapshot-bytes"] });
const keyed = Number(flags.keyed ?? 0);
const gigabytes = Number(flags.gigabytes ?? (keyed > 0 ? 0 : 2));
const serveArguments = [`--snapshot-bytes=${flags["snapshot-bytes"] ?? "64MiB"}`];
await using cluster = await LocalCluster.start({ nodes: 1, program, serveArguments });
await fill(cluster, gigabytes, keyed);
const node = cluster.node(1);
for (let run = 0; run < Number(flags.runs ?? 3); run++) {
  await node.kill();
  dropCache(node.settings.dataDirectory);
  const startMs = performance.now();
  await node.start();
  const listeningMs = performance.now() - startMs;
  await using client = await connect(cluster.servers);
  // A confirmed publish shows that the log has been replayed.
  await client.queue("backlog").publish("after the restart");
  const readyMs = performance.now() - startMs;
  const readBytes = Number(/rchar: (\d+)/.exec(Deno.readTextFileSync(`/proc/${node.pid}/io`))![1]);
  console.log(
    `${gigabytes} GB, ${keyed} keyed messages: listening after ${listeningMs.toFixed(0)} ms, ` +
      `first confirmation after ${readyMs.toFixed(0)} ms, ${(readBytes / 1e6).toFixed(0)} MB read`,
  );
}
