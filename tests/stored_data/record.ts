/**
 * Runs a release from the git history, and writes its archive to `testdata/`. See README.md.
 *
 * ```sh
 * deno run -A --no-lock tests/stored_data/record.ts VERSION COMMIT LEVEL
 * ```
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { cpSync, globSync } from "node:fs";
import { constants, zstdCompressSync } from "node:zlib";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { Client, ConnectOptions } from "../../mod.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { checkOutRelease } from "../released/released_version.ts";
import { allocateAddresses } from "../loopback.ts";
import { until } from "../waiting.ts";
import { definitionsOf, SECRETS } from "./definitions.ts";
import { type FixtureRecord, TESTDATA } from "./fixture.ts";
import { fillOutbox, relayOutbox } from "./outbox.ts";
import { fillPorts, type Ports, probePorts } from "./ports.ts";
import { addUsers, DAY_MS, fill, PREFIXES, probe } from "./scenario.ts";
import { type Facts, readState } from "./state.ts";

const [version, commit, levelText] = Deno.args;
if (levelText === undefined) throw new Error("Usage: record.ts VERSION COMMIT LEVEL");
const level = Number(levelText);
const release = await checkOutRelease(version!, commit!);
const output = await Deno.makeTempDir();

/** A cluster of the release, and the folder of the fixture that it writes. */
class Run implements AsyncDisposable {
  readonly ids: Record<string, Facts> = {};
  token: string | undefined;
  readonly #clients: Client[] = [];

  private constructor(readonly cluster: LocalCluster, readonly folder: string) {}

  static async start(name: string, nodes: number, shards: number): Promise<Run> {
    await Deno.mkdir(`${output}/${name}`);
    const cluster = await LocalCluster.start({
      nodes,
      ...allocateAddresses(nodes),
      program: release.program,
      serveArguments: [
        `--shards=${shards}`,
        "--segment-bytes=128KiB",
        "--snapshot-bytes=256KiB",
        "--disk-reserve-bytes=1MiB",
      ],
      adapt(settings) {
        const { http, amqp } = portsOf(settings.clientAddress);
        const flags = [
          ...level >= 2 ? [`--http=${new URL(http).host}`] : [],
          ...level >= 3 ? [`--amqp=${new URL(amqp).host}`] : [],
        ];
        return { ...settings, serveArguments: [...settings.serveArguments, ...flags] };
      },
    });
    return new Run(cluster, `${output}/${name}`);
  }

  get ports(): Ports {
    return portsOf(this.cluster.servers[0]!);
  }

  /** Connects, and waits until every shard is at the release's level. */
  async connect(options: ConnectOptions = {}): Promise<Client> {
    const { token } = this;
    const client = withCurrentNames(
      await (await release.client()).connect(this.cluster.servers, {
        name: "recorder",
        sessionTimeoutMs: DAY_MS,
        ...(token !== undefined && { token }),
        ...options,
      }),
    );
    this.#clients.push(client);
    await until(`the shards are at level ${level}`, async () => {
      const { shards } = await client.cluster.nodeStatus();
      // Nodes below level 2 do not report their level.
      return shards.every(({ featureLevel = level }) => featureLevel === level);
    });
    return client;
  }

  /** Runs a command of the release in the fixture's folder. */
  flowmq(...words: readonly string[]): Promise<string> {
    const { path, args } = release.program;
    const server = words[0] === "log" ? [] : [`--server=${this.cluster.servers[0]}`];
    const env = { FLOWMQ_TOKEN: this.token ?? "" };
    return runProgram(path, [...args, ...words, ...server], this.folder, env);
  }

  /** Creates all data, so that one half is in snapshots and the other half only in the log. */
  async fill(client: Client, hasPorts: boolean): Promise<void> {
    const snapshots = () => globSync("node-*/shard-*/*.snap", { cwd: this.cluster.directory });
    let written: string[] = [];
    for (const prefix of PREFIXES) {
      this.ids[prefix] = await fill(client, level, prefix);
      if (hasPorts && level >= 2) await fillPorts(this.ports, level, prefix);
      if (prefix === "log") break;
      await this.compact(client);
      written = snapshots();
    }
    assertEquals(snapshots(), written, "A snapshot covers data that must be only in the log");
  }

  /** Publishes and acks until every shard has a snapshot, and a segment with only live records. */
  async compact(client: Client): Promise<void> {
    const { length: partitions } = (await client.cluster.nodeStatus()).shards;
    await client.createQueue("bulk", { partitions });
    const { directory, nodes } = this.cluster;
    const isCompacted = (shard: string): boolean =>
      globSync("*.snap", { cwd: shard }).length > 0 &&
      Deno.statSync(`${shard}/${globSync("*.seg", { cwd: shard }).sort()[0]}`).size < 100_000;
    await until("every shard is compacted", async () => {
      // Each message exceeds the snapshot interval, so little log follows the last snapshot.
      for (let partition = 0; partition < partitions; partition++) {
        await using producer = await client.queue("bulk").producer(`${partition}`, { partition });
        await producer.publish(new Uint8Array(300_000));
      }
      await client.queue("bulk").purge();
      await new Promise((resolve) => setTimeout(resolve, 1_500));
      const shards = globSync(`${directory}/node-*/shard-*`);
      assertEquals(shards.length, nodes.length * partitions);
      return shards.every(isCompacted);
    });
  }

  /** Closes the clients, which must no longer reach a node, and copies the data directories. */
  async capture(): Promise<void> {
    await Promise.race([
      Promise.allSettled(this.#clients.splice(0).map((client) => client.close({ timeoutMs: 100 }))),
      new Promise((resolve) => setTimeout(resolve, 1_000)),
    ]);
    for (const { id, settings } of this.cluster.nodes) {
      cpSync(settings.dataDirectory, `${this.folder}/node-${id}`, {
        recursive: true,
        // The ballast is random bytes that a node deletes when it starts.
        filter: (path) => !path.endsWith("/disk-ballast"),
      });
    }
  }

  /** Restarts the release on the captured data, and writes `record.json`. */
  async record(
    known: Pick<FixtureRecord, "state" | "roles">,
    observe?: (client: Client) => Promise<Partial<FixtureRecord>>,
  ): Promise<void> {
    const stoppedAtMs = Date.now();
    const { cluster: { nodes }, ids } = this;
    await Promise.all(nodes.map((node) => node.start()));
    const client = await this.connect();
    await this.write({
      stoppedAtMs,
      ...known,
      probes: await forPrefixes(ids, (prefix) => probe(client, level, prefix, ids[prefix]!)),
      ...await observe?.(client),
    });
  }

  async write(observed: Omit<FixtureRecord, "peers" | "ids">): Promise<void> {
    const peers = this.cluster.nodes.map(({ settings }) => settings.peerAddress);
    const record: FixtureRecord = { peers, token: this.token, ids: this.ids, ...observed };
    await Deno.writeTextFile(`${this.folder}/record.json`, JSON.stringify(record, null, 1));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.#clients.map((client) => client.close({ timeoutMs: 100 })));
    await this.cluster.stop();
  }
}

async function forPrefixes(
  ids: Facts,
  read: (prefix: string) => Promise<Facts>,
): Promise<Record<string, Facts>> {
  const results: Record<string, Facts> = {};
  for (const prefix of Object.keys(ids)) results[prefix] = await read(prefix);
  return results;
}

function portsOf(clientAddress: string): Ports {
  const { hostname } = new URL(`http://${clientAddress}`);
  return { http: `http://${hostname}:7401`, amqp: `amqp://guest:guest@${hostname}:5672` };
}

/** Gives the client of a level below 4 the method names that the scenario uses. */
function withCurrentNames(client: Client): Client {
  if (level >= 4) return client;
  // deno-lint-ignore no-explicit-any
  const old = client as any;
  const bound = (name: string): unknown => old[name]?.bind(old);
  if (level === 0) {
    const prototype = Object.getPrototypeOf(client.queue("any"));
    prototype.redriveDeadLetters = prototype.redrive;
  }
  return Object.assign(client, {
    cluster: { nodeStatus: bound("nodeStatus") },
    topics: { create: bound("createTopic"), list: bound("listTopics") },
    batches: { create: bound("createBatch"), list: bound("batches"), status: bound("batch") },
  });
}

/** The SQLite table, as the release's manual defines it. */
function outboxSchema(): string {
  const pages = globSync(`${release.root}docs/**/*.md`).map((path) => Deno.readTextFileSync(path));
  return /CREATE TABLE (IF NOT EXISTS )?flowmq_outbox \(\s+id INTEGER[^`]+/.exec(pages.join())![0];
}

/** A node without users that is killed, with the data of its ports and of an outbox table. */
async function recordKilled(): Promise<void> {
  await using run = await Run.start("killed", 1, 2);
  const client = await run.connect();
  await run.fill(client, true);
  const table = `${run.folder}/outbox.sqlite`;
  if (level >= 3) await fillOutbox(client, table, outboxSchema());
  const state = await readState(client, level);
  if (level >= 2) await run.flowmq("backup", "cluster.backup");
  if (level >= 4) await run.flowmq("definitions", "export", "exported.yaml");
  await run.cluster.node(1).kill();
  await run.capture();
  await run.record({ state }, async (client) => {
    if (level < 2) return {};
    const ports = await forPrefixes(run.ids, (prefix) => probePorts(run.ports, level, prefix));
    if (level < 3) return { ports };
    // The claim of the crashed relay lasts for 10 s.
    await new Promise((resolve) => setTimeout(resolve, 10_000));
    const copy = `${run.cluster.directory}/outbox.sqlite`;
    await Deno.copyFile(table, copy);
    return { ports, outbox: await relayOutbox(client, copy) };
  });
}

/** A node with users that is stopped gracefully. */
async function recordStopped(): Promise<void> {
  await using run = await Run.start("stopped", 1, 2);
  let client = await run.connect();
  if (level >= 1) {
    run.token = await addUsers(client, level, (token) => run.connect({ token }));
    client = await run.connect();
  }
  await run.fill(client, false);
  const state = await readState(client, level);
  if (level >= 2) await run.flowmq("backup", "cluster.backup");
  await run.cluster.node(1).stop();
  await run.capture();
  await run.record({ state });
}

/** Three killed nodes: one lacks committed entries, and the leader has uncommitted ones. */
async function recordCluster(): Promise<void> {
  await using run = await Run.start("cluster", 3, 1);
  let client = await run.connect();
  await run.fill(client, false);
  if (level >= 1) {
    // The holder of the leases stays connected, but cannot renew them. They last for a day.
    run.token = await addUsers(client, level, (token) => run.connect({ token }));
    client = await run.connect();
  }
  const leader = (await client.cluster.nodeStatus()).shards[0]!.leader;
  const [current, behind] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  await run.cluster.node(behind).kill();
  const tail = client.queue("tail");
  for (const body of ["on two nodes", "also on two nodes"]) await tail.publish(body);
  const state = await readState(client, level);

  // Unlike a kill, a pause leaves the leader unaware until its election timeout.
  run.cluster.node(current).pause();
  tail.publish("uncommitted").catch(() => {});
  const segments = `${run.cluster.node(leader).settings.dataDirectory}/shard-0/*.seg`;
  await until("the leader has written the entry", () => {
    return globSync(segments).some((path) => Deno.readTextFileSync(path).includes("uncommitted"));
  });
  await Promise.all([leader, current].map((id) => run.cluster.node(id).kill()));
  await run.capture();
  await run.record({ state, roles: { leader, current, behind } });
}

/** A definitions file that an operator has written, and the release's export of the result. */
async function recordDefinitions(): Promise<void> {
  await using run = await Run.start("definitions", 1, 1);
  await run.connect();
  await Deno.writeTextFile(`${run.folder}/written.yaml`, definitionsOf(level));
  for (const [name, value] of Object.entries(SECRETS)) Deno.env.set(name, value);
  run.token = SECRETS.ADMIN_TOKEN;
  await run.flowmq("definitions", "apply", "written.yaml");
  await run.flowmq("definitions", "export", "exported.yaml");
  const state = await readState(await run.connect(), level);
  await run.cluster.node(1).stop();
  await run.record({ state });
}

/** Skips the last publish to a queue or topic of a stopped node, and quarantines its partition. */
async function quarantine(run: Run, queue: string): Promise<void> {
  const { dataDirectory } = run.cluster.node(1).settings;
  const dump = await run.flowmq("log", "dump", dataDirectory, `--queue=${queue}`, "--json");
  const { index, term, partitionId } = JSON.parse(dump.trim().split("\n").at(-1)!);
  const entry = ["--shard=0", `--index=${index}`, `--term=${term}`];
  await run.flowmq(
    "log",
    "skip",
    dataDirectory,
    ...entry,
    `--quarantine=${partitionId}`,
    "--force",
  );
}

/** A node whose queue `jobs` has been quarantined by a repair that skipped its second message. */
async function recordQuarantine(): Promise<void> {
  await using run = await Run.start("quarantine", 1, 1);
  const client = await run.connect();
  for (const body of ["kept", "skipped"]) await client.queue("jobs").publish(body);
  await run.cluster.node(1).kill();
  await quarantine(run, "jobs");
  await run.capture();
  await run.record({ state: { queues: {} } });
}

/** Level 5 deletes a quarantined topic, but keeps it in the quarantine. */
async function recordDeletedTopic(place: "log" | "snapshot"): Promise<void> {
  await using run = await Run.start(`deleted-topic-in-${place}`, 1, 1);
  const node = run.cluster.node(1);
  let client = await run.connect();
  await client.queue("mails").publish("kept");
  await client.topics.create("events");
  await client.topic("events").publish("skipped");
  await client.close();
  await node.kill();
  await quarantine(run, "topic:events");
  await node.start();
  client = await run.connect();
  await client.topics.delete("events");
  const state = await readState(client, level);
  if (place === "snapshot") {
    const snapshots = `${node.settings.dataDirectory}/shard-0/*.snap`;
    const before = globSync(snapshots).join();
    await client.queue("bulk").publish(new Uint8Array(300_000));
    await until("the node has written a snapshot", () => globSync(snapshots).join() !== before);
  }
  await node.kill();
  await run.capture();
  // The release cannot restart from that snapshot.
  await run.write({ state, stoppedAtMs: Date.now(), probes: {} });
}

try {
  await Deno.writeTextFile(`${output}/release.json`, JSON.stringify({ version, commit, level }));
  await recordKilled();
  await recordStopped();
  await recordCluster();
  if (level >= 4) await recordDefinitions();
  if (level >= 5) await recordQuarantine();
  if (level === 5) {
    for (const place of ["log", "snapshot"] as const) await recordDeletedTopic(place);
  }
  const anonymous = ["--format=ustar", "--owner=0", "--group=0", "--numeric-owner", "--sort=name"];
  const tar = await new Deno.Command("tar", { args: ["-c", ...anonymous, "-C", output, "."] })
    .output();
  assertEquals(tar.code, 0, new TextDecoder().decode(tar.stderr));
  const params = { [constants.ZSTD_c_compressionLevel]: 19 };
  await Deno.writeFile(`${TESTDATA}/${version}.tar.zst`, zstdCompressSync(tar.stdout, { params }));
} finally {
  await Deno.remove(output, { recursive: true });
}
// The crashed relay never ends.
Deno.exit();
