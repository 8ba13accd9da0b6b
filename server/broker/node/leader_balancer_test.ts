import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import type { ListedNode, MemberList } from "../../queue/mod.ts";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import type { FollowerStatus } from "../../../lib/wire/mod.ts";
import { silentLogger } from "../common/logger.ts";
import { BALANCE_CHECK_MS, LeaderBalancer, planTransfers, STABLE_MS } from "./leader_balancer.ts";

/** Node 1 of three. Transfers are recorded, and do not take effect. */
class Rig {
  leaders = [1, 1, 1];
  nodes: ListedNode[] = [1, 2, 3].map((id) => ({ id, peerAddress: `n:${id}` }));
  followers: FollowerStatus[] = [2, 3].map((nodeId) => {
    return { nodeId, state: "current", hasVote: true, durableIndex: 1 };
  });
  readonly full = new Set<number>();
  readonly #clock = new ManualClock();
  readonly #transfers: string[] = [];
  readonly #balancer: LeaderBalancer;

  constructor() {
    const nodes = () => this.nodes;
    this.#balancer = new LeaderBalancer({
      nodeId: 1,
      members: {
        ids: [1, 2, 3],
        get list(): MemberList {
          return { uid: "u", revision: 1, nodes: nodes(), lastId: 3, followed: [] };
        },
      },
      clock: this.#clock,
      log: silentLogger,
      leaders: () => this.leaders,
      followersOf: () => this.followers,
      hasRoom: (node) => !this.full.has(node),
      transfer: (shard, to) => this.#transfers.push(`${shard} to ${to}`),
    });
  }

  async pass(ms: number): Promise<string[]> {
    for (let left = ms; left > 0; left -= BALANCE_CHECK_MS) {
      await this.#clock.advance(BALANCE_CHECK_MS);
      this.#balancer.check();
    }
    return this.#transfers.splice(0);
  }
}

Deno.test("planTransfers() evens out the counts with the fewest transfers", async () => {
  const clusters = fc.integer({ min: 1, max: 7 }).chain((count) =>
    fc.tuple(
      fc.constant(count),
      fc.array(fc.integer({ min: 1, max: count }), { minLength: 1, maxLength: 64 }),
    )
  );
  await fc.assert(
    fc.property(clusters, ([count, before]) => {
      const nodes = Array.from({ length: count }, (_, i) => i + 1);
      const countsOf = (leaders: number[]) =>
        nodes.map((id) => leaders.filter((one) => one === id).length);
      const transfers = planTransfers(before, nodes);
      const after = [...before];
      for (const { shard, from, to } of transfers) {
        assertEquals(before[shard], from);
        after[shard] = to;
      }
      assert(Math.max(...countsOf(after)) - Math.min(...countsOf(after)) <= 1);
      const [share, rest] = [Math.floor(before.length / count), before.length % count];
      const surplus = countsOf(before).sort((a, b) => b - a)
        .reduce((sum, led, i) => sum + Math.max(0, led - share - Number(i < rest)), 0);
      assertEquals([transfers.length, after[0]], [surplus, before[0]]);
    }),
    { seed: 1 },
  );
});

Deno.test("planTransfers() waits while a shard has no leader, or one that is about to hand over", () => {
  assertEquals(planTransfers([1, 1, 1, 0], [1, 2, 3]), []);
  assertEquals(planTransfers([1, 1, 1, 3], [1, 2]), []);
});

Deno.test("LeaderBalancer waits until the cluster is stable, and backs off when transfers do not last", async () => {
  const rig = new Rig();
  await rig.pass(STABLE_MS - 2_000);
  rig.leaders = [1, 1, 2];
  assertEquals(await rig.pass(STABLE_MS), []);
  assertEquals(await rig.pass(1_000), ["1 to 3"]);
  assertEquals(await rig.pass(2 * STABLE_MS), []);
  assertEquals(await rig.pass(1_000), ["1 to 3"]);
  rig.leaders = [1, 3, 2];
  assertEquals(await rig.pass(10 * STABLE_MS), []);
  rig.leaders = [1, 1, 2];
  assertEquals(await rig.pass(STABLE_MS + 1_000), ["1 to 3"]);
});

Deno.test("LeaderBalancer skips nodes that are drained, joining, unreachable, full or non-voters", async () => {
  const faults: ((rig: Rig) => void)[] = [
    (rig) => rig.nodes[1] = { ...rig.nodes[1]!, isDrained: true },
    (rig) => rig.nodes[1] = { ...rig.nodes[1]!, change: "joining" },
    (rig) => rig.followers[0] = { ...rig.followers[0]!, state: "silent" },
    (rig) => rig.followers[0] = { ...rig.followers[0]!, hasVote: false },
    (rig) => rig.full.add(2),
  ];
  for (const fault of faults) {
    const rig = new Rig();
    fault(rig);
    assertEquals(await rig.pass(STABLE_MS + 1_000), ["2 to 3"]);
  }
});

Deno.test("LeaderBalancer acts promptly when a drain ends", async () => {
  const rig = new Rig();
  const [first, second, third] = rig.nodes;
  rig.leaders = [1, 1, 2];
  rig.nodes = [first!, second!, { ...third!, isDrained: true }];
  assertEquals(await rig.pass(5_000), []);
  rig.nodes = [first!, second!, third!];
  assertEquals(await rig.pass(2_000), ["1 to 3"]);
});
