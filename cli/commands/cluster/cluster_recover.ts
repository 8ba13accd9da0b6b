/**
 * `flowmq cluster recover`.
 *
 * @module
 */

import { resolve } from "node:path";
import type { ClusterMember } from "../../../server/broker/common/config.ts";
import type { RecoveryPlan } from "../../../server/broker/recovery/recovery_plan.ts";
import type { ExcludedNode } from "../../../server/broker/recovery/undo_recovery.ts";
import type { Survivor } from "../../../server/broker/recovery/survivor.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { CommandOutput } from "../../terminal/command_output.ts";
import { defineCommand } from "../../flags/command.ts";
import { jsonFlag } from "../../flags/common_arguments.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import { clusterFlag, integersFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { withVariables } from "../../flags/variables.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { formatTimestamp } from "../../messages/schedule_text.ts";
import { formatCount, formatMany, formatTable, right } from "../../terminal/format.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import { formatNodeIds } from "../../../lib/text/counts.ts";
import {
  brokenQueuesOf,
  corruptSources,
  earlierLosses,
  lossLines,
  recordLosses,
} from "./recovery_losses.ts";
import { audited } from "./offline_audit.ts";

const flags = {
  survivor: textFlag({
    valueName: "TEXT,…",
    help: "The log summaries that this command printed for survivors on other machines.",
  }),
  lost: integersFlag({
    help:
      "Recover without these permanently lost nodes. Must list every node except the survivors.",
    minimum: 1,
  }),
  ...withVariables({
    cluster: clusterFlag({
      help: "As for flowmq serve. Needed only for a fork, or if the data has no member list.",
    }),
  }),
  discardCorrupt: switchFlag({
    help:
      "Discard a corrupt log entry that no node can repair, and all later entries of its shard.",
  }),
  undo: switchFlag({
    help: "Return a node that a mistaken recovery excluded to its original cluster.",
  }),
  dryRun: switchFlag({ help: "Run every check and show the result, but change nothing." }),
  json: jsonFlag,
};

export const clusterRecover = defineCommand({
  name: "cluster recover",
  summary: "Recover from the permanent loss of a majority of the nodes",
  synonyms: ["recover", "cluster repair", "cluster restore", "cluster force", "cluster reset"],
  description: [
    "Use this when a majority of the nodes and their disks are permanently lost, so that the " +
    "survivors can never reach a quorum. If the lost nodes may still return with their data, " +
    "wait for them instead: then nothing is lost.",
    "Without --lost, the command shows the survivors' data and the next steps, and changes " +
    "nothing. With --lost, it recovers the nodes on this machine, which must be stopped. " +
    "Each shard continues from the survivor with the most recent log, including all its " +
    "entries. Data that only the lost nodes had is lost, and cannot be identified.",
    "It also recovers a single node that does not start because a file is corrupt or missing, " +
    "and lists the lost messages by queue. The damaged files are kept in DIR/damaged.",
    "If the command is interrupted, run it again. It fails if a node listed in --lost is " +
    "reachable.",
  ],
  positionals: [{
    name: "DIR",
    help: "The data directory of a survivor; several if they are on this machine.",
    repeats: true,
  }],
  flags,
  examples: {
    "flowmq cluster recover /var/lib/flowmq": "Show the surviving data and the next steps.",
    "flowmq cluster recover /var/lib/flowmq --lost 2,3": "Recover without nodes 2 and 3.",
    "flowmq cluster recover /var/lib/flowmq --undo": "On node 2 or 3, undo a mistaken recovery.",
  },

  async run(
    { flags: { undo, dryRun, survivor, lost, cluster, discardCorrupt }, positionals },
    terminal,
  ) {
    terminal.exitOnInterrupt();
    const parts = await import("../../node/lazy_imports.ts");
    const runtime = parts.denoNodeRuntime();
    try {
      if (undo) {
        if (lost !== undefined || survivor !== undefined) {
          throw new UsageError("--undo cannot be combined with --lost or --survivor");
        }
        return await undoInDirectories(positionals, dryRun);
      }
      const holders = new Map<string, number | undefined>();
      const here = positionals.map((path) => {
        using view = parts.openDataView(resolve(path), { salvagesJournal: true });
        holders.set(view.directory, view.holder);
        return parts.inspectSurvivor(view.files, view.directory);
      });
      for (const { warning } of here.flatMap(({ shards }) => shards)) {
        if (warning !== undefined) terminal.stderr.line(`Warning: ${warning}`);
      }
      const given = (survivor?.split(",") ?? []).map(parts.parseSurvivor);
      const elsewhere = given.filter((one) => !here.some(({ node }) => node === one.node));
      const survivors = [...here, ...elsewhere];
      const plan = parts.planRecovery(survivors, cluster);
      // A fork still lists the original cluster's addresses until its first start.
      const isFork = parts.isFork(survivors[0]!.clusterId);
      const probeTargets = isFork && cluster !== undefined
        ? cluster.filter(({ id }) => plan.leftOut.some((node) => node.id === id))
          .map(({ id, peerAddress }) => ({ id, peerAddress: formatAddress(peerAddress) }))
        : plan.leftOut;
      const answering = (await parts.findReachable(probeTargets, runtime.dialer)).map(idOf);
      const texts = new Map(survivors.map((one) => [one, parts.encodeSurvivor(one)]));
      const earlier = earlierLosses(here);
      const recovery = { here, elsewhere, texts, plan, cluster, answering, earlier };
      const isOnlyCorrupt = plan.leftOut.length === 0 && plan.pending.length > 0;
      if (lost === undefined && !(isOnlyCorrupt && discardCorrupt)) {
        const preview = proposal(recovery);
        const isNeeded = plan.leftOut.length > 0 || survivors.some(cannotStart);
        if (!discardCorrupt || dryRun || !isNeeded) return preview;
        const notes = ["Nothing was changed: in a cluster, --discard-corrupt needs --lost."];
        return { ...preview, notes, exitCode: ExitCode.usage };
      }
      if (lost !== undefined) checkLost(lost, plan, survivors);
      if (!discardCorrupt && plan.pending.length > 0 && corruptSources(here, plan).length > 0) {
        throw new CommandError(
          "a chosen log is corrupt, so nothing was changed. Run without --lost to see what a " +
            "recovery discards, and add --discard-corrupt to accept that",
          ExitCode.refused,
        );
      }
      if (answering.length > 0) throw new LostNodeReachableError(answering, isFork);
      for (const { directory } of here) checkOwner(directory);
      const pending = here.filter((one) => isPending(one, plan));
      // Check all directories before changing any.
      for (const { directory } of pending) checkStopped(directory, holders.get(directory));
      // Survivors on other machines compute their plan from the `--survivor` texts (encoded log
      // summaries) of the local nodes. If those texts are outdated, the plans would differ.
      const assumed = here.map((one) => given.find(({ node }) => node === one.node) ?? one);
      const assumedPlan = parts.planRecovery([...assumed, ...elsewhere], cluster);
      const isOutdated = assumedPlan.members.uid !== plan.members.uid;
      if (isOutdated && elsewhere.length > 0 && pending.length > 0) {
        throw new CommandError(
          `${
            formatNodeIds(here.map(nodeOf))
          } changed after the --survivor text was printed, so nothing was changed. ` +
            "Stop all survivors, and start again with new log summaries. If one is already recovered, name it in --lost " +
            "instead: its plan would discard newer messages here",
          ExitCode.refused,
        );
      }
      if (dryRun) return dryRunResult(recovery);
      for (const one of pending) {
        const record = () => recordLosses(one.directory, lossLines(survivors, plan, true));
        const recover = () => parts.recoverNode(runtime, one.directory, one, plan, record);
        await audited("clusterRecover", one, {
          lost: lost ?? [],
          ...(discardCorrupt && { discardCorrupt }),
        }, recover);
      }
      return result(recovery);
    } catch (error) {
      throw toCommandError(error);
    }
  },
});

/** `--undo`: returns the nodes in these directories to their original cluster. */
async function undoInDirectories(
  paths: readonly string[],
  isDryRun: boolean,
): Promise<CommandOutput> {
  const { denoNodeRuntime, openDataView } = await import("../../node/lazy_imports.ts");
  const { inspectExcluded, undoRecovery } = await import(
    "../../../server/broker/recovery/undo_recovery.ts"
  );
  const nodes = paths.map((path) => {
    using view = openDataView(resolve(path));
    const node = inspectExcluded(view.files, view.directory);
    if (node.isStopped) checkStopped(node.directory, view.holder);
    checkOwner(node.directory);
    return node;
  });
  for (const node of isDryRun ? [] : nodes.filter(({ isStopped }) => isStopped)) {
    await audited("clusterRecoverUndo", node, {}, () => undoRecovery(denoNodeRuntime(), node));
  }
  const line = ({ node, isStopped, messages }: ExcludedNode): string =>
    isStopped
      ? `Node ${node} ${isDryRun ? "would return" : "returns"} to its original cluster with ${
        formatMany(messages, "message")
      }.`
      : `Node ${node} is already a member of its original cluster.`;
  return {
    json: { nodes, undone: !isDryRun && nodes.some(({ isStopped }) => isStopped) },
    text: [
      ...nodes.map(line),
      isDryRun
        ? "Dry run: nothing was changed."
        : "Start it as usual. flowmq cluster status then explains how to retire the recovered nodes.",
    ],
  };
}

function checkStopped(directory: string, holder: number | undefined): void {
  if (holder === undefined) return;
  throw new CommandError(
    `the node of ${directory} is running as process ${holder}: stop it first`,
    ExitCode.dataDirectory,
  );
}

function describeReachable(nodes: readonly number[]): string {
  return `${formatNodeIds(nodes)} ${nodes.length === 1 ? "is" : "are"} reachable`;
}

/** A node that was declared lost is reachable. */
class LostNodeReachableError extends CommandError {
  constructor(nodes: readonly number[], isFork: boolean) {
    const advice = isFork
      ? "This is a fork, so they may be nodes of the original cluster: leave them running, and give the fork's own " +
        "addresses with --cluster"
      : "A node that still has its data is not lost: remove it from --lost. If it restarted with " +
        "an empty data directory, stop it and retry. Without --lost, this command prints all steps";
    super(`${describeReachable(nodes)}, so nothing was changed. ${advice}`, ExitCode.refused);
  }
}

/**
 * Adds recovery-specific advice to errors that `describeError()` does not know or words
 * differently.
 */
export function toCommandError(error: unknown): unknown {
  const { name, message, path, pid } = error as Error & { path?: string; pid?: number };
  const line = name === "RecoveryError"
    ? message.replace(/^[A-Z](?=[a-z ])/, (letter) => letter.toLowerCase())
    : name === "DataDirectoryLockedError"
    ? `the node of ${path} is running${
      pid === undefined ? "" : ` as process ${pid}`
    }: stop it first`
    : undefined;
  if (line === undefined) return error;
  return new CommandError(line, ExitCode.dataDirectory, { cause: error });
}

/**
 * Rejects a directory owned by another user: the node could not read files written by root, for
 * example.
 */
export function checkOwner(directory: string): void {
  const hasMetaFile = Deno.readDirSync(directory).some(({ name }) => name === "meta");
  const { uid } = Deno.statSync(`${directory}/${hasMetaFile ? "meta" : "meta.copy"}`);
  if (uid === null || uid === Deno.uid()) return;
  throw new CommandError(
    `${directory} belongs to the node's user, uid ${uid}, so nothing was changed. Run this ` +
      `command with sudo -u '#${uid}'`,
    ExitCode.dataDirectory,
  );
}

/** The state of a recovery, from which the command's output is built. */
interface Recovery {
  /** The survivors on this machine. */
  readonly here: readonly Survivor[];
  readonly elsewhere: readonly Survivor[];
  /** The `--survivor` text of each survivor. */
  readonly texts: ReadonlyMap<Survivor, string>;
  readonly plan: RecoveryPlan;
  readonly cluster: readonly ClusterMember[] | undefined;
  /** Nodes that the plan treats as lost although they are reachable. */
  readonly answering: readonly number[];
  /** What earlier recoveries of these directories have lost. */
  readonly earlier: readonly string[];
}

const idOf = ({ id }: { readonly id: number }): number => id;
const nodeOf = ({ node }: Survivor): number => node;

function cannotStart({ shards }: Survivor): boolean {
  return shards.some(({ corruption }) => corruption?.isFatal);
}

function isPending({ node }: Survivor, { pending }: RecoveryPlan): boolean {
  return pending.includes(node);
}

/** Requires `--lost` to name every missing node, so that the operator confirms each one. */
function checkLost(
  lost: readonly number[],
  { leftOut, members }: RecoveryPlan,
  survivors: readonly Survivor[],
): void {
  const unknown = lost.filter((id) => id > members.lastId && !leftOut.some((one) => one.id === id));
  if (unknown.length > 0) {
    throw new UsageError(
      `--lost names ${
        formatNodeIds(unknown)
      }, which this cluster never had. Run without --lost to see the missing nodes`,
    );
  }
  const surviving = survivors.map(({ node }) => node).filter((node) => lost.includes(node));
  if (surviving.length > 0) {
    throw new UsageError(`${formatNodeIds(surviving)} cannot be both lost and a survivor`);
  }
  // Rerunning a finished recovery is allowed. It is recognized by the dot in the member list's uid,
  // to which a recovery appends a suffix.
  if (leftOut.length === 0 && !members.uid.includes(".")) {
    throw new UsageError(
      `nothing to recover: the cluster has already removed ${formatNodeIds(lost)}`,
    );
  }
  const unlisted = leftOut.map(({ id }) => id).filter((id) => !lost.includes(id));
  if (unlisted.length === 0) return;
  throw new UsageError(
    `--lost does not name ${formatNodeIds(unlisted)}: list every missing node as lost, ` +
      "or as a survivor if its data still exists",
  );
}

function jsonOf({ texts, plan, answering, earlier }: Recovery, isDone: boolean): object {
  return {
    survivors: Array.from(texts, ([survivor, text]) => {
      const { node, directory, shards, losses } = survivor;
      const { orphans, unapplied, unreadable } = losses ?? {};
      const brokenQueues = brokenQueuesOf(survivor);
      const lists = Object.entries({ orphans, unapplied, unreadable, brokenQueues })
        .filter(([, list]) => list?.length);
      return { node, directory, text, shards, ...Object.fromEntries(lists) };
    }),
    sources: plan.sources,
    leftOut: plan.leftOut.map(idOf),
    answering,
    recovered: isDone,
    ...earlier.length > 0 && { earlierLosses: earlier },
  };
}

/** Tabulates the end of each survivor's log, by shard. */
function table({ texts, plan, earlier }: Recovery): string[] {
  const rows = plan.sources.flatMap((source, shard) =>
    [...texts.keys()].flatMap(({ node, shards }) => {
      const has = shards.find((one) => one.shard === shard);
      const end = has === undefined || has.index === 0
        ? ["nothing", "", "", ""]
        : [formatTimestamp(has.atMs), ...[has.term, has.index, has.messages].map(formatCount)];
      return [[`${shard}`, `${node}`, ...end, node === source ? "chosen" : ""]];
    })
  );
  const titles = ["shard", "node", "last entry", ...right("term", "index", "messages"), ""];
  return [
    ...formatTable(titles, rows),
    ...earlier,
    ...lossLines([...texts.keys()], plan, false),
  ];
}

/** Returns the command to run on the machine that holds the `own` survivors. */
function commandFor(own: readonly Survivor[], { texts, plan, cluster }: Recovery): string {
  // The machine's own texts are included, so that the command can verify that they are current.
  const survivors = texts.size === own.length ? [] : [...texts.values()];
  const members = cluster?.map(({ id, peerAddress }) => `${id}=${formatAddress(peerAddress)}`);
  return [
    "     flowmq cluster recover",
    ...own.map(({ directory }) => shellWord(directory)),
    ...(survivors.length === 0 ? [] : [`--survivor ${survivors}`]),
    ...(members === undefined ? [] : [`--cluster ${members}`]),
    ...(plan.leftOut.length === 0 ? [] : [`--lost ${plan.leftOut.map(idOf)}`]),
    ...(corruptSources(own, plan).length === 0 ? [] : ["--discard-corrupt"]),
  ].join(" ");
}

/** The output without `--lost`: the surviving data, the possible loss and the next steps. */
function proposal(recovery: Recovery): CommandOutput {
  const { here, texts, plan, answering } = recovery;
  const json = jsonOf(recovery, false);
  const text = [...table(recovery), ""];
  if (plan.leftOut.length === 0) {
    if (plan.pending.length > 0) {
      text.push("Nothing has been changed. To recover:", ...steps(recovery, here));
    } else if ([...texts.keys()].some(cannotStart)) {
      const chosen = [...new Set(plan.sources)].sort((a, b) => a - b);
      text.push(
        "Nothing has been changed. If the nodes cannot repair each other, run this command for " +
          (chosen.length < texts.size
            ? `${formatNodeIds(chosen)} alone.`
            : "all but the node that is chosen least often."),
      );
    } else text.push("No node of this cluster is missing: there is nothing to recover.");
    return { json, text };
  }
  const lost = formatNodeIds(plan.leftOut.map(idOf));
  text.push(
    `Nothing has been changed. The cluster can be recovered from this data, without ${lost}.`,
    "Data that only the lost nodes had cannot be recovered or identified. It may include recently",
    "published messages, and recent acks, so some messages may be redelivered.",
    "",
  );
  if (answering.length > 0) {
    text.push(
      `Warning: ${describeReachable(answering)}. If a majority of the nodes still have their data,`,
      "start them all: the cluster resumes, and nothing is lost.",
      "",
      "A node that restarted with an empty data directory cannot vote, so it does not count. Stop such",
      "nodes and run this command again. After the recovery, add them with a new directory and --join.",
      "A node with corrupt files is not empty: compare its log first.",
      "",
      "Without a majority, do this:",
      "",
    );
  } else if (texts.size > plan.leftOut.length) {
    const isIntact = texts.keys().every(({ shards }) => shards.every((one) => !one.corruption));
    text.push(
      "Warning: these nodes are a majority. Start them: " +
        (isIntact
          ? "the cluster resumes, and nothing is lost."
          : "they may repair each other. Recover only if a shard gets no leader."),
      "",
    );
  }
  text.push(
    "1. Look for other nodes that still have their disk, even if they do not start or have corrupt files.",
    "   One may have a longer log, and a recovery without it loses those messages. To compare them,",
    "   run this command there too, then rerun it with their log summaries: --survivor TEXT,TEXT",
    ...here.flatMap((
      one,
    ) => [`   Log summary of node ${one.node}:`, "", `     ${texts.get(one)}`, ""]),
  );
  if (answering.length > 0) return { json, text };
  text.push(`2. Only if ${lost} will never come back with their data:`, ...steps(recovery, here));
  return { json, text };
}

/** Lists the remaining steps, starting with this machine. */
function steps(recovery: Recovery, here: readonly Survivor[]): string[] {
  const { elsewhere, plan } = recovery;
  const machines = [here, ...elsewhere.map((one) => [one])]
    .filter((own) => own.some((one) => isPending(one, plan)));
  return machines.flatMap((own) => [
    `   Stop ${formatNodeIds(own.map(nodeOf))}, and run on that machine`,
    "",
    commandFor(own, recovery),
    "",
  ]);
}

/** The effect that `--lost` would have, after all checks have passed. */
function dryRunResult(recovery: Recovery): CommandOutput {
  const { here, plan } = recovery;
  const pending = here.filter((one) => isPending(one, plan)).map(nodeOf);
  const effect = pending.length === 0
    ? "This machine is already recovered."
    : plan.leftOut.length === 0
    ? `This would recover ${formatNodeIds(pending)}.`
    : `This would recover ${formatNodeIds(pending)} without ${
      formatNodeIds(plan.leftOut.map(idOf))
    }.`;
  return {
    json: { ...jsonOf(recovery, false), dryRun: true },
    text: [...table(recovery), "", `Dry run: nothing was changed. ${effect}`],
  };
}

/** The output after a recovery: the changes made and the remaining steps. */
function result(recovery: Recovery): CommandOutput {
  const { here, plan } = recovery;
  const { sources, leftOut } = plan;
  const json = jsonOf(recovery, true);
  const text = here.map((one) => {
    if (!isPending(one, plan)) return `Node ${one.node} was already recovered.`;
    const own = [...sources.keys()].filter((shard) => sources[shard] === one.node);
    if (own.length === sources.length) return `Node ${one.node} is the source of all shards.`;
    return own.length === 0
      ? `Node ${one.node} gets all shards from other survivors.`
      : `Node ${one.node} is the source of shards ${
        own.join(", ")
      }, and gets the others from other survivors.`;
  });
  text.push(...recovery.earlier, ...lossLines([...recovery.texts.keys()], plan, true));
  if (recovery.elsewhere.length > 0) {
    const planId = plan.members.uid.slice(-8);
    text.push(
      `Plan ${planId}. Start no survivor unless all print this id: they would form two clusters.`,
    );
  }
  const left = steps(recovery, []);
  // The other survivors may be recovered already: their `--survivor` texts can predate that.
  if (left.length > 0) {
    text.push("Unless you have already recovered the other survivors:", "", ...left);
  }
  text.push(
    left.length > 0
      ? "When all are recovered, start them as usual."
      : `Now start ${formatNodeIds(here.map(nodeOf))} as usual.`,
  );
  if (leftOut.length > 0) {
    text.push(
      `The cluster never accepts ${formatNodeIds(leftOut.map(idOf))} again. ` +
        "If such a machine returns, move its",
      "data directory aside, as it may hold messages that the survivors lack, and add it as a new node.",
    );
  }
  return { json, text };
}
