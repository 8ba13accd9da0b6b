/**
 * The operations of the steady-state test. Short-lived clients run the samples of
 * `tests/tenants/repeat/`, which has one for every operation that a tenant may use.
 *
 * @module
 */

import { flowmq } from "../../cli/_testing.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import { DEFAULT_LIMITS } from "../../format/limits.ts";
import { encodePublishCommand } from "../../lib/wire/commands/_publish_command.ts";
import { connect } from "../../mod.ts";
import { NO_PROPERTIES } from "../../server/ports/amqp/codec/mod.ts";
import { framesOf, publishTo } from "../cluster/raw_amqp.ts";
import { deleteAll } from "../tenants/repeat/advice.ts";
import { AMQP_SAMPLES } from "../tenants/repeat/amqp_samples.ts";
import { Application, Caller, DAY_MS, plain, type Step } from "../tenants/repeat/application.ts";
import { HTTP_SAMPLES } from "../tenants/repeat/http_samples.ts";
import { NATIVE_SAMPLES, send } from "../tenants/repeat/native_samples.ts";
import { asRejection } from "../tenants/repeat/repetition.ts";
import { SQS_SAMPLES } from "../tenants/repeat/sqs_samples.ts";
import type { Tenant } from "../tenants/shared_cluster.ts";
import { until, within } from "../waiting.ts";
import { SHARDS, type Stage } from "./stage.ts";

const SAMPLES = [NATIVE_SAMPLES, AMQP_SAMPLES, HTTP_SAMPLES, SQS_SAMPLES]
  .flatMap((samples) => Object.entries(samples))
  .filter((entry): entry is [string, Step] => typeof entry[1] === "function");

/** Publishers become unused in this time, and batches are no longer recent. */
const FIRST_STEP_MS = 120_000;

/**
 * Some retention times start when another ends: a session expires, and then its producer windows. A
 * week is the longest one.
 */
const RETENTION_STEPS_MS = [660_000, 8 * DAY_MS, 660_000];

/** A client removes unused publishers in every hundredth sweep, whatever its clock shows. */
const SWEEPS = 105;

const HOUR_MS = 3_600_000;
const CONCURRENT_CLIENTS = 8;
const ATTEMPTS_MAX = 5;

/** A busy machine causes elections, after which every client retries. */
async function run(name: string, step: () => Promise<unknown>): Promise<void> {
  for (let attempt = 1;; attempt++) {
    try {
      return void await within("it has finished", step());
    } catch (error) {
      if (attempt < ATTEMPTS_MAX && asRejection(error).kind === "interrupted") continue;
      throw new Error(`"${name}" failed: ${(error as Error).message}`, { cause: error });
    }
  }
}

async function inTurns<T>(
  items: readonly T[],
  use: (item: T, index: number) => Promise<void>,
): Promise<void> {
  const pending = items.entries();
  await Promise.all(Array.from({ length: CONCURRENT_CLIENTS }, async () => {
    for (const [index, item] of pending) await use(item, index);
  }));
}

export class Workload implements AsyncDisposable {
  readonly #stage: Stage;
  /** The tenant of the short-lived clients. */
  readonly #brief: Tenant;
  /** Keeps an AMQP connection, and the HTTP port's client for its token, for the whole test. */
  readonly #resident: Caller;
  readonly #finished: Application[] = [];
  #round = 0;

  private constructor(stage: Stage, brief: Tenant) {
    this.#stage = stage;
    this.#brief = brief;
    this.#resident = new Caller(new Application(stage.tenant, 0));
  }

  static async start(stage: Stage): Promise<Workload> {
    await stage.cluster.admin.createQueue("app.visits", { ttlMs: 60_000 });
    await stage.cluster.admin.policies.set("brief", { pattern: "brief*" });
    return new Workload(stage, await stage.cluster.addTenant("brief"));
  }

  /** Uses every feature of a partition, and writes too little log for a snapshot. */
  async useFeatures(): Promise<void> {
    await this.#stage.client.call("useFeatures");
    await this.#stage.client.call("overflow");
  }

  /** Uses every request, route, action and method, each on another node than in the last round. */
  async useOperations(): Promise<void> {
    this.#round++;
    await inTurns(SAMPLES, ([name, step], i) => this.#runBriefly(name, this.#brief, step, i));
    await run("administration", () => this.#administer());
    await deleteAll(this.#stage.cluster.admin, (name) => name.includes(this.#brief.name));
    const visitors = Array<Step>(50).fill(exitWithoutClosing);
    await inTurns(visitors, (step, i) => this.#runBriefly("exit", this.#stage.tenant, step, i));
    for (let i = 0; i < 20; i++) await run("reply queue", () => useReplyQueue(this.#resident));
    // A long poll that a sample abandons can connect after its application has disconnected.
    await Promise.all(this.#finished.splice(0).map((app) => app.disconnect()));
  }

  /** Fills what grows to a fixed size, so that it is no smaller after N operations than later. */
  async warmUp(): Promise<void> {
    await this.#stage.client.call("warmUp");
    await this.#stage.client.call("stream", 1);
  }

  /**
   * No timer trims producer windows: a shard does so between commands. It also spares the windows
   * of a session that has attached within its last entries, as after an election.
   */
  async applyCommands(): Promise<void> {
    const { admin } = this.#stage.cluster;
    await using app = new Application(this.#brief, 0);
    for (const shard of SHARDS) {
      const { name } = await app.createQueue({});
      await admin.queue(name).move({ shards: [shard] });
      const target = await app.createQueue({}, name);
      for (let count = 0; count < DEFAULT_LIMITS.windowRecentEntries / 4; count += 1_024) {
        await run("commands", () => {
          const caller = new Caller(app);
          return Promise.all(Array.from({ length: 1_024 }, () => caller.publish(target)));
        });
      }
      await admin.deleteQueue(name);
    }
  }

  /** A leader evaluates the time zone of a schedule only when that is due. */
  async fireSchedules(): Promise<void> {
    await this.#advance(HOUR_MS);
    await this.#stage.client.call("awaitSchedules");
  }

  /** Lets every retention time pass. */
  async idle(sweeps = SWEEPS): Promise<void> {
    await this.#advance(FIRST_STEP_MS);
    await this.#stage.awaitSweeps(sweeps);
    for (const ms of RETENTION_STEPS_MS) await this.#advance(ms);
  }

  async #advance(ms: number): Promise<void> {
    await this.#stage.advance(ms);
    // The port closes a client that is unused, which would free whatever that client has leaked.
    const { app } = this.#resident;
    const use = () => Promise.all([app.http("GET /v1/whoami"), app.sqs("ListQueues", {})]);
    // The port may just be closing the idle connections.
    await use().catch(use);
    // A command in every shard lets its deadlines pass before the next step. It needs a new
    // connection, because the nodes are closing those that have not pinged.
    const { local: { servers }, adminToken: token } = this.#stage.cluster;
    await using admin = await connect(servers, { token, requestTimeoutMs: 30_000 });
    await admin.cluster.compareReplicas();
  }

  #runBriefly(name: string, tenant: Tenant, step: Step, turn: number): Promise<void> {
    return run(name, async () => {
      await using app = new Application(tenant, (this.#round + turn) % tenant.servers.length);
      this.#finished.push(app);
      await step(new Caller(app), 0);
    });
  }

  /** The operations that no tenant may use. */
  async #administer(): Promise<void> {
    const { cluster: { adminToken: token, local }, folder } = this.#stage;
    await using admin = await connect(local.servers, { token });
    await using app = new Application({ ...this.#brief, token }, this.#round % local.nodes.length);
    const name = app.freshName();
    const request = (kind: Parameters<typeof send>[1]) => send(new Caller(app), kind);
    const variables = { FLOWMQ_SERVER: local.servers.join(), FLOWMQ_TOKEN: token };
    const command = async (line: string): Promise<void> => {
      const { code, stderr } = await flowmq(line.split(" "), new MemoryTerminal({ variables }));
      if (code !== 0) throw new Error(`flowmq ${line} exited with ${code}: ${stderr.join(" ")}`);
    };

    await app.http("POST /v1/users", { name, allow: [`publish=${name}`] });
    await app.http(`PATCH /v1/users/${name}`, { allow: [`consume=${name}`] });
    await app.http(`POST /v1/users/${name}/tokens`, {});
    const { tokens } = (await admin.users.list()).find((user) => user.name === name)!;
    await app.http(`DELETE /v1/users/${name}/tokens/${tokens[0]!.hash.slice(0, 12)}`);
    await admin.users.addToken(name, { sqs: true });
    await admin.users.setPassword(name, `sha256:${"A".repeat(48)}`);
    await admin.users.setLimits(name, { maxConnections: 10 });
    await admin.users.remove((await admin.users.add(`${name}-b`, ["publish=a"])).user.name);

    await app.http(`PUT /v1/policies/${name}`, { pattern: `${name}*` });
    await app.http(`DELETE /v1/policies/${name}`);
    await admin.policies.set(name, { pattern: `${name}*` });
    await admin.policies.set(name, { pattern: `${name}*`, maxMemoryBytes: 1 << 20 });
    await admin.policies.delete(name);

    // The sample of this route names a dead letter that does not exist, which is refused.
    const failing = admin.queue((await app.createQueue({})).name);
    await failing.publish("a");
    await failing.work((job) => job.reject(), { maxJobs: 1, onFailure(): void {} });
    await until("it is a dead letter", async () => (await failing.deadLetters()).length > 0);
    const ids = (await failing.deadLetters()).map(({ id }) => id);
    await app.http(`POST /v1/queues/${failing.name}/dead-letters:delete`, { ids });

    const { name: queue } = await app.createQueue({});
    await admin.queue(queue).publish("a");
    await command(`backup ${folder}/${name} --queue ${queue}`);
    await command(`restore ${folder}/${name} --as ${name}-restored`);
    await command(`restore ${folder}/${name} --replace`);
    for (const kind of ["renewRestoration", "abortRestoration"] as const) {
      await app.request({ kind, restoration: name });
    }
    await app.request({ kind: "restoreUsers", users: [] });
    await admin.cluster.compareReplicas();
    await admin.cluster.nodeStatus();

    const closers = [
      (id: string) => admin.cluster.closeConnection(id),
      (id: string) => app.http(`DELETE /v1/connections/${id}`),
    ];
    for (const [i, close] of closers.entries()) {
      await using _victim = await connect(local.servers[0]!, { token, name: `${name}-${i}` });
      const { connections } = await admin.cluster.connections();
      await close(connections.find((one) => one.clientName === `${name}-${i}`)!.id);
    }
    await admin.cluster.removeProducers({ user: name });
    await app.http(`DELETE /v1/producers?user=${name}`);
    for (const path of ["/v1/users", "/v1/connections", "/metrics"]) await app.http(`GET ${path}`);
    for (const path of ["targets", "detailed?queue=*"]) await app.http(`GET /metrics/${path}`);
    await app.http(`DELETE /v1/users/${name}`);
    for (const kind of ["listMembers", "searchTransit", "countInTransit"] as const) {
      await request(kind);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resident.app.disconnect();
  }
}

/** Does what a node sees of a process that is killed: its socket closes with a session open. */
async function exitWithoutClosing({ app }: Caller): Promise<void> {
  const { queue } = await app.request({ kind: "findQueue", name: "app.visits" });
  const { id: partitionId, shard } = queue!.partitions[0]!;
  const session = { kind: "openSession", timeoutMs: 30_000, clientName: app.freshName() } as const;
  const { sessionId } = await app.request(session, shard);
  const command = encodePublishCommand({ sessionId, partitionId, baseSequence: 0 }, plain(1));
  await app.request({ kind: "publish", command }, shard);
  const consumer = { sessionId, partitionId, consumerId: 1, prefetch: 1, drain: false, held: [] };
  await app.request({ kind: "attachConsumer", ...consumer }, shard);
}

/** Publishes and receives through each port, in a queue that a native request deletes. */
async function useReplyQueue(caller: Caller): Promise<void> {
  const { app } = caller;
  const { name } = await app.createQueue({});
  const channel = await caller.channel();
  await channel.call("basic.consume", { queue: name, consumerTag: name, noAck: true });
  await channel.connection.publish(name, 1);
  await channel.expect("basic.deliver");
  await channel.call("basic.cancel", { consumerTag: name });
  await channel.connection.write(framesOf((writer) => {
    const unroutable = { ...publishTo(app.freshName()), mandatory: true };
    writer.content(channel.number, unroutable, NO_PROPERTIES, new Uint8Array(1));
  }));
  await channel.expect("basic.return");
  await app.http(`POST /v1/queues/${name}/messages`, "a");
  await app.http(`POST /v1/queues/${name}/messages:receive`);
  await app.sqs("ReceiveMessage", { QueueUrl: `${app.httpUrl}/000000000000/${name}` });
  await app.request({ kind: "deleteQueue", name });
}
