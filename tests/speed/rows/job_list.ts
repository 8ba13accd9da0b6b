/**
 * Pages of a job listing, in a queue with a million waiting and a million completed jobs.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { connect, type ListJobsOptions, type Queue } from "../../../mod.ts";
import { longestBlockMs } from "../longest_block.ts";
import type { Figures, Row } from "../row.ts";

const JOBS = 1_000_000;
const BATCH = 1_000;
const PAGE = 100;

/** With a key, each job has a row in its partition, which a listing of another state must skip. */
async function fill(queue: Queue): Promise<void> {
  const body = "x".repeat(100);
  for (let next = 0; next < JOBS;) {
    await queue.publishBatch(
      Array.from({ length: BATCH }, () => ({ body, key: `key-${next++ % 10_000}` })),
    );
  }
}

/** Reads all pages but the last, and returns the cursor of that one. */
async function lastCursor(queue: Queue, options: ListJobsOptions): Promise<string | undefined> {
  let cursor: string | undefined;
  for (let left = JOBS - PAGE; left > 0;) {
    const page = await queue.jobPage({ ...options, cursor, pageSize: Math.min(left, BATCH) });
    left -= page.jobs.length;
    cursor = page.cursor;
  }
  return cursor;
}

export const rows: readonly Row[] = [{
  name: "job-list",
  async measure(path) {
    await using cluster = await LocalCluster.start({ nodes: 1, program: { path, args: [] } });
    await using client = await connect(cluster.servers);
    await client.createQueue("jobs", { resultTtlMs: 3_600_000, fairKeys: true });
    const queue = client.queue("jobs");
    await fill(queue);
    await queue.work((job) => ({ id: job.id, isDone: true }), {
      concurrency: 2_000,
      maxJobs: JOBS,
    });
    await fill(queue);

    const pages: [label: string, options: ListJobsOptions, count: number][] = [];
    for (const state of ["waiting", "completed"] as const) {
      const cursor = await lastCursor(queue, { state });
      pages.push([`${state}, first page`, { state }, PAGE]);
      pages.push([`${state}, last page`, { state, cursor }, PAGE]);
      pages.push([`${state}, scan for an absent key`, { state, key: "absent" }, 0]);
    }
    pages.push(["retrying, empty", { state: "retrying" }, 0]);
    pages.push(["canceled, empty", { state: "canceled" }, 0]);

    const figures: Figures = {};
    figures["longest block, ms"] = await longestBlockMs(cluster.servers, async () => {
      for (const [label, options, count] of pages) {
        const startMs = performance.now();
        const { jobs } = await queue.jobPage(options);
        figures[`${label}, ms`] = performance.now() - startMs;
        assertEquals(jobs.length, count, label);
      }
    });
    return figures;
  },
}];
