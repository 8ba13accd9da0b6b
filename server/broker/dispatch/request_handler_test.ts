import { assertEquals } from "@std/assert";
import {
  type ClientRequest,
  decodeFrame,
  decodeReply,
  type EncodableCommand,
  encodeFrame,
  encodeRequest,
  ErrorCode,
  RequestType,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { AccessTable } from "../../queue/tables/access.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { Authorizer } from "../clients/authorizer.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import { Admission } from "../admission/admission.ts";
import { shardHost } from "../cluster/_testing.ts";
import { ClusterCapacity } from "../cluster/cluster_capacity.ts";
import { RequestHandler, type RequestHost } from "./request_handler.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { Shard } from "../shard/shard.ts";
import { ShardClients } from "../shard/shard_clients.ts";
import { ShardCounters } from "../shard/shard_counters.ts";

/** A leader's handler whose state machine would reject every publish because the queue is full. */
function fullQueue(hasBegunTerm: boolean) {
  const counts = { proposed: 0, refused: 0 };
  const rejection = { kind: "refused", reason: "queueFull", message: "It is full" };
  const shard = {
    leading: true,
    isServing: true,
    hasBegunTerm,
    full: false,
    configuration: {},
    counters: new ShardCounters(),
    pollGuard: { polled() {} },
    machine: {
      earlyRejection: () => rejection,
      quarantine: { isEmpty: true },
      access: new AccessTable(),
      identity: () => undefined,
      session: () => undefined,
      stats: () => undefined,
      memory: { isReclaimable: () => false },
    },
    access: { isOpen: true },
    transit: { rejection: () => undefined },
    reconcilers: {
      copyLimits: { appliesTo: () => false },
      diskShares: { excess: () => undefined, hold: () => undefined },
    },
    propose: () => void counts.proposed++,
  } as unknown as Shard;
  const clients = new ShardClients(shard, {} as ShardHost);
  const memory = { isPlentiful: () => true, tenants: { owners: [] }, pending: { bytes: 0 } };
  const admission = new Admission(shard, shardHost({ memory, capacity: new ClusterCapacity() }));
  Object.assign(shard, { admission, clients, authorizer: new Authorizer(shard, { now: () => 0 }) });
  const context = {
    shards: { get: () => shard },
    shardCount: () => 1,
    limits: { messageBytesMax: 1_000 },
    clock: { monotonic: () => 0 },
  } as unknown as RequestHost;
  const link = { relayed: false, closed: false, send: () => void counts.refused++ };
  const handler = new RequestHandler(context);
  return { handler, link: link as unknown as ClientLink, shard, told: counts };
}

function publish() {
  const target = { sessionId: 1, partitionId: 1, baseSequence: 0 };
  const command = encodePublishCommand(target, [{ body: new Uint8Array(3) }]);
  return decodeFrame(encodeFrame(RequestType.publish, 0, 1, command));
}

Deno.test("a leader rejects nothing early before its term has begun", () => {
  for (const hasBegunTerm of [false, true]) {
    const { handler, link, told: counts } = fullQueue(hasBegunTerm);
    handler.handle(link, publish());
    assertEquals(counts, hasBegunTerm ? { proposed: 0, refused: 1 } : { proposed: 1, refused: 0 });
  }
});

Deno.test("a malformed request that had to wait closes its connection without stopping the shard", () => {
  const { handler, link, shard } = fullQueue(true);
  const waiting: (() => void)[] = [];
  const whenOpen = (goOn: () => void) => void waiting.push(goOn);
  Object.assign(shard, { access: { isOpen: false, whenOpen } });
  const errors: number[] = [];
  let isClosed = false;
  Object.assign(link, {
    send: (bytes: Uint8Array) => {
      const reply = decodeReply(bytes[4]!, decodeFrame(bytes).payload);
      if (reply.kind === "error") errors.push(reply.code);
    },
    close: () => isClosed = true,
  });
  handler.handle(link, decodeFrame(encodeFrame(RequestType.publish, 0, 1, new Uint8Array(40))));
  assertEquals([errors, isClosed], [[], false]);
  waiting[0]!();
  assertEquals([errors, isClosed], [[ErrorCode.malformedFrame], true]);
});

Deno.test("a consumer is not attached over a connection that is losing its session to another", () => {
  const proposed: string[] = [];
  const waiting: OutcomeCallback[] = [];
  const shard = {
    leading: true,
    isServing: true,
    pollGuard: { polled() {} },
    machine: {
      memory: { sessions: new Map() },
      access: new AccessTable(),
      quarantine: { isEmpty: true },
    },
    admission: {
      admit: () => undefined,
      hold: () => () => {},
      prefetchAllowed: (_: number, n: number) => n,
    },
    access: { isOpen: true },
    proposeCommand({ kind }: EncodableCommand, done: OutcomeCallback) {
      proposed.push(kind);
      waiting.push(done);
    },
  } as unknown as Shard;
  const clock = { monotonic: () => 0, now: () => 0 };
  const clients = new ShardClients(shard, {} as ShardHost);
  Object.assign(shard, { clients, authorizer: new Authorizer(shard, clock) });
  const context = {
    shards: { get: () => shard },
    shardCount: () => 1,
    clock,
  } as unknown as RequestHost;
  const handler = new RequestHandler(context);
  const errors: number[] = [];
  const connect = () => {
    const send = (bytes: Uint8Array) => {
      const { type, payload } = decodeFrame(bytes);
      const reply = decodeReply(type, payload);
      if (reply.kind === "error") errors.push(reply.code);
    };
    return { relayed: false, closed: false, send } as unknown as ClientLink;
  };
  const older = connect();
  const newer = connect();
  const ask = (link: ClientLink, request: ClientRequest) => {
    handler.handle(link, decodeFrame(encodeRequest(request, 0, 1)));
  };
  const session = { kind: "attachSession", sessionId: 1 } as const;
  const consumer = {
    kind: "attachConsumer",
    sessionId: 1,
    consumerId: 1,
    partitionId: 1,
    prefetch: 10,
    drain: false,
    held: [],
  } as const;
  clients.bind(1, older, 1);

  ask(newer, session);
  ask(older, consumer);
  assertEquals([proposed, errors], [["attachSession"], [ErrorCode.sessionConflict]]);

  // The attach fails, so the session stays with the older connection.
  waiting.shift()!({ kind: "notLeader", leader: 0 });
  ask(older, consumer);
  assertEquals(proposed, ["attachSession", "attachConsumer"]);
});
