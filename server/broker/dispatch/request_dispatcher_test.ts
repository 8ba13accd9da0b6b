import { assertEquals } from "@std/assert";
import { FEATURES, queueSettings, ShardMachine } from "../../queue/mod.ts";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import {
  type ClientRequest,
  decodeFrame,
  decodeReply,
  encodeRequest,
  featureOf,
} from "../../../lib/wire/mod.ts";
import { Authorizer } from "../clients/authorizer.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { orders, requestsOf } from "../requests/_testing.ts";
import type { ServingHost } from "../requests/shard_call.ts";
import type { Shard } from "../shard/shard.ts";
import { ShardClients } from "../shard/shard_clients.ts";
import { RequestDispatcher } from "./request_dispatcher.ts";
import { REQUESTS } from "./request_table.ts";

/**
 * What the leader of a shard at `level` does with a request: its reads, proposals and responses.
 */
function stepsOf(request: ClientRequest, level: number, { id = 0, hasUsers = false } = {}): string {
  const steps: string[] = [];
  const machine = new ShardMachine({ shard: id });
  const apply = (command: Parameters<ShardMachine["apply"]>[1]) =>
    machine.apply({ index: machine.appliedIndex + 1, term: 1, timestampMs: 1_000 }, command);
  apply({ kind: "raiseLevel", level });
  const queue = { queueId: 1, queueName: "orders", settings: queueSettings() };
  apply({ kind: "createPartition", partitionId: orders, partitionNumber: 0, ...queue });
  if (hasUsers) {
    const addToken = { hash: "a".repeat(64), createdAtMs: 0 };
    apply({ kind: "setUser", name: "admin", create: true, allow: ["admin"], addToken });
  }
  const clock = new ManualClock();
  const shard = {
    id,
    term: 1,
    leading: true,
    hasBegunTerm: true,
    pollGuard: { polled() {} },
    machine,
    clusterFacts: { includes: (wanted: number) => wanted <= level },
    admission: { admit: () => undefined, leasesAllowed: (_: number, count: number) => count },
    access: { isOpen: true, whenOpen: (next: () => void) => next() },
    read(done: (isCurrent: boolean) => void) {
      steps.push("read");
      done(true);
    },
    proposeCommand: () => steps.push("proposal"),
    status: () => ({ progress: [] }),
    dateOf: (ms: number) => ms,
  } as unknown as Shard;
  const clients = new ShardClients(shard, { clock } as unknown as ShardHost);
  Object.assign(shard, { clients, authorizer: new Authorizer(shard, clock) });
  const send = (bytes: Uint8Array) => {
    const { type, payload } = decodeFrame(bytes);
    const reply = decodeReply(type, payload);
    steps.push(reply.kind === "error" ? reply.name : reply.kind);
  };
  new RequestDispatcher({ clock, shardCount: () => 2 } as unknown as ServingHost)
    .serve(
      { send } as unknown as ClientLink,
      decodeFrame(encodeRequest(request, id, 1)),
      shard,
      request,
    );
  return steps.join(", ");
}

const samples = requestsOf(1);

/** The requests that a leader serves and that need a feature, with the last level that lacks it. */
const gated = Object.values(samples).flatMap((request) => {
  const feature = featureOf(request.kind);
  return feature && REQUESTS[request.kind].serve ? { request, level: FEATURES[feature] - 1 } : [];
});

Deno.test("below its feature level, a request is rejected with the error that it was released with", () => {
  const rejected: Record<string, string[]> = {};
  for (const { request, level } of gated) {
    // The sample of `restorePartition` has no valid command.
    if (REQUESTS[request.kind].belowLevel === "served" || request.kind === "restorePartition") {
      continue;
    }
    (rejected[stepsOf(request, level)] ??= []).push(request.kind);
  }
  for (const kinds of Object.values(rejected)) kinds.sort();
  assertEquals(rejected, {
    "read, overloaded": ["drainNode", "joinCluster", "receive", "removeNode"],
    overloaded: [
      "abortRestoration",
      "commitRestoration",
      "endRestoration",
      "recordBackup",
      "restoreQueue",
      "restoreUsers",
      "setUserWithKey",
      "stageQueue",
    ],
    unknownRequest: [
      "cancelBatch",
      "cancelJob",
      "cancelRedrive",
      "controlConsumer",
      "createBatch",
      "createTemporaryQueue",
      "createTopic",
      "deletePolicy",
      "deleteTopic",
      "emptyPartition",
      "ensureSchedule",
      "exportSchedules",
      "findBatch",
      "findCustomJob",
      "findJobInTransit",
      "findTopic",
      "liftCooldowns",
      "liftQuarantine",
      "listBatchMembers",
      "listBatches",
      "listMemberPlaces",
      "listPolicies",
      "listSubscriptions",
      "listTopics",
      "promoteMessage",
      "purgeIncoming",
      "removeProducers",
      "reportProgress",
      "retirePartition",
      "route",
      "saveCheckpoint",
      "sealBatch",
      "setCooldown",
      "setPolicy",
      "setPolicyWithQuotas",
      "setUserWithLimits",
      "setUserWithPassword",
      "shortenWindows",
      "startRedrive",
      "startSelectiveRedrive",
      "subscribe",
      "unsubscribe",
    ],
  });
});

Deno.test("a request that is declared as served gets its response below its feature level", () => {
  assertEquals(stepsOf(samples.findJob, FEATURES.jobRecords - 1), "read, jobFound");
  assertEquals(stepsOf(samples.listMembers, FEATURES.members - 1), "read, memberListReply");
});

Deno.test("the permission is checked before the feature level", () => {
  for (const { request, level } of gated) {
    assertEquals(stepsOf(request, level, { hasUsers: true }), "read, loginRequired", request.kind);
  }
});

Deno.test("a precheck runs before the feature check", () => {
  assertEquals(stepsOf(samples.findTopic, FEATURES.topics - 1, { id: 1 }), "invalidArgument");
});
