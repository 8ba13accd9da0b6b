/**
 * A worker process of `batch_kills.ts`, which runs until it is killed. Its argument is the servers.
 *
 * It prints `load STARTED RUNNING COMPLETING` periodically, and `completion JSON` for every attempt
 * at a completion job, including attempts that are never acked.
 *
 * @module
 */

import { sleep } from "../../cli/terminal/waiting.ts";
import { connect, type Delivery, UnrecoverableError } from "../../mod.ts";
import {
  childrenOf,
  COMPLETION_QUEUE,
  type CompletionRun,
  delayMsOf,
  fateOf,
  LEDGER_QUEUE,
  type Member,
  MEMBER_QUEUES,
  type MemberResult,
  nameOf,
  queueOf,
  resultOf,
} from "./batch_members.ts";

const TICK_MS = 10;
const MEMBER_TICKS_MAX = 5;
/** Long enough that some kills hit a running completion job. */
const COMPLETION_MS_MAX = 1_000;

const client = await connect(Deno.args[0]!, { name: "worker", sessionTimeoutMs: 2_000 });
const load = { started: 0, running: 0, completing: 0 };
/** Members end on shared ticks, because only the acks of one turn are sent in one command. */
let tick = Promise.withResolvers<void>();

async function runMember(job: Delivery): Promise<MemberResult> {
  const member = job.json() as Member;
  if (job.deliveryCount === 1) load.started++;
  load.running++;
  for (let left = MEMBER_TICKS_MAX * Math.random(); left >= 0; left--) await tick.promise;
  load.running--;
  const fate = fateOf(member);
  if (fate === "isRejected") throw new UnrecoverableError(nameOf(member));
  if (fate === "failsAlways" || (fate === "failsOnce" && job.deliveryCount === 1)) {
    throw new Error(nameOf(member));
  }
  const answer = resultOf(member);
  const publish = childrenOf(member).map((child) => {
    return { queue: queueOf(child), body: child, delayMs: delayMsOf(child), joinBatch: true };
  });
  if (publish.length > 0) await job.ack({ publish, answer });
  return answer;
}

async function runCompletion(job: Delivery): Promise<void> {
  const startedAtMs = Date.now();
  const batch = job.json() as number;
  const run: CompletionRun = {
    batch,
    startedAtMs,
    status: await client.batches.status(job.batchId!),
  };
  console.log(`completion ${JSON.stringify(run)}`);
  load.completing++;
  await sleep(COMPLETION_MS_MAX * Math.random());
  load.completing--;
  await job.ack({ publish: [{ queue: LEDGER_QUEUE, body: run }], answer: run });
}

let printed = "";
setInterval(() => {
  const line = `load ${load.started} ${load.running} ${load.completing}`;
  if (line !== printed) console.log(printed = line);
  tick.resolve();
  tick = Promise.withResolvers();
}, TICK_MS);

await Promise.all([
  ...MEMBER_QUEUES.map((name) => {
    return client.queue(name).work(runMember, { concurrency: 30, onFailure: () => {} });
  }),
  client.queue(COMPLETION_QUEUE).work(runCompletion, { concurrency: 6 }),
]);
