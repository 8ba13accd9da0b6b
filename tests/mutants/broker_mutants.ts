/**
 * Mutants of the broker code around the Raft core and the state machine, and of the client.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const BROKER_MUTANTS: readonly Mutant[] = [
  {
    name: "takes-time-from-its-own-clock",
    breaks: "time reaches the queue machine through the log only",
    edits: [{
      file: "server/broker/shard/shard.ts",
      find: "const timestampMs = commandTimestampMs(entry.data);",
      replace:
        "const timestampMs = Math.max(commandTimestampMs(entry.data), this.#host.clock.now());",
    }],
    foundBy: "cluster",
  },
  {
    name: "serves-old-data-without-a-snapshot",
    breaks: "no start after an upgrade replays entries from below the base level",
    edits: [{
      file: "server/broker/cluster/level_gate.ts",
      find: "return this.#isOpen = !this.#snapshots.isRequiredPending;",
      replace: "return this.#isOpen = true;",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/base_level_test.ts",
      name: "power cuts at any time between the raise and its snapshot",
    },
    why: "the log is complete without the snapshot, so no invariant of the simulator breaks",
  },
  {
    name: "answers-a-read-without-asking-raft",
    breaks: "a read is answered once a quorum has confirmed the leader",
    edits: [{
      file: "server/broker/shard/shard.ts",
      find:
        'this.#reads.begin((context) => this.#raft.readIndex(context).kind === "accepted", done);',
      replace: "done(true);",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/read_test.ts",
      name: "cut off from its followers",
    },
    why: "few of its seeds reach this case",
  },
  {
    name: "answers-a-read-before-its-index-is-applied",
    breaks: "a read is answered once its index is applied",
    edits: [{
      file: "server/broker/shard/pending_reads.ts",
      find: "    this.#waiting.push({ index, done });",
      replace: "    done(index > 0);",
    }],
    foundBy: { file: "tests/simulation/scenarios/read_test.ts" },
    why: "the logs of random runs are so short that one turn applies them",
  },
  {
    name: "confirms-when-proposed",
    breaks: "a publish is confirmed when it is committed and applied",
    edits: [{
      file: "server/broker/requests/packed_requests.ts",
      find: "  shard.propose(command, (outcome) => {\n" +
        "    release();\n" +
        '    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);\n' +
        "    const { reply } = outcome;\n" +
        '    if (reply.kind !== "published")',
      replace: "  const early = commandPartitionId(frame.payload);\n" +
        "  const { term, lastIndex } = shard.status();\n" +
        "  const stats = shard.machine.partition(early)?.stats();\n" +
        "  const count = new DataView(frame.payload.buffer, frame.payload.byteOffset)\n" +
        "    .getUint32(32, true);\n" +
        "  const firstOffset = stats?.published ?? 0;\n" +
        "  const index = lastIndex + 1;\n" +
        "  const duplicate = false;\n" +
        "  link.send(encodePublished(\n" +
        "    { partitionId: early, count, firstOffset, term, index, publishedAtMs: 0, duplicate },\n" +
        "    frame.shard,\n" +
        "    frame.correlationId,\n" +
        "  ));\n" +
        "  shard.propose(command, (outcome) => {\n" +
        "    release();\n" +
        "    if (early >= 0) return;\n" +
        '    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);\n' +
        "    const { reply } = outcome;\n" +
        '    if (reply.kind !== "published")',
    }],
    foundBy: "cluster",
  },
  {
    name: "a-replaying-leader-delivers-of-old",
    breaks: "a leader that replays its log does not repeat old deliveries",
    edits: [{
      file: "server/broker/clients/delivery_sender.ts",
      find: "        if (this.#bindings.link(sessionId[i]!) === undefined) continue;\n",
      replace: "",
    }, {
      file: "server/broker/clients/delivery_sender.ts",
      find: "      const link = this.#bindings.link(sessionId);\n",
      replace: "      const link = this.#bindings.link(sessionId);\n" +
        "      if (link === undefined) continue;\n",
    }, {
      file: "server/broker/shard/shard_clients.ts",
      find: "    this.deliveries.forget(sessionId);\n",
      replace: "",
    }],
    foundBy: { file: "server/broker/clients/delivery_sender_test.ts" },
    why: "Few seeds attach a client in the turn in which a new leader replays its log.",
  },
  {
    name: "takes-the-log-of-a-snapshot-without-its-state",
    breaks: "a snapshot's log and state are installed atomically",
    edits: [{
      file: "server/broker/shard/shard.ts",
      find: "this.#machine = this.installer.install(",
      replace: "this.installer.install(",
    }],
    foundBy: "cluster",
    needs: ["replicas", "shortLog"],
  },
  {
    name: "says-that-a-lost-proposal-surely-failed",
    breaks: "entries in a deposed leader's log may have been applied",
    edits: [{
      file: "server/broker/clients/responses.ts",
      find: 'rejectRequest(link, frame, "leadershipLost", message, { maybeApplied: true });',
      replace: 'rejectRequest(link, frame, "internal", message);',
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "does-not-send-again-after-a-reconnect",
    breaks: "unconfirmed requests are resent after a reconnect",
    edits: [{
      file: "client/publish/partition_producer.ts",
      find: "  down(): void {\n    this.#window.rewind();",
      replace: "  down(): void {",
    }, {
      file: "client/publish/partition_producer.ts",
      find: "  lost(error: FlowMQError): void {\n    this.producer.attemptFailed(this, error);",
      replace: "  lost(_error: FlowMQError): void {",
    }],
    foundBy: "cluster",
  },
  {
    name: "sends-again-under-a-new-session",
    breaks: "a batch that was sent stays with the session that it was sent under",
    edits: [{
      file: "client/publish/send_window.ts",
      find: "    const sent = this.takeSent();\n    const unsent = this.batches;\n" +
        "    this.batches = sent;",
      replace: "    const unsent = this.batches;\n    this.rewind();\n" +
        "    for (const batch of unsent) batch.baseSequence = -1;\n    this.batches = [];",
    }],
    foundBy: { file: "client/publish/publisher_test.ts" },
    why: "its publishers rarely abandon a session while a publish is in doubt",
  },
  {
    name: "reorders-after-a-timeout",
    breaks: "a publisher's messages keep their order after a timeout or a partition move",
    edits: [{
      file: "client/publish/partition_producer.ts",
      find: "    if (!predecessor.isIdle) {",
      replace: "    if (predecessor === this) {",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/client_test.ts",
      name: "a publish after a timeout does not overtake",
    },
    why: "few of its seeds reach this case",
  },
  {
    name: "does-not-attach-its-consumers-again",
    breaks: "consumers resume after a reconnect",
    edits: [{
      file: "client/consume/attachment.ts",
      find: '    if (state === "open" || state === "lingering") void this.#attach(connection);',
      replace: "    if (this.#detachingOn === undefined) void this.#attach(connection);\n" +
        "    this.#detachingOn = connection;",
    }],
    foundBy: "cluster",
  },
  {
    name: "forgets-what-it-holds",
    breaks: "a delivery reaches the application once, even across reconnects",
    edits: [{
      file: "client/consume/attachment.ts",
      find: "held: [...held],",
      replace: "held: [],",
    }, {
      file: "client/consume/leased_offsets.ts",
      find: "if (row !== NONE && this.#deliveryCounts[row] === deliveryCount) return false;",
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "takes-back-its-old-name",
    breaks: "a node whose disk was replaced does not reuse its old replica id",
    edits: [{
      file: "server/broker/shard/replica_opener.ts",
      find:
        "return await this.#open(id, isInitialMember ? this.#config.nodeId : allocateId, sharing);",
      replace: "return await this.#open(id, this.#config.nodeId, sharing);",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "repairs-under-its-old-name",
    breaks: "a corrupt replica is discarded with its votes and acknowledgments",
    edits: [{
      file: "server/broker/shard/replica_opener.ts",
      find: "      return await this.#open(id, allocateId, sharing);",
      replace: "      return await this.#open(id, this.#config.nodeId, sharing);",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "founds-a-cluster-alone",
    breaks: "a cluster bootstraps only when all its nodes are present and blank",
    edits: [{
      file: "server/broker/cluster/bootstrap.ts",
      find: "    if (this.missing.length > 0) return;\n",
      replace: "",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/replica_test.ts",
      name: "bootstraps only when all",
    },
    why: "its nodes all start at the same moment",
  },
  {
    name: "trusts-a-disk-that-was-rolled-back",
    breaks: "a replica that lacks entries it acknowledged is discarded",
    edits: [{
      file: "server/broker/shard/shard.ts",
      find: "if (lostIndex > 0) {",
      replace: "if (lostIndex < 0) {",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/replica_test.ts",
      name: "a disk rollback within a term",
    },
    why: "its disks lose either all synced data or none",
  },
  {
    name: "hears-a-late-hello",
    breaks: "messages from a connection that a peer has replaced are ignored",
    edits: [{
      file: "server/broker/peers/peer_listener.ts",
      find: "if (connection.number < newest) {",
      replace: "if (connection.number < 0) {",
    }],
    foundBy: { file: "server/broker/peers/peer_network_test.ts", name: "a late hello" },
    why: "it needs a hello that is delayed until after the next connection opens",
  },
  {
    name: "believes-its-own-clock",
    breaks: "setting one clock does not move the cluster clock",
    edits: [{
      file: "server/broker/cluster/cluster_clock.ts",
      find: "    const { by: reached, isAgreed } = this.#majorityTime(this.#clocks);",
      replace: "    const { isAgreed } = this.#majorityTime(this.#clocks);\n" +
        "    const reached = this.#clocks.get(this.#nodeId);",
    }, {
      file: "server/broker/cluster/cluster_clock.ts",
      find: "    if (!this.#isSynced || Math.abs(jumpMs)",
      replace: "    if (jumpMs !== 0 || Math.abs(jumpMs)",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "stamps-with-the-cluster-clock",
    breaks: "nothing expires early when clocks are set",
    edits: [{
      file: "server/broker/time/log_time.ts",
      find: "    const slewMs = Math.min(passedMs, SLEW_GAP_MS_MAX) * SLEW_RATE;",
      replace: "    const slewMs = Infinity;",
    }, {
      file: "server/broker/cluster/cluster_clock.ts",
      find: "    const { by: reached, isAgreed } = this.#majorityTime(this.#clocks);",
      replace: "    const { isAgreed } = this.#majorityTime(this.#clocks);\n" +
        "    const reached = Math.max(...this.#clocks.values());",
    }],
    foundBy: "cluster",
    needs: ["replicas"],
  },
  {
    name: "believes-old-answers",
    breaks: "a long-delayed timestamp is not taken for the current time",
    edits: [{
      file: "server/broker/cluster/cluster_clock.ts",
      find: "    if (nowMs - requestedMs > ROUND_TRIP_MS_MAX) return undefined;\n",
      replace: "",
    }],
    foundBy: {
      file: "server/broker/cluster/cluster_clock_test.ts",
      name: "a long round trip",
    },
    why: "a clock that is off by a few seconds stays within the tolerance of its checks",
  },
  {
    name: "forgets-that-the-cluster-clock-has-jumped",
    breaks: "no time is skipped when a leader is lost right after clocks were set",
    edits: [{
      file: "server/broker/time/log_time.ts",
      find: "const otherMs = ms - this.#clusterClock.jumpedByMs;",
      replace: "const otherMs = ms;",
    }],
    foundBy: { file: "tests/simulation/scenarios/clock_test.ts", name: "no time is skipped" },
    why: "most of its clocks are right",
  },
  {
    name: "sleeps-through-deadlines",
    breaks: "leases, delays and timeouts expire on time while a shard is quiesced",
    edits: [{
      file: "server/broker/shard/shard.ts",
      find: "      this.deadlines.check();\n",
      replace: "      if (!this.#raft.isQuiesced) this.deadlines.check();\n",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/quiescence_test.ts",
      name: "work that becomes due",
    },
    why: "its clients rarely leave a shard idle for long, and each command advances log time",
  },
  {
    name: "sleeps-on-when-its-leader-wakes-up",
    breaks: "a heartbeat that wakes a shard restarts the timers of its node",
    edits: [{
      file: "server/broker/shard/shard.ts",
      find: "if (!isHeartbeat || wasQuiesced && !this.#raft.isQuiesced) this.#host.busy();",
      replace: "if (!isHeartbeat) this.#host.busy();",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/quiescence_test.ts",
      name: "followers that wake with their leader",
    },
    why:
      "an idle node checks everything once per second, so the leader's loss is only detected later",
  },
  {
    name: "rests-beside-a-dead-leader",
    breaks: "a leader that fails silently is detected while its shard is quiesced",
    edits: [{
      file: "server/broker/shard/shard_peers.ts",
      find: "if (this.#replicaOf(to) !== undefined) this.#shard.unquiesce();",
      replace: "",
    }],
    foundBy: { file: "tests/simulation/scenarios/quiescence_test.ts", name: "dies silently" },
    why: "after some seconds the connection counts as lost, and that wakes the shard as well",
  },
  {
    name: "builds-a-frame-over-one-that-waits",
    breaks: "a deliver frame is not modified until it has been sent",
    edits: [{
      file: "server/broker/clients/delivery_sender.ts",
      find: "void link.flushed().then(() => FRAMES.release(memory));",
      replace: "FRAMES.release(memory);",
    }],
    foundBy: {
      file: "server/broker/clients/delivery_sender_test.ts",
      name: "a large frame's buffer is reused only after the",
    },
    why: "few of its seeds reach this case",
  },
];
