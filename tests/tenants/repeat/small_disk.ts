/**
 * Repeats a request on a node with a small disk until it is refused, and follows the advice.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../cli/terminal/waiting.ts";
import { type ClientRequest, isReadOnly, type RequestKind } from "../../../lib/wire/mod.ts";
import type { FileSystem } from "../../../lib/runtime/file_system.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { type Client, connect } from "../../../mod.ts";
import { describeLowDisks } from "../../../server/broker/admission/wording.ts";
import { diskFloor, hardDiskFloor } from "../../../server/broker/common/disk_shares.ts";
import { LOCAL_KINDS, REQUESTS } from "../../../server/broker/dispatch/request_table.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { hashToken } from "../../../lib/wire/format/token_hash.ts";
import { TestCluster } from "../../cluster/test_cluster.ts";
import { diskBytes } from "../../disk_usage.ts";
import type { SmallDisk } from "../../faults/disks.ts";
import { until, within } from "../../waiting.ts";
import { followAdvice } from "./advice.ts";
import { Application, Caller, DAY_MS, type Step } from "./application.ts";
import type { NativeReply } from "./ports.ts";

const [KIB, MIB] = [1 << 10, 1 << 20];
export const DISK_BYTES: number = 8 * MIB;
const RESERVE_BYTES = 256 * KIB;
export const FLOOR_BYTES: number = diskFloor(RESERVE_BYTES);
export const HARD_FLOOR_BYTES: number = hardDiskFloor(RESERVE_BYTES);
const QUOTA_BYTES = MIB;
const TOKEN = "fmq_admin";

/** Every request that is not declared as a read, or as a request to the node itself. */
export const WRITE_KINDS: readonly ClientRequest["kind"][] =
  (Object.keys(REQUESTS) as RequestKind[])
    .filter((kind) => !isReadOnly(kind) && !LOCAL_KINDS.includes(kind));

/** Publishes get the code `diskFull` for memory too, so the text decides. */
function isRefusal({ message }: Error): boolean {
  return /\bdisks?\b/.test(message);
}

function filesIn(files: FileSystem, directory: string): string[] {
  return files.list(directory).flatMap(({ name, isDirectory }) =>
    isDirectory ? filesIn(files, `${directory}/${name}`) : `${directory}/${name}`
  );
}

/** Remembers the last request of each kind, so that it can be repeated without its preparations. */
class RecordingApplication extends Application {
  readonly last = new Map<string, () => Promise<unknown>>();

  override request<R extends ClientRequest>(
    request: R,
    shard = 0,
  ): Promise<NativeReply<R["kind"]>> {
    this.last.set(request.kind, () => super.request(request, shard));
    return super.request(request, shard);
  }
}

/** One node, on which the tenant `shop` has a backlog, and the tenant `bank` a quota. */
export class SmallNode implements AsyncDisposable {
  /** After any write to a disk in memory, and after each response on a real one. */
  lowestFreeBytes = Infinity;
  readonly shop: RecordingApplication;
  readonly bank: Application;
  readonly #belowHardFloor = Promise.withResolvers<void>();
  readonly #files: FileSystem;
  readonly #directory: string;

  private constructor(
    readonly cluster: TestCluster,
    readonly admin: Client,
    readonly realDisk: SmallDisk | undefined,
  ) {
    this.#files = realDisk ? denoNodeRuntime().files : cluster.disk(1);
    this.#directory = realDisk?.directory ?? "/data";
    const access = { servers: [cluster.server()], httpUrls: [], amqpUrls: [], token: TOKEN };
    const sqsKey = { accessKeyId: "", secretAccessKey: "" };
    this.shop = new RecordingApplication({ name: "shop", ...access, sqsKey }, 0);
    this.bank = new Application({ name: "bank", ...access, sqsKey }, 0);
  }

  /**
   * @param realDisk A file system of `DISK_BYTES`. Without it, the disk and the clock are
   *   simulated.
   */
  static async start(realDisk?: SmallDisk): Promise<SmallNode> {
    const shards: Shard[] = [];
    const cluster = await TestCluster.start(1, {
      shards: 2,
      observer: {
        opened: (shard) => void shards.push(shard as Shard),
        ready() {},
        durable() {},
        applied() {},
      },
      adminTokenHash: hashToken(TOKEN),
      diskReserveBytes: RESERVE_BYTES,
      storage: { segmentBytesMax: 256 * KIB, reserveBytes: 0 },
      ...(realDisk && { dataDirectory: realDisk.directory }),
    });
    const admin =
      await (realDisk
        ? connect(cluster.server(), { token: TOKEN })
        : cluster.connect(1, "admin", { token: TOKEN, requestTimeoutMs: 600_000 }));
    const node = new SmallNode(cluster, admin, realDisk);
    if (realDisk === undefined) {
      const disk = cluster.disk(1);
      disk.capacityBytes = DISK_BYTES;
      const write = disk.write.bind(disk);
      disk.write = (...parts) => {
        const length = write(...parts);
        node.#measure();
        return length;
      };
    }
    // Definitions are limited as memory, and take disk space in snapshots.
    const limits = { maxDiskBytes: 2 * MIB, maxMemoryBytes: MIB / 2 };
    await admin.policies.set("shop", { pattern: "shop*", ...limits });
    await admin.policies.set("bank", { pattern: "bank*", diskQuotaBytes: QUOTA_BYTES });
    await node.#publish(node.shop, 1.25 * MIB);
    // The limits apply from the node's next measurement.
    await until("every shard enforces the limits", async () => {
      await node.pass(500);
      return shards.every(({ reconcilers }) => reconcilers.diskShares.isMeasuring);
    });
    return node;
  }

  /** The floor is the working space of compaction, so its copy of a segment counts as free. */
  #measure(): void {
    const freeBytes = this.#files.freeBytes(this.#directory);
    const copyBytes = freeBytes < FLOOR_BYTES ? this.#bytesOfFiles(".seg.new") : 0;
    this.lowestFreeBytes = Math.min(this.lowestFreeBytes, freeBytes + copyBytes);
    if (this.lowestFreeBytes < HARD_FLOOR_BYTES) this.#belowHardFloor.resolve();
  }

  #bytesOfFiles(suffix: string): number {
    const paths = [0, 1].flatMap((shard) => {
      const directory = `${this.#directory}/shard-${shard}`;
      return filesIn(this.#files, directory).filter((path) => path.endsWith(suffix));
    });
    return paths.reduce((sum, path) => sum + this.#files.readFile(path).length, 0);
  }

  /**
   * Takes the disk except for these bytes and the space for snapshots, as another program would. It
   * also takes what compaction then frees.
   */
  async leave(bytes: number): Promise<void> {
    for (let round = 0; round < 3; round++) {
      const freeBytes = bytes + (round === 0 ? RESERVE_BYTES / 2 : this.#bytesOfFiles(".snap"));
      if (this.realDisk === undefined) {
        this.cluster.disk(1).capacityBytes = this.cluster.disk(1).usedBytes + freeBytes;
      } else {
        const usedBytes = diskBytes(this.realDisk.directory, 4 * KIB);
        await this.realDisk.resize(Math.ceil((usedBytes + freeBytes) / KIB));
      }
      // An idle node checks its disk less often, and cannot protect the floor before that check.
      await until("the node reports a low disk", async () => {
        await this.pass(2_500);
        return (await this.admin.cluster.nodeStatus()).isDiskLow;
      });
    }
  }

  pass(ms: number): Promise<void> {
    return this.realDisk ? sleep(ms) : this.cluster.advance(ms);
  }

  during<T>(operation: Promise<T>): Promise<T> {
    return this.realDisk ? operation : operation;
  }

  /**
   * Repeats a step concurrently, and returns the first refusal for lack of disk space.
   *
   * @param isDone Ends the repetition without a refusal.
   */
  async repeat(step: Step, isDone: (count: number) => boolean): Promise<string | undefined> {
    let [count, refusal]: [number, string | undefined] = [0, undefined];
    const loop = async (): Promise<void> => {
      let caller = new Caller(this.shop);
      while (!refusal && !isDone(count) && this.lowestFreeBytes >= HARD_FLOOR_BYTES) {
        await step(caller, count++).catch((error) => {
          if (isRefusal(error)) refusal ??= error.message;
          // The state machine rejects many repetitions, but only once they are in the log.
          caller = new Caller(this.shop);
        });
        if (this.realDisk) this.#measure();
      }
    };
    const loops = Promise.all(Array.from({ length: 16 }, loop));
    // A node with a full disk would not respond.
    await within("the node responds", Promise.race([loops, this.#belowHardFloor.promise]), 120);
    this.assertFree(HARD_FLOOR_BYTES);
    return refusal;
  }

  /** Retries, as a client does. */
  async eventually(what: string, attempt: () => Promise<unknown>): Promise<void> {
    let last: unknown;
    await until(what, () =>
      attempt().then(() => true, async (error) => {
        last = error;
        await this.pass(500);
        return false;
      })).catch((error) => {
        throw new Error(`${error.message}: ${last}`);
      });
  }

  async #publish(app: Application, bytes: number): Promise<void> {
    const messages = [{ body: new Uint8Array(32 * KIB) }];
    for (let sent = 0; sent < bytes; sent += 32 * KIB) {
      await this.eventually(`${app.tenant.name} can publish`, async () => {
        const caller = await app.once("port caller", () => Promise.resolve(new Caller(app)));
        await caller.publish(await app.backlog(), messages).catch((error) => {
          app.forget("port caller");
          throw error;
        });
      });
    }
  }

  async follow(refusal: string): Promise<void> {
    const local = { servers: [this.cluster.server()], nodes: [{ id: 1 }] };
    const operator = { admin: this.admin, adminToken: TOKEN, local };
    const advice = await this.during(followAdvice(refusal, operator, this.shop));
    assert(advice !== undefined, `advice.ts cannot follow: ${refusal}`);
  }

  /** Repeats a request with its preparations. It must leave the quota of the other tenant. */
  async exhaustShare(step: Step, countMax: number): Promise<void> {
    const refusal = await this.repeat(step, (count) => count >= countMax);
    await this.#publish(this.bank, 0.9 * QUOTA_BYTES);
    this.assertFree(FLOOR_BYTES);
    if (refusal === undefined) return;
    if (!this.#awaitsSnapshot(refusal)) await this.follow(refusal);
    const retry = () => step(new Caller(this.shop), countMax);
    await this.pass(5_000);
    // A purge keeps leased messages, and the next error advises what to do about those.
    await retry().catch((error) => isRefusal(error) ? this.follow(error.message) : undefined);
    await this.#assertAdmitted(retry);
  }

  /**
   * A burst of leases raises the estimate of the next snapshot, so a half-empty disk can be low
   * until an early snapshot corrects it. That error blames no queue, and must end without a remedy.
   */
  #awaitsSnapshot(refusal: string): boolean {
    const { problem, fix } = describeLowDisks([1]);
    return refusal.endsWith(`${problem}. ${fix}`) && this.lowestFreeBytes > DISK_BYTES / 2;
  }

  assertFree(bytes: number): void {
    assert(this.lowestFreeBytes >= bytes, `Only ${this.lowestFreeBytes} bytes were free`);
  }

  #assertAdmitted(request: () => Promise<unknown>): Promise<void> {
    return this.eventually("the request is admitted", () =>
      request().catch((error) => {
        if (isRefusal(error)) throw error;
      }));
  }

  async #entryCount(): Promise<number> {
    const { shards } = await this.admin.cluster.nodeStatus();
    return shards.reduce((sum, { lastIndex }) => sum + lastIndex, 0);
  }

  /**
   * Repeats a step's last request of a kind, after another program has filled the disk almost to
   * the floor. Returns `false` if the repetitions append nothing.
   */
  async exhaustFloor(kind: ClientRequest["kind"], step: Step): Promise<boolean> {
    const { bank, shop, cluster } = this;
    await this.repeat(step, (count) => count > 0);
    await this.#publish(bank, 32 * KIB);
    const request = shop.last.get(kind);
    if (request === undefined) throw new Error(`The sample made no ${kind} request`);
    const { name } = await bank.backlog();
    const jobs = this.admin.queue(name);
    const [job] = await this.during(jobs.receive({ leaseMs: DAY_MS }));
    await this.leave(FLOOR_BYTES + 8 * KIB);
    const entriesBefore = await this.#entryCount();
    // Even the smallest entries would fill the free space several times.
    const refusal = await this.repeat(request, (count) => count >= FLOOR_BYTES / 16);
    // On a slow machine, compaction may keep up.
    if (refusal === undefined) return await this.#entryCount() > entriesBefore + 100;
    for (const operation of ["extend", "ack"] as const) {
      const [settled] = await this.during(jobs.settle([{ leaseId: job!.leaseId, operation }]));
      assertEquals(settled!.status, "ok");
    }
    await this.during(cluster.stopNode(1).then(() => cluster.startNode(1)));
    await this.during(Promise.all([shop.disconnect(), bank.disconnect()]));
    await this.follow(refusal);
    await this.#assertAdmitted(request);
    await this.#publish(bank, 32 * KIB);
    return true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // After a failure, the node may need space in order to stop.
    if (this.realDisk) await this.realDisk.resize(8 * DISK_BYTES / KIB);
    else this.cluster.disk(1).capacityBytes = 8 * DISK_BYTES;
    await Promise.all([this.shop.disconnect(), this.bank.disconnect()]);
    await this.during(this.admin.close());
    await this.cluster[Symbol.asyncDispose]();
  }
}
