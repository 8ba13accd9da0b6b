/**
 * Measures the memory of stored results:
 * `deno run --v8-flags=--expose-gc server/queue/features/job_records_bench.ts`.
 *
 * @module
 */

import { INLINE_RESULT_BYTES_MAX } from "../../../format/job_record.ts";
import { JobRecords } from "./job_records.ts";

const COUNT = 1_000_000;

function usedBytes(): number {
  for (let i = 0; i < 3; i++) (globalThis as { gc?: () => void }).gc?.();
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

if (import.meta.main) {
  const tables: JobRecords[] = [];
  for (const bytes of [0, 15, 1_024]) {
    const length = 1 + bytes;
    const inline = length <= INLINE_RESULT_BYTES_MAX ? new Uint8Array(length) : undefined;
    const before = usedBytes();
    const records = new JobRecords({ counted: () => {} });
    tables.push(records);
    for (let offset = 0; offset < COUNT; offset++) {
      const result = inline ?? { entryIndex: 1 + offset, position: 56, length };
      const times = { publishedMs: 0, startedMs: 0, endedMs: offset };
      records.add({ offset, ...times, ending: "acked", attempts: 1, result });
    }
    const each = ((usedBytes() - before) / COUNT).toFixed(1);
    const startMs = performance.now();
    records.capture();
    const captureMs = (performance.now() - startMs).toFixed(1);
    console.log(`results of ${bytes} bytes: ${each} bytes per job, captured in ${captureMs} ms`);
  }
}
