/**
 * The HTTP port. Needs `wrk` and `prlimit`.
 *
 * @module
 */

import { abuse, startCluster } from "../../process/http_abuse.ts";
import { publishToBareHandler, publishToNode } from "../../process/http_speed.ts";
import type { WrkRun } from "../../process/wrk.ts";
import { receiveOneByOne } from "../../sqs/speed.ts";
import type { Figures, Row } from "../row.ts";

const SECONDS = 2;
const ABUSE_SECONDS = 10;

function publishFigures({ requests, requestsPerSecond, cpuSeconds }: WrkRun): Figures {
  return {
    "requests per second": requestsPerSecond,
    "CPU per request, µs": cpuSeconds / requests * 1e6,
  };
}

export const rows: readonly Row[] = [{
  name: "http-publish",
  measure: (path) => publishToNode({ path, args: [] }, SECONDS).then(publishFigures),
  reference: {
    name: "bare handler",
    measure: () => publishToBareHandler(SECONDS).then(publishFigures),
  },
}, {
  name: "sqs-receive",
  async measure(path) {
    const result = await receiveOneByOne({ path, args: [] }, SECONDS);
    return {
      "received and deleted per second": result.messagesPerSecond,
      "node CPU per message, µs": result.cpuSecondsPerMessage * 1e6,
    };
  },
}, {
  name: "http-abuse",
  async measure(path) {
    await using cluster = await startCluster({ path, args: [] });
    const run = await abuse(cluster, 1, ABUSE_SECONDS);
    return {
      "native publish p50, ms": run.native.latency.percentileMs(0.5),
      "native publish p99, ms": run.native.latency.percentileMs(0.99),
      "failed requests": [run.native, run.livez, run.upload].flatMap((one) => one.failures).length,
      "CPU of the nodes, s": run.nodeCpuSeconds,
      "CPU of the abuser, s": run.loadCpuSeconds,
    };
  },
}];
