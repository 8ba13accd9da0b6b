/**
 * Mutants of the storage layer.
 *
 * @module
 */

import { JOURNAL_TEST, type Mutant, STORE_CRASH_TEST } from "./mutant.ts";

/** Why the cluster simulator is not used for journal mutants. */
const FEW_JOURNALS =
  "in a whole cluster few shards write at the same moment, and few journals get full";

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "skips-the-sync",
    breaks: "acknowledged writes survive a power cut",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: "      this.#reserveFor(written);\n      return this.#sync(policy, written);\n",
      replace: "      this.#reserveFor(written);\n      return Promise.resolve();\n",
    }],
    foundBy: "cluster",
  },
  {
    name: "skips-the-directory-sync",
    breaks: "the name of a new segment survives a power cut",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: "segment, firstGroup!);\n    await syncDirectory(this.#files, this.#directory);",
      replace: "segment, firstGroup!);",
    }],
    foundBy: STORE_CRASH_TEST,
    why: "recording the tail syncs the same directory, unless the log came from another node",
  },
  {
    name: "begins-a-segment-before-the-last-is-synced",
    breaks: "only the newest segment can have a torn tail",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: "          if (unsynced) await this.#sync();\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["shortLog"],
  },
  {
    name: "leaves-what-is-reserved-in-a-full-segment",
    breaks: "only the newest segment ends in zeros",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: "          if (this.#trim()) unsynced = true;\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["shortLog"],
  },
  {
    name: "takes-a-failed-sync-for-done",
    breaks: "nothing is acknowledged after a failed sync",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: 'attemptAsync("sync", path, sync);',
      replace: 'attemptAsync("sync", path, sync).catch(() => {});',
    }],
    foundBy: {
      file: "storage/shard/shard_store_test.ts",
      name: "ShardStore rejects pending and later writes after",
    },
    why: "few of its seeds reach this case",
  },
  {
    name: "skips-the-sync-of-the-journal",
    breaks: "acknowledged writes of several logs survive a power cut",
    edits: [{
      file: "storage/log/journal.ts",
      find: "await writeDurably(file, this.#path, bytes, position);",
      replace: "writeAll(file, bytes, position);",
    }],
    foundBy: JOURNAL_TEST,
    why: FEW_JOURNALS,
  },
  {
    name: "refills-the-journal-before-the-logs-are-synced",
    breaks: "the journal keeps writes that are durable nowhere else",
    edits: [{
      file: "storage/log/journal.ts",
      find: "    await this.#syncLogs();\n    this.#oldest = Math",
      replace: "    this.#oldest = Math",
    }],
    foundBy: JOURNAL_TEST,
    why: FEW_JOURNALS,
  },
  {
    name: "refills-the-journal-without-saying-so",
    breaks: "a journal is complete after a crash",
    edits: [{
      file: "storage/log/journal.ts",
      find: "    if (this.#oldestRecorded < this.#halfBegin) await this.#append([]);\n",
      replace: "",
    }],
    foundBy: JOURNAL_TEST,
    why: FEW_JOURNALS,
  },
  {
    name: "cuts-a-log-that-the-journal-speaks-of",
    breaks: "recovery does not replay writes that were truncated from a log",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: "    await this.release();\n    if (removed.length > 0) this.close();",
      replace: "    if (removed.length > 0) this.close();",
    }],
    foundBy: JOURNAL_TEST,
    why: FEW_JOURNALS,
  },
  {
    name: "forgets-a-log-before-it-is-synced",
    breaks: "writes are durable in their logs before the journal drops them",
    edits: [{
      file: "storage/log/journal.ts",
      find: "    if (this.#ending === undefined) await sync();\n",
      replace: "",
    }],
    foundBy: JOURNAL_TEST,
    why: FEW_JOURNALS,
  },
  {
    name: "removes-the-journal-before-the-logs-are-synced",
    breaks: "replayed writes are durable before the journal is deleted",
    edits: [{
      file: "storage/log/journal_recovery.ts",
      find: '  await attemptAsync("sync", path, () => file.syncData());\n',
      replace: "",
    }],
    foundBy: JOURNAL_TEST,
    why: FEW_JOURNALS,
  },
  {
    name: "does-not-sync-term-and-vote",
    breaks: "term and vote survive a power cut",
    edits: [{
      file: "storage/shard/hard_state.ts",
      find: "return Promise.all(this.#handles.map((handle) => handle.syncData()));",
      replace: "return Promise.resolve();",
    }],
    foundBy: "cluster",
  },
  {
    name: "writes-before-the-cut-is-synced",
    breaks: "a crash leaves a longer or a shorter log, but never old records after new ones",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: "file.truncateSync(size));\n    await this.#sync();",
      replace: "file.truncateSync(size));",
    }],
    foundBy: STORE_CRASH_TEST,
    why: "a truncation and a power cut rarely coincide in a whole cluster",
  },
  {
    name: "trusts-the-page-cache-at-start",
    breaks: "a restarted process syncs the data it finds before relying on it",
    edits: [{
      file: "storage/log/log_recovery.ts",
      find: "      await file.syncData();",
      replace: "",
    }],
    foundBy: { file: "storage/log/log_recovery_test.ts" },
    why: "it takes a kill, and then a power cut between the recovery's mark and its sync",
  },
  {
    name: "gives-back-the-log-of-live-messages",
    breaks: "the log keeps every entry with a message that is not acked",
    edits: [{
      file: "storage/shard/shard_log.ts",
      find: "let last = Math.min(lastIndex, this.#snapshot.neededIndex - 1);",
      replace: "let last = Math.min(lastIndex, this.#snapshot.index);",
    }],
    foundBy: "cluster",
    needs: ["shortLog"],
  },
  {
    name: "gives-back-the-log-before-its-snapshot-is-synced",
    breaks: "a snapshot is durable before the log that it covers is deleted",
    edits: [{
      file: "storage/files/unfinished_file.ts",
      find: "this.write(header, 0);\n    await this.sync();",
      replace: 'this.write(header, 0);\n    if (!this.path.endsWith(".snap")) await this.sync();',
    }],
    foundBy: "cluster",
    needs: ["shortLog"],
  },
  {
    name: "rewrites-without-delivered-messages",
    breaks: "a segment that is rewritten keeps every entry with a message that is not acked",
    edits: [{
      file: "server/queue/partition/live_entries.ts",
      find: "= isFresh || known.next(lastOffset, offset) < offset",
      replace: "= isFresh",
    }],
    foundBy: "cluster",
    needs: ["shortLog"],
  },
  {
    name: "names-a-sparse-segment-before-it-is-synced",
    breaks: "a sparse segment is durable before it replaces others",
    edits: [{
      file: "storage/files/unfinished_file.ts",
      find: "this.write(header, 0);\n    await this.sync();",
      replace: 'this.write(header, 0);\n    if (!this.path.endsWith(".seg")) await this.sync();',
    }],
    foundBy: STORE_CRASH_TEST,
    why: "the power cut has to follow a rewrite immediately, and lose that one file",
  },
  {
    name: "removes-what-was-rewritten-too-soon",
    breaks: "segments are deleted only once the rename of their replacement is durable",
    edits: [{
      file: "storage/log/log_compactor.ts",
      find: "await syncDirectory(this.#files, this.#directory);\n    if (this.#isRetired) return;",
      replace: "if (this.#isRetired) return;",
    }],
    foundBy: { file: "storage/log/rewriting_test.ts" },
    why: "the power cut has to fall between two directory changes",
  },
  {
    name: "names-a-spare-segment-before-it-has-its-header",
    breaks: "a recycled segment never has its new name and its old header",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: 'await attemptAsync("sync", spare, () => file.syncData());',
      replace: "",
    }],
    foundBy: STORE_CRASH_TEST,
    why: "the power cut has to follow a rename immediately",
  },
  {
    name: "cuts-a-segment-with-old-records-within-a-group",
    breaks: "a recycled segment ends after a complete group of records",
    edits: [{
      file: "storage/log/segment_writer.ts",
      find: "if (segment.isReused) await this.#replaceByCopy(segment, size);",
      replace: "",
    }],
    foundBy: { file: "storage/log/recycled_segment_test.ts" },
    why: "a truncation and two power cuts rarely coincide",
  },
  {
    name: "reads-on-into-what-a-segment-was-before",
    breaks: "a message payload cannot be mistaken for a log record",
    edits: [{
      file: "storage/segments/record_group.ts",
      find: "if (header.firstGroup === undefined) return size;",
      replace: "if (header.firstGroup === undefined || size >= 0) return size;",
    }],
    foundBy: { file: "storage/log/recycled_segment_test.ts" },
    why: "a client has to predict the next record",
  },
  {
    name: "ends-a-log-where-a-group-was-torn",
    breaks: "records written after a torn group are recovered",
    edits: [{
      file: "storage/segments/record_group.ts",
      find: "group !== undefined; group = this.#groupAt(start)) {",
      replace: "group !== undefined; group = undefined) {",
    }],
    foundBy: { file: "storage/log/recycled_segment_test.ts" },
    why: "two power cuts have to hit the same offset",
  },
  {
    name: "frees-what-may-get-its-name-back",
    breaks: "a file is truncated only once a crash cannot restore its name",
    edits: [{
      file: "storage/segments/trash.ts",
      find: "await syncDirectory(this.#files, this.#directory);",
      replace: "",
    }],
    foundBy: STORE_CRASH_TEST,
    why: "the power cut has to fall between two directory changes",
  },
  {
    name: "leaves-trash-for-ever",
    breaks: "files that were being freed at a crash are deleted at the next start",
    edits: [{
      file: "storage/shard/shard_file.ts",
      find: "(new|trash)$/",
      replace: "new$/",
    }],
    foundBy: STORE_CRASH_TEST,
    why: "only disk space is lost",
  },
  {
    name: "forgets-to-remove-what-came-back",
    breaks: "files superseded by a sparse segment are ignored and deleted",
    edits: [{
      file: "storage/log/log_walk.ts",
      find: "if (firstIndex <= coveredIndex) {",
      replace: "if (firstIndex < coveredIndex - 1e9) {",
    }],
    foundBy: STORE_CRASH_TEST,
    why: "a power cut has to undo the deletion of a file",
  },
  {
    name: "cuts-off-a-damaged-record",
    breaks: "corruption of durable data is reported, not truncated",
    edits: [{
      file: "storage/log/log_walk.ts",
      find: "if (rest === undefined || wasDurable(rest, nextIndex, salt)) {",
      replace: "if (rest === undefined) {",
    }],
    foundBy: { file: "storage/log/segmented_log_test.ts", name: "finds every flipped bit" },
    why: "clusters find it too, but need dozens of seeds: bit rot rarely hits the middle of a log",
  },
  {
    name: "keeps-page-checksums-of-a-replaced-suffix",
    breaks: "a paged read returns the current entry",
    edits: [{
      file: "storage/log/log_contents.ts",
      find: "    this.#pages.forget(segment?.firstIndex ?? 0, Infinity);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["replicas", "logProbes"],
  },
  {
    name: "keeps-page-checksums-of-a-rewritten-segment",
    breaks: "a paged read uses the current file of an archived entry",
    edits: [{
      file: "storage/segments/archive.ts",
      find: "    this.#pages.forget(first, last);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["shortLog", "logProbes"],
  },
];
