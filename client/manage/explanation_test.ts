import { assertEquals } from "@std/assert";
import type { ConsumerReport, PeekedRecord, ShardStatus } from "../../lib/wire/mod.ts";
import { isServed } from "../../lib/health/quorum.ts";
import {
  explainCounts,
  explainEmpty,
  explainMessage,
  explainParked,
  explainShard,
  type ReplicaView,
} from "./explanation.ts";
import type { MessageReport } from "./message_by_id.ts";
import { PeekedMessage } from "./peek.ts";

const nowMs = Date.UTC(2026, 0, 1, 12);
const id = "orders/0/17";

const mailer: ConsumerReport = {
  sessionId: 4,
  consumerId: 1,
  clientName: "mailer",
  address: "10.0.0.1:4000",
  receiving: true,
  prefetch: 10,
  held: 10,
  heldSinceMs: nowMs - 4_250,
};
const away: ConsumerReport = {
  ...mailer,
  clientName: "printer",
  address: null,
  receiving: false,
  sessionEndsAtMs: nowMs + 8_000,
};

function report(fields: Partial<PeekedRecord> | "gone" | "unpublished"): MessageReport {
  const place = { id, queue: "orders", partition: 0, offset: 17, nextOffset: 12, nowMs };
  if (typeof fields === "string") return { ...place, state: fields, message: undefined };
  const message = new PeekedMessage("orders", 0, {
    offset: 17,
    state: "ready",
    deliveryCount: 0,
    term: 1,
    index: 9,
    publishedAtMs: nowMs - 60_000,
    record: new Uint8Array([0, 65]),
    ...fields,
  });
  return { ...place, state: message.state, message };
}

/** The reason and the sentence for a message of a partition with these consumers. */
function explained(
  fields: Parameters<typeof report>[0],
  consumers: readonly ConsumerReport[] = [],
  paused = false,
  receivers = 0,
  pollingWorkers = 0,
): [string, string] {
  const rates = { published: 0, delivered: 0, acked: 0, windowMs: 1 };
  const partition = { partitionId: 1, paused, rates, consumerCount: consumers.length, consumers };
  const { reason, sentence } = explainMessage(report(fields), {
    ...partition,
    receivers,
    pollingWorkers,
  });
  return [reason, sentence];
}

Deno.test("a message that is not published yet", () => {
  assertEquals(explained("unpublished"), [
    "unpublished",
    "orders/0/17 has not been published: the next offset in its partition is 12",
  ]);
});

Deno.test("a message that is gone", () => {
  assertEquals(explained("gone"), [
    "gone",
    "orders/0/17 is no longer in the queue: it was acked or otherwise removed",
  ]);
});

Deno.test("a leased message", () => {
  const times = { sinceMs: nowMs - 12_000, endsAtMs: nowMs + 18_000 };
  assertEquals(
    explained({ state: "leased", deliveryCount: 1, lease: { consumer: mailer, ...times } }),
    [
      "leased",
      "orders/0/17 is leased to mailer (10.0.0.1:4000), last delivered or extended at 2026-01-01T11:59:48.000Z (12.0 s ago), " +
      "until 2026-01-01T12:00:18.000Z (in 18.0 s)",
    ],
  );
  assertEquals(
    explained({ state: "leased", deliveryCount: 3, lease: { consumer: away, ...times } }),
    [
      "leased",
      "orders/0/17 is leased to printer (delivery 3), last delivered or extended at 2026-01-01T11:59:48.000Z (12.0 s ago), " +
      "until 2026-01-01T12:00:18.000Z (in 18.0 s); that consumer is disconnected, and " +
      "its session expires at " +
      "2026-01-01T12:00:08.000Z (in 8.0 s)",
    ],
  );
});

Deno.test("a delayed message", () => {
  assertEquals(explained({ state: "delayed", dueAtMs: nowMs + 7_200_000 }), [
    "delayed",
    "orders/0/17 is delayed until 2026-01-01T14:00:00.000Z (in 2 h)",
  ]);
});

Deno.test("a ready message of a queue that is paused", () => {
  const sentence = "orders/0/17 is ready, but its queue is paused";
  assertEquals(explained({}, [], true), ["paused", sentence]);
  assertEquals(explained({}, [{ ...mailer, held: 0 }], true), ["paused", sentence]);
});

Deno.test("a ready message that waits for others of its key", () => {
  const times = { sinceMs: nowMs - 12_000, endsAtMs: nowMs + 18_000 };
  const leased = { by: "leased", offset: 12, lease: { consumer: mailer, ...times } } as const;
  const idle = [{ ...mailer, held: 0 }];
  assertEquals(explained({ block: leased }, idle), [
    "keyLeased",
    "orders/0/17 is ready, but orders/0/12 has the same key and is leased to " +
    "mailer (10.0.0.1:4000), last delivered or extended at 2026-01-01T11:59:48.000Z (12.0 s ago)",
  ]);
  assertEquals(
    explained({ block: { by: "returned", offset: 12, untilMs: nowMs + 500 } }, idle),
    [
      "keyReturned",
      "orders/0/17 is ready, but orders/0/12 has the same key and must be retried first, at " +
      "2026-01-01T12:00:00.500Z (in 0.5 s)",
    ],
  );
  assertEquals(explained({ block: { by: "rate", untilMs: nowMs + 250 } }, idle), [
    "keyRate",
    "orders/0/17 is ready, but its key is rate limited until 2026-01-01T12:00:00.250Z (in 0.3 s)",
  ]);
  const ofQueue = { by: "rate", untilMs: nowMs + 250, ofQueue: true } as const;
  assertEquals(explained({ block: ofQueue }, idle), [
    "queueRate",
    "orders/0/17 is ready, but its queue is rate limited until 2026-01-01T12:00:00.250Z (in 0.3 s)",
  ]);
  assertEquals(explained({ block: leased })[0], "noConsumer", "that comes first");
  const consumer = {
    ...mailer,
    sessionId: 0,
    clientName: "a receiver without a session",
    address: null,
  };
  assertEquals(explained({ block: { ...leased, lease: { consumer, ...times } } }), [
    "keyLeased",
    "orders/0/17 is ready, but orders/0/12 has the same key and is leased to " +
    "a receiver without a session, last delivered or extended at 2026-01-01T11:59:48.000Z (12.0 s ago)",
  ]);
});

Deno.test("a ready message, and no consumer", () => {
  assertEquals(explained({}), [
    "noConsumer",
    "orders/0/17 is ready, but its partition has no consumer",
  ]);
});

Deno.test("a ready message, and no consumer that is connected", () => {
  assertEquals(explained({}, [away, { ...away, clientName: "" }]), [
    "consumersAway",
    "orders/0/17 is ready, but all consumers of its partition are disconnected: " +
    "the session of printer expires at 2026-01-01T12:00:08.000Z (in 8.0 s) and " +
    "the session of an unnamed client expires at " +
    "2026-01-01T12:00:08.000Z (in 8.0 s)",
  ]);
  const { sessionEndsAtMs: _, ...attaching } = away;
  assertEquals(
    explained({}, [attaching])[1],
    "orders/0/17 is ready, but all consumers of its partition are disconnected: " +
      "printer is reconnecting",
  );
  assertEquals(
    explained({}, [{ ...attaching, address: "10.0.0.2:4000" }])[1],
    "orders/0/17 is ready, but all consumers of its partition are disconnected: " +
      "printer (10.0.0.2:4000) is unresponsive after an expired lease, or is reconnecting",
  );
});

Deno.test("a ready message, and no consumer with credit", () => {
  const crowd = Array.from({ length: 5 }, (_, i) => ({
    ...mailer,
    clientName: `mailer ${i}`,
    heldSinceMs: nowMs - i * 1_000,
  }));
  assertEquals(explained({}, [away, mailer]), [
    "noCredit",
    "orders/0/17 is ready, but all consumers are busy (at their prefetch limit): " +
    "mailer (10.0.0.1:4000) has 10 of 10 in flight, each delivered or extended since " +
    "2026-01-01T11:59:55.750Z (4.3 s ago)",
  ]);
  const [, sentence] = explained({}, crowd);
  assertEquals(sentence.match(/mailer \d/g), ["mailer 4", "mailer 3", "mailer 2"]);
  assertEquals(sentence.endsWith(" and 2 more"), true);
});

Deno.test("a ready message that is being delivered", () => {
  assertEquals(explained({}, [mailer, { ...mailer, clientName: "printer", held: 9 }]), [
    "underWay",
    "orders/0/17 is being delivered to printer (10.0.0.1:4000)",
  ]);
});

Deno.test("an empty queue", () => {
  assertEquals(explainEmpty("orders"), {
    reason: "empty",
    sentence: "orders is empty: it has no ready, delayed or leased messages",
  });
});

function witness(nodeId: number, role?: ShardStatus["role"], leader = 0): ReplicaView {
  const address = `10.0.0.${nodeId}:7400`;
  return {
    id: nodeId,
    address,
    shard: role === undefined
      ? undefined
      : { role, leader, term: 1, commitIndex: 1, voterSets: [[1, 2, 3]] },
  };
}

Deno.test("a shard without a quorum", () => {
  assertEquals(explainShard(1, [witness(1), witness(2, "preCandidate"), witness(3)]), {
    reason: "noQuorum",
    sentence:
      "no quorum on shard 1: 1 of 3 voters available, 2 needed; node 1 (10.0.0.1:7400) and " +
      "node 3 (10.0.0.3:7400) unreachable",
    shard: 1,
  });
  const { sentence } = explainShard(0, [witness(1), witness(2, "follower"), witness(3, "learner")]);
  assertEquals(
    sentence,
    "no quorum on shard 0: 1 of 3 voters available, 2 needed; node 1 (10.0.0.1:7400) unreachable; " +
      "1 still catching up",
  );
});

Deno.test("a shard without a leader", () => {
  const [first, second] = [witness(1, "candidate"), witness(2, "follower")];
  assertEquals(explainShard(1, [first, second, witness(3)]), {
    reason: "noLeader",
    sentence: "shard 1 has no leader: 2 of 3 voters are available, and an election is pending; " +
      "node 3 (10.0.0.3:7400) unreachable",
    shard: 1,
  });
});

Deno.test("a shard whose leader cannot reach the other nodes", () => {
  const nodes = [witness(1, "leader", 1), witness(2, "candidate"), witness(3, "follower")];
  assertEquals(
    explainShard(1, nodes).sentence,
    "shard 1 is not responding: its leader, node 1, is overloaded or partitioned from the " +
      "other nodes",
  );
});

Deno.test("a shard whose nodes reject each other's connections", () => {
  const nodes = [1, 2, 3].map((id) => witness(id, "preCandidate"));
  assertEquals(
    explainShard(0, nodes, ["Nodes 1 and 2 have different secrets"]).sentence,
    "shard 0 has no leader: 3 of 3 voters are available, and an election is pending; " +
      "nodes 1 and 2 have different secrets",
  );
});

Deno.test("a non-voter neither completes a quorum nor enlarges it", () => {
  const [third, fourth] = [witness(3), witness(4)];
  assertEquals(isServed([witness(1, "leader", 1), witness(2, "follower", 1), third, fourth]), true);
  const electing = [witness(1, "candidate"), witness(2, "follower"), third, fourth];
  assertEquals(explainShard(0, electing).reason, "noLeader");
  const outvoted = [witness(1, "leader", 1), witness(2), third, witness(4, "follower", 1)];
  assertEquals([isServed(outvoted), explainShard(0, outvoted).reason], [false, "noQuorum"]);
});

Deno.test("a worker that polls a partition is not described as a sessionless receiver", () => {
  assertEquals(explained({}, [], false, 1, 1), [
    "noCredit",
    "orders/0/17 is ready and waiting for a worker to have a free slot",
  ]);
});

Deno.test("a sessionless receiver counts as a consumer", () => {
  assertEquals(explained({}, [], false, 1), [
    "noCredit",
    "orders/0/17 is ready and waiting for the next receive request (HTTP, SQS or receive())",
  ]);
  assertEquals(explained({}, [away], false, 1)[0], "noCredit");
  const block = { by: "rate", untilMs: nowMs + 250, ofQueue: true } as const;
  assertEquals(explained({ block }, [], false, 1)[0], "queueRate");
});

Deno.test("counts explain a partition to users who may not read its messages", () => {
  const explain = (counts: object, ...consumers: ConsumerReport[]) => {
    const rates = { published: 0, delivered: 0, acked: 0, windowMs: 1 };
    const place = { partitionId: 1, partition: 2, nowMs, paused: false, rates };
    const partition = { ...place, consumerCount: consumers.length, consumers };
    return explainCounts("orders", partition, { ready: 0, leased: 0, delayed: 0, ...counts });
  };
  assertEquals(explain({ ready: 1 }), {
    reason: "noConsumer",
    sentence: "The next message of orders/2 is ready, but its partition has no consumer",
  });
  assertEquals(explain({ ready: 1 }, mailer)?.reason, "noCredit");
  assertEquals(explain({ ready: 1 }, { ...mailer, held: 0 })?.reason, "heldBack");
  assertEquals(explain({ leased: 1, delayed: 1 }, mailer)?.reason, "leased");
  assertEquals(explain({ delayed: 1 })?.reason, "delayed");
  assertEquals(explain({}), undefined);
});

Deno.test("dead letters that wait in their partition", () => {
  const sentence = (count: number, more = {}) =>
    explainParked("orders", { partition: 0, parked: { count, queue: "failed", ...more } })
      ?.sentence;
  assertEquals(explainParked("orders", { partition: 0 }), undefined);
  assertEquals(
    sentence(1),
    'In orders/0, 1 dead letter is waiting behind earlier transfers to dead-letter queue "failed"',
  );
  assertEquals(
    sentence(2, { obstacle: "It is full" }),
    'In orders/0, 2 dead letters are waiting because dead-letter queue "failed" accepts no ' +
      "messages: It is full",
  );
});
