/**
 * Tests of an application that use the npm package's test broker, one for each test runner.
 *
 * @module
 */

/** Covers the node's code that uses the newest built-ins: dead letters, schedules and snapshots. */
const scenario = `
async function scenario(startTestBroker, { QueueNotFoundError }, realSleep) {
  const broker = await startTestBroker({ now: Date.UTC(2030, 0, 1) });
  const client = await broker.connect();
  const error = await client.queue("missing").info().catch((error) => error);
  assert.ok(error instanceof QueueNotFoundError);

  const jobs = client.queue("jobs");
  const seen = [];
  void jobs.work(async (job) => {
    await realSleep(1);
    seen.push(job.text());
    if (job.text() === "bad") throw new Error("bad");
  });
  await jobs.publish("bad");
  await jobs.publish("delayed", { delayMs: 86_400_000 });
  await jobs.schedules.add({ cron: "0 9 * * *", timeZone: "Europe/Paris", body: "daily" });
  for (let i = 0; i < 10; i++) await client.queue("large").publish(new Uint8Array(500_000));
  await broker.advance(86_400_000);
  assert.equal(seen.join(), "bad,".repeat(10) + "daily,delayed");
  assert.equal((await jobs.deadLetters()).length, 1);
  assert.equal((await jobs.redriveDeadLetters()).moved, 1);
  await broker.close();
}
const { setTimeout: realSetTimeout } = globalThis;
const run = () =>
  scenario(startTestBroker, flowmq, (ms) => new Promise((done) => realSetTimeout(done, ms)));
`;

const imports = `
import assert from "node:assert";
import * as flowmq from "@flowmq/flowmq";
import { startTestBroker } from "@flowmq/flowmq/testing";${scenario}`;

export const testBrokerFiles: Readonly<Record<string, string>> = {
  "broker/deno.mjs": `${imports}
    Deno.test("runs", { sanitizeOps: true, sanitizeResources: true }, run);`,
  "broker/node.mjs": `${imports}
    import { test } from "node:test";
    test("runs", run);
    test("runs with fake timers", (t) => (t.mock.timers.enable(), run()));
    test("a broker that is left open lets the process exit", async () => {
      await (await (await startTestBroker()).connect()).queue("jobs").publish("x");
    });`,
  "broker/bun.mjs": `${imports}
    import { jest, test } from "bun:test";
    test("runs", run, 60_000);
    test("runs with fake timers", () => (jest.useFakeTimers(), run()), 60_000);`,
  "broker.test.js": `
    const assert = require("node:assert");
    const flowmq = require("@flowmq/flowmq");
    const { startTestBroker } = require("@flowmq/flowmq/testing");${scenario}
    test("runs with fake timers", () => (jest.useFakeTimers(), run()));`,
  "vitest/broker.test.js": `${imports}
    import { test, vi } from "vitest";
    test("runs with fake timers", () => (vi.useFakeTimers(), run()));`,
};
