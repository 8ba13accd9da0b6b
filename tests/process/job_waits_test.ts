/**
 * Long polls for jobs race with their timeouts on the real clock of the program under test.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { processTest } from "./process_test_case.ts";

processTest(
  "a node survives waits that time out as their jobs finish",
  { nodes: 1 },
  async (test) => {
    const client = await test.connect("worker");
    await client.createQueue("reports", { resultTtlMs: 3_600_000 });
    const reports = client.queue("reports");
    void reports.work(() => new Promise((end) => setTimeout(end, 100, "done")), {
      concurrency: 50,
    });
    const http = test.cluster.node(1).clientAddress.replace(/\d+$/, "7401");
    for (let round = 0; round < 30; round++) {
      const receipts = await reports.publishBatch(
        Array.from({ length: 50 }, (_, body) => ({ body })),
      );
      await Promise.all(receipts.map(async ({ offset }, i) => {
        const path = `/v1/queues/reports/messages/0/${offset}/job?wait=${60 + i}ms`;
        const response = await fetch(`http://${http}${path}`);
        assertEquals(response.status, 200, await response.text());
      }));
    }
  },
);
