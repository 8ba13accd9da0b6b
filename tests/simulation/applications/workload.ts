/**
 * The simulated applications. Each runs on its own machine, and publishes and consumes through the
 * real client.
 *
 * They misbehave like real applications: they ack late, twice or never, release messages, close
 * consumers mid-work, crash, and restart as new clients. They report their requests and the
 * responses to the checkers, and check nothing themselves.
 *
 * @module
 */

import {
  type Client,
  connect,
  type EditQueueOptions,
  ErrorCode,
  FlowMQError,
  QueueNotFoundError,
  type SomeQueueSettings,
} from "../../../client/mod.ts";
import type { MessageProperties } from "../../../client/publish/message_properties.ts";
import { deadLetterQueueOf } from "../../../server/queue/mod.ts";
import { ADMIN_TOKEN, type SimulatedCluster } from "../cluster.ts";
import { makeRequests, serveRequests } from "./request_reply.ts";
import { consume } from "./consuming.ts";
import type { PublishRecord } from "../checkers/queue_checker.ts";
import { RequestChecker } from "../checkers/request_checker.ts";
import type { Random } from "../world/random.ts";
import { takeBackups } from "./backup_operator.ts";
import { runBatches } from "./batcher.ts";
import { declareAndEdit } from "./declarer.ts";
import { runWorkers } from "./job_handler.ts";
import { cancelJobs, watchJobs } from "./job_watcher.ts";
import { runLongJobs } from "./long_jobs.ts";
import { moveQueues } from "./mover.ts";
import { publishNumbered } from "./named_producers.ts";
import { createRouteTargets, useTemporaryQueues } from "./queue_options.ts";
import { type OpenLease, receive } from "./receiving.ts";
import { redrive } from "./redriver.ts";
import { manageSchedules } from "./scheduler.ts";
import { ShardWatch } from "./shard_watch.ts";
import { manageTopics, publishToTopic } from "./topic_user.ts";
import { manageUsers } from "./user_admin.ts";
import {
  drawFanOutTargets,
  drawKeys,
  drawResultTtl,
  SHARED_DEAD_QUEUE,
  type WorkloadSettings,
} from "./workload_settings.ts";
import type { QueueChecker } from "../checkers/queue_checker.ts";
import { isEphemeral } from "../model/fan_out_model.ts";
import { Machine, type Process, type World } from "../world/world.ts";

/** Timeout of a publish after the faults end, in virtual milliseconds. */
const FINAL_PUBLISH_MS = 45_000;

const BACKUP_OPERATOR = "backup-operator";

const encoder = new TextEncoder();

/** All applications of a run. */
export class Workload {
  readonly cluster: SimulatedCluster;
  readonly settings: WorkloadSettings;
  readonly applications: Application[] = [];
  /** The applications that consume with a session. */
  readonly consumers: Application[] = [];
  /** Set during wind-down: publishers have stopped and consumers behave correctly. */
  diligent = false;
  /** Sessionless leases that any application may settle. */
  openLeases: OpenLease[] = [];
  readonly requests: RequestChecker;
  readonly #random: Random;

  constructor(cluster: SimulatedCluster, settings: WorkloadSettings, random: Random) {
    this.cluster = cluster;
    this.settings = settings;
    this.#random = random;
    this.requests = new RequestChecker(cluster.world);
    const add = (name: string, run: Role, user?: string) => {
      const machine = new Machine(cluster.world, `10.0.1.${this.applications.length + 1}`);
      cluster.network.add(machine);
      const application = new Application(this, name, machine, random.fork(), run, user);
      this.applications.push(application);
      if ([consume, runWorkers, runLongJobs].includes(run)) this.consumers.push(application);
    };
    add("creator", createQueues);
    if (settings.managed) add("manager", manageQueues);
    const { shards, shardsLater = 0 } = cluster.settings;
    if (shardsLater > shards) add("operator", addShards);
    if (settings.moves && Math.max(shards, shardsLater) > 1) add("mover", moveQueues);
    for (let i = 0; i < settings.publishers; i++) add(`publisher-${i}`, publish);
    for (let i = 0; i < settings.consumers; i++) add(`consumer-${i}`, consume);
    for (let i = 0; i < settings.readers; i++) add(`reader-${i}`, read);
    for (let i = 0; i < settings.schedulers; i++) add(`scheduler-${i}`, manageSchedules);
    for (let i = 0; i < settings.producers; i++) add(`producer-${i}`, publishNumbered);
    for (let i = 0; i < settings.redrivers; i++) add(`redriver-${i}`, redrive);
    for (let i = 0; i < settings.receivers; i++) add(`receiver-${i}`, receive);
    for (let i = random.pick([0, 0, 0, 1, 2]); i > 0; i--) {
      add(`asker-${i}`, makeRequests);
      add(`answerer-${i}`, serveRequests);
    }
    const { watchers, cancelers, batchers, workers } = settings.jobs;
    for (let i = 0; i < watchers; i++) add(`watcher-${i}`, watchJobs);
    for (let i = 0; i < cancelers; i++) add(`canceler-${i}`, cancelJobs);
    for (let i = 0; i < batchers; i++) add(`batcher-${i}`, runBatches);
    for (let i = 0; i < workers; i++) add(`worker-${i}`, runWorkers);
    if (settings.usesTopics) {
      add("topic-manager", manageTopics);
      for (let i = 0; i < 2; i++) add(`topic-publisher-${i}`, publishToTopic);
    }
    if (settings.usesQueueOptions) add("tenant", useTemporaryQueues);
    if (settings.takesBackups) add(BACKUP_OPERATOR, takeBackups);
    if (settings.freezesClients) { for (const i of [0, 1]) add(`long-jobs-${i}`, runLongJobs); }
    if (settings.managed) { for (const i of [0, 1]) add(`declarer-${i}`, declareAndEdit); }
    if (cluster.settings.isSecured !== true || settings.guests === 0) return;
    for (let i = 0; i < settings.guests; i++) {
      add(`guest-publisher-${i}`, publish, `publisher-${i}`);
      add(`guest-consumer-${i}`, consume, `consumer-${i}`);
    }
    add("warden", manageUsers);
  }

  get machines(): Machine[] {
    return this.applications.map(({ machine }) => machine);
  }

  start(): void {
    for (const application of this.applications) application.start();
  }

  /** Kills one application and restarts it after a delay. */
  crashOne(): void {
    const application = this.#random.pick(this.applications.slice(1));
    const { world } = this.cluster;
    if (!application.alive) return;
    world.note(`FAULT ${application.name} crashes`);
    world.counters.add("fault: clients crashed");
    application.crash();
    world.timeline.after(this.#random.magnitude(10, 5_000), () => application.start());
  }

  /** Stops the publishers and lets the consumers drain the queues. */
  windDown(): void {
    this.diligent = true;
  }

  /**
   * Makes every publisher send a final message to every queue. At most a minority of nodes is
   * broken by now, so the messages must be stored even if connections break.
   */
  lastWords(): PublishRecord[] {
    return this.applications.flatMap((application) => application.lastWords());
  }

  /** Whether no publish is in flight. */
  get published(): boolean {
    return this.applications.every(({ publishing }) => publishing === 0);
  }

  get isBackingUp(): boolean {
    return this.applications.some(({ name, waits }) => name === BACKUP_OPERATOR && waits.size > 0);
  }

  /** Describes what the applications are waiting for. */
  get waits(): string[] {
    return this.applications.flatMap(({ lifeName, waits }) =>
      [...waits].map(({ what }) => `${lifeName}: ${what}`)
    );
  }

  /** Closes all applications gracefully. */
  close(): void {
    for (const application of this.applications) application.close();
  }

  get closed(): boolean {
    return this.applications.every(({ closed }) => closed);
  }
}

/** The main loop of an application. */
type Role = (application: Application, client: Client) => Promise<void>;

export class Application {
  readonly workload: Workload;
  readonly name: string;
  readonly machine: Machine;
  readonly random: Random;
  /** The user that a guest application authenticates as, or `undefined` for the admin. */
  readonly user: string | undefined;
  /**
   * The authentication token. A non-admin application has none until `manageUsers` has created its
   * user.
   */
  token: string | undefined;
  readonly #run: Role;
  #incarnations = 0;
  #process: Process | undefined;
  #client: Client | undefined;
  /** The seed servers it was started with. */
  #servers: readonly string[] = [];
  /** Number of in-flight publishes. */
  publishing = 0;
  /** Requests and signals that must end once the queues are empty. A crash abandons them. */
  readonly waits = new Set<{ readonly what: string; abandon?(): void }>();
  closed = false;

  constructor(
    workload: Workload,
    name: string,
    machine: Machine,
    random: Random,
    run: Role,
    user?: string,
  ) {
    this.workload = workload;
    this.name = name;
    this.machine = machine;
    this.random = random;
    this.#run = run;
    this.user = user;
    this.token = user === undefined ? ADMIN_TOKEN : undefined;
  }

  get world(): World {
    return this.machine.world;
  }

  get process(): Process | undefined {
    return this.#process;
  }

  get alive(): boolean {
    return this.#process !== undefined;
  }

  /** Whether all of its seed servers have left, so that an operator must reconfigure it. */
  get isOutdated(): boolean {
    const { servers } = this.workload.cluster;
    return this.#servers.length > 0 && !this.#servers.some((server) => servers.includes(server));
  }

  /** The application's name plus a number that increases with each restart. */
  get lifeName(): string {
    return `${this.name}.${this.#incarnations}`;
  }

  start(): void {
    if (this.#process !== undefined || this.closed) return;
    this.#incarnations++;
    const process = this.#process = this.machine.spawn(this.lifeName, this.random.fork());
    this.#live(process).catch((error) => {
      this.world.violated(
        "failures are reported to applications",
        `${process.name}: ${error.stack}`,
      );
    });
  }

  crash(): void {
    this.#process?.die("killed");
    this.#process = undefined;
    this.#client = undefined;
    // The outcome of its in-flight publishes stays unknown.
    for (const record of this.workload.cluster.queueChecker.publishes) {
      if (record.state === "underWay" && record.publisher === this.lifeName) {
        record.state = "maybeApplied";
      }
    }
    this.publishing = 0;
    for (const wait of this.waits) wait.abandon?.();
    this.waits.clear();
  }

  close(): void {
    if (this.closed) return;
    if (this.#client === undefined) {
      this.crash();
      this.closed = true;
      return;
    }
    void this.#client.close({ timeoutMs: 20_000 }).then(() => this.closed = true);
  }

  /** See {@linkcode Workload.lastWords}. */
  lastWords(): PublishRecord[] {
    const client = this.#client;
    if (client === undefined || this.#run !== publish || this.user !== undefined) return [];
    const { settings, cluster: { queueChecker } } = this.workload;
    const names = settings.queues.map(({ name }) => name);
    return names.filter((name) => queueChecker.has(name)).map((name) => {
      const id = `${this.lifeName}-${name}-last`;
      const record = queueChecker.publishing(name, this.lifeName, Infinity, id);
      const receipt = client.queue(name).publish(`${id} `, { timeoutMs: FINAL_PUBLISH_MS });
      void trackPublish(this, [record], receipt.then((one) => [one]));
      return record;
    });
  }

  /** The wall-clock time on its machine. */
  get nowMs(): number {
    return this.#process!.clock.now();
  }

  /** Sleeps on this application's clock. */
  sleep(ms: number): Promise<void> {
    const { clock } = this.#process!;
    return new Promise((resolve) => clock.setTimeout(resolve, ms));
  }

  async #live(process: Process): Promise<void> {
    const { cluster, settings } = this.workload;
    const { network } = cluster;
    const { clock, random } = process;
    const runtime = {
      clock,
      dialer: new ShardWatch(this.world.counters).dialer(network.dialer(process)),
      random: random.next,
      secureRandom: (length: number) => Uint8Array.from({ length }, () => random.next() * 256),
    };
    for (;;) {
      try {
        const servers = this.random.shuffle(cluster.servers);
        // Use a majority of the servers as seeds, because a minority may stay broken after the
        // faults end.
        const majority = Math.floor(servers.length / 2) + 1;
        const count = this.random.integer(majority, servers.length);
        this.#servers = servers.slice(0, count);
        const client = await connect(this.#servers, {
          name: process.name,
          runtime,
          ...(this.token === undefined ? {} : { token: this.token }),
          requestTimeoutMs: settings.requestTimeoutMs,
          sessionTimeoutMs: settings.sessionTimeoutMs,
        });
        this.#client = client;
        return await this.#run(this, client);
      } catch (error) {
        if (this.closed) return;
        if (!(error instanceof FlowMQError)) throw error;
        this.world.counters.add(`client: failed with ${error.name}`);
        await this.sleep(this.random.between(10, 500));
      }
    }
  }
}

/**
 * Creates the workload's queues, then keeps creating and deleting extra ones. During wind-down, it
 * lets all of them drain.
 */
async function createQueues(application: Application, client: Client): Promise<void> {
  const { queueChecker } = application.workload.cluster;
  const { reads } = queueChecker;
  if (application.workload.settings.usesQueueOptions) await createRouteTargets(client);
  for (const { name, ...plan } of application.workload.settings.queues) {
    const queue = await client.createQueue(name, plan).catch((error) => {
      // A publisher won the race and auto-created the queue with default settings.
      if (error instanceof FlowMQError && error.code === ErrorCode.queueExists) return undefined;
      throw error;
    });
    if (queue !== undefined && queue.state !== "ready") {
      application.world.violated("a queue is ready once it is created", JSON.stringify(queue));
    }
  }
  for (let i = 0; !application.workload.diligent; i++) {
    const { random } = application;
    const name = `extra-${random.below(4)}`;
    try {
      const isThere = random.chance(0.7);
      const asked = reads.ask();
      if (isThere) await client.createQueue(name, { partitions: random.integer(1, 3) });
      else await client.deleteQueue(name);
      reads.toldOfQueue(asked, name, isThere);
      application.world.counters.add("client: extra queues created or deleted");
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      application.world.counters.add(`client: extra queue: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(2_000));
  }
  // An old edit may arrive late, so one pass is not enough.
  while (!application.closed) {
    for (const name of editableQueues(application.workload.settings)) {
      await allowDraining(queueChecker, client, name).catch((error) => {
        if (!(error instanceof FlowMQError)) throw error;
        application.world.counters.add(`client: allow draining: ${error.name} ${error.code}`);
      });
    }
    await application.sleep(1_000);
  }
}

/** The queues whose settings the plan or the manager chooses. */
function editableQueues({ queues }: WorkloadSettings): string[] {
  const own = queues.map(({ name }) => name);
  const dead = own.map((name) => deadLetterQueueOf(name));
  return [...own, ...dead, SHARED_DEAD_QUEUE, "extra-0", "extra-1"];
}

/** Removes the settings with which a correct cluster could not drain a queue in time. */
async function allowDraining(checker: QueueChecker, client: Client, name: string): Promise<void> {
  const limited = checker.settingsOf(name).filter((one) => one.maxMessages || one.maxBytes);
  if (limited.length > 0 && isEphemeral(name)) {
    // Nothing consumes this queue, so a limit would block messages in transit forever.
    checker.edited(await client.editQueue(name, { maxMessages: 0, maxBytes: 0 }));
  } else if (limited.some(({ delayMs }) => delayMs > 0)) {
    // If the queue holds one message at a time, the delays of all messages in transit add up.
    checker.edited(await client.editQueue(name, { delayMs: 0, acceptLoss: true }));
  }
}

/** Adds shards to the cluster in several steps. */
async function addShards(application: Application, client: Client): Promise<void> {
  const { random, world, workload: { cluster: { settings: { shardsLater = 0 } } } } = application;
  while (!application.closed) {
    await application.sleep(random.magnitude(10, 5_000));
    try {
      const { length } = (await client.cluster.metadata()).shards;
      if (length >= shardsLater) return;
      await client.cluster.edit({ shards: random.integer(length + 1, shardsLater) });
      world.counters.add("client: more shards");
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      world.counters.add(`client: more shards: ${error.name} ${error.code}`);
    }
  }
}

/** Maximum number of partitions per queue. */
const PARTITIONS_MAX = 8;

/** Maximum number of replays per run, because each replay multiplies the acked messages. */
const REPLAYS_MAX = 6;

/**
 * Runs random management operations: edit, pause, resume, purge, replay, add partitions, and remove
 * or promote messages. No queue stays paused in the end.
 */
async function manageQueues(application: Application, client: Client): Promise<void> {
  const { random, workload, world } = application;
  const { settings, cluster: { queueChecker } } = workload;
  const own = settings.queues.map(({ name }) => name);
  const names = editableQueues(settings);
  let replays = 0;
  const editSettings = async (name: string, change: EditQueueOptions): Promise<void> => {
    const acceptLoss = random.chance(0.7);
    queueChecker.edited(await client.editQueue(name, { ...change, acceptLoss }));
  };
  while (!application.closed) {
    // During wind-down, resume all queues repeatedly, because an old pause request may arrive late.
    const what = workload.diligent ? "resume" : random.pick([
      "edit",
      "pause",
      "resume",
      "resume",
      "purge",
      "remove",
      "remove",
      "remove",
      "promote",
      "promote",
      "replay",
      "grow",
    ]);
    for (const name of workload.diligent ? names : [random.pick(names)]) {
      const queue = client.queue(name);
      try {
        if (what === "pause") await queue.pause();
        else if (what === "resume") await queue.resume();
        else if (what === "purge") await queue.purge({ leased: random.chance(0.3) });
        else if (what === "remove") await removeOne(application, client);
        else if (what === "promote") await promoteSome(application, client, name);
        else if (what === "grow") {
          const info = (await client.queues()).find((one) => one.name === name);
          const more = (info?.partitions.length ?? Infinity) + random.integer(1, 3);
          if (!own.includes(name) || more > PARTITIONS_MAX) continue;
          queueChecker.edited(await client.editQueue(name, { partitions: more }));
        } else if (what === "replay") {
          if (++replays > REPLAYS_MAX) continue;
          const since = application.nowMs - random.magnitude(100, 60_000);
          const { count } = await queue.replay({ since });
          world.counters.add("client: messages replayed", count);
        } else if (settings.jobs.changesTtl && random.chance(0.5)) {
          await editSettings(name, { resultTtlMs: drawResultTtl(random) });
        } else {
          const change = random.pick<SomeQueueSettings>([
            { leaseMs: Math.round(random.magnitude(500, 30_000)) },
            { maxMessages: random.pick([0, 5, 100]) },
            { maxBytes: random.pick([0, 1_000, 50_000]) },
            { maxDeliveries: random.pick([0, 2, 5]) },
            { ttlMs: random.pick([0, 0, 5_000]), deadLetterExpired: random.chance(0.5) },
            { starvationLimit: random.pick([0, 3]) },
            drawKeys(random),
            { historyMs: random.pick([0, 1_000, 30_000]) },
            { delayMs: random.pick([0, 0, 500]) },
            {
              ttlMs: random.pick([0, 2_000, 20_000]),
              delayMs: random.pick([0, 500, 3_000]),
              retroactiveTtl: true,
              retroactiveDelay: true,
              purgeDeduplication: true,
            },
            { ratePerSecond: random.pick([0, 0, 300]) },
            { maxConcurrency: random.pick([0, 0, 30]) },
            { changeTags: { [random.pick(["a", "b"])]: random.pick(["1", "2", null]) } },
            { feeds: drawFanOutTargets(random, own.indexOf(name), own.length) },
          ]);
          if ("feeds" in change && !own.includes(name)) continue;
          await editSettings(name, change);
        }
        world.counters.add(`client: queues managed: ${what}`);
      } catch (error) {
        if (!(error instanceof FlowMQError)) throw error;
        world.counters.add(`client: ${what}: ${error.name} ${error.code}`);
      }
    }
    await application.sleep(random.wait(workload.diligent ? 1_000 : settings.managePauseMs));
  }
}

/** Removes or cancels a confirmed message, usually a recent one. */
async function removeOne({ random, workload, world }: Application, client: Client): Promise<void> {
  const { queueChecker } = workload.cluster;
  const confirmed = queueChecker.publishes.filter(({ place }) => place !== undefined);
  if (confirmed.length === 0) return;
  const back = Math.floor(random.magnitude(1, confirmed.length + 1));
  const { id, queue, place } = confirmed.at(-back)!;
  const message = { queue, ...place! };
  const removal =
    await (back % 2 === 0 ? client.removeMessage(message) : client.cancelJob(message));
  queueChecker.removed(queue, { ...place!, id });
  world.counters.add(`client: messages removed: ${removal}`);
}

/** Promotes some delayed messages of a queue in random order. Some are already due by then. */
async function promoteSome(
  { random, world }: Application,
  client: Client,
  name: string,
): Promise<void> {
  const ids: string[] = [];
  for await (const { id } of client.queue(name).peek({ state: "delayed" })) {
    if (ids.push(id) === 10) break;
  }
  for (let left = Math.min(ids.length, 3); left > 0; left--) {
    const promotion = await client.promoteMessage(random.pick(ids));
    world.counters.add(`client: messages promoted: ${promotion}`);
  }
}

/** Reads message counts and the queue list. */
async function read(application: Application, client: Client): Promise<void> {
  const { random, workload, world } = application;
  const { settings, cluster: { queueChecker: { reads } } } = workload;
  const names = [...settings.queues.map(({ name }) => name), "extra-0"];
  while (!application.closed) {
    const name = random.pick(names);
    const asked = reads.ask();
    try {
      if (random.chance(0.2)) reads.gotList(asked, await client.queues());
      else reads.gotReport(asked, await client.queue(name).info());
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      if (error instanceof QueueNotFoundError) reads.gotNotFound(asked, name);
      else world.counters.add(`client: read: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(settings.readPauseMs));
  }
}

/** Publishes until the workload winds down. */
async function publish(application: Application, client: Client): Promise<void> {
  const { random, workload } = application;
  const { settings } = workload;
  const { queueChecker } = workload.cluster;
  const underWayMax = random.pick([1, 10, 1_000]);
  const counts = new Map<string, number>();
  const publisher = application.lifeName;
  const next = (queue: string, call?: number) => {
    const number = counts.get(queue) ?? 0;
    counts.set(queue, number + 1);
    const id = `${publisher}-${queue}-${number}`;
    const padding = " ".repeat(1 + random.below(settings.bodyBytesMax));
    const { feedsOnly = false } = settings.queues.find(({ name }) => name === queue)!;
    const asked = withTime(drawPublishOptions(application), random, feedsOnly);
    const record = queueChecker.publishing(queue, publisher, number, id, asked, call);
    const body = random.chance(0.5) ? id + padding : encoder.encode(id + padding);
    return { record, message: { body, ...asked } };
  };
  while (!workload.diligent) {
    if (application.publishing < underWayMax) {
      const queue = client.queue(random.pick(settings.queues).name);
      const count = random.integer(1, settings.batchMax);
      if (random.chance(0.3)) {
        const call = queueChecker.publishes.length;
        const batch = Array.from({ length: count }, () => next(queue.name, call));
        void trackPublish(
          application,
          batch.map(({ record }) => record),
          queue.publishBatch(batch.map(({ message }) => message), { create: settings.create }),
        );
      } else {
        for (let i = 0; i < count; i++) {
          const { record, message: { body, ...rest } } = next(queue.name);
          const options = { ...rest, create: settings.create };
          void trackPublish(
            application,
            [record],
            queue.publish(body, options).then((one) => [one]),
          );
        }
      }
    }
    await application.sleep(random.wait(settings.publishPauseMs));
  }
}

/** Draws the publish options of a message. */
export function drawPublishOptions({ random, workload, machine }: Application): MessageProperties {
  const { asks } = workload.settings;
  const delayMs = random.chance(asks.delay) ? Math.round(random.magnitude(1, asks.delayMsMax)) : 0;
  const ttlMs = random.chance(asks.ttl) ? Math.round(random.between(1, asks.ttlMsMax)) : 0;
  const isDated = ttlMs === 0 && random.chance(0.3);
  return {
    ...(random.chance(asks.key) ? { key: `key-${random.below(5)}` } : {}),
    ...(random.chance(asks.unique) ? { unique: `unique-${random.below(asks.uniques)}` } : {}),
    ...(random.chance(asks.priority) ? { priority: random.below(10) } : {}),
    ...(delayMs === 0 ? {} : isDated ? { at: machine.wallMs + delayMs } : { delayMs }),
    ...(ttlMs > 0 ? { ttlMs } : {}),
  };
}

/**
 * Gives most deduplication keys a window: two seconds, longer than the run, or until delivery. Some
 * are debounced, and the others apply while their message is live.
 */
function withTime(asked: MessageProperties, random: Random, feedsOnly: boolean): MessageProperties {
  if (asked.unique === undefined) return asked;
  // With `feedsOnly`, the client warns about a deduplication key without a window.
  const uniqueForMs = random.pick([...feedsOnly ? [] : [0, 0, 1, 1, 1], 2_000, 86_400_000]);
  if (uniqueForMs === 1 && random.chance(0.7)) {
    const { delayMs: _, at: __, ...undelayed } = asked;
    const debounceMs = Math.min(random.pick([5, 300]), (asked.ttlMs ?? Infinity) - 1);
    const debounceMaxMs = random.pick([undefined, 300, 2_000]);
    if (debounceMs >= 1) return { ...undelayed, debounceMs, debounceMaxMs };
  }
  if (uniqueForMs === 1) return { ...asked, uniqueUntil: "delivery" };
  return uniqueForMs === 0 ? asked : { ...asked, uniqueForMs };
}

/** Reports the outcome of a publish to the checker. */
export async function trackPublish(
  application: Application,
  records: readonly PublishRecord[],
  receipts: ReturnType<ReturnType<Client["queue"]>["publishBatch"]>,
): Promise<void> {
  const { queueChecker } = application.workload.cluster;
  application.publishing++;
  try {
    const places = await receipts;
    records.forEach((record, i) => queueChecker.confirmed(record, places[i]!));
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    application.world.counters.add(`client: publish: ${error.name} ${error.code}`);
    if (error.code === ErrorCode.sequenceTooOld) {
      application.world.violated("a retried batch gets the original response", error.message);
    }
    // Part of a batch may have been stored regardless of the error.
    const maybeApplied = error.maybeApplied || records.length > 1;
    for (const record of records) queueChecker.refused(record, maybeApplied);
  }
  application.publishing--;
}
