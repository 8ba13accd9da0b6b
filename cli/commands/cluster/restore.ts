/**
 * `flowmq restore`.
 *
 * @module
 */

import type { Restorer } from "../../../server/broker/restore/restoration.ts";
import type { PlannedQueue, RestoreChoice } from "../../../server/broker/restore/restore_plan.ts";
import { coreOf, hasCode, listSubscriptions, Restoration } from "../../../client/internal.ts";
import type { Client, QueueInfo } from "../../../mod.ts";
import { ErrorCode } from "../../../lib/wire/mod.ts";
import { RESTORE_LEASE_MS } from "../../../lib/wire/messages/restore_messages.ts";
import { separatedBatchWarnings } from "../../backup/batch_warnings.ts";
import { type BackupFile, openBackup } from "../../backup/backup_file.ts";
import {
  discardedCount,
  rejectDiscarding,
  replacementEffects,
  replacementWarnings,
  skippedWarning,
  total,
} from "../../backup/messages_in_transit.ts";
import { namesOf } from "../../../server/broker/restore/name_list.ts";
import type { Policy } from "../../../format/queue_info.ts";
import { revocationOf } from "../../../server/queue/tables/revocations.ts";
import { Policies } from "../../../server/queue/policies/policies.ts";
import { checkAddedRoutes } from "../../backup/restored_routes.ts";
import { deleteQueues, runRestore } from "../../backup/run_restore.ts";
import { switchFlag, textFlag, textsFlag } from "../../flags/flags.ts";
import { tokenId } from "../../../server/ports/http/common/json_forms.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import { formatCount, formatMany, formatMs } from "../../terminal/format.ts";
import { ProgressLine } from "../../terminal/progress.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { sleep } from "../../terminal/waiting.ts";
import { hasFeature, LEVEL_VERSIONS } from "../../../format/feature_level.ts";
import { isDeadLetterQueue } from "../../../format/queue_name.ts";
import { subscriptionKey, topicNameOf } from "../../../format/topic.ts";

type Users = Restorer["users"];
type UserCredentials = Pick<Users[number], "name" | "allow" | "tokens">;

const POLL_MS = 500;

export const restore = clusterCommand({
  name: "restore",
  summary: "Restore queues and users from a backup",
  synonyms: ["backup restore", "cluster restore", "restore backup"],
  description: [
    "Restores queues with their settings, messages, schedules and dead letters as of the " +
    "backup. Delays and TTLs resume from that point, and leased messages become ready. A " +
    "queue cannot be used until the restore is complete. The cluster may have any number of " +
    "nodes and shards.",
    "Existing queues are replaced only with --replace. They stay in use until the restored ones are " +
    "complete, and an interrupted restore changes nothing. Users are restored only into a cluster " +
    "without queues, or with --users or --users-only. Requires the admin permission.",
  ],
  positionals: [{ name: "FILE", help: "A file written by flowmq backup, or - for stdin." }],
  flags: {
    queue: textsFlag({
      valueName: "QUEUE",
      help:
        "Restore only this queue and its dead letters, or topic:NAME. * matches any characters.",
    }),
    as: textFlag({
      valueName: "NAME",
      help: "Restore a single queue, and its dead letters, under this name.",
    }),
    paused: switchFlag({
      help: "Pause the restored queues and their schedules.",
    }),
    replace: switchFlag({ help: "Atomically replace existing queues of the same names." }),
    force: switchFlag({
      help: "Allow adding removed routes, and discarding messages in transit.",
    }),
    users: switchFlag({ help: "Also restore missing users." }),
    usersOnly: switchFlag({ help: "Restore missing users, and no queues." }),
    policies: switchFlag({
      help: "Also restore missing policies. A cluster without queues gets them anyway.",
    }),
    dryRun: switchFlag({
      help: "Check the backup and the cluster, show the plan, and change nothing.",
    }),
  },
  examples: {
    "flowmq restore monday.backup": "Restore everything into a new cluster.",
    "flowmq restore monday.backup --queue orders --as orders-monday --paused":
      "Restore a paused copy next to the original, for inspection.",
    "ssh safe.example.com 'cat monday.backup' | flowmq restore -": "Restore from another machine.",
  },

  async answer({ positionals: [path], flags }, withCluster, terminal) {
    const { queue: queues, as, paused: isPaused, replace, usersOnly, dryRun } = flags;
    if (usersOnly && (queues.length > 0 || as !== undefined || isPaused || replace)) {
      throw new UsageError(
        "--users-only cannot be combined with --queue, --as, --paused or --replace",
      );
    }
    const startMs = performance.now();
    // Handle SIGHUP, so that closing the terminal interrupts the restore and lets it clean up
    // instead of killing it. Under nohup it continues.
    using _hangup = { [Symbol.dispose]: terminal.onReload(() => {}) };
    using file = await openBackup(path!, terminal);
    const choice = {
      ...(queues.length === 0 && !usersOnly ? {} : { queues }),
      ...(as === undefined ? {} : { as }),
      isPaused,
    };
    const restorer = await readPlan(file, choice);
    if ((usersOnly || flags.users) && restorer.users.length === 0) {
      throw new CommandError(
        `${file.name} has no users: it was taken with --queue, or its cluster had none` +
          (usersOnly ? "" : ". Omit --users"),
      );
    }
    const result = await withCluster(async (client) => {
      const cluster = new Restoration(coreOf(client));
      const current = await cluster.entries();
      const hasTopics = current.some(({ topic }) => topic);
      const subscriptions = hasTopics ? await listSubscriptions(coreOf(client), {}, {}) : [];
      const subscribed = new Set(subscriptions.map(subscriptionKey));
      restorer.choose({ ...choice, current, subscribed });
      const { plan } = restorer;
      const wanted = new Set(plan.queues.map(({ name }) => name));
      const level = await awaitOtherRestores(client, wanted, flags.timeout, terminal);
      // Newer state can be anywhere in a partition, even in one message's priority. So the level
      // decides, not the contents: a replica at a lower level must never receive that state.
      if (level < restorer.level && !usersOnly) {
        throw new CommandError(
          `${file.name} is from a cluster that was upgraded to FlowMQ ${
            LEVEL_VERSIONS[restorer.level]
          }, and this one is not, so nothing was changed. Upgrade all nodes, and if one has ` +
            "--hold-upgrade, run: flowmq cluster upgrade finish",
          ExitCode.refused,
        );
      }
      const all = await cluster.entries();
      const present = all.filter(({ name, state }) => wanted.has(name) && state !== "deleting");
      // Data from below level 3 can hold the queues of an interrupted restore. That restore had no
      // lease, so the cluster never deletes them.
      const abandoned = present.filter(({ restoration }) => restoration !== undefined);
      const replaced = present.filter(({ restoration }) => restoration === undefined);
      if (replaced.length > 0 && !replace) throw queuesExistError(replaced);
      const kept = replaced.find(({ settings }) => settings.deletionProtection);
      if (kept !== undefined) throw protectedError(kept);
      const problem = plan.conflictWith(all);
      if (problem !== undefined) {
        throw new CommandError(
          `cannot restore: ${problem}. Change the existing queues with flowmq queue edit, or use --as`,
          ExitCode.refused,
        );
      }
      const replacedNames = replaced.map(({ name }) => name);
      const isPresent = new Set(replacedNames);
      const partitionCounts = new Map(
        plan.queues.filter(({ name }) => isPresent.has(name))
          .map(({ name, settings }) => [name, settings.partitions]),
      );
      const checkInTransit = async () => {
        const effects = await replacementEffects(client, partitionCounts);
        if (!flags.force) rejectDiscarding(effects);
        return effects;
      };
      let effects = await checkInTransit();
      const currentUsers = await client.users.list();
      const routeWarnings = currentUsers.some(({ allow }) => !allow.includes("admin"))
        ? checkAddedRoutes(plan, all, subscribed, flags.force)
        : [];
      const existing = new Set(currentUsers.map(({ name }) => name));
      const missing = restorer.users.filter(({ name }) => !existing.has(name));
      const isEmpty = all.length === abandoned.length && queues.length === 0;
      const wantsUsers = flags.users || usersOnly;
      // Neither a restore of selected queues nor another cluster's backup changes credentials.
      const isForeign = existing.size > 0 && !hasAdminTokenOf(currentUsers, restorer);
      const mayChangeUsers = wantsUsers || queues.length === 0 && !isForeign;
      const mergesRevocations = mayChangeUsers && hasFeature(level, "revocations");
      // A rebuilt cluster starts with its first admin token. Once that is revoked again, only the
      // admins of the backup can authenticate.
      const losesTokens = mergesRevocations &&
        currentUsers.some(({ name, tokens }) =>
          tokens.some((token) => restorer.revoked.has(revocationOf(name, token)))
        );
      // An older backup may have admin tokens whose revocation is not recorded anywhere.
      const knowsRevocations = hasFeature(Math.min(level, restorer.level), "revocations");
      const admins = mayChangeUsers && knowsRevocations && (isEmpty || losesTokens)
        ? restorer.users.filter(({ allow }) => allow.includes("admin"))
        : [];
      const users = missing.filter((one) =>
        isEmpty && !isForeign || wantsUsers || admins.some(({ name }) => name === one.name)
      );
      const currentPolicies = await client.policies.list();
      const hasPolicy = new Set(currentPolicies.map(({ name }) => name));
      const missingPolicies = usersOnly && !flags.policies
        ? []
        : restorer.policies.filter(({ name }) => !hasPolicy.has(name));
      const policies = isEmpty || flags.policies ? missingPolicies : [];
      if (dryRun || usersOnly) await restorer.verify();
      else {
        await deleteQueues(client, abandoned);
        using progress = new ProgressLine(terminal.stderr);
        await runRestore(client, restorer, {
          id: crypto.randomUUID(),
          replace,
          timeoutMs: flags.timeout,
          signal: terminal.interrupted,
          onProgress: () => progress.update(() => progressOf(restorer)),
          // A backlog may have built up during the restore.
          async beforeCommit() {
            effects = await checkInTransit();
          },
        });
      }
      // After the queues, so that a failed restore changes nothing.
      for (const policy of dryRun ? [] : policies) await client.policies.set(policy.name, policy);
      const saved = {
        users: [...users, ...admins.filter(({ name }) => existing.has(name))],
        ...mergesRevocations && { revoked: [...restorer.revoked] },
      };
      if (!dryRun) await restoreUsers(client, saved, existing.size === 0, losesTokens);
      const keptUsers = wantsUsers
        ? restorer.users.length - missing.length - (saved.users.length - users.length)
        : 0;
      const skipped = missing.length - users.length;
      const userNames = users.map(({ name }) => JSON.stringify(name));
      const warnings = [
        ...replacementWarnings(effects),
        ...routeWarnings,
        ...policyWarnings([...currentPolicies, ...policies], all, plan.queues),
        ...(isEmpty || wantsUsers) && !knowsRevocations
          ? extraTokens(currentUsers, restorer.users)
          : [],
        ...isEmpty && !mayChangeUsers && restorer.users.length > 0
          ? ["users and tokens stay unchanged: the backup has none of this cluster's admin tokens"]
          : [],
        ...addedTokens(currentUsers, admins),
        ...losesTokens
          ? [
            "the restore revokes the tokens that were revoked before the backup: use a current one",
          ]
          : [],
      ];
      const counts = {
        users: users.length,
        skipped,
        keptUsers,
        discarded: discardedCount(effects),
      };
      const policyNames = policies.map(({ name }) => name);
      const skippedPolicies = queues.length === 0 ? missingPolicies.length - policies.length : 0;
      return { ...counts, policyNames, skippedPolicies, userNames, replacedNames, warnings };
    });
    const { users, userNames, skipped, keptUsers, discarded, replacedNames, warnings } = result;
    const { policyNames, skippedPolicies } = result;
    const { messages, plan } = restorer;
    const names = plan.queues.map(({ name }) => name).sort();
    const ms = Math.round(performance.now() - startMs);
    const isTopic = new Set(plan.queues.filter(({ saved }) => saved.topic).map(({ name }) => name));
    const topics = isTopic.size;
    const what = usersOnly
      ? formatMany(users, "user")
      : `${formatMany(messages, "message")} in ${formatMany(names.length - topics, "queue")}` +
        (topics === 0 ? "" : ` and ${formatMany(topics, "topic")}`) +
        (users === 0 ? "" : `, and ${formatMany(users, "user")}`);
    const isReplaced = new Set(replacedNames);
    const replacedTopics = isReplaced.intersection(isTopic).size;
    const replacedQueues = isReplaced.size - replacedTopics;
    const replacedKinds = [
      ...replacedQueues === 0 ? [] : [formatMany(replacedQueues, "existing queue")],
      ...replacedTopics === 0 ? [] : [formatMany(replacedTopics, "existing topic")],
    ].join(" and ");
    return {
      json: {
        queues: names.filter((name) => !isTopic.has(name)),
        ...(topics > 0 && { topics: [...isTopic].sort().map(topicNameOf) }),
        messages,
        ...(restorer.skipped.size > 0 && { skippedMessages: total(restorer.skipped) }),
        ...(discarded > 0 && { discardedMessages: discarded }),
        users,
        ...(policyNames.length > 0 && { policies: policyNames }),
        ms,
        ...(dryRun && { dryRun }),
        ...((dryRun || replacedNames.length > 0) && { replaces: replacedNames }),
      },
      text: dryRun
        ? [
          `would restore ${what}; nothing was changed`,
          ...names.map((name) => `  ${isReplaced.has(name) ? "replace" : "create "} ${name}`),
        ]
        : `restored ${what}: ${formatMs(ms)}`,
      notes: [
        ...plan.warnings,
        skippedWarning(restorer.skipped),
        ...separatedBatchWarnings(restorer.batchLinks, (name) => plan.nameOf(name) !== undefined),
        ...warnings,
        keptUsers === 0
          ? undefined
          : `left ${formatMany(keptUsers, "existing user")} unchanged, with their current tokens`,
        dryRun || replacedNames.length === 0
          ? undefined
          : `replaced ${replacedKinds}${
            replacedQueues === 0 ? "" : ": the previous messages are deleted"
          }`,
        skipped === 0
          ? undefined
          : `skipped ${
            formatMany(skipped, "user")
          } that the cluster lacks: flowmq restore FILE --users-only restores them`,
        skippedPolicies === 0
          ? undefined
          : `skipped ${
            formatMany(skippedPolicies, "policy", "policies")
          } that the cluster lacks: --policies restores them`,
      ],
      textNotes: [
        policyNames.length === 0 ? undefined : `policies: ${policyNames.join(", ")}`,
        users === 0 ? undefined : `users, without any revoked tokens: ${userNames.join(", ")}`,
        isPaused
          ? "queues and schedules are paused: run flowmq queue resume and flowmq queue schedule resume"
          : undefined,
      ],
    };
  },
});

/** Whether the backup has a token of one of the cluster's admins, as valid or as revoked. */
function hasAdminTokenOf(current: readonly UserCredentials[], backup: Restorer): boolean {
  const saved = new Set(backup.users.flatMap(credentialsOf));
  return current.filter(({ allow }) => allow.includes("admin")).flatMap(credentialsOf)
    .some((one) => saved.has(one) || backup.revoked.has(one));
}

function credentialsOf({ name, tokens }: UserCredentials): string[] {
  return tokens.map((token) => revocationOf(name, token));
}

/** Returns a notice for each existing user who gets tokens from the backup. */
function addedTokens(current: readonly UserCredentials[], saved: Users): string[] {
  const existing = new Set(current.map(({ name }) => name));
  const valid = new Set(current.flatMap(credentialsOf));
  return saved
    .filter((user) => existing.has(user.name) && credentialsOf(user).some((one) => !valid.has(one)))
    .map(({ name }) =>
      `the restore adds the backup's tokens of user ${JSON.stringify(name)}, except revoked ones`
    );
}

/**
 * Returns a warning for each existing user with tokens that the backup lacks. Below feature level
 * 7, a backup does not record whether they were revoked.
 */
function extraTokens(
  current: readonly UserCredentials[],
  saved: Users,
): string[] {
  const savedByName = new Map(saved.map((user) => [user.name, user]));
  return current.flatMap(({ name, tokens }) => {
    const known = savedByName.get(name)?.tokens.map(tokenId);
    const extra = known === undefined
      ? []
      : tokens.map(tokenId).filter((id) => !known.includes(id));
    if (extra.length === 0) return [];
    return `user ${JSON.stringify(name)} keeps tokens that the backup lacks: ${
      extra.join(", ")
    }. They may have ` +
      "been revoked before the backup: check with flowmq token ls, and remove them with flowmq token rm";
  });
}

async function readPlan({ bytes, name }: BackupFile, choice: RestoreChoice): Promise<Restorer> {
  // Imported lazily: it pulls in much of the broker, which other commands do not need.
  const { openRestorer } = await import("../../backup/open_restorer.ts");
  return await openRestorer(bytes, name, choice);
}

/**
 * Waits while another restore of the same queues is registered: the cluster aborts it if its
 * process was killed. Throws if it renews its lease, which shows that it is still running.
 *
 * @returns The feature level of the cluster.
 */
async function awaitOtherRestores(
  client: Client,
  names: ReadonlySet<string>,
  timeoutMs: number,
  { stderr, interrupted }: Terminal,
): Promise<number> {
  const { clock } = coreOf(client).runtime;
  const endMs = clock.monotonic() + RESTORE_LEASE_MS + timeoutMs;
  for (let lastIdleMs = -1;; await sleep(POLL_MS, interrupted, clock)) {
    interrupted.throwIfAborted();
    const listed = await new Restoration(coreOf(client)).list();
    const other = listed.restorations.find(({ queues, idleMs }) =>
      idleMs !== undefined && queues.some((name) => names.has(name))
    );
    if (other === undefined) return listed.level;
    const queue = JSON.stringify(other.queues.find((name) => names.has(name)));
    if (other.idleMs! < lastIdleMs || clock.monotonic() > endMs) {
      throw new CommandError(
        `another flowmq restore is restoring queue ${queue}, and nothing was done: wait for it, or stop it`,
        ExitCode.refused,
      );
    }
    if (lastIdleMs < 0) {
      stderr.line(`checking whether another restore of queue ${queue} is still running`);
    }
    lastIdleMs = other.idleMs!;
  }
}

function protectedError({ name }: QueueInfo): CommandError {
  return new CommandError(
    `queue ${JSON.stringify(name)} has deletion protection, so nothing was restored. Use --as, ` +
      "or turn it off with: flowmq queue edit QUEUE --no-deletion-protection",
    ExitCode.refused,
  );
}

function queuesExistError(queues: readonly QueueInfo[]): CommandError {
  const [{ name }, ...others] = queues as [QueueInfo];
  const exist = others.length === 0
    ? "already exists"
    : `and ${formatMany(others.length, "other")} already exist`;
  const advice = queues.every(({ name, settings }) => isDeadLetterQueue(name, settings))
    ? "--replace deletes the dead letters that are newer than the backup. To keep them, restore " +
      "under another name with --as, or run flowmq export QUEUE FILE before --replace, and " +
      "flowmq import QUEUE FILE after it, which duplicates those that the backup has too"
    : "Use --as to restore under another name, --queue to select other queues, --replace to " +
      "replace the existing ones, or --users-only to restore only users";
  return new CommandError(
    `queue ${JSON.stringify(name)} ${exist}, so nothing was restored. ${advice}`,
    ExitCode.refused,
  );
}

function progressOf({ arrived, messages }: Restorer): string {
  return `${formatCount(Math.min(arrived, messages))} of ${formatMany(messages, "message")}`;
}

/**
 * @param isOpen The cluster has no users yet.
 * @param losesTokens The request revokes existing tokens, which may include that of this client.
 */
async function restoreUsers(
  client: Client,
  saved: { readonly users: Users; readonly revoked?: readonly string[] },
  isOpen: boolean,
  losesTokens: boolean,
): Promise<void> {
  if (saved.users.length === 0 && (isOpen || !saved.revoked?.length)) return;
  try {
    await new Restoration(coreOf(client)).restoreUsers(saved);
  } catch (error) {
    if (losesTokens && hasCode(error, ErrorCode.loginFailed)) return;
    // The first users enable authentication, so this anonymous client may be rejected although the
    // request succeeded.
    if (!isOpen || !hasCode(error, ErrorCode.loginRequired)) throw error;
  }
}

/**
 * Warns of restored queues that are above a policy, which does not block a restore. The warnings
 * are computed locally, so that a dry run has them too.
 *
 * @param all The policies of the cluster after the restore.
 * @param current The queues and topics of the cluster before it.
 */
function policyWarnings(
  all: readonly Policy[],
  current: readonly QueueInfo[],
  restored: readonly PlannedQueue[],
): string[] {
  const names = new Set(restored.map(({ name }) => name));
  const kept = current.filter(({ name, state }) => !names.has(name) && state !== "deleting");
  const entries = [...kept, ...restored];
  const policies = new Policies(() => entries);
  for (const policy of all) policies.restore(policy);
  const covering = new Set(names.values().flatMap((name) => policies.of(name)));
  return policies.list().filter((one) => covering.has(one)).flatMap(({ name, maxQueues }) => {
    const above = [...policies.exceeding(name).intersection(names)].sort();
    const { queues } = policies.info(name)!;
    return [
      ...above.length === 0 ? [] : [
        `warning: restored queues keep settings above the limits of policy ${name}: ` +
        `${namesOf(above.map((name) => ({ name })))}. See flowmq policy info ${name}, and lower ` +
        "them with flowmq queue edit",
      ],
      ...maxQueues === 0 || queues <= maxQueues ? [] : [
        `warning: with the restore, policy ${name} covers ${queues} queues and topics, above its ` +
        `limit of ${maxQueues}. No more can be created, not even dead-letter queues, until you ` +
        "delete some or raise --max-queues",
      ],
    ];
  });
}
