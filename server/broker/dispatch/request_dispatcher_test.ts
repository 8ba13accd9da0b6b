import { assertEquals } from "@std/assert";
import { COMMANDS, FEATURE_LEVEL, queueSettings, ShardMachine } from "../../queue/mod.ts";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import {
  type ClientRequest,
  decodeFrame,
  decodeReply,
  encodeRequest,
} from "../../../lib/wire/mod.ts";
import { Authorizer } from "../clients/authorizer.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { orders, requestsOf } from "../requests/_testing.ts";
import type { ServingHost } from "../requests/shard_call.ts";
import type { Shard } from "../shard/shard.ts";
import { ShardClients } from "../shard/shard_clients.ts";
import { RequestDispatcher } from "./request_dispatcher.ts";

/**
 * What the leader of a shard at `level` does with a request: its reads, proposals and responses.
 */
function stepsOf(
  request: ClientRequest,
  level: number,
  { id = 0, hasUsers = false, isDeferred = false } = {},
): string {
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
    clusterFacts: { isUpgradeDeferred: isDeferred },
    admission: {
      admit: () => undefined,
      hold: () => undefined,
      leasesAllowed: (_: number, count: number) => count,
    },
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

const { level: liftLevel } = COMMANDS.liftCooldowns;

Deno.test("a request above the shard's level is retryable, unless the upgrade is deferred", () => {
  assertEquals(stepsOf(samples.liftCooldowns, liftLevel - 1), "overloaded");
  assertEquals(
    stepsOf(samples.liftCooldowns, liftLevel - 1, { isDeferred: true }),
    "unknownRequest",
  );
  assertEquals(stepsOf(samples.liftCooldowns, liftLevel), "proposal");
});

Deno.test("the permission is checked before the feature level", () => {
  const steps = stepsOf(samples.liftCooldowns, liftLevel - 1, { hasUsers: true });
  assertEquals(steps, "read, loginRequired");
});

Deno.test("a precheck runs before the handler", () => {
  assertEquals(stepsOf(samples.findTopic, FEATURE_LEVEL, { id: 1 }), "invalidArgument");
});
