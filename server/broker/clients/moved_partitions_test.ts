import { assertEquals } from "@std/assert";
import { runMicrotasks } from "../../../lib/runtime/_testing.ts";
import { translateId } from "../../queue/mod.ts";
import {
  type ClientRequest,
  decodeFrame,
  decodePublished,
  decodePush,
  decodeReply,
  decodeRequest,
  DeliverBuilder,
  encodeError,
  encodePublished,
  encodePush,
  encodeReply,
  encodeRequest,
  ErrorCode,
  type Frame,
  messageEnd,
  messageStart,
  publishSessionId,
  PushType,
  ReplyType,
  type ServerReply,
  visitDeliveries,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { type ClientLink, SessionBindings } from "../cluster/client_link.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import type { ClusterClient } from "../cluster/internal_client.ts";
import { MovedPartitions } from "./moved_partitions.ts";

const [OLD, NEW] = [1, 2];
const SESSION = 9;
/** The session's ID in the new shard. */
const KNOWN = translateId(NEW, SESSION, OLD);
/** Partitions of the old shard: one has moved, one is closed for its move, and one stays. */
const [MOVED, CLOSED, HERE] = [7, 8, 5];

/** A request that reached the new shard. */
interface Asked {
  readonly request: ClientRequest;
  readonly frame: Frame;
  readonly link: ClientLink;
}

/** The leader of the old shard, with a client whose session is attached there. */
class Rig {
  readonly moved: MovedPartitions;
  /** The frames that the client received. */
  readonly notifications: Frame[] = [];
  readonly requests: Asked[] = [];
  readonly opened: number[] = [];
  readonly left: ClientLink[] = [];
  readonly client = {
    name: "client",
    send: (frame: Uint8Array) => this.notifications.push(decodeFrame(frame)),
  } as unknown as ClientLink;
  #correlationId = 100;

  constructor() {
    const session = { timeoutMs: 1_000, clientName: "ann", user: "ann" };
    const machine = {
      hasDepartures: true,
      locationOf: (id: number) => ({ [MOVED]: NEW, [CLOSED]: "closed" })[id],
      session: (id: number) => id === SESSION ? session : undefined,
    };
    const bindings = new SessionBindings();
    bindings.bind(SESSION, this.client, 1);
    const shard = { id: OLD, term: 4, hasBegunTerm: true, machine };
    const client: Partial<ClusterClient> = {
      openSession: (shardId, known) => {
        assertEquals([shardId, known], [NEW, { ...session, sessionId: KNOWN }]);
        this.opened.push(known.sessionId!);
        return Promise.resolve(undefined);
      },
      router: {
        request: (link, frame) =>
          this.requests.push({ request: decodeRequest(frame.type, frame.payload)!, frame, link }),
        closed: (link) => this.left.push(link),
      },
    };
    this.moved = new MovedPartitions(runningShard(shard), bindings, shardHost({}, client));
  }

  /** Sends a request to the old shard. Returns whether it was handled as a moved partition. */
  ask(request: ClientRequest): boolean {
    const frame = decodeFrame(encodeRequest(request, OLD, ++this.#correlationId));
    return this.moved.tryForward(this.client, frame, decodeRequest(frame.type, frame.payload)!);
  }

  publish(partitionId = MOVED, sessionId = SESSION): boolean {
    const target = { partitionId, sessionId, baseSequence: 0 };
    return this.ask({ kind: "publish", command: encodePublishCommand(target, [{ body: "a" }]) });
  }

  /** Responds to the new shard's last request. */
  answer(reply: ServerReply): void {
    const { link, frame } = this.requests.at(-1)!;
    link.send(encodeReply(reply, NEW, frame.correlationId));
  }

  /** Attaches the session in the new shard by publishing. */
  async attach(): Promise<ClientLink> {
    this.publish();
    await runMicrotasks();
    this.answer({ kind: "done", term: 6, index: 1 });
    return this.requests.at(-1)!.link;
  }

  attachConsumer(): void {
    const command = { sessionId: SESSION, consumerId: 1, partitionId: MOVED, prefetch: 5 };
    this.ask({ kind: "attachConsumer", ...command, drain: false, held: [] });
  }

  /** The errors that the client received. */
  get errors(): (number | undefined)[] {
    return this.notifications.map(({ type, payload }) => {
      const reply = type === ReplyType.error ? decodeReply(type, payload) : undefined;
      return reply?.kind === "error" ? reply.code : undefined;
    });
  }
}

Deno.test("requests for local partitions are not forwarded", () => {
  const rig = new Rig();
  assertEquals([rig.publish(HERE), rig.ask({ kind: "ping" })], [false, false]);
  assertEquals(rig.ask({ kind: "queueStats", partitionIds: [HERE] }), false);
  assertEquals([rig.notifications, rig.requests], [[], []]);
});

Deno.test("a request for a partition between two shards gets a retryable error", () => {
  const rig = new Rig();
  assertEquals(
    [rig.publish(CLOSED), rig.ask({ kind: "inspect", partitionIds: [CLOSED] })],
    [true, true],
  );
  assertEquals(rig.errors, [ErrorCode.overloaded, ErrorCode.overloaded]);
});

Deno.test("a request for changed counts returns all counts when it spans shards", () => {
  const rig = new Rig();
  const request = { kind: "queueStats", brief: true } as const;
  assertEquals(rig.ask({ ...request, partitionIds: [HERE, MOVED], changedAfter: 5 }), true);
  assertEquals(rig.requests.map(({ request }) => request), [
    { ...request, partitionIds: [HERE] },
    { ...request, partitionIds: [MOVED] },
  ]);
});

Deno.test("a publish is forwarded to the new shard once its session is attached there", async () => {
  const rig = new Rig();
  assertEquals([rig.publish(), rig.publish()], [true, true]);
  await runMicrotasks();
  assertEquals(rig.opened, [KNOWN]);
  assertEquals(rig.requests.map(({ request }) => request), [
    { kind: "attachSession", sessionId: KNOWN },
  ]);
  rig.answer({ kind: "done", term: 6, index: 1 });
  const [, first, second] = rig.requests;
  assertEquals([first, second].map((one) => [one!.frame.shard, one!.request.kind]), [
    [NEW, "publish"],
    [NEW, "publish"],
  ]);
  assertEquals(publishSessionId(first!.frame.payload), KNOWN);
  const published = {
    partitionId: MOVED,
    count: 1,
    firstOffset: 3,
    term: 6,
    index: 2,
    duplicate: false,
    publishedAtMs: 5,
  };
  first!.link.send(encodePublished(published, NEW, first!.frame.correlationId));
  const [answer] = rig.notifications;
  // The reply's shard field gives the client the partition's new location.
  assertEquals([answer!.shard, answer!.correlationId], [NEW, 101]);
  assertEquals(decodePublished(answer!.payload), published);
});

Deno.test("a session that the client has attached elsewhere is rejected", () => {
  const rig = new Rig();
  assertEquals(rig.publish(MOVED, SESSION + 1), true);
  assertEquals(rig.errors, [ErrorCode.sessionConflict]);
});

Deno.test("an error about the new shard reaches the client as a retryable error", async () => {
  const rig = new Rig();
  await rig.attach();
  const errorOf = (code: number) =>
    ({ kind: "error", code, name: "", message: "", maybeApplied: false }) as const;
  rig.answer(errorOf(ErrorCode.notLeader));
  assertEquals(rig.errors, [ErrorCode.overloaded]);
  // The session is reattached before the next request.
  await rig.attach();
  assertEquals(rig.opened.length, 2);
  rig.answer(errorOf(ErrorCode.queueFull));
  assertEquals(rig.errors.at(-1), ErrorCode.queueFull);
});

Deno.test("deliveries appear to come from the old shard, and those of a former leader or earlier attach are dropped", async () => {
  const rig = new Rig();
  const link = await rig.attach();
  const source = encodePublishCommand({ partitionId: MOVED, sessionId: 1, baseSequence: 0 }, [
    { body: "a" },
  ]);
  rig.attachConsumer();
  rig.answer({ kind: "done", term: 6, index: 2 });
  rig.notifications.length = 0;
  for (const term of [5, 6, 7]) {
    // From here on, the client waits until its consumer is reattached.
    if (term === 7) rig.moved.attached(SESSION, rig.client);
    const builder = new DeliverBuilder({ shard: NEW, term, consumerId: 1, partitionId: MOVED });
    builder.add(term, 1, 3, 50, 0, source, messageStart(source, 0), messageEnd(source, 0));
    link.send(builder.finish());
  }
  const [frame] = rig.notifications;
  const offsets: number[] = [];
  visitDeliveries(frame!.payload, (offset) => offsets.push(offset));
  assertEquals(
    [rig.notifications.length, frame!.type, frame!.shard, offsets],
    [1, PushType.deliver, OLD, [6]],
  );
});

Deno.test("a client that connects to the new shard directly gets no sessionEnded notice", async () => {
  const rig = new Rig();
  const link = await rig.attach();
  const end = (reason: string) =>
    link.send(encodePush({ kind: "sessionEnded", sessionId: KNOWN, reason }, NEW));
  end("attachedElsewhere");
  assertEquals(rig.notifications, []);
  // If it uses the old shard again, its session is reattached.
  await rig.attach();
  assertEquals(rig.opened.length, 2);
  end("timedOut");
  const { type, payload, shard } = rig.notifications.at(-1)!;
  const ended = { kind: "sessionEnded", sessionId: SESSION, reason: "timedOut" };
  assertEquals([shard, decodePush(type, payload)], [OLD, ended as never]);
});

Deno.test("requests that wait for an attach get responses, even if the earlier attachment ends", async () => {
  for (const reason of ["attachedElsewhere", "partitionMoved", "timedOut", "leaderChanged"]) {
    const rig = new Rig();
    const link = await rig.attach();
    // The client has reattached its session in the old shard, and uses it immediately.
    rig.moved.attached(SESSION, rig.client);
    rig.attachConsumer();
    rig.publish();
    await runMicrotasks();
    // This notice is about the earlier attachment.
    link.send(encodePush({ kind: "sessionEnded", sessionId: KNOWN, reason }, NEW));
    rig.publish();
    await runMicrotasks();
    assertEquals(rig.requests.at(-1)!.request.kind, "attachSession");
    rig.answer({ kind: "done", term: 6, index: 2 });
    const passedOn = rig.requests.slice(-3).map(({ request }) => request.kind);
    assertEquals(passedOn, ["attachConsumer", "publish", "publish"], reason);
  }
});

Deno.test("the session of a disconnected client is not attached in the new shard", async () => {
  const rig = new Rig();
  rig.publish();
  rig.moved.linkClosed(rig.client);
  await runMicrotasks();
  assertEquals([rig.opened, rig.requests], [[KNOWN], []]);
});

Deno.test("a queue's counts are merged from all shards that have its partitions", () => {
  const rig = new Rig();
  assertEquals(rig.ask({ kind: "queueStats", partitionIds: [HERE, MOVED] }), true);
  assertEquals(rig.requests.map(({ frame, request }) => [frame.shard, request]), [
    [OLD, { kind: "queueStats", partitionIds: [HERE] }],
    [NEW, { kind: "queueStats", partitionIds: [MOVED] }],
  ]);
  for (const { link, frame, request } of rig.requests) {
    const [partitionId] = "partitionIds" in request ? request.partitionIds : [];
    const counts = { partitionId, published: 1 } as never;
    const reply = { kind: "queueStatsReply", partitions: [counts] } as const;
    link.send(encodeReply(reply, frame.shard, frame.correlationId));
  }
  const reply = decodeReply(rig.notifications[0]!.type, rig.notifications[0]!.payload);
  const ids = reply.kind === "queueStatsReply" && reply.partitions.map((one) => one.partitionId);
  assertEquals(ids, [HERE, MOVED]);
});

Deno.test("after a failover of the old shard, the client gets an error with an unknown outcome", async () => {
  const rig = new Rig();
  const link = await rig.attach();
  rig.moved.leadershipLost();
  const { type, payload, correlationId } = rig.notifications.at(-1)!;
  const reply = decodeReply(type, payload);
  assertEquals([correlationId, reply.kind === "error" && reply.maybeApplied], [101, true]);
  assertEquals(rig.left, [link]);
  // A late response is dropped.
  link.send(encodeError({ code: 1, message: "", maybeApplied: false }, NEW, 3));
  assertEquals(rig.notifications.length, 1);
});
