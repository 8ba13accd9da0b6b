/**
 * Fills disks, and later frees space.
 *
 * When a majority of nodes is out of space, publishes are rejected with that reason. Consumers can
 * still ack, because nodes reserve space for acks. Then another program uses up the reserve, and
 * all progress stops. Once space is freed, the cluster resumes automatically. No confirmed message
 * may be lost.
 *
 * @module
 */

import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { findLeader } from "../../cli/messages/cluster_view.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { diskBytes } from "../disk_usage.ts";
import { until } from "../waiting.ts";
import { SmallDisk } from "./disks.ts";
import { Load } from "./load.ts";
import { allocateAddresses } from "../loopback.ts";

export interface FullDiskOptions {
  readonly program: SelfCommand;
  readonly nodes: number;
  /** Whether to fill every node's disk, or only the leader's. */
  readonly all: boolean;
  /** The resource that runs out. @default {"bytes"} */
  readonly shortOf?: keyof typeof shortages;
  /** How many shards the messages are spread over. @default {1} */
  readonly shards?: number;
}

export interface FullDiskReport {
  /** Messages confirmed before the disks were full, and in total. */
  readonly confirmedBefore: number;
  readonly confirmed: number;
  /** Messages acked while publishes were rejected. */
  readonly ackedMeanwhile: number;
  readonly violations: readonly string[];
}

const enoughKibibytes = 128 * 1024;

/** The free space left when a disk is shrunk. */
const spareKibibytes = 3_000;

const serveArguments = [
  "--snapshot-bytes=256KiB",
  "--disk-reserve-bytes=2MiB",
];

/** Messages that must be acked while publishes are rejected, and confirmed after space is freed. */
const messagesAcked = 300;
const messagesAfter = 1_000;

/** How long all writes fail. */
const standstillMs = 2_000;

/** The steps that fill a disk. */
interface Shortage {
  /** The node's segment size. */
  readonly segmentBytes: string;
  /** Shrinks the disk until less than the node's reserve is free. */
  begin(disk: SmallDisk): Promise<void>;
  /** Uses up the reserve as another program would, in a separate directory. */
  takeRest(directory: string): void;
  end(disk: SmallDisk): Promise<void>;
}

/**
 * Inode counts: a limit that the test never reaches, and a remainder below the node's required
 * minimum.
 */
const filesMany = 10_000;
const filesLeft = 12;

const shortages = {
  bytes: {
    segmentBytes: "64KiB",
    begin: (disk) => disk.resize(diskBytes(disk.directory, 4_096) / 1_024 + spareKibibytes),
    takeRest: (directory) => fillUp(`${directory}/bytes`),
    end: (disk) => disk.resize(enoughKibibytes),
  },
  files: {
    // With small segments, a node could use up the remaining inodes before its next check.
    segmentBytes: "1MiB",
    begin: (disk) => disk.limitFiles(filesIn(disk.mount) + filesLeft),
    takeRest: makeFiles,
    end: (disk) => disk.limitFiles(filesMany),
  },
} satisfies Record<string, Shortage>;

function filesIn(directory: string): number {
  let files = 1;
  for (const { name, isDirectory } of Deno.readDirSync(directory)) {
    files += isDirectory ? filesIn(`${directory}/${name}`) : 1;
  }
  return files;
}

/** Creates files until the disk has no more inodes. */
function makeFiles(directory: string): void {
  try {
    for (let i = 0;; i++) Deno.writeTextFileSync(`${directory}/${i}`, "");
  } catch (error) {
    if ((error as { code?: string }).code !== "ENOSPC") throw error;
  }
}

/** Fills disks, and checks how the cluster behaves. */
export async function fillDisks(
  { program, nodes, all, shortOf = "bytes", shards = 1 }: FullDiskOptions,
): Promise<FullDiskReport> {
  const shortage: Shortage = shortages[shortOf];
  const { segmentBytes } = shortage;
  await using stack = new AsyncDisposableStack();
  const disks: SmallDisk[] = [];
  for (let i = 0; i < nodes; i++) disks.push(stack.use(await SmallDisk.make(enoughKibibytes)));
  const cluster = stack.use(
    await LocalCluster.start({
      nodes,
      ...allocateAddresses(nodes),
      program,
      serveArguments: [
        ...serveArguments,
        `--segment-bytes=${segmentBytes}`,
        `--shards=${shards}`,
      ],
      adapt: (settings) => {
        const dataDirectory = `${disks[settings.id - 1]!.directory}/data`;
        const serveArguments = [...settings.serveArguments, `--data=${dataDirectory}`];
        return { ...settings, dataDirectory, serveArguments };
      },
    }),
  );
  // The client's timeout exceeds any stall in this test, because a failed ack would be redelivered
  // much later.
  const client = stack.use(await connect(cluster.servers, { name: "full disk" }));
  if (shards > 1) await client.ensureQueue("full", { partitions: shards });
  const load = new Load(client, { queue: "full", consume: false, stuckMs: 10_000 });
  const { history } = load;
  await load.progressed(messagesAcked + 200);

  let leader = 0;
  await until("a leader is elected", async () => {
    leader = (await findLeader(client, cluster.servers, 0))?.nodeId ?? 0;
    return leader !== 0;
  });
  const filled = all ? disks : [disks[leader - 1]!];
  const ballast = filled.map((disk) => `${disk.mount}/ballast`);
  // Create the directories now, because there may be no space for them later.
  for (const path of ballast) Deno.mkdirSync(path);
  for (const disk of filled) await shortage.begin(disk);

  const refusedByAll = all || nodes === 1;
  let ackedMeanwhile = 0;
  if (refusedByAll) {
    await until("publishing stalls", async () => {
      const before = history.totals.confirmed;
      await sleep(1_000);
      return history.totals.confirmed === before;
    });
    const rejection = await client.queue("full").publish("no room", { timeoutMs: 500 })
      .then(() => undefined, (error) => error);
    if (!(rejection instanceof FlowMQError && rejection.code === ErrorCode.diskFull)) {
      history.violation(`with a full disk, publishing ended with ${rejection}`);
    }
    const ackedBefore = history.totals.acked;
    load.startConsuming();
    await until("messages are acked", () => {
      return history.totals.acked - ackedBefore >= messagesAcked;
    });
    ackedMeanwhile = history.totals.acked - ackedBefore;
  } else if (!await load.progressed(messagesAfter)) {
    history.violation("publishing stalled although only one node's disk was full");
  }
  const confirmedBefore = history.totals.confirmed;

  // Use up the reserve.
  for (const path of ballast) shortage.takeRest(path);
  await sleep(standstillMs);
  for (const path of ballast) await Deno.remove(path, { recursive: true });
  for (const disk of filled) await shortage.end(disk);
  if (!await load.progressed(messagesAfter)) history.violation("publishing did not resume");
  for (const node of cluster.nodes) {
    if (!node.running) history.violation(`node ${node.id} ended with ${await node.ended()}`);
  }
  load.stopPublishing();
  load.startConsuming();
  await load.finish();
  const { confirmed } = history.totals;
  return { confirmedBefore, confirmed, ackedMeanwhile, violations: history.check() };
}

/** Writes a file until the disk is full. */
function fillUp(path: string): void {
  using file = Deno.openSync(path, { write: true, create: true });
  for (let bytes = new Uint8Array(64 << 10); bytes.length > 0;) {
    try {
      file.writeSync(bytes);
    } catch (error) {
      if ((error as { code?: string }).code !== "ENOSPC") throw error;
      bytes = bytes.subarray(0, bytes.length >> 1);
    }
  }
}
