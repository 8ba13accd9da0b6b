/**
 * Runs Flower with a Celery worker, and reads its broker page.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { hashPassword } from "../../lib/wire/format/password_hash.ts";
import { amqpUrlOf } from "../amqp/programs.ts";
import { ownHost } from "../loopback.ts";
import { repositoryRoot } from "../paths.ts";
import { until } from "../waiting.ts";
import { get, httpAddressOf, type RecipeCluster } from "./recipe_cluster.ts";

/** Flower's dependencies. */
export const FLOWER_PACKAGES: readonly string[] = [
  "celery=5.6.3",
  "humanize",
  "prometheus_client",
  "pytz",
  "tornado",
];

/** @param source A checkout of Flower. */
export async function testFlower({ test, admin }: RecipeCluster, source: string): Promise<void> {
  const allow = ["publish", "consume", "manage", "login"];
  const password = hashPassword("secret", new Uint8Array(4));
  await admin.users.setPassword("celery", password, { allow, create: true });
  const [first, second] = test.cluster.nodes;
  const broker = amqpUrlOf(first!.clientAddress).replace("guest:guest", "celery:secret");
  const python = (virtualHost: string) =>
    `AMQP_URL=${broker}/${virtualHost} PYTHONPATH=${source}:${repositoryRoot}tests/recipes ` +
    "PYTHONPYCACHEPREFIX=pycache exec conda/bin/python";

  // Flower requests another path for the default virtual host.
  for (const [virtualHost, tasks] of [["shop", 5], ["", 3]] as const) {
    const host = ownHost();
    await using worker = test.shell.start(
      `${python(virtualHost)} -m celery -A flower_tasks worker -l info -P threads -c 1 ` +
        "--prefetch-multiplier 1 --without-mingle 2>&1",
    );
    await worker.printed(/ ready\./, 120);
    await test.shell.output(`${python(virtualHost)} -m flower_tasks ${tasks}`, 120);
    await using flower = test.shell.start(
      `${python(virtualHost)} -m flower -A flower_tasks flower --address=${host} ` +
        `--broker-api=http://${httpAddressOf(second!)}/api/ 2>&1`,
    );
    await flower.printed(/Visit me at/, 120);
    const expected = ["celery", `${tasks}`, "1", `${tasks - 1}`, "1", "N/A"];
    let cells: string[] = [];
    await until("Flower shows the queue", async () => {
      const [, page] = await get(`http://${host}:5555/broker`).catch(() => [0, ""] as const);
      cells = Array.from(page.matchAll(/<td[^>]*>(.*?)<\/td>/g), ([, text]) => text!);
      return cells.join() === expected.join();
    }).catch(() => {});
    assertEquals(cells, expected, `name, messages, unacked, ready, consumers\n${flower.stdout}`);
  }
}
