import { runBatchKills, serveArguments } from "./batch_kills.ts";
import { processTest } from "./process_test_case.ts";

processTest(
  "batches complete exactly once, with the right results, while leaders and workers are killed",
  { serveArguments },
  async ({ cluster, shell }) => {
    console.log(await runBatchKills(cluster, shell, { batches: 6, batchSize: 200, kills: 2 }));
  },
);
