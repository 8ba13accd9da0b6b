/**
 * Checks the state that `batch_kills.ts` leaves in the cluster against `batch_members.ts`.
 *
 * @module
 */

import { assert, assertEquals, assertGreater, assertLessOrEqual } from "@std/assert";
import type { BatchStatus, Client, JobStatus } from "../../mod.ts";
import { until } from "../waiting.ts";
import {
  COMPLETION_QUEUE,
  type CompletionRun,
  fateOf,
  isDeadLettered,
  LEDGER_QUEUE,
  type Member,
  MEMBER_QUEUES,
  membersOf,
  nameOf,
  queueOf,
  resultOf,
} from "./batch_members.ts";

const LOOKUPS_IN_FLIGHT = 500;

/** What the producer was told. */
export interface Produced {
  readonly batchSize: number;
  /** The batch ids, by batch number. */
  readonly batchIds: string[];
  /** The members that `add()` confirmed, by job id. */
  readonly roots: Map<string, Member>;
}

/** A member that has ended, with its record. */
export interface EndedMember extends Member {
  readonly finishedAtMs: number;
}

/** Reads the record of every message that the queue has ever stored. */
async function recordsOf(client: Client, queue: string): Promise<JobStatus[]> {
  const { partitions } = await client.queue(queue).info();
  const ids = partitions.flatMap(({ partition, nextOffset }) => {
    return Array.from({ length: nextOffset }, (_, offset) => `${queue}/${partition}/${offset}`);
  });
  const records: JobStatus[] = [];
  for (let from = 0; from < ids.length; from += LOOKUPS_IN_FLIGHT) {
    const page = ids.slice(from, from + LOOKUPS_IN_FLIGHT);
    records.push(...await Promise.all(page.map((id) => client.job(id))));
  }
  return records;
}

/** Identifies a record by its result, or by its error. */
function memberOf(record: JobStatus): Member {
  const { batch, n } = record.result as Member | undefined ?? {};
  if (batch !== undefined && n !== undefined) return { batch, n };
  const match = /member (\d+):(\d+)/.exec(record.error ?? "");
  if (match === null) throw new Error(`Cannot identify the job ${JSON.stringify(record)}`);
  return { batch: Number(match[1]), n: Number(match[2]) };
}

/** Checks that every member was stored once, and has the right ending and result. */
export async function checkMembers(client: Client, produced: Produced): Promise<EndedMember[]> {
  const { batchIds, batchSize, roots } = produced;
  const expected = batchIds.flatMap((_, batch) => membersOf(batch, batchSize));
  const missing = new Set(expected.map(nameOf));
  const ended: EndedMember[] = [];
  for (const queue of MEMBER_QUEUES) {
    for (const record of await recordsOf(client, queue)) {
      const member = memberOf(record);
      const what = `${nameOf(member)} has the record ${JSON.stringify(record)}`;
      assert(missing.delete(nameOf(member)), `${what}, and another one`);
      assertEquals(member, roots.get(record.id) ?? member, what);
      assertEquals(queue, queueOf(member), what);
      assertEquals(
        [record.state, record.result],
        isDeadLettered(member) ? ["failed", undefined] : ["completed", resultOf(member)],
        what,
      );
      if (fateOf(member) === "failsOnce") assertGreater(record.attempts, 1, what);
      ended.push({ ...member, finishedAtMs: record.finishedAtMs! });
    }
    const members = expected.filter((member) => queueOf(member) === queue);
    const failed = members.filter(isDeadLettered).map(nameOf);
    const { published, acked } = await client.queue(queue).info();
    assertEquals([published, acked], [members.length, members.length - failed.length], queue);
    let deadLetters: string[] = [];
    await until(`the dead letters of ${queue} have arrived`, async () => {
      const listed = await client.queue(queue).deadLetters({ limit: members.length });
      deadLetters = listed.map(({ value }) => nameOf(value as Member));
      return deadLetters.length >= failed.length;
    });
    assertEquals(deadLetters.sort(), failed.sort(), `the dead letters of ${queue}`);
  }
  assertEquals([...missing], [], "Members are missing");
  return ended;
}

/**
 * Checks that every completion job was stored and acked once, and that no attempt started before
 * the last member of its batch had ended. All processes share one clock.
 */
export async function checkCompletions(
  client: Client,
  { batchIds, batchSize }: Produced,
  members: readonly EndedMember[],
  attempts: readonly CompletionRun[],
): Promise<BatchStatus[]> {
  const { published, acked } = await client.queue(COMPLETION_QUEUE).info();
  assertEquals([published, acked], [batchIds.length, batchIds.length], COMPLETION_QUEUE);
  const ledger: CompletionRun[] = [];
  for await (const message of client.queue(LEDGER_QUEUE).peek()) {
    ledger.push(message.json() as CompletionRun);
  }
  ledger.sort((a, b) => a.batch - b.batch);
  assertEquals(ledger.map(({ status }) => status.id), batchIds, "one ledger entry per batch");

  const batches: BatchStatus[] = [];
  for (const [batch, id] of batchIds.entries()) {
    const what = `batch ${batch} (${id})`;
    const status = await client.batches.status(id);
    const failed = membersOf(batch, batchSize).filter(isDeadLettered).length;
    const counts = { total: batchSize, succeeded: batchSize - failed, failed };
    const none = { pending: 0, canceled: 0, skipped: 0 };
    assertEquals(status, { ...status, state: "completed", ...counts, ...none }, what);
    assertEquals(await client.waitForJob(id), ledger[batch], `the result of ${what}`);
    const lastMs = members.reduce((ms, member) => {
      return member.batch === batch ? Math.max(ms, member.finishedAtMs) : ms;
    }, 0);
    for (const run of [ledger[batch]!, ...attempts.filter((run) => run.batch === batch)]) {
      assertEquals(run.status, status, `${what}, as its completion job saw it`);
      assertLessOrEqual(lastMs, run.startedAtMs, `The completion job of ${what} ran early`);
    }
    batches.push(status);
  }
  return batches;
}
