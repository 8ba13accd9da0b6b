import { assert, assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import {
  type ClientRequest,
  decodeFrame,
  decodeReply,
  encodeRequest,
  type Frame,
} from "../../../lib/wire/mod.ts";
import { replyQueueOf } from "../../../format/reply_queue.ts";
import { rejectNotLeader, rejectRequest, respond } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { type LogFields, silentLogger } from "../common/logger.ts";
import { AUDITED_KINDS } from "../dispatch/request_table.ts";
import { AuditLog, ORPHAN_MS_MAX, REJECTIONS, ROUTINE } from "./audit_log.ts";

const DELETE = { kind: "deleteQueue", name: "jobs" } as const;
const DONE = { kind: "done", term: 1, index: 1 } as const;

function setUp() {
  const clock = new ManualClock();
  const lines: LogFields[] = [];
  const debugLines: LogFields[] = [];
  const closed: ClientLink[] = [];
  const replies: Uint8Array[] = [];
  let routed: [ClientLink, Frame];
  const audit = new AuditLog({
    kinds: AUDITED_KINDS,
    isTemporary: (queue) => queue === "mine",
    router: { request: (...call) => routed = call, closed: (link) => closed.push(link) },
    clock,
    log: {
      ...silentLogger,
      info: (_, fields) => lines.push(fields!),
      debug: (_, fields) => debugLines.push(fields!),
    },
    userOf: () => "ann",
    queueOf: (_, partitionId) => partitionId === 7 ? "jobs" : undefined,
  });
  const connect = (name: string): ClientLink => ({
    name,
    relayed: false,
    closed: false,
    waitingBytes: 0,
    send: (frame) => replies.push(frame),
    close() {},
    flushed: () => Promise.resolve(),
  });
  const client = connect("10.0.0.1:5000");
  /** Every request has the same correlation ID. */
  const send = (request: ClientRequest, from = client): [ClientLink, Frame] => {
    audit.request(from, decodeFrame(encodeRequest(request, 0, 1)));
    return routed;
  };
  const outcomes = () => lines.map(({ outcome }) => outcome);
  return { audit, clock, lines, debugLines, closed, replies, client, connect, send, outcomes };
}

Deno.test("an action is logged with its reply, and its link is released", async () => {
  const { send, lines, replies, closed, clock } = setUp();
  const [link, frame] = send({ kind: "purgePartition", partitionId: 7 });
  assertEquals(lines, []);
  respond(link, frame, { kind: "purged", count: 3, term: 1, index: 1 });
  assertEquals(lines, [{
    user: "ann",
    client: "10.0.0.1:5000",
    action: "purgePartition",
    target: "queue:jobs",
    outcome: "success",
    partitionId: 7,
    count: 3,
  }]);
  await clock.advance(0);
  assertEquals([replies.length, closed, clock.timerCount], [1, [link], 0]);
});

Deno.test("publishes pass through, and redirects to the leader are not logged", () => {
  const { send, lines, client } = setUp();
  assert(send({ kind: "publish", command: new Uint8Array(40) })[0] === client);
  rejectNotLeader(...send(DELETE), 2);
  assertEquals(lines, []);
});

Deno.test("a transient error is logged only if the action may have taken effect", () => {
  const { send, outcomes } = setUp();
  for (const name of ["overloaded", "shuttingDown"] as const) {
    rejectRequest(...send(DELETE), name, "");
    rejectRequest(...send(DELETE), name, "", { maybeApplied: true });
  }
  assertEquals(outcomes(), ["unknown", "unknown"]);
});

Deno.test("a reused correlation ID cannot forge the outcome", () => {
  const { send, outcomes } = setUp();
  const deletion = send(DELETE);
  rejectNotLeader(...send({ kind: "findQueue", name: "jobs" }), 2);
  respond(...deletion, DONE);
  assertEquals(outcomes(), ["success"]);
});

Deno.test("an action is logged after its client has disconnected, and at shutdown", async () => {
  const { audit, send, client, clock, outcomes } = setUp();
  const answered = send(DELETE);
  const late = send(DELETE);
  audit.closed(client);
  respond(...answered, DONE);
  await clock.advance(ORPHAN_MS_MAX);
  respond(...late, DONE);
  rejectRequest(...send(DELETE), "leadershipLost", "", { maybeApplied: true });
  send(DELETE);
  audit.close();
  assertEquals(outcomes(), ["success", "unknown", "unknown", "unknown"]);
  assertEquals(clock.timerCount, 0);
});

Deno.test("rejections are rate-limited per caller and counted; administration never is", async () => {
  const { send, connect, clock, lines, outcomes } = setUp();
  const deny = (from: string) =>
    rejectRequest(...send(DELETE, connect(from)), "permissionDenied", "");
  for (let port = 1; port <= 25; port++) deny(`10.0.0.1:${port}`);
  deny("10.0.0.2:1");
  respond(...send(DELETE), DONE);
  assertEquals(outcomes(), [...Array(REJECTIONS.perCaller + 1).fill("denied"), "success"]);
  await clock.advance(REJECTIONS.windowMs);
  const { action, client, count } = lines.splice(0).at(-1)!;
  assertEquals([action, client, count], ["suppressed", "10.0.0.1", 15]);
  for (let host = 0; host < 1_000; host++) deny(`host-${host}:1`);
  assertEquals(lines.length, REJECTIONS.callersMax + REJECTIONS.perCaller);
});

Deno.test("routine requests are sampled and counted, and the log level debug has them all", async () => {
  const replies = replyQueueOf("a".repeat(32), "ann");
  const requests: readonly ClientRequest[] = [
    { kind: "cancelJob", partitionId: 7, offset: 1, token: 1 },
    { kind: "subscribe", subscription: { topic: "events", target: "mine" } },
    { kind: "unsubscribe", subscription: { topic: "events", target: "mine" } },
    { kind: "createTemporaryQueue", name: "mine", settings: {}, sessionId: 1 },
    { kind: "createQueue", name: replies, settings: {}, acceptExisting: true },
    { kind: "createQueue", name: "calls", settings: { autoDelete: true }, acceptExisting: true },
    { kind: "deleteQueue", name: replies },
    { kind: "deleteQueue", name: "mine" },
  ];
  for (const request of requests) {
    const { send, connect, clock, lines, debugLines } = setUp();
    for (let port = 1; port <= 25; port++) respond(...send(request, connect(`a:${port}`)), DONE);
    assertEquals([lines.splice(0).length, debugLines.length], [ROUTINE.perCaller, 15]);
    await clock.advance(ROUTINE.windowMs);
    const summary = { action: "suppressed", target: "cluster", outcome: "success", count: 15 };
    assertEquals(lines, [{ user: "ann", client: "a", request: request.kind, ...summary }]);
    assertEquals(clock.timerCount, 0);
  }
});

Deno.test("deletions, administration and unknown outcomes get a line each, however many", () => {
  const { send, lines } = setUp();
  const cancel = { kind: "cancelJob", partitionId: 7, offset: 1, token: 1 } as const;
  for (let at = 0; at < 25; at++) {
    respond(...send(DELETE), DONE);
    respond(
      ...send({ kind: "createQueue", name: "jobs", settings: {}, acceptExisting: true }),
      DONE,
    );
    respond(...send({ kind: "removeMessage", partitionId: 7, offset: 1 }), DONE);
    rejectRequest(...send(cancel), "leadershipLost", "", { maybeApplied: true });
  }
  assertEquals(lines.length, 100);
});

Deno.test("only single jobs and short-lived queues are routine", () => {
  const subscription = { topic: "events", target: "jobs" };
  const requests: readonly ClientRequest[] = [
    { kind: "subscribe", subscription },
    { kind: "unsubscribe", subscription },
    { kind: "cancelBatch", partitionId: 7, offset: 1 },
    { kind: "pauseSchedule", partitionId: 7, id: "nightly" },
  ];
  for (const request of requests) {
    const { send, lines } = setUp();
    for (let at = 0; at < 25; at++) respond(...send(request), DONE);
    assertEquals(lines.length, 25, request.kind);
  }
});

Deno.test("the counts of routine requests are bounded, and logged at shutdown", () => {
  const { audit, send, connect, clock, lines } = setUp();
  const cancel = { kind: "cancelJob", partitionId: 7, offset: 1, token: 1 } as const;
  const logged = ROUTINE.callersMax + ROUTINE.perCaller;
  for (let host = 0; host < logged + 5; host++) {
    respond(...send(cancel, connect(`${host}:1`)), DONE);
  }
  assertEquals(lines.splice(0).length, logged);
  audit.close();
  assertEquals(lines.map(({ client, count }) => [client, count]), [["others", 5]]);
  assertEquals(clock.timerCount, 0);
});

Deno.test("a line has no secret, and long values are truncated", () => {
  const { send, lines } = setUp();
  const addToken = { hash: "ab".repeat(32), createdAtMs: 0, secret: "SECRET", label: "SECRET" };
  const name = "x".repeat(5_000);
  const call = send({
    kind: "setUserWithKey",
    name,
    create: false,
    addToken,
    removeToken: "SECRET",
  });
  rejectRequest(...call, "invalidArgument", "No token SECRET");
  const line = JSON.stringify(lines);
  assert(!line.includes("SECRET") && line.length < 500, line);
  assertEquals(lines[0]!["addToken"], "abababababab");
});

Deno.test("a pending capture gets an error when the next one replaces it", () => {
  const { send, replies } = setUp();
  const [first, frame] = send({ kind: "captureState", mark: 1 });
  respond(first, frame, { kind: "stateCaptured", level: 3, messages: 0 });
  for (const mark of [2, 3]) send({ kind: "captureState", mark });
  const kinds = replies.map((one) => decodeFrame(one)).map((one) =>
    decodeReply(one.type, one.payload).kind
  );
  assertEquals(kinds, ["stateCaptured", "error"]);
});

Deno.test("a capture stays open until the next one, or until its client disconnects", () => {
  const { audit, send, client, outcomes } = setUp();
  const [first] = send({ kind: "captureState", mark: 1 });
  const [second] = send({ kind: "captureState", mark: 2 });
  assertEquals([first.closed, second.closed], [true, false]);
  audit.closed(client);
  assertEquals([second.closed, outcomes()], [true, ["unknown", "unknown"]]);
});
