/**
 * Sends the steps of a plan to the cluster, and records the outcome of each.
 *
 * @module
 */

import { coreOf, hasCode, requestPartition } from "../../client/internal.ts";
import { type Client, FlowMQError, type QueueReport, type WaitOptions } from "../../mod.ts";
import { describeLoss, type Loss } from "../../format/rules/edit_effects.ts";
import { topicTarget } from "../../format/topic.ts";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { type Lock, LOCK_QUEUE } from "./lock.ts";
import { pipelined } from "./pipelined.ts";
import type { Usage } from "./prune_selection.ts";
import type { Plan } from "./planner.ts";
import type { Step } from "./step.ts";

/** The most queues in one `checkSettings` request. */
const CHECKED_AT_ONCE = 500;

export interface Outcome {
  readonly step: Step;
  /** `unknown`: the response was lost. `skipped`: it was not sent, because of an earlier error. */
  readonly status: "done" | "failed" | "unknown" | "skipped";
  readonly error?: unknown;
}

export interface Execution {
  /** One for each step, in the order of the plan. */
  readonly outcomes: readonly Outcome[];
  /** The error that stopped it. */
  readonly error?: unknown;
}

/** Stops at the first error, after the requests in flight have ended. */
export async function execute(
  client: Client,
  { phases }: Plan,
  lock: Lock,
  signal: AbortSignal,
): Promise<Execution> {
  const outcomes = new Map<Step, Outcome>(
    phases.flat().map((step) => [step, { step, status: "skipped" }]),
  );
  try {
    for (const steps of phases) {
      await pipelined(steps, async (step) => {
        await lock.check();
        signal.throwIfAborted();
        try {
          // Without the signal: after Ctrl-C, the outcome of a request in flight is worth the wait.
          await send(client, step);
        } catch (error) {
          if (!isAlreadyDone(step, error)) {
            const isUnknown = error instanceof FlowMQError && error.maybeApplied;
            outcomes.set(step, { step, status: isUnknown ? "unknown" : "failed", error });
            throw error;
          }
        }
        outcomes.set(step, { step, status: "done" });
      });
    }
    return { outcomes: [...outcomes.values()] };
  } catch (error) {
    return { outcomes: [...outcomes.values()], error };
  }
}

async function send(client: Client, step: Step): Promise<unknown> {
  const core = coreOf(client);
  const { request, change: { action, kind, name, of } } = step;
  const what = `${action} ${kind} ${JSON.stringify(name)}`;
  if (step.ifEmpty) return await deleteIfEmpty(client, name);
  // Authentication is required as soon as the first user exists, which may be before the response.
  if (step.token !== undefined) core.settings.token = step.token;
  if (request.kind === "editQueue" || request.kind === "createQueue") {
    // The cluster has checked the whole plan. It must not refuse one step of it halfway.
    const checked = { ...request, acceptLoss: true, isImport: true };
    const edit = request.kind === "editQueue" && { isDeclaration: false };
    return await core.shards.request(what, { ...checked, ...edit });
  }
  if (!("partitionId" in request)) return await core.shards.request(what, request);
  const first = { queue: of!, partition: 0 };
  return await requestPartition(
    core,
    first,
    what,
    (partitionId) => ({ ...request, partitionId }),
    {},
  );
}

async function deleteIfEmpty(client: Client, name: string): Promise<unknown> {
  // In this order, because a message in transit may arrive meanwhile.
  const inTransit = await inTransitTo(client, name);
  const report = await client.queue(name).info();
  // The cluster checks the condition atomically only for a single partition.
  const ifEmpty = report.partitions.length === 1;
  let count = inTransit + (ifEmpty ? 0 : messagesIn(report));
  // Copies that wait for a full fan-out target end with their source, and only the target lists
  // them.
  for (const { queue } of ifEmpty ? [] : report.settings.feeds) {
    count += await inTransitTo(client, queue);
  }
  if (count === 0) {
    return await client.deleteQueue(name, { ifEmpty });
  }
  throw new CommandError(`queue ${JSON.stringify(name)} is no longer empty`, ExitCode.refused);
}

async function inTransitTo(client: Client, name: string): Promise<number> {
  const report = await client.queue(name).incoming({ limit: 0 });
  if (!report.isIncomplete) return report.count;
  const message = `cannot count the messages in transit to "${name}": ${report.obstacle}`;
  throw new CommandError(message, ExitCode.unreachable);
}

/** Returns the plan with what the cluster would lose by it now. */
export async function withLosses(client: Client, plan: Plan, wait: WaitOptions): Promise<Plan> {
  // Tags delete nothing, and can be large.
  const all = Array.from(plan.changedQueues, ([name, settings]) => {
    return { name, settings: { ...settings, tags: {} } };
  });
  const losses: Loss[] = [];
  for (let at = 0; at < all.length; at += CHECKED_AT_ONCE) {
    const request = { kind: "checkSettings", queues: all.slice(at, at + CHECKED_AT_ONCE) } as const;
    losses.push(
      ...(await coreOf(client).shards.request("check the settings", request, wait)).losses,
    );
  }
  return withLossNotes(plan, losses);
}

/** Adds each loss to the edit of its queue, or else to the notes. */
export function withLossNotes(plan: Plan, losses: readonly Loss[]): Plan {
  const unedited = new Map(losses.map((loss) => [loss.queue, loss]));
  const counted = (step: Step): Step => {
    const loss = step.request.kind === "editQueue" && unedited.get(step.change.name);
    if (!loss) return step;
    unedited.delete(loss.queue);
    const counts = {
      ...loss.messages > 0 && { messagesAtRisk: loss.messages },
      ...loss.results > 0 && { resultsAtRisk: loss.results },
    };
    return { ...step, change: { ...step.change, ...counts } };
  };
  const phases = plan.phases.map((all) => all.map(counted));
  const notes = Array.from(unedited, ([name, loss]) => ({
    message: `The changes can delete ${describeLoss(loss)} in "${name}" (needs --accept-loss)`,
  }));
  return { ...plan, phases, losses, notes: [...plan.notes, ...notes] };
}

/** Whether an error means that the goal was reached: by a lost attempt, or by another client. */
function isAlreadyDone({ change: { action } }: Step, error: unknown): boolean {
  const { queueNotFound, topicNotFound, scheduleNotFound, userNotFound, tokenNotFound } = ErrorCode;
  return action === "delete"
    ? hasCode(error, queueNotFound, topicNotFound, scheduleNotFound, userNotFound, tokenNotFound)
    : hasCode(error, ErrorCode.userExists) && error.maybeApplied;
}

/** By catalog name: what deleting a queue or topic would destroy. */
export async function readUsage(client: Client, wait: WaitOptions): Promise<Map<string, Usage>> {
  const [queues, topics] = await Promise.all([client.queueReports(wait), client.topics.list(wait)]);
  return new Map([
    ...queues.filter(({ name }) => name !== LOCK_QUEUE).map((one): [string, Usage] => {
      const messages = messagesIn(one) + (one.waitingInTransit ?? 0);
      return [one.name, { messages, consumers: one.consumers }];
    }),
    ...topics.map((
      { name, pendingCopies },
    ): [string, Usage] => [topicTarget(name), { messages: pendingCopies, consumers: 0 }]),
  ]);
}

function messagesIn({ ready, leased, delayed }: QueueReport): number {
  return ready + leased + delayed;
}
