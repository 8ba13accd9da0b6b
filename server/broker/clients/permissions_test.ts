import { assert, assertEquals } from "@std/assert";
import { VERBS } from "../../../format/rules/permissions.ts";
import { type Command, queueSettings, ShardMachine } from "../../queue/mod.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { namedPermission } from "../../../tests/cluster/named_permissions.ts";
import type { GivenSettings } from "../../../format/settings.ts";
import { type ClientRequest, replyQueueOf, RequestType } from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { REQUESTS } from "../dispatch/request_table.ts";
import { orders, requestsOf, settleAndPublish } from "../requests/_testing.ts";
import * as permissions from "./permissions.ts";

/** The partition of the queue payments. */
const payments = 2;

/**
 * The test users: `publish` may publish to orders, and so on; `nobody` has no permission on that
 * queue.
 */
const USERS = [...VERBS, "nobody"] as const;

/** A session for each user, and one from before users were enabled. */
const sessions = new Map<string, number>();

const machine = new ShardMachine({ shard: 0 });
let index = 0;
function apply(command: Command): void {
  const { kind } = machine.apply({ index: ++index, term: 1, timestampMs: 1_000 }, command);
  if (kind === "refused") throw new Error(`${command.kind} was refused`);
}

apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
const partition = {
  kind: "createPartition",
  partitionNumber: 0,
  settings: queueSettings(),
} as const;
apply({ ...partition, partitionId: orders, queueId: 1, queueName: "orders" });
apply({ ...partition, partitionId: payments, queueId: 2, queueName: "payments" });
for (const user of [undefined, ...USERS]) {
  apply({
    kind: "openSession",
    timeoutMs: 10_000,
    clientName: "test",
    ...(user === undefined ? {} : { user }),
  });
  sessions.set(user ?? "", index);
}
for (const name of [...USERS].reverse()) {
  const allow = name === "admin"
    ? [name]
    : name === "nobody"
    ? ["publish=other"]
    : [`${name}=orders`, `${name}=topic:orders`];
  const hash = String(index).padStart(64, "0");
  // The first user has to be an admin.
  const first = name === "nobody" ? { allow: ["admin", ...allow] } : { allow };
  apply({ kind: "setUser", name, create: true, ...first, addToken: { hash, createdAtMs: 0 } });
}
apply({ kind: "setUser", name: "nobody", create: false, allow: ["publish=other"] });

function denialOf(
  user: string,
  request: ClientRequest,
  state: ShardMachine,
): permissions.Denial | undefined {
  return permissions.denialOf(user, request, REQUESTS[request.kind].permission, state);
}

const everybody = USERS.join(" ");
const whoSees = VERBS.join(" ");

Deno.test("each request is allowed for exactly the users with its permission", () => {
  const allowed: Record<string, string> = {};
  for (const kind of Object.keys(RequestType) as ClientRequest["kind"][]) {
    allowed[kind] = USERS
      .filter((user) => !denialOf(user, requestsOf(sessions.get(user)!)[kind], machine))
      .join(" ");
  }
  assertEquals(allowed, {
    hello: everybody,
    ping: everybody,
    metadata: everybody,
    whoAmI: everybody,
    nodeStatus: "monitor admin",
    stateHash: "admin",
    markState: "admin",
    holdShard: "admin",
    captureState: "admin",
    readCapture: "admin",
    editCluster: "admin",
    finishUpgrade: "admin",
    joinCluster: "admin",
    removeNode: "admin",
    drainNode: "admin",
    listMembers: "monitor admin",
    restorePartition: "admin",
    stageQueue: "admin",
    commitRestoration: "admin",
    abortRestoration: "admin",
    renewRestoration: "admin",
    listRestorations: "admin",
    countInTransit: "admin",
    recordBackup: "admin",
    restoreUsers: "admin",
    openSession: everybody,
    attachSession: everybody,
    closeSession: everybody,
    attachConsumer: "consume admin",
    controlConsumer: "consume admin",
    detachConsumer: everybody,
    pingLeader: everybody,
    publish: "publish admin",
    settle: "consume admin",
    settleAndPublish: "admin",
    receive: "consume admin",
    awaitMessages: "consume admin",
    endWait: everybody,
    createQueue: "manage admin",
    editQueue: "manage admin",
    moveQueue: "manage admin",
    cancelMove: "manage admin",
    deleteQueue: "manage admin",
    createTemporaryQueue: "manage admin",
    retirePartition: "manage admin",
    findQueue: whoSees,
    // Any user may make these requests, because their responses omit what the user cannot see.
    listQueues: everybody,
    queueStats: everybody,
    queueStorage: everybody,
    checkSettings: everybody,
    inspect: everybody,
    trend: everybody,
    purgePartition: "manage admin",
    emptyPartition: "manage admin",
    removeMessage: "cancel manage admin",
    promoteMessage: "manage admin",
    shortenWindows: "publish admin",
    findCustomJob: "publish consume admin",
    findJob: "publish consume admin",
    listJobs: "consume admin",
    reportProgress: "consume admin",
    saveCheckpoint: "consume admin",
    setCooldown: "consume manage admin",
    liftCooldowns: "manage admin",
    findJobInTransit: "publish consume admin",
    searchTransit: "admin",
    cancelJob: "cancel manage admin",
    replay: "manage admin",
    addSchedule: "publish admin",
    ensureSchedule: "publish admin",
    removeSchedule: "publish manage admin",
    pauseSchedule: "publish manage admin",
    resumeSchedule: "publish manage admin",
    listSchedules: whoSees,
    exportSchedules: everybody,
    createBatch: "publish admin",
    sealBatch: "publish admin",
    listConnections: "monitor admin",
    liftQuarantine: "admin",
    removeProducers: "admin",
    closeConnection: "admin",
    setPolicy: "admin",
    setPolicyWithQuotas: "admin",
    deletePolicy: "admin",
    listPolicies: whoSees,
    createTopic: "manage admin",
    findTopic: whoSees,
    deleteTopic: "manage admin",
    listTopics: everybody,
    // It needs two verbs, and each of these users has one.
    subscribe: "admin",
    unsubscribe: "manage admin",
    listSubscriptions: whoSees,
    route: "publish admin",
    cancelBatch: "publish cancel manage admin",
    findBatch: whoSees,
    listBatches: whoSees,
    listMemberPlaces: "publish consume admin",
    listBatchMembers: "publish consume admin",
    startRedrive: "consume admin",
    startSelectiveRedrive: "consume admin",
    cancelRedrive: "consume manage admin",
    listRedrives: "consume manage admin",
    peek: "consume admin",
    findMessage: "consume admin",
    messageHistory: "consume admin",
    findDedupWindow: "publish admin",
    incoming: "consume admin",
    transit: everybody,
    purgeIncoming: "manage admin",
    setUser: "admin",
    setUserWithKey: "admin",
    setUserWithLimits: "admin",
    setUserWithPassword: "admin",
    removeUser: "admin",
    listUsers: "admin",
  });
  assertEquals(Object.keys(REQUESTS).sort(), Object.keys(RequestType).sort());
});

Deno.test("a user with the join permission can do nothing else", () => {
  apply({ kind: "setUser", name: "new", create: true, allow: ["join=1"] });
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test", user: "new" });
  const allowed = Object.values(requestsOf(index))
    .filter((request) => denialOf("new", request, machine) === undefined)
    .map(({ kind }) => kind);
  apply({ kind: "removeUser", name: "new" });
  assertEquals(allowed.filter((kind) => REQUESTS[kind].permission[0] !== "login"), ["joinCluster"]);
});

Deno.test("a user with the backup permission can do nothing else", () => {
  apply({ kind: "setUser", name: "cron", create: true, allow: ["backup"] });
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test", user: "cron" });
  const allowed = Object.values(requestsOf(index))
    .filter((request) => denialOf("cron", request, machine) === undefined)
    .map(({ kind }) => kind);
  assertEquals(machine.access.sees("cron", "orders"), false);
  apply({ kind: "removeUser", name: "cron" });
  assertEquals(
    allowed.filter((kind) => REQUESTS[kind].permission[0] !== "login").sort(),
    ["captureState", "holdShard", "readCapture", "recordBackup"],
  );
});

Deno.test("a local permission cannot route dead letters into another virtual host", () => {
  const allow = ["manage:local=*", "publish:local=*"];
  apply({ kind: "setUser", name: "app", create: true, allow });
  const isAllowed = (settings: object) =>
    denialOf(
      "app",
      { kind: "createQueue", name: "jobs", settings, acceptExisting: false },
      machine,
    ) === undefined;
  const allowed = [
    { deadLetterForward: "retries" },
    { deadLetterForward: "shop/retries" },
    { deadLetterForward: "{routingKey}" },
    { deadLetterForward: "shop{routingKey}" },
    { deadLetterQueue: "shop/dead" },
    { deadLetterTopic: "failures" },
  ].filter(isAllowed);
  apply({ kind: "removeUser", name: "app" });
  assertEquals(allowed, [{ deadLetterForward: "retries" }]);
});

Deno.test("a denial does not reveal whether an invisible queue exists", () => {
  const ask = (request: ClientRequest) => denialOf("nobody", request, machine)?.message;
  for (const [kind, { permission: about }] of Object.entries(REQUESTS)) {
    const request = requestsOf(sessions.get("nobody")!)[kind as ClientRequest["kind"]];
    if (about[0] === "queue") {
      const other = { name: "orders2", queue: "orders2" };
      const missing = Object.assign({}, request, other) as ClientRequest;
      assertEquals(ask(missing), ask(request)!.replaceAll("orders", "orders2"));
    }
    if (about[0] === "partition") {
      assertEquals(ask(request), "Partition 1 not found in this shard", kind);
    }
  }
});

Deno.test("a denial names the user and the permission", () => {
  const { publish, deleteQueue, removeSchedule, listUsers, nodeStatus, findQueue } = requestsOf(
    sessions.get("consume")!,
  );
  const ask = (request: ClientRequest) => denialOf("consume", request, machine)?.message;
  assertEquals([publish, deleteQueue, removeSchedule, listUsers, nodeStatus].map(ask), [
    'User consume is not allowed to publish to "orders": this requires the permission publish=orders',
    'User consume is not allowed to manage "orders": this requires the permission manage=orders',
    'User consume is not allowed to publish to "orders": this requires the permission publish=orders or manage=orders',
    "User consume is not allowed to administer the cluster: this requires the permission admin",
    "User consume is not allowed to see the cluster: this requires the permission monitor",
  ]);
  assertEquals(
    denialOf("nobody", findQueue, machine)?.message,
    'User nobody is not allowed to access "orders": this requires a permission such as ' +
      "publish=orders or consume=orders",
  );
  assertEquals(
    denialOf("nobody", { kind: "findQueue", name: "absent.dead" }, machine)?.message,
    'User nobody is not allowed to access "absent.dead": this requires a permission such as ' +
      "consume=absent.dead",
  );
});

Deno.test("an ack that publishes requires permission on each target queue", () => {
  apply({
    kind: "setUser",
    name: "consume",
    create: false,
    allow: ["consume=orders", "publish=done"],
  });
  const ask = (queue: string) =>
    denialOf("consume", settleAndPublish(sessions.get("consume")!, queue), machine)?.message;
  assertEquals(ask("done"), undefined);
  assertEquals(
    ask("payments"),
    'User consume is not allowed to publish to "payments": this requires the permission publish=payments',
  );
});

Deno.test("a redrive requires permission on its target queue", () => {
  const start = { kind: "startRedrive", partitionId: orders, id: "a1" } as const;
  const may = USERS.filter((user) => !denialOf(user, { ...start, to: "other" }, machine));
  assertEquals(may, ["admin"]);
  const { name, message } = denialOf("consume", { ...start, to: "other" }, machine)!;
  assertEquals(name, "permissionDenied");
  assertEquals(
    message,
    'User consume is not allowed to publish to "other": this requires the permission publish=other',
  );
});

Deno.test("a session belongs to its user, and one from before users were enabled to everyone", () => {
  for (const kind of ["attachSession", "closeSession", "publish"] as const) {
    const ask = (owner: string) => {
      return denialOf("publish", requestsOf(sessions.get(owner)!)[kind], machine)?.name;
    };
    assertEquals(
      [ask("publish"), ask("admin"), ask("")],
      [undefined, "sessionNotFound", undefined],
    );
  }
  // The next session gets this ID, and its owner is not known yet.
  const next = requestsOf(machine.appliedIndex + 1).attachSession;
  assertEquals(denialOf("publish", next, machine)?.name, "sessionNotFound");
});

Deno.test("publish or consume permission creates a queue on first use, with default settings only", () => {
  const ask = (user: string, settings: { readonly maxBytes?: number }, acceptExisting = true) => {
    const request = { kind: "createQueue", name: "orders", settings, acceptExisting } as const;
    return denialOf(user, request, machine)?.name;
  };
  for (const acceptExisting of [true, false]) {
    assertEquals(VERBS.filter((user) => ask(user, {}, acceptExisting) === undefined), [
      "publish",
      "consume",
      "manage",
      "admin",
    ]);
  }
  assertEquals(ask("publish", { maxBytes: 1 }), "permissionDenied");
});

Deno.test("the count of messages in transit is visible to users who see the queue or the dead letters' source", () => {
  const ask = (user: string, queue: string, count = 0) =>
    denialOf(user, { kind: "incoming", queue, fromId: 0, count }, machine)?.name;
  for (const queue of ["orders", "orders.dead"]) {
    assertEquals(USERS.filter((user) => ask(user, queue) === undefined), [...VERBS]);
  }
  assertEquals(ask("monitor", "payments.dead"), "permissionDenied");
  assertEquals(ask("monitor", "orders", 1), "permissionDenied");
  const ofQueue = (diedIn: string) => {
    const request = { kind: "incoming", queue: "morgue", fromId: 0, count: 0, diedIn } as const;
    return denialOf("monitor", request, machine)?.name;
  };
  assertEquals([ofQueue("orders"), ofQueue("payments")], [undefined, "permissionDenied"]);
});

Deno.test("a setting that routes messages to another queue requires publish permission there", () => {
  const allow = ["manage=orders", "publish=done"];
  apply({ kind: "setUser", name: "manage", create: false, allow });
  const ask = (settings: GivenSettings) =>
    (["createQueue", "editQueue"] as const).map((kind) =>
      denialOf("manage", { kind, name: "orders", settings, acceptExisting: false }, machine)
        ?.message
    );
  assertEquals(ask({ deadLetterQueue: "done", feeds: [{ queue: "done" }] }), [
    undefined,
    undefined,
  ]);
  const denied =
    'User manage is not allowed to publish to "payments": this requires the permission publish=payments';
  assertEquals(ask({ deadLetterQueue: "payments" }), [denied, denied]);
  const changeTags = { team: null };
  assertEquals(ask({ deadLetterQueue: "payments", changeTags }), [denied, denied]);
  assertEquals(ask({ feeds: [{ queue: "done" }, { queue: "payments" }] }), [denied, denied]);
});

Deno.test("routing dead letters requires publish permission on every possible destination", () => {
  const allow = ["manage=orders", "publish=topic:failed", "publish=eu/*", "publish=us/*}"];
  apply({ kind: "setUser", name: "manage", create: false, allow });
  const missing = (settings: GivenSettings) =>
    denialOf("manage", { kind: "editQueue", name: "orders", settings }, machine)?.message
      .split("publish=")[1];
  assertEquals(
    ["failed", "other"].map((deadLetterTopic) => missing({ deadLetterTopic })),
    [undefined, "topic:other"],
  );
  assertEquals(
    ["eu/a", "failed", "eu/{routingKey}", "{routingKey}", "us/{routingKey}"]
      .map((deadLetterForward) => missing({ deadLetterForward })),
    [undefined, "failed", undefined, "*", "us/*"],
  );
  const both = { deadLetterTopic: "failed", deadLetterForward: "other" };
  assertEquals(missing(both), "other");

  apply({
    kind: "setUser",
    name: "manage",
    create: false,
    allow: ["manage", "publish:local=eu/*"],
  });
  assertEquals(
    ["eu/{localRoutingKey}", "eu/{routingKey}", "eu/a/{localRoutingKey}", "{localRoutingKey}"]
      .map((deadLetterForward) => missing({ deadLetterForward })),
    [undefined, "eu/*", "eu/a/*", "*"],
  );
});

Deno.test("a reply queue is accessible only to the user in its name, and for replies", () => {
  const secret = "0f1e2d3c4b5a69788796a5b4c3d2e1f0";
  const own = replyQueueOf(secret, "publish");
  const replies = 3;
  apply({ ...partition, partitionId: replies, queueId: 3, queueName: own });
  const settings = { maxDeliveries: 0, removeUnusedMs: 300_000 };
  const allowed: Record<string, string> = {};
  for (const kind of Object.keys(REQUESTS) as ClientRequest["kind"][]) {
    const [about] = REQUESTS[kind].permission;
    if (about !== "queue" && about !== "partition") continue;
    allowed[kind] = USERS.filter((user) => {
      const sessionId = sessions.get(user)!;
      const request: ClientRequest = kind === "settleAndPublish"
        ? settleAndPublish(sessionId, own)
        : requestsOf(sessionId, own, replies, settings)[kind];
      return !denialOf(user, request, machine);
    }).join(" ");
  }
  const callerName = "publish admin";
  assertEquals(allowed, {
    attachConsumer: callerName,
    controlConsumer: callerName,
    publish: "admin",
    settle: callerName,
    // The ack is in `orders`: a user who may ack a request there may also publish its reply.
    settleAndPublish: "consume admin",
    receive: callerName,
    awaitMessages: callerName,
    createQueue: callerName,
    editQueue: "admin",
    moveQueue: callerName,
    cancelMove: callerName,
    deleteQueue: callerName,
    createTemporaryQueue: callerName,
    retirePartition: callerName,
    findQueue: callerName,
    purgePartition: callerName,
    emptyPartition: callerName,
    removeMessage: callerName,
    promoteMessage: callerName,
    shortenWindows: "admin",
    findJob: callerName,
    listJobs: callerName,
    findCustomJob: callerName,
    reportProgress: callerName,
    saveCheckpoint: callerName,
    setCooldown: callerName,
    liftCooldowns: callerName,
    findJobInTransit: callerName,
    cancelJob: callerName,
    replay: callerName,
    addSchedule: "admin",
    ensureSchedule: "admin",
    removeSchedule: callerName,
    pauseSchedule: callerName,
    resumeSchedule: callerName,
    listSchedules: callerName,
    createBatch: "admin",
    sealBatch: "admin",
    cancelBatch: callerName,
    findBatch: callerName,
    listBatches: callerName,
    listMemberPlaces: callerName,
    listBatchMembers: callerName,
    startRedrive: callerName,
    startSelectiveRedrive: callerName,
    cancelRedrive: callerName,
    listRedrives: callerName,
    peek: callerName,
    findMessage: callerName,
    messageHistory: callerName,
    findDedupWindow: "admin",
    incoming: callerName,
    purgeIncoming: callerName,
  });
  const repliersWith = (proof: string) =>
    USERS.filter((user) => {
      const command = encodePublishCommand(
        { sessionId: sessions.get(user)!, partitionId: replies, baseSequence: 0 },
        [{ body: new Uint8Array(1), headers: { "flowmq-reply-queue": proof } }],
      );
      return !denialOf(user, { kind: "publish", command }, machine);
    }).join(" ");
  assertEquals(repliersWith(own), "consume admin");
  const lookup = { kind: "findQueue", name: own, forReply: true } as const;
  assertEquals(
    USERS.filter((user) => !denialOf(user, lookup, machine)).join(" "),
    `publish consume admin`,
  );
  assertEquals(repliersWith(replyQueueOf("0".repeat(32), "publish")), "admin");
  const { createTemporaryQueue } = requestsOf(sessions.get("publish")!, own, replies);
  assertEquals(denialOf("publish", createTemporaryQueue, machine)?.name, "permissionDenied");
  const make = (settings: { readonly maxMessages?: number }) => {
    const request = { kind: "createQueue", name: own, settings, acceptExisting: false } as const;
    return denialOf("publish", request, machine)?.name;
  };
  assertEquals(
    [make({}), make({ ...settings, maxMessages: 1 })],
    ["permissionDenied", "permissionDenied"],
  );
});

Deno.test("granting the permission that a denial names removes that denial, for every request", () => {
  const secret = "1".repeat(32);
  const queues = ["plain", "plain.dead", replyQueueOf(secret, "ann"), replyQueueOf(secret, "bob")];
  const grant = (allow: string[]) => apply({ kind: "setUser", name: "ann", create: false, allow });
  apply({ kind: "setUser", name: "ann", create: true, allow: [] });
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test", user: "ann" });
  const sessionId = index;
  for (const [number, queueName] of queues.entries()) {
    const partitionId = 10 + number;
    apply({ ...partition, partitionId, queueId: partitionId, queueName });
    const requests = [{ maxDeliveries: 0, removeUnusedMs: 1_000 }, { feeds: [{ queue: "fed" }] }]
      .flatMap((settings) =>
        Object.values(requestsOf(sessionId, queueName, partitionId, settings))
      );
    requests.push({ kind: "findQueue", name: queueName, forReply: true });
    for (const request of requests) {
      for (const start of [[], ["monitor"], ["publish=other", "monitor"]]) {
        const allow = [...start];
        for (;;) {
          grant(allow);
          const denial = denialOf("ann", request, machine);
          if (denial?.name !== "permissionDenied") break;
          const permission = namedPermission(denial.message);
          assert(!allow.includes(permission), `${request.kind} with ${allow}: ${denial.message}`);
          allow.push(permission);
        }
      }
    }
  }
});
