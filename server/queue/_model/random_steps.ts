/**
 * Random steps for the comparison with the reference model, weighted so that most of them affect
 * existing state.
 *
 * @module
 */

import * as fc from "fast-check";
import type { PolicyLimits } from "../../../format/queue_info.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import type { Command, CommandOf } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { manyDetails, scheduledDetails } from "./random_details.ts";
import {
  changeTags,
  deadLetterQueue,
  feeds,
  leaseMs,
  limits,
  settings,
  tags,
} from "./random_settings.ts";
import { publishDetails } from "./publish_details.ts";
import { feedPartitionsOf, REPLY_QUEUE, type Step } from "./step_commands.ts";

const passMs = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 0, max: 20 }) },
  { weight: 2, arbitrary: fc.integer({ min: 20, max: 400 }) },
  { weight: 1, arbitrary: fc.integer({ min: -50, max: 2_000 }) },
);
const pick = fc.nat(20);
const partitionId = fc.integer({ min: 1, max: 4 });
const consumerId = fc.integer({ min: 1, max: 2 });
const prefetch = fc.oneof(
  { weight: 20, arbitrary: fc.integer({ min: 1, max: 4 }) },
  { weight: 1, arbitrary: fc.constant(0) },
);
/** Most commands target the partitions that the setup creates. */
const knownPartition = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: 1, max: 2 }) },
  { weight: 2, arbitrary: fc.constant(3) },
  { weight: 1, arbitrary: partitionId },
);
const scheduleId = fc.constantFrom("x", "y");
const queueName = fc.constantFrom("a", "b", "c");
const action = fc.constantFrom<CommandOf<"partitionDone">["action"]>(
  "create",
  "update",
  "delete",
  "cancel",
  "drain",
);
const revision = fc.integer({ min: 0, max: 3 });

function command(arbitrary: fc.Arbitrary<Command>): fc.Arbitrary<Step> {
  return fc.record({ kind: fc.constant("command" as const), command: arbitrary, passMs });
}

function ofSession(
  arbitrary: fc.Arbitrary<(sessionId: number, attachIndex: number) => Command>,
): fc.Arbitrary<Step> {
  return fc.record({
    kind: fc.constant("ofSession" as const),
    pickSession: pick,
    make: arbitrary,
    passMs,
  });
}

const createPartition = command(
  fc.record({ partitionId, settings, isNew: fc.boolean() }).map((
    { partitionId, settings, isNew },
  ) => ({
    kind: "createPartition",
    partitionId,
    queueId: 1,
    queueName: partitionId % 2 === 0 ? "a.dead" : "a",
    partitionNumber: partitionId - 1,
    settings,
    ...(isNew && partitionId > 2 ? { growingFrom: 2 } : {}),
    ...feedPartitionsOf(settings),
  })),
);

const openSession = command(
  fc.record({
    timeoutMs: fc.constantFrom(100, 300, 1_000),
    producer: fc.constantFrom(undefined, undefined, "p", "q"),
    user: fc.constantFrom(undefined, "ann", "bob"),
  }).map(({ timeoutMs, producer, user }) => ({
    kind: "openSession",
    timeoutMs,
    clientName: "model",
    ...(producer === undefined ? {} : { producer }),
    ...(user === undefined ? {} : { user }),
  })),
);

const userName = fc.constantFrom("ann", "bob", "cid");
const setUser = command(
  fc.record(
    {
      name: userName,
      create: fc.boolean(),
      allow: fc.constantFrom(
        ["admin"],
        ["admin"],
        ["publish=a", "admin"],
        ["publish=a", "consume"],
      ),
      addToken: fc.record(
        {
          hash: fc.constantFrom("a1", "a2", "b3", "b4").map((digits) => digits.padEnd(64, "0")),
          createdAtMs: fc.constant(0),
          endsAtMs: fc.constantFrom(1_500, 4_000),
        },
        { requiredKeys: ["hash", "createdAtMs"] },
      ),
      removeToken: fc.constantFrom("a", "a1", "b"),
    },
    { requiredKeys: ["name", "create"] },
  ).map((fields) => ({ kind: "setUser", ...fields })),
);

const sometimes = fc.constantFrom(false, false, true);

const controlConsumer = ofSession(
  fc.record({
    consumerId,
    partitionId: knownPartition,
    prefetch: fc.integer({ min: 0, max: 3 }),
    drain: sometimes,
    exclusive: sometimes,
    stopped: sometimes,
    noIsolation: sometimes,
    pull: fc.boolean(),
    unseen: fc.array(fc.tuple(fc.nat(6), fc.constantFrom(1, 1, 2)), { maxLength: 5 })
      .map((pairs) => pairs.flat()),
  }).map((fields) =>
    describe(
      (sessionId: number): Command => ({ kind: "controlConsumer", sessionId, ...fields }),
      `controlConsumer ${JSON.stringify(fields)}`,
    )
  ),
);

const attachConsumer = ofSession(
  fc.record({
    consumerId,
    partitionId: knownPartition,
    prefetch,
    drain: fc.boolean(),
    leaseMs: fc.constantFrom(0, 0, 0, 120, 700),
  }).map((fields) =>
    describe(
      (sessionId: number): Command => ({ kind: "attachConsumer", sessionId, ...fields }),
      `attachConsumer ${JSON.stringify(fields)}`,
    )
  ),
);

/** Usually `value`, and occasionally one of `others` or, for a boolean, its negation. */
function mostly<T extends number | boolean>(value: T, ...others: T[]): fc.Arbitrary<T> {
  const rare = others.length === 0 ? [!value as T] : others;
  return fc.oneof(
    { weight: 8, arbitrary: fc.constant(value) },
    { weight: 1, arbitrary: fc.constantFrom(...rare) },
  );
}

/** Gives a generated function a description for counterexamples. */
function describe<T extends object>(value: T, text: string): T {
  return Object.assign(value, { [fc.toStringMethod]: () => text });
}

const settle = fc.record({
  kind: fc.constant("settle" as const),
  pickConsumer: pick,
  operation: fc.constantFrom(
    0 as const,
    0 as const,
    1 as const,
    1 as const,
    2 as const,
    3 as const,
    4 as const,
  ),
  delayMs: fc.constantFrom(undefined, undefined, 0, 70),
  reason: fc.constantFrom(undefined, "broken", "invalid"),
  words: fc.array(
    fc.record({
      which: fc.nat(9),
      isHeld: mostly(true),
      countOff: mostly(0, -1, 1),
    }),
    { minLength: 1, maxLength: 5 },
  ),
  otherConsumer: mostly(false),
  passMs,
});

const settleSessionless = fc.record({
  kind: fc.constant("settleSessionless" as const),
  partitionId: knownPartition,
  operation: fc.constantFrom(
    0 as const,
    0 as const,
    1 as const,
    2 as const,
    2 as const,
    3 as const,
    4 as const,
  ),
  shared: fc.boolean(),
  publishes: fc.boolean(),
  delayMs: fc.constantFrom(undefined, 0, 70),
  leaseMs: fc.constantFrom(undefined, 1, 90, 1_000),
  words: fc.array(
    fc.record({
      which: fc.nat(9),
      isHeld: mostly(true),
      countOff: mostly(0, -1, 1),
    }),
    { minLength: 1, maxLength: 5 },
  ),
  passMs,
});

const policyName = fc.constantFrom("p", "q");

const policyCommand: fc.Arbitrary<Command> = fc.oneof(
  fc.record({
    name: policyName,
    pattern: fc.constantFrom("*", "a", "b*", "*.dead"),
    defaults: fc.constantFrom<Partial<QueueSettings>>({}, { leaseMs: 200 }, { maxMessages: 3 }),
    limits: fc.constantFrom<PolicyLimits>({}, { partitions: 2 }, { leaseMs: 500, maxMessages: 5 }),
    maxQueues: fc.constantFrom(0, 0, 1, 3),
    quotas: fc.constantFrom({}, {}, {}, { memoryQuotaBytes: 0, maxDiskBytes: 9 }),
  }).map(({ quotas, ...policy }): Command => ({
    kind: "setPolicy",
    policy: { ...policy, ...quotas },
  })),
  policyName.map((name): Command => ({ kind: "deletePolicy", name })),
);

export const indexKeysStep: fc.Arbitrary<Step> = fc.record({
  kind: fc.constant("indexKeys" as const),
  count: fc.constantFrom(3, 1_000, 1_000),
  isOutdated: fc.boolean(),
  passMs,
});

export const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 10, arbitrary: indexKeysStep },
  {
    weight: 24,
    arbitrary: fc.record({
      kind: fc.constant("publish" as const),
      pickSession: pick,
      partitionId: knownPartition,
      sequence: fc.oneof(
        { weight: 6, arbitrary: fc.constant("next" as const) },
        { weight: 3, arbitrary: fc.constant("repeat" as const) },
        { weight: 1, arbitrary: fc.constantFrom("gap" as const, "overlap" as const) },
      ),
      pickBatch: pick,
      count: fc.integer({ min: 1, max: 5 }),
      partitionCount: fc.constantFrom(undefined, undefined, 3, 2, 1),
      details: manyDetails,
      passMs,
    }),
  },
  {
    weight: 30,
    arbitrary: settle,
  },
  {
    weight: 12,
    arbitrary: command(
      fc.record({
        partitionId: knownPartition,
        countMax: fc.integer({ min: 1, max: 5 }),
        leaseMs: fc.constantFrom(0, 0, 1, 60, 250, 251, 900),
        shared: fc.boolean(),
        keyRuns: fc.boolean(),
      }).map((fields) => ({ kind: "receive", ...fields })),
    ),
  },
  {
    weight: 12,
    arbitrary: settleSessionless,
  },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant("settleGroup" as const),
      settles: fc.array(fc.oneof(settle, settle, settleSessionless), {
        minLength: 2,
        maxLength: 4,
      }),
      passMs,
    }),
  },
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant("settleAndPublish" as const),
      pickConsumer: pick,
      which: fc.nat(9),
      countOff: mostly(0, -1, 1),
      sequence: fc.nat(12),
      answered: fc.nat(8),
      targets: fc.integer({ min: 1, max: 3 }),
      passMs,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("transferDone" as const),
      count: fc.nat(4),
      passMs,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("divertDeadLetters" as const),
      which: fc.nat(2),
      queues: fc.array(fc.constantFrom("", "next", "other"), { minLength: 1, maxLength: 4 }),
      passMs,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("rerouteTransfers" as const),
      which: fc.nat(4),
      takenId: fc.nat(12),
      passMs,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constantFrom("answerRequest" as const, "purgeIncoming" as const),
      which: fc.nat(4),
      passMs,
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant("command" as const),
      command: fc.record({
        kind: fc.constant("transfer" as const),
        partitionId: knownPartition,
        sourceShard: fc.nat(1),
        firstId: fc.integer({ min: 1, max: 12 }),
        length: fc.nat(3),
        details: manyDetails,
        comesBack: mostly(false),
      }).map(({ length, details, comesBack, ...rest }): Command => {
        const { labels, ...asked } = publishDetails(details);
        return {
          ...rest,
          lastId: rest.firstId + length,
          count: length + 1,
          bytes: 5 * (length + 1),
          ...asked,
          ...(comesBack ? {} : { labels }),
        };
      }),
      passMs,
    }),
  },
  { weight: 16, arbitrary: attachConsumer },
  { weight: 6, arbitrary: controlConsumer },
  { weight: 7, arbitrary: openSession },
  { weight: 2, arbitrary: command(policyCommand) },
  { weight: 8, arbitrary: setUser },
  { weight: 1, arbitrary: command(userName.map((name) => ({ kind: "removeUser", name }))) },
  {
    weight: 8,
    arbitrary: command(
      fc.record(
        {
          kind: fc.constant("cancelJob" as const),
          partitionId: knownPartition,
          offset: fc.oneof(fc.nat(4), fc.nat(30)),
          token: fc.nat(2),
          replyTo: fc.constant(REPLY_QUEUE),
        },
        { requiredKeys: ["kind", "partitionId", "offset", "token"] },
      ),
    ),
  },
  {
    weight: 10,
    arbitrary: command(fc.record({
      kind: fc.constantFrom("removeMessage", "promoteMessage"),
      partitionId: knownPartition,
      offset: fc.oneof(fc.nat(8), fc.nat(40)),
    })),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("replay" as const),
      partitionId: knownPartition,
      sinceMs: fc.constantFrom(0, 1_200, 2_000),
      /**
       * How many entries before the newest the request's `untilIndex` is, to simulate a late
       * request.
       */
      indexBack: fc.constantFrom(0, 0, 0, 3, 20),
      passMs,
    }),
  },
  { weight: 5, arbitrary: createPartition },
  {
    weight: 4,
    arbitrary: ofSession(
      fc.record({ consumerId, partitionId }).map((fields) =>
        describe(
          (sessionId: number): Command => ({ kind: "detachConsumer", sessionId, ...fields }),
          `detachConsumer ${JSON.stringify(fields)}`,
        )
      ),
    ),
  },
  {
    weight: 12,
    arbitrary: ofSession(
      fc.constantFrom<"attachSession" | "attachIfAlive" | "closeSession" | "removeProducers">(
        "attachIfAlive",
        "attachSession",
        "attachSession",
        "attachSession",
        "closeSession",
        "removeProducers",
      ).map((kind) =>
        describe(
          (sessionId: number): Command =>
            kind === "attachIfAlive"
              ? { kind: "attachSession", sessionId, ifAlive: true }
              : kind === "removeProducers"
              ? { kind }
              : { kind, sessionId },
          kind,
        )
      ),
    ),
  },
  {
    weight: 5,
    // Occasionally an older connection, which must have no effect.
    arbitrary: ofSession(
      fc.constantFrom(0, 0, 0, 1).map((less) =>
        describe(
          (sessionId: number, attachIndex: number): Command => ({
            kind: "detachSession",
            sessionId,
            attachIndex: attachIndex - less,
          }),
          `detachSession ${less === 0 ? "" : "of an older connection"}`,
        )
      ),
    ),
  },
  { weight: 3, arbitrary: command(fc.constant({ kind: "beginTerm" })) },
  { weight: 5, arbitrary: command(fc.constant({ kind: "tick" })) },
  { weight: 1, arbitrary: command(fc.constant({ kind: "raiseLevel", level: FEATURE_LEVEL })) },
  {
    weight: 1,
    arbitrary: command(
      fc.constantFrom(-2_000, -150, 0, 90, 1_200).map((aheadMs) => ({
        kind: "setCalendar",
        aheadMs,
      })),
    ),
  },
  {
    weight: 1,
    arbitrary: command(
      partitionId.map((partitionId) => ({ kind: "deletePartition", partitionId })),
    ),
  },
  {
    weight: 1,
    arbitrary: command(
      fc.record({ partitionId, ifEmpty: fc.boolean(), ifUnused: fc.boolean() })
        .map((fields) => ({ kind: "retirePartition", ...fields })),
    ),
  },
  {
    weight: 2,
    arbitrary: ofSession(
      fc.record({ name: queueName, settings }).map((fields) =>
        describe(
          (owner: number): Command => (
            { kind: "createQueue", shardCount: 2, acceptExisting: false, owner, ...fields }
          ),
          `createQueue with an owner ${JSON.stringify(fields)}`,
        )
      ),
    ),
  },
  {
    weight: 2,
    arbitrary: command(
      fc.record({
        name: queueName,
        settings,
        acceptExisting: fc.boolean(),
        deadLetterQueue,
        feeds,
        chosen: fc.subarray(["partitions", "leaseMs", "maxMessages"]),
        declared: fc.subarray(["leaseMs=c", "leaseMs=a"]),
      })
        .map(({ deadLetterQueue, feeds, settings, ...fields }) => ({
          kind: "createQueue",
          shardCount: 2,
          settings: { ...settings, deadLetterQueue, feeds },
          ...fields,
        })),
    ),
  },
  {
    weight: 3,
    arbitrary: command(
      fc.record(
        {
          name: queueName,
          leaseMs,
          partitions: fc.constantFrom(1, 2, 3, 4),
          deadLetterQueue,
          forDeadLetters: fc.boolean(),
          feeds,
          tags,
          changeTags,
          ...limits,
        },
        { requiredKeys: ["name"] },
      ).chain(({ name, ...settings }) =>
        fc.record(
          { paused: fc.boolean(), declared: fc.subarray(["leaseMs=a", "tags=b"]) },
          { requiredKeys: [] },
        )
          .map((state) => ({ kind: "editQueue", name, settings, shardCount: 2, ...state }))
      ),
    ),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("update" as const),
      partitionId: knownPartition,
      settings,
      paused: mostly(false),
      revision: fc.integer({ min: 0, max: 30 }),
      growth: fc.constantFrom("same" as const, "over" as const, "more" as const),
      passMs,
    }),
  },
  {
    weight: 4,
    arbitrary: command(
      fc.record({
        partitionId: fc.constantFrom(1, 3, 4),
        from: fc.nat(3),
        isLast: mostly(true),
        texts: fc.subarray(["u", "v", "w"]),
        partition: fc.nat(1),
      }).map(({ texts, partition, ...rest }) => {
        const all = (value: number) => texts.map(() => value);
        const place = { partition: all(partition), offset: all(5), index: all(6), term: all(1) };
        const endsMs = texts.map((text) => text === "u" ? 990 : 1_900);
        const digests = texts.map(() => "");
        const columns = { texts, digests, endsMs, placeHash: all(7), ...place };
        return { kind: "inheritTexts", atMs: 1_000, ...rest, texts: columns };
      }),
    ),
  },
  {
    weight: 2,
    arbitrary: command(
      fc.record({
        partitionId: knownPartition,
        keys: fc.subarray(["u", "v", "w"]),
        forMs: fc.constantFrom(0, 50, 20_000),
      }).map((fields) => ({ kind: "shortenWindows", ...fields })),
    ),
  },
  {
    weight: 2,
    arbitrary: command(
      fc.record(
        {
          partitionId: knownPartition,
          isThrottled: fc.boolean(),
          deliveries: fc.nat(5),
          historyBytes: fc.nat(1_000),
        },
        { requiredKeys: ["partitionId", "isThrottled"] },
      ).map((fields) => ({ kind: "throttlePartition", ...fields })),
    ),
  },
  {
    weight: 2,
    arbitrary: command(
      fc.record({ partitionId: knownPartition, leased: mostly(false) })
        .map((fields) => ({ kind: "purgePartition", ...fields })),
    ),
  },
  { weight: 1, arbitrary: command(queueName.map((name) => ({ kind: "deleteQueue", name }))) },
  {
    weight: 2,
    arbitrary: command(
      fc.record({
        name: queueName,
        shards: fc.oneof(
          fc.constant(undefined),
          fc.array(fc.integer({ min: 0, max: 3 }), { minLength: 0, maxLength: 3 }),
        ),
      }).map(({ name, shards }) => ({
        kind: "moveQueue",
        name,
        shardCount: 3,
        ...(shards === undefined ? {} : { shards }),
      })),
    ),
  },
  { weight: 1, arbitrary: command(queueName.map((name) => ({ kind: "cancelMove", name }))) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("moved" as const),
      pickPartition: pick,
      isOther: mostly(false),
      lessRevision: fc.constantFrom(0, 0, 0, 1),
      passMs,
    }),
  },
  {
    weight: 3,
    arbitrary: command(
      fc.record({
        partitionId: knownPartition,
        id: scheduleId,
        timing: fc.constantFrom({ everyMs: 1_000 }, { everyMs: 2_000 }),
        message: fc.constant({ headers: {}, body: new Uint8Array([1]) }),
        nextMs: fc.integer({ min: 1_000, max: 4_000 }),
      }).map((fields) => ({ kind: "addSchedule", ...fields })),
    ),
  },
  {
    weight: 1,
    arbitrary: command(
      fc.record({
        kind: fc.constantFrom("removeSchedule" as const, "pauseSchedule" as const),
        partitionId: knownPartition,
        id: scheduleId,
      }),
    ),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("schedule" as const),
      pickSchedule: pick,
      what: fc.constantFrom("fire" as const, "fire" as const, "resume" as const, "plan" as const),
      offMs: fc.constantFrom(0, 0, 0, 200, -1),
      details: fc.oneof(fc.constant(undefined), fc.tuple(scheduledDetails)),
      afterMs: fc.constantFrom(300, 300, 0, -1),
      passMs,
    }),
  },
  {
    weight: 3,
    arbitrary: command(
      fc.record({ partitionId: fc.integer({ min: 1, max: 8 }), action, revision }).map((
        fields,
      ) => ({
        kind: "partitionDone",
        ...fields,
      })),
    ),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("reconciler" as const), pickItem: pick }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("drained" as const),
      pickPartition: pick,
      lessRevision: fc.constantFrom(0, 0, 0, 1),
      passMs,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("passToDeadline" as const),
      lessMs: fc.constantFrom(0, 1),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("move" as const), pickPartition: pick }),
  },
  { weight: 4, arbitrary: fc.constant({ kind: "failover" as const }) },
  { weight: 2, arbitrary: fc.constant({ kind: "capture" as const }) },
);
