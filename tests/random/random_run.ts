/**
 * One seed of the random test: overlapping calls of the public client, with random settings, on a
 * simulated cluster. It checks that nothing crashes (the simulator's checkers), hangs (`calls.ts`)
 * or goes missing (`ledger.ts`, `audit.ts`), in that cluster and in a new one that a backup is
 * restored into. See docs/internals/testing.md.
 *
 * @module
 */

import { Counters } from "../simulation/world/counters.ts";
import { audit } from "./audit.ts";
import { backUp, BACKUPS, restore } from "./backups.ts";
import { CONSUMING } from "./consuming.ts";
import { declare, MANAGING } from "./managing.ts";
import { PUBLISHING } from "./publishing.ts";
import { type Backup, type Operation, Run } from "./run.ts";

const OPERATIONS: readonly Operation[] = [...PUBLISHING, ...CONSUMING, ...MANAGING, ...BACKUPS];
const STEPS = 80;

/** Added to a seed for the cluster that a backup is restored into. */
const SECOND_CLUSTER = 2 ** 40;

export interface RandomResult {
  readonly failure: Error | undefined;
  /** The calls and their results, in order. */
  readonly log: readonly string[];
  readonly counters: Counters;
}

/** Runs a seed. Never rejects. `trace` also receives the events of the network and the nodes. */
export async function runRandomSeed(
  seed: number,
  trace?: (line: string) => void,
): Promise<RandomResult> {
  const log: string[] = [];
  const counters = new Counters();
  const original = new Run(seed, log, trace);
  let failure = await drive(original, counters, () => exercise(original));
  if (failure === undefined && original.backups.length > 0) {
    const backup = original.random.pick(original.backups);
    const copy = new Run(seed + SECOND_CLUSTER, log, trace);
    for (const [name, message] of original.ledger.messages) copy.ledger.messages.set(name, message);
    failure = await drive(copy, counters, () => checkRestore(copy, backup));
  }
  return { failure, log, counters };
}

/**
 * Starts a cluster, and advances its time until `scenario` has ended. Returns the first failure.
 */
async function drive(
  run: Run,
  counters: Counters,
  scenario: () => Promise<void>,
): Promise<Error | undefined> {
  const { world, stage } = run;
  const onRejection = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    world.violated("no unhandled rejection", event.reason?.stack ?? String(event.reason));
  };
  globalThis.addEventListener("unhandledrejection", onRejection);
  try {
    await run.start();
    run.clients.push(await run.connect(), await run.connect());
    let isOver = false;
    scenario().then(() => isOver = true, (error) => world.timeline.fail(error));
    await world.timeline.run(() => isOver);
    await stage.until(() => stage.cluster.converged);
    stage.cluster.raftChecker.compareFinalStates();
    await stage.pass(1);
    return undefined;
  } catch (error) {
    return error as Error;
  } finally {
    globalThis.removeEventListener("unhandledrejection", onRejection);
    counters.addAll(world.counters.entries());
  }
}

async function exercise(run: Run): Promise<void> {
  const { random, calls, ledger, world } = run;
  const { client: operator } = run.clients[0]!;
  await declare(run, operator);
  const operations = OPERATIONS.filter(({ share }) => random.chance(share));
  const meanGapMs = random.magnitude(2, 40);
  const steps: Promise<unknown>[] = [];
  for (let i = 0; i < STEPS; i++) {
    const step = pickWeighted(operations, random.next()).perform(
      run,
      random.pick(run.clients).client,
    );
    steps.push(step.catch((error) => world.timeline.fail(error)));
    if (random.chance(0.7)) await calls.sleep(random.wait(meanGapMs));
  }
  await Promise.all(steps);
  // A worker can return before its handlers do.
  while (calls.pending > 0) await calls.sleep(50);
  await backUp(run, operator);
  const debts = ledger.debts(Infinity);
  const confirmed = [...ledger.messages.values()].filter((one) => one.confirmedMs < Infinity);
  world.counters.add("messages: confirmed", confirmed.length);
  world.counters.add("messages: owed at the end, with copies", debts.length);
  await audit(run, operator, debts);
  await closeClients(run);
}

async function checkRestore(run: Run, backup: Backup): Promise<void> {
  const { client } = run.clients[0]!;
  const outcome = await restore(run, client, backup);
  if (!outcome.ok) throw run.world.violated("a backup can be restored", outcome.code);
  run.world.counters.add("messages: owed after a restore, with copies", backup.debts.length);
  await audit(run, client, backup.debts);
  await closeClients(run);
}

async function closeClients({ calls, clients }: Run): Promise<void> {
  await Promise.all(clients.map(({ client }) => calls.make("close", [], () => client.close())));
}

/** @param position From 0 up to 1. */
function pickWeighted(operations: readonly Operation[], position: number): Operation {
  let rest = position * operations.reduce((sum, { weight }) => sum + weight, 0);
  return operations.find(({ weight }) => (rest -= weight) < 0) ?? operations[0]!;
}
