/**
 * Runs the recipes of deploy/ and Flower with the real programs. They share one cluster and one
 * installation, which take most of the time.
 *
 * @module
 */

import { isInstalled } from "../is_installed.ts";
import { withAmqp } from "../amqp/programs.ts";
import { hasConda, installFromConda } from "../process/client_programs.ts";
import { processTest } from "../process/process_test_case.ts";
import { testAutoscaling } from "./autoscaling.ts";
import { FLOWER_PACKAGES, testFlower } from "./flower.ts";
import { testS3Backups } from "./s3_backups.ts";

const flowerSource = Deno.env.get("FLOWMQ_FLOWER_SOURCE");
const hasPrometheus = await isInstalled("prometheus");

processTest(
  "recipes",
  { serveArguments: ["--shards=3"], adapt: withAmqp },
  async (test, context) => {
    const packages = ["rclone", ...flowerSource ? FLOWER_PACKAGES : []];
    if (hasConda) await installFromConda(test.shell, "conda", packages);
    const first = await test.connect("first");
    const { token: adminToken } = await first.users.add("admin", ["admin"]);
    const cluster = { test, adminToken, admin: await test.connect("admin", { token: adminToken }) };
    await context.step({
      name: "a failed backup to S3 never replaces a good one (needs micromamba)",
      ignore: !hasConda,
      fn: () => testS3Backups(cluster),
    });
    await context.step({
      name: "Flower shows queue lengths (needs micromamba and FLOWMQ_FLOWER_SOURCE)",
      ignore: !hasConda || !flowerSource,
      fn: () => testFlower(cluster, flowerSource!),
    });
    // Last, because it kills the nodes.
    await context.step({
      name: "KEDA's queries count running jobs, and fail in an outage (needs prometheus)",
      ignore: !hasPrometheus,
      fn: () => testAutoscaling(cluster),
    });
  },
);
