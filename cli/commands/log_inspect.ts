/**
 * `flowmq log inspect`.
 *
 * @module
 */

import { nodeOf, type ReplicaId } from "../../server/broker/common/replica_id.ts";
import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import type { DataView } from "../node/data_view.ts";
import { replayFailureText } from "../node/replay_failure.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import {
  alignRight,
  formatBytes,
  formatCount,
  formatMany,
  formatRows,
} from "../terminal/format.ts";
import type { SegmentContents, ShardContents } from "../node/shard_contents.ts";
import type { Paint } from "../terminal/terminal.ts";

const deadBytesOf = ({ bytes, liveBytes }: SegmentContents): number => bytes - liveBytes;

function jsonLine({ meta, holder }: DataView, contents: ShardContents): string {
  const { shard, hardState, configuration, snapshot, segments, terms, tornTails } = contents;
  return JSON.stringify({
    node: meta?.nodeId ?? null,
    clusterId: meta?.clusterId ?? null,
    incarnation: meta?.incarnation ?? null,
    standing: meta?.standing ?? null,
    inUseBy: holder ?? null,
    shard,
    replica: contents.replica ?? meta?.nodeId ?? null,
    hardState: hardState ?? null,
    configuration: configuration ?? null,
    snapshot: snapshot ?? null,
    terms,
    ready: contents.ready,
    leased: contents.leased,
    segments: segments.map((segment) => ({ ...segment, deadBytes: deadBytesOf(segment) })),
    tornTails,
    failure: contents.failure ?? null,
  });
}

/** Names a replica by its node ID, adding the replica ID if it differs. */
function replicaText(replica: ReplicaId): string {
  const node = nodeOf(replica);
  return node === replica ? `node ${node}` : `node ${node} (replica ${replica})`;
}

function membersText({ voters, votersOutgoing, learners }: NonNullable<
  ShardContents["configuration"]
>): string {
  const list = (replicas: readonly ReplicaId[]): string => replicas.map(replicaText).join(", ");
  return `voters ${list(voters)}` +
    (votersOutgoing.length === 0 ? "" : `, outgoing voters ${list(votersOutgoing)}`) +
    (learners.length === 0 ? "" : `, learners ${list(learners)}`);
}

function summaryLines(contents: ShardContents, paint: Paint): string[] {
  const { shard, hardState, configuration, snapshot, segments, ready, leased } = contents;
  const bytes = Math.sumPrecise(segments.map(({ bytes }) => bytes));
  const live = Math.sumPrecise(segments.map(({ liveBytes }) => liveBytes));
  const records = Math.sumPrecise(segments.map(({ records }) => records));
  const state = hardState === undefined
    ? "no term or vote"
    : `term ${formatCount(hardState.term)}, ` +
      (hardState.vote === 0 ? "no vote" : `vote for ${replicaText(hardState.vote)}`) +
      (hardState.commit === 0 ? "" : `, commit index at least ${formatCount(hardState.commit)}`);
  return [
    `${paint.bold(`shard ${shard}`)}: ${state}` +
    (configuration === undefined ? "" : `; initial configuration: ${membersText(configuration)}`),
    `  log: ${formatMany(segments.length, "segment")}, ` +
    `${formatMany(records, "record")}, ${formatBytes(bytes)}: ` +
    `${formatBytes(live)} live, ${formatBytes(bytes - live)} dead`,
    `  messages: ${formatCount(ready)} ready, ${formatCount(leased)} leased`,
    snapshot === undefined
      ? "  snapshot: none"
      : `  snapshot: at entry ${formatCount(snapshot.index)} (term ${
        formatCount(snapshot.term)
      }), ` +
        `${formatBytes(snapshot.bytes)}, needs the log from entry ${
          formatCount(snapshot.neededIndex)
        }`,
    ...contents.failure === undefined
      ? []
      : [`  ${paint.red("halted")}: ${replayFailureText(contents.failure)}`],
    ...contents.tornTails.map(({ path, offset, index, bytes, reason }) =>
      `  ${paint.yellow("torn")}: ${path}, byte ${offset}, index ${index}: ${reason}; ` +
      `${formatMany(bytes, "byte")} will be truncated at the next start`
    ),
  ];
}

function tableLines({ segments }: ShardContents, paint: Paint): string[] {
  const rows = segments.map((segment) => {
    const { path, firstIndex, lastIndex, sparse, records, terms, bytes, liveBytes } = segment;
    return {
      "  segment": `  ${path.slice(path.lastIndexOf("/") + 1)}`,
      first: firstIndex,
      last: lastIndex < firstIndex ? alignRight("-") : lastIndex,
      records: alignRight(formatCount(records) + (sparse ? " (sparse)" : "")),
      terms: alignRight(terms === null ? "-" : [...new Set(terms)].join("-")),
      bytes: alignRight(formatBytes(bytes)),
      live: alignRight(formatBytes(liveBytes)),
      dead: alignRight(formatBytes(deadBytesOf(segment))),
    };
  });
  return formatRows(rows, paint);
}

export const logInspect = defineCommand({
  name: "log inspect",
  summary: "Show the segments, snapshots and terms in a data directory",
  synonyms: ["inspect", "log ls", "log show", "log info", "log stat"],
  description: [
    "Reads the files without writing or locking, so the node may be running or stopped.",
    "Live bytes belong to records with an unacked message. All other bytes are dead: acked " +
    "messages, acks, sessions and file overhead. After a snapshot, segments without live " +
    "bytes are deleted, and segments with few are compacted.",
    "With --json, each line is an object for one shard.",
  ],
  positionals: [{ name: "DIR", help: "The data directory of a node." }],
  flags: { json: jsonFlag },
  examples: {
    "flowmq log inspect ./flowmq-data": "Print a table for each shard.",
    "flowmq log inspect ./flowmq-data --json | jq '[.segments[].deadBytes] | add'":
      "Print the dead bytes of each shard.",
  },

  async run({ flags: values, positionals }, terminal): Promise<ExitCode> {
    terminal.exitOnInterrupt();
    const { describeOwner, openDataView, shardContents } = await import("../node/lazy_imports.ts");
    using view = openDataView(positionals[0]!);
    const { files, directory, shards } = view;
    const { paint } = terminal.stdout;
    if (!values.json) {
      terminal.stdout.line(
        `${directory}: ${describeOwner(view)}: ${formatMany(shards.length, "shard")}, ` +
          `${formatMany(files.fileCount, "file")}, ${formatBytes(files.bytes)}`,
      );
    }
    for (const shard of shards) {
      const contents = shardContents(files, `${directory}/shard-${shard}`, shard);
      const lines = values.json
        ? [jsonLine(view, contents)]
        : ["", ...summaryLines(contents, paint), ...tableLines(contents, paint)];
      for (const line of lines) terminal.stdout.line(line);
    }
    return ExitCode.ok;
  },
});
