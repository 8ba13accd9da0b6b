/**
 * Mutants of the queue state machine.
 *
 * @module
 */

import { MODEL_TEST, type Mutant } from "./mutant.ts";

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: "a-dead-letter-blocks-no-key",
    breaks: "a key waits for its dead letter",
    edits: [{
      file: "server/queue/keys/key_line.ts",
      find: " && !this.blockers?.has(hash);",
      replace: ";",
    }],
    foundBy: "cluster",
    needs: ["blockedKeys"],
  },
  {
    name: "frees-a-key-whose-dead-letter-exists",
    breaks: "a key is freed only after its dead letter has ended",
    edits: [{
      file: "server/broker/reconcilers/keys/blocked_key_reconciler.ts",
      find: "return [...suspects.difference(found)];",
      replace: "return [...suspects.union(found)];",
    }],
    foundBy: "cluster",
    needs: ["blockedKeys"],
  },
  {
    name: "starts-leases-without-a-session-again",
    breaks: "a sessionless lease keeps its expiry across failovers",
    edits: [{
      file: "server/queue/messages/lease_table.ts",
      find: "  extendAll(nowMs: number): void {\n",
      replace: "  extendAll(nowMs: number): void {\n" +
        "    for (const slot of this.#slotsOf(this.sessionlessHolder)) {\n" +
        "      this.#setSessionless(slot, nowMs + this.durationAt(slot), this.durationAt(slot));\n    }\n",
    }],
    foundBy: "cluster",
    needs: ["receivers"],
  },
  {
    name: "lets-shared-leases-disturb-consumers",
    breaks: "a shared lease cannot settle a message that is leased in another way",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: 'return holder === messages.leases.sharedHolder ? "held" : "lost";',
      replace: 'return "held";',
    }],
    foundBy: MODEL_TEST,
    why: "few of its seeds reach this case",
  },
  {
    name: "gives-a-poison-candidate-to-a-receiver-with-others",
    breaks: "a poison candidate is received alone",
    edits: [{
      file: "server/queue/partition/dispatcher.ts",
      find: "const count = this.#hasDeliverableCandidate(nowMs) ? 1 : countMax;",
      replace: "const count = countMax;",
    }],
    foundBy: "cluster",
    needs: ["receivers", "deliveryLimit"],
  },
  {
    name: "fires-a-schedule-for-a-due-time-again",
    breaks: "a schedule is fired once for each due time",
    edits: [{
      file: "server/queue/machine/schedule_commands.ts",
      find: "dueMs >= schedule.nextMs && dueMs <= tables.calendarMs;",
      replace: "dueMs <= tables.calendarMs;",
    }, {
      file: "server/broker/reconcilers/schedule_reconciler.ts",
      find: "this.shard.propose(this.#commandFor(schedule, nowMs), (outcome) => {",
      replace: "this.shard.propose(this.#commandFor(schedule, nowMs), () => {});\n" +
        "      this.shard.propose(this.#commandFor(schedule, nowMs), (outcome) => {",
    }],
    foundBy: "cluster",
    needs: ["schedules"],
  },
  {
    name: "passes-over-due-times",
    breaks: "no due time is skipped while there is a leader",
    edits: [{
      file: "server/broker/time/schedule_times.ts",
      find: "return { dueMs: newestMs, nextMs: this.after(newestMs) };",
      replace: "return { dueMs: newestMs, nextMs: this.after(this.after(newestMs)) };",
    }],
    foundBy: "cluster",
    needs: ["schedules"],
  },
  {
    name: "leaves-schedules-to-a-wrong-date",
    breaks: "schedules keep firing after the cluster clock is set back",
    edits: [{
      file: "server/queue/machine/cluster_clock.ts",
      find:
        'if (laterMs > 0 && hasFeature(tables.level, "scheduleUpdates")) tables.schedules.markStale();',
      replace: "",
    }],
    foundBy: { file: "tests/simulation/scenarios/clock_test.ts", name: "schedules keep firing" },
    why: "most of its clocks are right",
  },
  {
    name: "leaves-schedules-out-of-the-snapshot",
    breaks: "a snapshot contains the schedules",
    edits: [{
      file: "server/queue/machine/shard_tables.ts",
      find: "partsOfSchedules(this.schedules.capture()),",
      replace: "[],",
    }],
    foundBy: "cluster",
    needs: ["shortLog", "schedules"],
  },
  {
    name: "replays-what-was-acked-after-the-question",
    breaks: "a retried replay does not replay a message twice",
    edits: [{
      file: "server/queue/features/history_events.ts",
      find: "if (chunk.index[at]! > untilIndex) return;",
      replace: "",
    }],
    foundBy: MODEL_TEST,
    why: "it needs a lost response and a concurrent ack",
  },
  {
    name: "gives-the-log-of-its-history-back",
    breaks: "messages that can be replayed stay in the log",
    edits: [{
      file: "server/queue/features/history_feature.ts",
      find:
        "restoreReplayable(part),\n      moved: null,\n      restored: null,\n      retains: (part) => part,",
      replace: "restoreReplayable(part), moved: null, restored: null, retains: null,",
    }],
    foundBy: MODEL_TEST,
    why: "segments are rarely rewritten in such a short run",
  },
  {
    name: "leaves-the-history-out-of-the-snapshot",
    breaks: "a snapshot contains the history",
    edits: [{
      file: "server/queue/features/history_feature.ts",
      find: "partsOfHistory(history.capture())",
      replace: "[]",
    }],
    foundBy: "cluster",
    needs: ["shortLog", "history"],
  },
  {
    name: "hands-poison-candidates-out-with-others",
    breaks: "a poison candidate is its next consumer's only message",
    edits: [{
      file: "server/queue/partition/dispatcher.ts",
      find: "if (consumer.held > 0) {",
      replace: "if (false) {",
    }],
    foundBy: MODEL_TEST,
    why: "it needs several crashed workers and a busy one",
  },
  {
    name: "lets-others-die-with-a-lost-worker",
    breaks: "a lost consumer's message is dead-lettered only if it was its only one",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "const isSpared = isCauseUnknown && !this.poisonCandidates.has(offset);",
      replace: "const isSpared = false;",
    }],
    foundBy: MODEL_TEST,
    why: "few of its seeds reach this case",
  },
  {
    name: "delivers-what-was-removed",
    breaks: "a removed message is not delivered",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "this.#end(offset, ENDINGS.removed);\n    this.freeEnded();",
      replace: "this.purged++;",
    }],
    foundBy: "cluster",
    needs: ["management"],
  },
  {
    name: "stores-a-repeated-batch-again",
    breaks: "a message is stored once, however often it is sent",
    edits: [{
      file: "server/queue/machine/partition_commands.ts",
      find: "return retryResponse(verdict.answer, count, partitionId);",
      replace: "break;",
    }],
    foundBy: "cluster",
  },
  {
    name: "new-leader-forgets-the-dedupe-table",
    breaks: "producer windows survive a failover",
    edits: [{
      file: "server/queue/machine/session_commands.ts",
      find: "for (const session of tables.sessions.values()) detach(tables, session);",
      replace: "for (const session of tables.sessions.values()) {\n" +
        "    detach(tables, session);\n" +
        "    tables.publishers.deleteSession(session.id);\n" +
        "  }",
    }, {
      file: "server/queue/machine/partition_commands.ts",
      find: "if (partition !== undefined && baseSequence > 0) return sequenceGap(baseSequence, 0);",
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "leaves-the-dedupe-table-out-of-the-snapshot",
    breaks: "a snapshot contains the producer windows",
    edits: [{
      file: "server/queue/machine/shard_tables.ts",
      find: "partsOfProducers(this.publishers.capture()),",
      replace: "[],",
    }],
    foundBy: "cluster",
    needs: ["shortLog"],
  },
  {
    name: "remembers-too-few-batches",
    breaks: "a producer window covers as many batches as a client has in flight",
    edits: [{
      file: "server/queue/sessions/producer_window.ts",
      find: "if (this.#size < this.#capacityMax) {",
      replace: "if (this.#size < CAPACITY_MIN) {",
    }],
    foundBy: { file: "server/queue/sessions/producer_window_test.ts" },
    why: "few of its seeds reach this case",
  },
  {
    name: "answers-a-repeat-with-another-receipt",
    breaks: "a repeated batch gets the receipt of the first one",
    edits: [{
      file: "server/queue/sessions/producer_window.ts",
      find: "answer: this.#responseAt(low) }",
      replace: "answer: this.#responseAt(this.#size - 1) }",
    }],
    foundBy: "cluster",
  },
  {
    name: "accepts-a-stale-ack",
    breaks: "an ack applies only to its own delivery",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "return isHolder && deliveryCount === newest ?",
      replace: "return (sessionId === 0 ? isHolder && deliveryCount === newest : holder) ?",
    }],
    foundBy: MODEL_TEST,
    why: "few of its seeds reach this case",
  },
  {
    name: "leases-end-without-a-leader",
    breaks: "a failover renews every lease",
    edits: [{
      file: "server/queue/machine/session_commands.ts",
      find: "for (const partition of tables.partitions.busy) partition.renewLeases(tables.nowMs);",
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "new-leader-does-not-rearm-sessions",
    breaks: "after a failover, every session is detached until its client reconnects",
    edits: [{
      file: "server/queue/machine/session_commands.ts",
      find: "for (const session of tables.sessions.values()) detach(tables, session);",
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "an-old-connection-detaches-the-session",
    breaks: "closing an old connection does not affect a session that has a newer one",
    edits: [{
      file: "server/queue/machine/session_commands.ts",
      find: "if (session?.attachIndex === command.attachIndex) detach(tables, session);",
      replace: "if (session !== undefined) detach(tables, session);",
    }],
    foundBy: MODEL_TEST,
    why: "a broker does not report connections that it has replaced",
  },
  {
    name: "a-gone-consumer-keeps-its-leases",
    breaks: "a closed consumer's messages are requeued at once",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "of this.messages.leases.heldBy(consumer).slice(0, countMax)) {",
      replace: "of [] as number[]) {",
    }],
    foundBy: MODEL_TEST,
    why: "the leases expire before it checks",
  },
  {
    name: "delivers-without-a-lease",
    breaks: "a message is leased to one consumer at a time",
    edits: [{
      file: "server/queue/partition/dispatcher.ts",
      find: "      this.delivered++;\n      ring.endTurn(consumer);",
      replace: '      this.#lifecycle.loseLease(offset, consumer, nowMs, "leaseExpired", 0);\n' +
        "      this.delivered++;\n      ring.endTurn(consumer);",
    }],
    foundBy: "cluster",
  },
  {
    name: "extends-a-lease-in-words-only",
    breaks: "an extended lease gets its full time again",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "return this.messages.leases.extend(this.messages.leaseOf(offset), nowMs, leaseMs);",
      replace: "return;",
    }],
    foundBy: "cluster",
    needs: ["extensions"],
  },
  {
    name: "gives-one-more-than-the-prefetch",
    breaks: "a consumer never exceeds its prefetch limit",
    edits: [{
      file: "server/queue/messages/consumer.ts",
      find: "return this.isReachable && this.held < this.prefetch &&",
      replace: "return this.isReachable && this.held <= this.prefetch &&",
    }, {
      file: "server/queue/messages/consumer.ts",
      find: "if (head.held < head.prefetch) this.rotate();",
      replace: "if (head.held <= head.prefetch) this.rotate();",
    }],
    foundBy: "cluster",
  },
  {
    name: "overwrites-a-window-that-a-capture-has",
    breaks: "a capture is unaffected by later state changes",
    edits: [{
      file: "server/queue/sessions/producer_window.ts",
      find: "    this.#isShared = true;\n    return capture;",
      replace: "    return capture;",
    }],
    foundBy: MODEL_TEST,
    why: "windows wrap around only after a thousand batches",
  },
  {
    name: "a-capture-grows-with-the-batches",
    breaks: "a capture's batch records are unaffected by later state changes",
    edits: [{
      file: "server/queue/structures/range_index.ts",
      find: "const end = at === this.#chunks.length - 1 ? this.#length : chunk.length;",
      replace: "const end = chunk.length;",
    }],
    foundBy: {
      file: "server/queue/structures/batch_index_test.ts",
      name: "BatchIndex.capture() is unaffected by later",
    },
    why: "few of its seeds reach this case",
  },
  {
    name: "dead-messages-keep-their-bytes",
    breaks: "the bytes of a queue are those of the messages that wait or are leased",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "this.messages.end(offset);",
      replace: 'this.messages.end(offset, counter !== "dead");',
    }, {
      file: "server/queue/messages/messages.ts",
      find: "  end(offset: number): void {",
      replace: "  end(offset: number, isCounted = true): void {",
    }, {
      file: "server/queue/messages/messages.ts",
      find: "    this.#ranges.sizes.subtract(offset);",
      replace: "    if (isCounted) this.#ranges.sizes.subtract(offset);",
    }],
    foundBy: MODEL_TEST,
    why: "its queues rarely have a byte limit that they reach",
  },
  {
    name: "fresh-messages-overtake-returned-ones",
    breaks: "requeued messages are delivered before new ones",
    edits: [{
      file: "server/queue/messages/ready_lists.ts",
      find: "if (lowest < oldest) oldest",
      replace: "if (lowest < oldest && (priority > 0 || freshOffset === Infinity)) oldest",
    }],
    foundBy: "cluster",
  },
  {
    name: "does-not-count-what-came-back",
    breaks: "published = ready + leased + acked, at every moment",
    edits: [{
      file: "server/queue/partition/partition.ts",
      find: "    const { ready, delayed, nextOffset, skipped, bytesPublished } = this.#messages;",
      replace: "    const { delayed, nextOffset, skipped, bytesPublished } = this.#messages;\n" +
        "    const ready = nextOffset - this.#messages.part.freshOffset;",
    }],
    foundBy: "cluster",
    needs: ["readers"],
  },
  {
    name: "forgets-what-comes-back-often",
    breaks: "a message is kept until it is acked, however often it is redelivered",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "    if (waitMs > 0) this.messages.delay",
      replace:
        "    if (deliveryCount > 3) return this.messages.end(offset);\n    if (waitMs > 0) this.messages.delay",
    }],
    foundBy: MODEL_TEST,
    why: "few of its seeds reach this case",
  },
  {
    name: "a-restored-lease-is-not-counted",
    breaks: "a replica restored from a snapshot has the same counts as the others",
    edits: [{
      file: "server/queue/partition/partition.ts",
      find: "    const leased = this.#messages.leases.size;",
      replace: "    const leased = this.#messages.leases.size - this.#messages.leases.restored;",
    }, {
      file: "server/queue/messages/messages.ts",
      find: "      const slot = this.leases.lease(",
      replace: "      this.leases.restored++;\n      const slot = this.leases.lease(",
    }, {
      file: "server/queue/messages/lease_table.ts",
      find: "export class LeaseTable {\n",
      replace: "export class LeaseTable {\n  restored = 0;\n",
    }],
    foundBy: "cluster",
    needs: ["shortLog"],
  },
  {
    name: "serves-one-consumer-until-it-is-full",
    breaks: "consumers are served round-robin, message by message",
    edits: [{
      file: "server/queue/messages/consumer.ts",
      find: "if (head.held < head.prefetch) this.rotate();\n    else this",
      replace: "if (head.held >= head.prefetch) this",
    }],
    foundBy: MODEL_TEST,
    why: "its checker does not verify the round-robin order",
  },
  {
    name: "a-failed-message-does-not-wait",
    breaks: "a message waits for its backoff before it is redelivered",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "if (waitMs > 0) this.messages.delay",
      replace: "if (waitMs > 1e9) this.messages.delay",
    }],
    foundBy: "cluster",
  },
  {
    name: "leaves-delayed-messages-out-of-the-snapshot",
    breaks: "a snapshot contains the delayed messages",
    edits: [{
      file: "server/queue/partition/partition_capture.ts",
      find: "groupsOf(delayed.drain(), PART_LEASES_MAX)",
      replace: "groupsOf([], PART_LEASES_MAX)",
    }],
    foundBy: "cluster",
    needs: ["shortLog", "delays"],
  },
  {
    name: "lets-two-of-a-key-be-in-flight",
    breaks: "with key ordering, a message is delivered only after the previous one is settled",
    edits: [{
      file: "server/queue/keys/key_line.ts",
      find: "return this.#keys.leased[key]! >= this.#limits.concurrency;",
      replace: "return this.#keys.leased[key]! > this.#limits.concurrency;",
    }],
    foundBy: "cluster",
    needs: ["keyOrder"],
  },
  {
    name: "a-backoff-does-not-hold-its-key",
    breaks: "with key ordering, a requeued message precedes the others of its key",
    edits: [{
      file: "server/queue/keys/key_line.ts",
      find: " && !(this.#limits.holds && returned[key]! > 0)) return false;",
      replace: ") return false;",
    }],
    foundBy: "cluster",
    needs: ["keyOrder"],
  },
  {
    name: "forgets-a-key-that-was-settled",
    breaks: "a key resumes once its message is settled",
    edits: [{
      file: "server/queue/messages/keyed_messages.ts",
      find: "    this.#line.wake(key);\n    this.#noteUrgent(key);\n    keys.freeIfUnused(key);\n",
      replace:
        "    if (state !== MessageState.leased) this.#line.wake(key);\n    this.#noteUrgent(key);\n    keys.freeIfUnused(key);\n",
    }, {
      file: "server/queue/keys/key_line.ts",
      find: "places[key] !== Place.none || !this.isDeliverable(key),",
      replace: "true,",
    }],
    foundBy: "cluster",
    needs: ["keyOrder"],
  },
  {
    name: "forgets-the-rates-of-keys-in-a-snapshot",
    breaks: "a key's rate limit usage survives a restart",
    edits: [{
      file: "server/queue/keys/key_line.ts",
      find: "      this.#keys.refilledAtMs[key] = atMs[at]!;",
      replace: "      this.#keys.refilledAtMs[key] = 0;",
    }],
    foundBy: MODEL_TEST,
    why: "a key's rate limit refills so soon that few checks would see it",
  },
  {
    name: "lets-a-removed-message-come-back",
    breaks: "a delayed message that was removed is not delivered",
    edits: [{
      file: "server/queue/messages/delayed_messages.ts",
      find: "heap.size > 0 && !this.#table.isDelayed(heap.firstId, kind, heap.firstRank)",
      replace: "false",
    }],
    foundBy: MODEL_TEST,
    why: "its applications remove nothing",
  },
];
