/**
 * Applications that read the status of jobs, wait for their results, and cancel them.
 *
 * @module
 */

import {
  type Client,
  ErrorCode,
  FlowMQError,
  JobCanceledError,
  JobFailedError,
  type JobStatus,
  RequestTimeoutError,
} from "../../../client/mod.ts";
import { formatMessageId, type MessagePlace } from "../../../client/common/message_id.ts";
import type { JobWatch, ObservedJob } from "../checkers/job_checker.ts";
import type { Application } from "./workload.ts";

/** Maximum number of requests that one application has in flight. */
const REQUESTS_MAX = 12;

/** Reads and awaits jobs. Some are read again much later, and once more after the faults end. */
export async function watchJobs(application: Application, client: Client): Promise<void> {
  const { random, workload } = application;
  const known: MessagePlace[] = [];
  const read = (place: MessagePlace) =>
    request(application, place, "status", async (id, watch) => {
      jobsOf(application).observed(watch, fieldsOf(await client.job(id)), "status");
    });
  const wait = (place: MessagePlace) =>
    request(application, place, "wait", async (id, watch) => {
      const timeoutMs = random.chance(0.5) ? Math.round(random.magnitude(50, 5_000)) : undefined;
      const job = await client.waitForJob(id, { timeoutMs }).then(
        (result): ObservedJob => ({ state: "completed", result }),
        (error): ObservedJob => {
          if (error instanceof JobCanceledError) return { state: "canceled" };
          if (error instanceof JobFailedError) return fieldsOf(error.job);
          if (error instanceof RequestTimeoutError && timeoutMs === undefined) {
            application.world.violated("a wait outlasts any outage", error.message);
          }
          throw error;
        },
      );
      jobsOf(application).observed(watch, job, "wait");
    });
  while (!workload.diligent) {
    const place = known.length > 0 && random.chance(0.3)
      ? random.pick(known)
      : pickJob(application);
    if (place !== undefined && application.waits.size < REQUESTS_MAX) {
      known.push(place);
      const mayWait = application.waits.size < REQUESTS_MAX / 2;
      void (mayWait && random.chance(0.4) ? wait(place) : read(place));
    }
    await application.sleep(random.wait(workload.settings.jobs.pauseMs));
  }
  for (const place of random.shuffle(known).slice(0, 20)) await read(place);
  for (const place of [...jobsOf(application).recent]) await read(place);
}

/** Cancels jobs, often running ones, and sometimes twice at once. */
export async function cancelJobs(application: Application, client: Client): Promise<void> {
  const { random, workload } = application;
  const cancel = (place: MessagePlace) =>
    request(application, place, "cancel", async (id, watch) => {
      jobsOf(application).canceled(watch, await client.cancelJob(id));
    });
  while (!workload.diligent) {
    const place = jobsOf(application).slow.pop() ?? pickJob(application);
    if (place !== undefined && application.waits.size < REQUESTS_MAX) {
      void cancel(place);
      if (random.chance(0.2)) void cancel(place);
    }
    await application.sleep(random.wait(workload.settings.jobs.pauseMs));
  }
}

function jobsOf({ workload }: Application) {
  return workload.cluster.queueChecker.jobs;
}

/** Picks a job that was just delivered, or a confirmed one, usually recent. */
function pickJob(application: Application): MessagePlace | undefined {
  const { random, workload: { cluster: { queueChecker: { jobs, publishes } } } } = application;
  const recentOf = <T>(list: readonly T[]) =>
    list.at(-Math.floor(random.magnitude(1, list.length + 1)));
  if (jobs.recent.length > 0 && random.chance(0.5)) return recentOf(jobs.recent);
  const { queue, place } = recentOf(publishes.filter(({ place }) => place !== undefined)) ?? {};
  return place && { queue: queue!, partition: place.partition, offset: place.offset };
}

/** Sends a request about a job, and checks the errors that are about its record. */
async function request(
  application: Application,
  place: MessagePlace,
  kind: "status" | "wait" | "cancel",
  send: (id: string, watch: JobWatch) => Promise<void>,
): Promise<void> {
  const { world } = application;
  const jobs = jobsOf(application);
  const id = formatMessageId(place);
  const watch = jobs.watch(place);
  const pending = { what: `${kind} ${id}`, abandon: () => jobs.unwatch(watch) };
  application.waits.add(pending);
  try {
    await send(id, watch);
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    if (error.code === ErrorCode.jobNotFound) {
      world.violated("a confirmed job is found", error.message);
    } else if (error.code === ErrorCode.jobRecordExpired && kind !== "cancel") {
      jobs.observed(watch, { state: "unrecorded" }, kind);
    } else if (error.code === ErrorCode.noJobRecords) jobs.lackedRecords(watch);
    else world.counters.add(`client: job ${kind}: ${error.name} ${error.code}`);
  } finally {
    pending.abandon();
    application.waits.delete(pending);
  }
}

/** Lists absent fields too, so that they are checked. */
function fieldsOf(job: JobStatus): ObservedJob {
  const { state, messageId, attempts, error, reason, progress, result } = job;
  return { state, messageId, attempts, error, reason, progress, result };
}
