/**
 * An in-process FlowMQ broker for the tests of an application.
 *
 * It is the production node with an in-memory disk and network, and a clock that a test can
 * advance. Nodes serve it as `/testing.js`, and the npm package exports it as
 * `@flowmq/flowmq/testing`.
 *
 * ```ts
 * import assert from "node:assert/strict";
 * import { startTestBroker } from "@flowmq/flowmq/testing";
 *
 * await using broker = await startTestBroker();
 * const reminders = (await broker.connect()).queue("reminders");
 * const sent: string[] = [];
 * void reminders.work((job) => void sent.push(job.text()));
 *
 * await reminders.publish("renew", { delayMs: 86_400_000 });
 * await broker.advance(86_400_000);
 * assert.deepEqual(sent, ["renew"]);
 * ```
 *
 * @module
 */

export { startTestBroker } from "./test_broker.ts";
export type { AdvanceOptions, IdleOptions, TestBroker, TestBrokerOptions } from "./test_broker.ts";
