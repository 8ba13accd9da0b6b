import { assertEquals } from "@std/assert";
import { ManualClock, runMicrotasks } from "../../../lib/runtime/_testing.ts";
import { type Command, type Reply, ShardMachine, type UserChanges } from "../../queue/mod.ts";
import { connect } from "../../../mod.ts";
import { TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { AccessReconciler } from "./access_reconciler.ts";
import type { Shard } from "../shard/shard.ts";

/** Three shards: the reconciler of the first one copies its users to the others. */
class Rig {
  readonly shards = [0, 1, 2].map((shard) => new ShardMachine({ shard }));
  readonly clock = new ManualClock();
  /** Each requested copy: the shard, the revision range, and the number of users. */
  readonly requests: string[] = [];
  readonly notifications: string[] = [];
  /** Shards that cannot be reached. */
  readonly lost = new Set<number>();
  /** Shards that apply copies, but whose responses are lost. */
  readonly silent = new Set<number>();
  readonly reconciler: AccessReconciler;
  #index = 0;

  constructor() {
    for (const shard of this.shards.keys()) this.apply(shard, { kind: "raiseLevel", level: 1 });
    const copyUsers = async (shard: number, changes: UserChanges) => {
      const { since, revision, users } = changes;
      this.requests.push(`${shard}: ${since}-${revision}, ${users.length}`);
      await Promise.resolve();
      if (this.lost.has(shard)) throw new Error("no leader");
      const reply = this.apply(shard, { kind: "copyUsers", ...changes });
      if (reply.kind !== "usersCopied" || this.silent.has(shard)) throw new Error("no answer");
      return reply.revision;
    };
    const host = shardHost({ clock: this.clock, shardCount: () => 3 }, { copyUsers });
    this.reconciler = new AccessReconciler(runningShard({ machine: this.shards[0]! }), host);
  }

  apply(shard: number, command: Command): Reply {
    const meta = { index: ++this.#index, term: 1, timestampMs: 1_000 };
    return this.shards[shard]!.apply(meta, command);
  }

  /** Creates a user, and waits until all shards have it. */
  make(name: string): void {
    const hash = this.#index.toString(16).padStart(64, "0");
    const addToken = { hash, createdAtMs: 0 };
    this.apply(0, { kind: "setUser", name, create: true, allow: ["admin"], addToken });
    this.#wait(name);
  }

  remove(name: string): void {
    this.apply(0, { kind: "removeUser", name });
    this.#wait(`no ${name}`);
  }

  /** Advances time, and returns the reconciler's requests since the last call. */
  async pass(ms = 0): Promise<string[]> {
    await this.clock.advance(ms);
    await runMicrotasks();
    return this.requests.splice(0);
  }

  get users(): string[] {
    return this.shards.map(({ access }) => access.list().map(({ name }) => name).join());
  }

  #wait(what: string): void {
    this.reconciler.whenCopied((isCopied) => this.notifications.push(`${what}: ${isCopied}`));
  }
}

Deno.test("AccessReconciler copies changes, and calls back when all shards have them", async () => {
  const rig = new Rig();
  rig.reconciler.setLeading(true);
  assertEquals(await rig.pass(), [], "Without users there is nothing to do");
  rig.make("ann");
  assertEquals(rig.notifications, []);
  // It first probes the revision of each shard.
  const first = ["1: 1-1, 0", "2: 1-1, 0", "1: 0-1, 1", "2: 0-1, 1"];
  assertEquals(await rig.pass(), first);
  rig.make("bob");
  assertEquals(await rig.pass(), ["1: 1-2, 1", "2: 1-2, 1"]);
  rig.remove("ann");
  assertEquals(await rig.pass(), ["1: 0-3, 1", "2: 0-3, 1"], "After a removal: all that are left");
  assertEquals(rig.notifications, ["ann: true", "bob: true", "no ann: true"]);
  assertEquals(rig.users, ["bob", "bob", "bob"]);
  rig.reconciler.check();
  assertEquals([await rig.pass(1_000), rig.clock.timerCount], [[], 0]);
});

Deno.test("AccessReconciler waits for each shard, and tolerates lost responses", async () => {
  const rig = new Rig();
  rig.reconciler.setLeading(true);
  rig.make("ann");
  await rig.pass();
  rig.lost.add(1);
  rig.silent.add(2);
  rig.make("bob");
  rig.make("cid");
  await rig.pass(200);
  assertEquals(rig.notifications, ["ann: true"]);
  assertEquals(rig.users, ["ann,bob,cid", "ann", "ann,bob,cid"]);
  rig.lost.clear();
  await rig.pass(200);
  assertEquals(rig.notifications, ["ann: true"]);
  rig.silent.clear();
  await rig.pass(200);
  assertEquals(rig.notifications, ["ann: true", "bob: true", "cid: true"]);
  assertEquals([await rig.pass(1_000), rig.clock.timerCount], [[], 0]);
});

Deno.test("a new leader resumes from the shards' revisions", async () => {
  const rig = new Rig();
  rig.make("ann");
  assertEquals(rig.notifications, ["ann: false"], "This node does not lead");
  rig.reconciler.setLeading(true);
  await rig.pass();
  rig.lost.add(2);
  rig.make("bob");
  await rig.pass();
  rig.reconciler.setLeading(false);
  assertEquals(rig.notifications, ["ann: false", "bob: false"]);
  await rig.pass(1_000);
  assertEquals([await rig.pass(1_000), rig.clock.timerCount], [[], 0]);
  rig.lost.clear();
  rig.reconciler.setLeading(true);
  assertEquals(await rig.pass(), ["1: 2-2, 0", "2: 2-2, 0", "2: 1-2, 1"]);
  assertEquals(rig.users, ["ann,bob", "ann,bob", "ann,bob"]);
});

Deno.test("a user change is in effect on every shard's leader when it is acknowledged", async () => {
  const shards: Shard[] = [];
  const nothing = () => {};
  const opened = (shard: Shard) => void shards.push(shard);
  const observer = { opened, ready: nothing, durable: nothing, applied: nothing };
  await using cluster = await TestCluster.start(3, { shards: 4, observer });
  const servers = [1, 2, 3].map((id) => cluster.server(id));
  /** A user's permissions on the leaders of the four shards. */
  const allowed = (name: string) =>
    shards.filter(({ leading, isClosed }) => leading && !isClosed)
      .map(({ machine }) => machine.access.find(name)?.allow.join());

  await using open = await connect(servers);
  const { token } = await open.users.add("ann", ["admin"]);
  assertEquals(allowed("ann"), new Array(4).fill("admin"));
  await using ann = await connect(servers, { token });
  await ann.users.add("bob", ["publish"]);
  assertEquals(allowed("bob"), new Array(4).fill("publish"));

  // The next leader of shard 0 does not know the other shards' revisions yet.
  await cluster.stopNode(shards.find(({ id, leading }) => id === 0 && leading)!.leader);
  await ann.users.edit("bob", ["consume"]);
  assertEquals(allowed("bob"), new Array(4).fill("consume"));
  await ann.users.remove("bob");
  assertEquals(allowed("bob"), new Array(4).fill(undefined));
});
