/**
 * Runs unmodified SQS clients against three nodes. They need only the endpoint address.
 *
 * @module
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { allocateAddresses } from "../loopback.ts";
import { program } from "../process/program.ts";
import { hasConda, succeeds } from "../process/client_programs.ts";
import { longSeconds } from "../process/shell.ts";
import { until } from "../waiting.ts";
import { SqsPrograms } from "./programs.ts";

/** The number of tasks for the Celery worker. */
const tasks = Number(Deno.env.get("FLOWMQ_CELERY_TASKS") ?? 500);

const clients: Readonly<Record<string, { readonly line: string; readonly isHere: boolean }>> = {
  "boto3, which speaks JSON": { line: "conda/bin/python scenario.py", isHere: hasConda },
  "an old boto3, which speaks the query protocol": {
    line: "/usr/bin/python3 scenario.py",
    isHere: succeeds("/usr/bin/python3 -c 'import boto3'"),
  },
  "the SDK for JavaScript, sqs-producer and sqs-consumer": {
    line: "node scenario.mjs",
    isHere: true,
  },
  "the aws command": { line: "NAME=aws AWS=conda/bin/aws bash scenario.sh", isHere: hasConda },
  "an old aws command": {
    line: "NAME=old-aws AWS=/usr/bin/aws bash scenario.sh",
    isHere: succeeds("/usr/bin/aws --version"),
  },
  "AsyncAws for PHP": {
    line: "php scenario.php",
    isHere: succeeds("command -v php && test -e /usr/share/php/AsyncAws/Sqs/autoload.php"),
  },
  "an old SDK for Ruby": {
    line: "/usr/bin/ruby scenario.rb",
    isHere: succeeds("/usr/bin/ruby -e \"require 'aws-sdk-v1'\""),
  },
  "a worker of Celery": {
    line: `conda/bin/celery -A tasks worker -l error --without-gossip --without-mingle ` +
      `--without-heartbeat -c 2 > worker.log 2>&1 & worker=$!; conda/bin/python tasks.py ${tasks}; ` +
      "status=$?; kill $worker; wait $worker; exit $status",
    isHere: hasConda,
  },
};

async function isReady(url: string): Promise<boolean> {
  const response = await fetch(`${url}/readyz`).catch(() => undefined);
  await response?.body?.cancel();
  return response?.ok ?? false;
}

Deno.test("clients of SQS", async (test) => {
  using programs = await SqsPrograms.install();
  await using cluster = await LocalCluster.start({ nodes: 3, ...allocateAddresses(3), program });
  const urls = cluster.servers.map((server) => `http://${server.replace(/\d+$/, "7401")}`);
  // A node opens its default HTTP port after it reports ready.
  for (const url of urls) await until(`${url} is ready`, () => isReady(url));
  let turn = 0;
  for (const [name, { line, isHere }] of Object.entries(clients)) {
    await test.step({
      name,
      // Skipped if the client is not installed.
      ignore: !isHere,
      async fn() {
        const { code, stdout, stderr } = await programs.run(line, urls[turn++ % 3]!, longSeconds);
        assertEquals(code, 0, stderr + stdout);
        assertStringIncludes(stdout, "done");
      },
    });
  }
});
