/**
 * The simulator: whole FlowMQ clusters and their clients in one process. The code is the product's own.
 * Only the world around it is simulated: clocks, network, disks and chance. One number, the seed, decides
 * all of it, so a seed and a commit always tell the same story.
 *
 * A run has two parts. First there are faults, for some seconds of virtual time. Then they end, and the
 * cluster must come right: `simulation.ts`.
 *
 * ## What may break
 *
 * - **Processes** are killed, stopped or paused: nodes and clients.
 * - **Machines** lose their power, one or all at once. A power cut may lose any part of what was written
 *   and not synced, sector by sector, and names of files too.
 * - **The network** delays, loses and cuts: between any groups of machines, and in one direction only.
 *   Connections break in the middle of a message. Messages of Raft may come twice, or late.
 * - **Disks** are slow or full, write less than they were asked to, fail a sync, change a bit, or come
 *   back empty.
 * - **Clocks** run up to one percent too fast or too slow, and are set to another time.
 *
 * Some clusters are upgraded meanwhile, as far as nodes can tell, and some get more shards. Some have an operator, who
 * adds, removes, replaces and drains nodes. In a few, a node is recovered by mistake (`mistaken_recovery.ts`).
 *
 * ## How much of it FlowMQ survives
 *
 * | fault                                           | nodes      | what is promised                             |
 * | ----------------------------------------------- | ---------- | -------------------------------------------- |
 * | killed, stopped, paused, cut off, without power | all        | nothing is lost, and work goes on afterwards |
 * | a disk loses or damages what it had synced      | a minority | the node gets its data from the others       |
 * | a clock is days off                             | a minority | no lease and no delay ends early             |
 *
 * When the faults end, a minority may stay broken for good: the others must do without it.
 *
 * ## What is checked
 *
 * Everything in `checkers/`, after every step: the rules of Raft, every reply and every delivery, what
 * clients are told, reads, the time, and that nothing grows without limit. The files in `model/` say what
 * a queue must do. They are simple and slow, and know nothing of the queue machine's tables. In the end
 * no message is left, and all replicas have the same state.
 *
 * ## What is not checked
 *
 * Speed, memory, real system calls and real signals (`tests/process/`, `tests/faults/`), clusters of
 * mixed versions (`tests/released/`), and nodes that lie.
 *
 * ## Where things are
 *
 * | folder          | what is in it                                                              |
 * | --------------- | -------------------------------------------------------------------------- |
 * | `faults.ts`     | each kind of fault                                                         |
 * | `operator.ts`   | somebody who changes the nodes meanwhile                                   |
 * | `world/`        | clocks, network, disks, chance                                             |
 * | `applications/` | the clients: they publish, consume, read and manage, as careless as people |
 * | `checkers/`     | what must hold, each file with what it does not look at                    |
 * | `model/`        | the queues as they must be                                                 |
 * | `stories/`      | directed tests: one fault, told step by step                               |
 * | `raft_core/`    | a smaller simulator, of Raft alone                                         |
 *
 * @module
 */

export { Counters } from "./world/counters.ts";
export { runSeeds } from "./seed_pool.ts";
export { reportSeed, type SeedReport } from "./simulation.ts";
