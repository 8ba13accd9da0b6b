/**
 * Mutants of the Raft core.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const RAFT_MUTANTS: readonly Mutant[] = [
  {
    name: "commits-entries-of-earlier-terms",
    breaks: "a leader counts replicas only for entries of its own term (Raft paper, 5.4.2)",
    edits: [{
      file: "raft/replication.ts",
      find: "if (index <= log.commitIndex || index < core.termFirstIndex) return false;",
      replace: "if (index <= log.commitIndex) return false;",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "acknowledges-before-sync",
    breaks: "a follower acknowledges only durable entries",
    edits: [{
      file: "raft/core.ts",
      find: "else waiting.push(message);",
      replace: "else this.#messages.push(message);",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "votes-before-sync",
    breaks: "a vote is durable before it is sent",
    edits: [{
      file: "raft/elections.ts",
      find: 'core.sendAfterPersist({\n    kind: "voteResponse",',
      replace: 'core.send({\n    kind: "voteResponse",',
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "leader-counts-itself-before-sync",
    breaks: "a leader counts only its own durable entries",
    edits: [{
      file: "raft/replication.ts",
      find: "own.acknowledge(core.log.durableIndex)",
      replace: "own.acknowledge(core.log.lastIndex)",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "forgets-its-vote-at-restart",
    breaks: "a node votes once per term, even across restarts",
    edits: [{
      file: "raft/core.ts",
      find: "this.vote = hardState.vote;",
      replace: "this.vote = 0;",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "votes-twice",
    breaks: "a node votes once per term",
    edits: [{
      file: "raft/elections.ts",
      find: "(core.vote === 0 && core.leader === 0) ||",
      replace: "core.leader === 0 ||",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "votes-for-shorter-logs",
    breaks: "no node votes for a log that is less complete than its own (Raft paper, 5.4.1)",
    edits: [{
      file: "raft/state/raft_log.ts",
      find: "(lastTerm === this.#lastTerm && lastIndex >= this.#lastIndex)",
      replace: "lastTerm === this.#lastTerm",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "half-of-the-nodes-commits",
    breaks: "an entry is committed when more than half of the voters have it",
    edits: [{
      file: "raft/state/quorum.ts",
      find: "return scratch[count - (count >> 1) - 1]!;",
      replace: "return scratch[Math.min(count - 1, count - (count >> 1))]!;",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "half-of-the-nodes-elects",
    breaks: "a leader has the votes of more than half of the voters",
    edits: [{
      file: "raft/state/quorum.ts",
      find: "const majority = (voters.length >> 1) + 1;",
      replace: "const majority = (voters.length + 1) >> 1;",
    }],
    foundBy: "core",
    why: "half of an odd number of nodes rounds to a majority: it takes a cluster of four",
  },
  {
    name: "leads-before-its-own-vote-is-durable",
    breaks: "a candidate does not lead before its own vote is on its disk",
    edits: [{
      file: "raft/elections.ts",
      find: 'result === "won" && core.votes.has(core.id)',
      replace: 'result === "won"',
    }],
    foundBy: "cluster",
  },
  {
    name: "accepts-acknowledgements-of-old-terms",
    breaks: "an acknowledgment counts only in its own term",
    edits: [{
      file: "raft/step.ts",
      find: "return handleLowerTerm(core, message);",
      replace: 'if (message.kind !== "appendResponse") return handleLowerTerm(core, message);',
    }],
    foundBy: "core",
    why: "an acknowledgment has to arrive a whole term late, which is too rare in clusters",
  },
  {
    name: "any-message-resets-the-election-timer",
    breaks: "only a leader, or a candidate that gets its vote, resets a node's election timer",
    edits: [{
      file: "raft/step.ts",
      find: "  if (message.term > core.term) {\n    if (!handleHigherTerm",
      replace:
        "  core.electionElapsed = 0;\n  if (message.term > core.term) {\n    if (!handleHigherTerm",
    }],
    foundBy: { file: "raft/elections_test.ts" },
    why: "few of its seeds reach this case",
  },
  {
    name: "cuts-its-log-at-a-stale-append",
    breaks: "a late append that matches the log does not truncate it",
    edits: [{
      file: "raft/state/raft_log.ts",
      find: "if (previousIndex < this.#lastIndex) {",
      replace: "if (previousIndex < this.#commitIndex) {",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "cuts-committed-entries",
    breaks: "a late append never truncates committed entries",
    edits: [{
      file: "raft/step_follower.ts",
      find: "if (previousIndex < log.commitIndex) {",
      replace: "if (previousIndex < 0) {",
    }, {
      file: "raft/state/raft_log.ts",
      find: "if (previousIndex < this.#lastIndex) {",
      replace: "if (previousIndex < 0) {",
    }, {
      file: "raft/state/raft_log.ts",
      find: "conflict > this.#commitIndex,",
      replace: "conflict > 0,",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "heartbeats-commit-what-may-be-missing",
    breaks: "a follower commits only entries that it is known to have",
    edits: [{
      file: "raft/replication.ts",
      find: "const known = Math.min(progress.matchIndex, commit);",
      replace: "const known = commit;",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "changes-members-before-an-own-commit",
    breaks: "a leader changes members only after it has committed an entry of its term",
    edits: [{
      file: "raft/proposals.ts",
      find: 'if (!core.termCommitted) return "termNotCommitted";',
      replace: "",
    }],
    foundBy: "core",
    why: "clusters change members after a disk replacement, not right after an election",
  },
  {
    name: "reads-without-a-quorum",
    breaks: "a read waits until a quorum has confirmed the leader",
    edits: [{
      file: "raft/reads.ts",
      find: "if (isOnlyVoter(core)) {",
      replace: "if (core.termCommitted) {",
    }],
    foundBy: { file: "raft/reads_test.ts", name: "readIndex() on a leader completes after a" },
    why: "few of its seeds reach this case",
  },
  {
    name: "reads-before-its-term-is-established",
    breaks: "a new leader serves no read before it has committed an entry of its own term",
    edits: [{
      file: "raft/reads.ts",
      find: "if (!core.termCommitted) {",
      replace: "if (core.log.commitIndex < 0) {",
    }],
    foundBy: "core",
    why: "a client would have to ask a new leader in the moment before its first commit",
  },
  {
    name: "forgets-the-members-of-a-snapshot",
    breaks: "a snapshot carries its configuration",
    edits: [{
      file: "raft/output.ts",
      find: "core.rebuildProgress(ready.snapshot!.metadata.configuration);",
      replace: "",
    }],
    foundBy: "core",
    why: "clusters rarely send a snapshot right after a membership change",
  },
  {
    name: "sends-more-bytes-than-the-window-takes",
    breaks: "bytes in flight to a follower are bounded",
    edits: [{
      file: "raft/state/inflight.ts",
      find: "return this.#count >= this.#messagesMax || this.#bytes >= this.#bytesMax;",
      replace: "return this.#count >= this.#messagesMax;",
    }],
    foundBy: "cluster",
    needs: ["replicas", "smallWindows"],
  },
  {
    name: "takes-proposals-without-end",
    breaks: "a leader rejects proposals while too much is uncommitted",
    edits: [{
      file: "raft/proposals.ts",
      find: "total > core.settings.uncommittedBytesMax",
      replace: "total < 0",
    }],
    foundBy: {
      file: "raft/replication_test.ts",
      name: "Proposals are rejected while too many bytes are",
    },
    why: "few of its seeds reach this case",
  },
];
