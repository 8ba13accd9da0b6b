/**
 * Prepares the results, progress and batch headers of jobs for display.
 *
 * @module
 */

import { batchIdOfTicket, JobBatchHeader, parseMembership } from "../../../../format/job_batch.ts";
import type { Job } from "../../http/common/job_json.ts";
import type { Body, Message } from "../../http/common/shapes.ts";

/** A job's result in the form of a message body; `undefined` if it has none. */
export function resultOf(
  { result, resultBase64 }: Pick<Job, "result" | "resultBase64">,
): Body | undefined {
  if (resultBase64 !== undefined) return { bodyBase64: resultBase64 };
  if (result === undefined) return undefined;
  return { body: typeof result === "string" ? result : JSON.stringify(result) };
}

/**
 * The percentage in a progress value: a number from 0 to 100, or an object with such a `percent`.
 */
export function percentOf(progress: unknown): number | undefined {
  const given = (progress as { percent?: unknown } | null)?.percent ?? progress;
  // A number such as 50.0 is parsed as raw JSON, which keeps its spelling.
  const raw = (given as { rawJSON?: unknown } | null)?.rawJSON;
  const value = typeof raw === "string" ? Number(raw) : given;
  return typeof value === "number" && value >= 0 && value <= 100 ? value : undefined;
}

/** The tab that lists a job. */
export function listStateOf(job: Job | undefined): string {
  if (job?.state === "delayed") return job.attempts > 0 ? "retrying" : "scheduled";
  const listed = ["running", "completed", "failed", "canceled"];
  return listed.find((state) => state === job?.state) ?? "waiting";
}

/** The state of a job, with a delayed job named after its tab. */
export function stateNameOf(job: Job): string {
  return job.state === "delayed" ? listStateOf(job) : job.state;
}

export interface BatchRole {
  readonly batchId: string;
  readonly role: "member" | "completion";
}

/** The batch of which a message is a member or the completion job. */
export function batchRoleOf(
  { id, headers }: Pick<Message, "id" | "headers">,
): BatchRole | undefined {
  const completion = headers[JobBatchHeader.completion];
  if (completion !== undefined) return { batchId: completion || id, role: "completion" };
  const membership = parseMembership(headers[JobBatchHeader.member]);
  return membership && { batchId: batchIdOfTicket(membership.ticket), role: "member" };
}

/** The headers to display. A member's header is omitted because it contains the secret ticket. */
export function visibleHeaders(headers: Message["headers"]): [name: string, value: string][] {
  const hidden: readonly string[] = Object.values(JobBatchHeader);
  return Object.entries(headers).filter(([name]) => !hidden.includes(name));
}
