/**
 * Reads the definitions that a cluster has, in pages and not queue by queue.
 *
 * @module
 */

import { type ClientCore, coreOf, listSubscriptions } from "../../client/internal.ts";
import type { Client, WaitOptions } from "../../mod.ts";
import type { Policy, QueueInfo } from "../../format/queue_info.ts";
import type { ScheduledMessage, ScheduleTiming } from "../../format/schedule.ts";
import { queueSettings } from "../../format/settings.ts";
import type { Subscription } from "../../format/topic.ts";
import type { UserRecord } from "../../format/users.ts";
import { normalPolicy } from "../../format/rules/policy_rules.ts";
import { AccessTable } from "../../server/queue/tables/access.ts";
import { VERBS } from "../../format/rules/permissions.ts";
import { hashToken, type ReplyTo } from "../../lib/wire/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { LOCK_QUEUE } from "./lock.ts";
import { pipelined } from "./pipelined.ts";

export interface StoredSchedule {
  readonly queue: string;
  readonly id: string;
  readonly timing: ScheduleTiming;
  /** Absent if the user may not consume from the queue. */
  readonly message?: ScheduledMessage;
}

/** The part of a cluster that the operator can see. */
export interface ClusterState {
  /** The user who runs the command. Absent if the cluster has no users. */
  readonly operator?: Pick<UserRecord, "name" | "allow">;
  /** The hash of the token that the command was given. */
  readonly tokenHash?: string;
  readonly isAdmin: boolean;
  readonly shardCount: number;
  readonly nowMs: number;
  /** Whether an apply is running. */
  readonly isLocked: boolean;
  readonly policies: readonly Policy[];
  /**
   * Queues and topics, by catalog name. The lock is always among them, because policies count it.
   */
  readonly entries: ReadonlyMap<string, QueueInfo>;
  readonly subscriptions: readonly Subscription[];
  readonly schedules: readonly StoredSchedule[];
  /** Empty unless the operator is an admin. */
  readonly users: readonly UserRecord[];
  /** The revoked credentials, if the operator is an admin and the cluster records them. */
  readonly revoked?: readonly string[] | undefined;
}

export interface StateOptions {
  /** The queues and topics that may be created. */
  readonly names: readonly string[];
  readonly withSchedules: boolean;
}

const PARTITIONS_PER_REQUEST = 10_000;

/** How often to start over because a queue moved or was deleted during the read. */
const ATTEMPTS_MAX = 20;
const IDENTIFY_ATTEMPTS_MAX = 120;
const RETRY_MS = 250;

export async function readState(
  client: Client,
  { names, withSchedules }: StateOptions,
  wait: WaitOptions,
): Promise<ClusterState> {
  const core = coreOf(client);
  const request = { kind: "listPolicies" } as const;
  const { policies: visible } = await core.shards.request("use definitions", request, wait);
  const { user, allow, isOpen } = await identify(client, wait);
  const isAdmin = isOpen || allow.includes("admin");
  const operator = isOpen ? undefined : { name: user!, allow };
  const { entries, schedules } = await readEntries(core, withSchedules, wait);
  const isLocked = entries.delete(LOCK_QUEUE);
  const covering = operator === undefined
    ? []
    : await hiddenPolicies(client, operator, [...entries.keys(), ...names], wait);
  const policies = new Map([...visible, ...covering].map((one) => [one.name, normalPolicy(one)]));
  entries.set(LOCK_QUEUE, LOCK_ENTRY);
  const { token } = core.settings;
  const { users, revoked } = isAdmin
    ? await core.shards.request("list users", { kind: "listUsers", withRevoked: true }, wait)
    : { users: [], revoked: undefined };
  return {
    ...(operator && { operator }),
    ...(token !== undefined && { tokenHash: hashToken(token) }),
    isAdmin,
    shardCount: (await client.cluster.metadata(wait)).shards.length,
    nowMs: Date.now(),
    isLocked,
    policies: [...policies.values()],
    entries,
    subscriptions: await listSubscriptions(core, {}, wait),
    schedules,
    users,
    revoked,
  };
}

/** A new cluster accepts the token of `--admin-token-file` before it has stored that user. */
async function identify(client: Client, wait: WaitOptions): ReturnType<Client["whoAmI"]> {
  for (let attempt = 1; attempt <= IDENTIFY_ATTEMPTS_MAX; attempt++) {
    const identity = await client.whoAmI(wait);
    if (identity.isOpen || identity.user !== undefined) return identity;
    await coreOf(client).pause(RETRY_MS, wait.signal);
  }
  throw new CommandError(
    "the token belongs to no user yet: if the cluster is still starting, try again later",
    ExitCode.unreachable,
  );
}

const LOCK_ENTRY: QueueInfo = {
  id: 0,
  name: LOCK_QUEUE,
  settings: queueSettings(),
  paused: false,
  revision: 0,
  partitions: [],
  state: "ready",
  owner: 0,
};

export interface OperatorAccess {
  readonly seesAll: boolean;
  sees(name: string): boolean;
  mayManage(name: string): boolean;
}

export function accessOf(operator: ClusterState["operator"]): OperatorAccess {
  const { name: user, allow } = operator ?? { name: "anyone", allow: ["admin"] };
  const access = new AccessTable();
  access.put({ name: user, allow, tokens: [] });
  return {
    seesAll: VERBS.some((verb) => access.allowsPrefix(user, verb, "")),
    sees: (name) => access.sees(user, name),
    mayManage: (name) => access.allows(user, "manage", name),
  };
}

/** A user who sees only some names can read a wider policy only by asking about one of them. */
async function hiddenPolicies(
  client: Client,
  operator: Pick<UserRecord, "name" | "allow">,
  names: readonly string[],
  wait: WaitOptions,
): Promise<Policy[]> {
  const { seesAll, sees } = accessOf(operator);
  if (seesAll) return [];
  const policies: Policy[] = [];
  const visible = [...new Set(names)].filter(sees);
  await pipelined(visible, async (queue) => {
    policies.push(...await client.policies.list({ queue, ...wait }));
  });
  return policies;
}

async function readEntries(
  core: ClientCore,
  withSchedules: boolean,
  wait: WaitOptions,
): Promise<{ entries: Map<string, QueueInfo>; schedules: StoredSchedule[] }> {
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    const listed = (await core.queues.list(wait, { withTopics: true }))
      .filter(({ state }) => state !== "deleting");
    const lasting = listed.filter(({ state, owner }) => state === "ready" && owner === undefined);
    const schedules = withSchedules ? await readSchedules(core, lasting, wait) : [];
    if (schedules) return { entries: new Map(listed.map((one) => [one.name, one])), schedules };
    await core.pause(RETRY_MS, wait.signal);
  }
  throw new CommandError(
    "cannot read the schedules while queues keep moving or being deleted: try again later",
    ExitCode.unreachable,
  );
}

/** Returns `undefined` if a queue is no longer where the catalog listed it. */
async function readSchedules(
  core: ClientCore,
  queues: readonly QueueInfo[],
  wait: WaitOptions,
): Promise<StoredSchedule[] | undefined> {
  const names = new Map(queues.map(({ name, partitions }) => [partitions[0]!.id, name]));
  // A schedule that is replaced between two pages is listed in both.
  const schedules = new Map<string, StoredSchedule>();
  for (const [shard, own] of Map.groupBy(queues, ({ partitions }) => partitions[0]!.shard)) {
    const ids = own.map(({ partitions }) => partitions[0]!.id);
    while (ids.length > 0) {
      const partitionIds = ids.splice(0, PARTITIONS_PER_REQUEST);
      for (let after: number | undefined = 0; after !== undefined;) {
        const request = { kind: "exportSchedules", partitionIds, after } as const;
        const page: ReplyTo<"exportSchedules"> = await core.shards
          .request("list schedules", request, wait, shard);
        if (page.missing > 0) return undefined;
        for (const { partitionId, ...one } of page.schedules) {
          schedules.set(`${partitionId} ${one.id}`, { queue: names.get(partitionId)!, ...one });
        }
        after = page.next;
      }
    }
  }
  return [...schedules.values()];
}

/** The user of a join token, which expires by itself and belongs in no file. */
export function isJoinUser({ allow }: UserRecord): boolean {
  return allow.length > 0 && allow.every((permission) => permission.startsWith("join="));
}

export function unreadableScheduleMessage({ queue, id }: StoredSchedule): string {
  return `Reading the message of schedule ${JSON.stringify(id)} requires the permission ` +
    `consume=${queue}`;
}
