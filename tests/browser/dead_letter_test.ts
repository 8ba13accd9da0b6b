/** The page of a dead letter. */

import { assertEquals } from "@std/assert";
import { connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { seriousFindings } from "./accessibility.ts";
import { TestBrowser } from "./browser.ts";
import { startWithPages } from "./cluster_with_pages.ts";

Deno.test("a dead letter's page leads with the error, and retries or deletes it", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startWithPages({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("jobs", { historyMs: 60_000 });
  const jobs = client.queue("jobs");
  await jobs.publishBatch([{ body: { to: "ada" } }, { body: { to: "bob" } }]);
  const error = "Error: SMTP timeout\n    at send (mail.ts:12:7)\n    at handle (worker.ts:40:3)";
  for await (const delivery of jobs.consume({ drain: true })) await delivery.reject(error);
  await until("both are dead letters", async () => (await jobs.deadLetters()).length === 2);

  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(`${url(1)}#/queues/jobs/dead-letters`);
  await page.getByRole("link", { name: "jobs/0/0" }).click();
  await page.getByText(/^Rejected by/).waitFor();
  const titles = await page.locator("article .card h2").allInnerTexts();
  assertEquals(titles, ["Error", "Attempts: 1", "Payload", "Details"]);
  assertEquals(await page.locator(".error-detail").innerText(), error);
  assertEquals(await seriousFindings(page), []);
  await page.getByRole("button", { name: "Retry" }).click();
  await page.getByText("1 on their way back to their queue").waitFor();
  await until("it is back", async () => (await jobs.info()).ready === 1);

  await page.getByRole("link", { name: "jobs/0/1" }).click();
  await page.getByRole("button", { name: "Delete message" }).click();
  await page.getByRole("button", { name: "Delete the dead letter" }).click();
  await page.getByText("No dead letters").waitFor();
  assertEquals([await jobs.deadLetters(), (await jobs.info()).ready], [[], 1]);
  assertEquals(browser.problems, []);
});
