/**
 * The simulator runs whole FlowMQ clusters and their clients in one process. It runs the production
 * code and simulates only the environment: clocks, network, disks and randomness. The seed
 * determines all of these, so the same seed and commit always produce the same run.
 *
 * A run has two phases: several seconds of virtual time with faults, then a fault-free phase in
 * which the cluster must recover. See `simulation.ts`.
 *
 * ## Faults
 *
 * - **Processes** of nodes and clients are killed, stopped or paused.
 * - **Consumers and workers** are frozen with deliveries in their sockets: stopped, suspended with
 *   their monotonic clock, or cut off (`freezes.ts`).
 * - **Machines** lose power, one or all at once. A power cut may lose any unsynced sector or
 *   directory entry.
 * - **The network** delays and drops packets, and partitions any groups of machines, possibly in
 *   one direction only. Connections break mid-message. Raft messages may be duplicated or
 *   reordered.
 * - **Disks** are slow or full, make short writes, fail a sync, flip a bit, or come back empty.
 * - **Clocks** run up to one percent fast or slow, and jump.
 *
 * Some clusters go through a simulated rolling upgrade, and some get more shards. Some have an
 * operator who adds, removes, replaces and drains nodes. In a few, a node is recovered by mistake
 * (`mistaken_recovery.ts`).
 *
 * ## Fault tolerance
 *
 * | fault                                           | nodes      | guarantee                                    |
 * | ----------------------------------------------- | ---------- | -------------------------------------------- |
 * | killed, stopped, paused, cut off, without power | all        | no data loss, and service resumes afterward  |
 * | a disk loses or damages what it had synced      | a minority | the node gets its data from the others       |
 * | a clock is days off                             | a minority | no lease and no delay ends early             |
 *
 * When the faults end, a minority may stay broken permanently. The others must recover without it.
 *
 * ## What is checked
 *
 * The checkers in `checkers/` run after every step. They cover the Raft invariants, every response
 * and delivery, what clients observe, the leases of their handlers, reads, job results,
 * cancellations, job batches, topics, time, and bounded growth. The models in `model/` specify how
 * a queue must behave. They are simple and slow, and independent of the queue machine's tables. At
 * the end, no message may remain and all replicas must have the same state.
 *
 * ## What is not checked
 *
 * Performance, memory, real system calls and signals (`tests/process/`, `tests/faults/`),
 * mixed-version clusters (`tests/released/`), and Byzantine nodes.
 *
 * ## Layout
 *
 * | folder          | contents                                                                   |
 * | --------------- | -------------------------------------------------------------------------- |
 * | `faults.ts`     | each kind of fault                                                         |
 * | `freezes.ts`    | stalls of consumers and workers                                            |
 * | `operator.ts`   | membership changes during a run                                            |
 * | `world/`        | clocks, network, disks, randomness                                         |
 * | `applications/` | misbehaving clients that publish, consume, read and manage queues          |
 * | `checkers/`     | the invariants; each file lists what it does not check                     |
 * | `model/`        | reference models of the queues                                             |
 * | `scenarios/`    | scenario tests: one scripted fault each                                    |
 * | `raft_core/`    | a smaller simulator, of Raft alone                                         |
 *
 * @module
 */

export { Counters } from "./world/counters.ts";
export { runSeeds } from "./seed_pool.ts";
export { reportSeed, type SeedReport } from "./simulation.ts";
