/** The dashboard's pages for jobs and batches. */

import { assert, assertEquals } from "@std/assert";
import { connect } from "../../mod.ts";
import { parseLossless } from "../../lib/text/lossless_json.ts";
import { until } from "../waiting.ts";
import { seriousFindings } from "./accessibility.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";

Deno.test("jobs and batches are shown and canceled, on a phone and behind a path prefix", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("videos", { resultTtlMs: 3_600_000, backoffFirstMs: 0 });
  await client.createQueue("albums", { resultTtlMs: 0 });
  const videos = client.queue("videos");
  const lease = async () => (await videos.receive({ waitMs: 5_000 }))[0]!.leaseId;

  const browser = stack.use(await TestBrowser.open());
  const viewport = { width: 390, height: 844 };
  const home = `${url(1)}ops/mq/`;
  const page = await browser.page(`${url(1)}v1/whoami`, { viewport });
  await page.route("**", (route) => {
    const target = route.request().url();
    if (target.startsWith(home)) return route.continue({ url: target.replace(home, url(1)) });
    browser.problems.push(`${target} lacks the prefix`);
    return route.abort();
  });
  const open = (path: string) => page.goto(`${home}#/queues/${path}`);
  const button = (name: string) => page.getByRole("button", { name, exact: true });
  const job = page.getByRole("region", { name: "Job" });
  const shows = (text: string) => job.getByText(text, { exact: true }).waitFor();
  const checkLayout = async () => {
    assertEquals(await page.evaluate("document.documentElement.scrollWidth"), viewport.width);
    assertEquals(await seriousFindings(page), []);
  };

  await t.step("a job shows its error, live progress and result as text", async () => {
    await videos.publish("intro.mp4");
    await videos.settle([{ leaseId: await lease(), operation: "nack", reason: "<b>codec</b>" }]);
    const leaseId = await lease();
    await open("videos/waiting");
    await page.getByLabel("Job id").fill("0/0");
    await button("Find job").click();
    await shows("running");
    await shows("<b>codec</b>");
    await videos.progress(leaseId, { percent: 40 });
    await job.locator('progress[value="40"]').waitFor();
    await videos.settle([{ leaseId, operation: "ack", answer: `<i>${"x".repeat(500)}</i>` }]);
    await page.getByLabel("Result as Text").getByText("<i>xxx").waitFor();
    assertEquals(await button("Cancel job").count(), 0);
    assertEquals(await page.getByRole("link", { name: "Batches" }).count(), 0);
    await checkLayout();
  });

  await t.step("a custom id finds its job, and a cooldown is lifted", async () => {
    await client.createQueue("hooks", { resultTtlMs: 3_600_000, fairKeys: true });
    const hooks = client.queue("hooks");
    await hooks.publish("x", { jobId: "<b>order 17" });
    await hooks.receive();
    await open("hooks/running");
    await page.getByText(/^Started .*, 1 attempt$/).waitFor();
    await page.getByLabel("Job id").fill("<b>order 17");
    await button("Find job").click();
    await shows("<b>order 17");
    await shows("Running for");
    await hooks.cooldown({ key: "acme", forMs: 3_600_000 });
    await open("hooks");
    await button("Lift").waitFor();
    await checkLayout();
    await button("Lift").click();
    await until("it is lifted", async () => (await hooks.cooldowns()).cooldowns.length === 0);
  });

  await t.step("a result keeps its 64-bit integers", async () => {
    await client.createQueue("ids", { resultTtlMs: 3_600_000 });
    await client.queue("ids").publish("next");
    await client.queue("ids").work(() => parseLossless("[12345678901234567891]"), { maxJobs: 1 });
    await open("ids/messages/0/0");
    const shown = await page.getByLabel("Result as JSON").textContent();
    assertEquals(shown, "[\n  12345678901234567891\n]");
  });

  await t.step("a redriven job is canceled by its original id", async () => {
    await videos.publish("outro.mp4");
    await videos.settle([{ leaseId: await lease(), operation: "reject" }]);
    await until("it is a dead letter", async () => (await videos.deadLetters()).length === 1);
    await videos.redriveDeadLetters();
    await lease();
    await open("videos/messages/0/1");
    await job.getByRole("link", { name: "videos/0/2" }).waitFor();
    // A confirmation closes when the queue's id changes, and also when that id is first loaded.
    await page.getByRole("region", { name: "Details" }).waitFor();
    await button("Cancel job").click();
    await button("Cancel job videos/0/2").click();
    await shows("canceled");
    assertEquals((await client.job("videos/0/1")).state, "canceled");
  });

  const batch = await client.batches.create({ completion: { queue: "albums", body: "done" } });
  await t.step("a member links to its batch, and hides the ticket", async () => {
    await batch.add("videos", "a");
    const { id } = await batch.add("videos", "b");
    await batch.seal();
    await videos.settle([{ leaseId: await lease(), operation: "ack" }]);
    await open(id.replace("/", "/messages/"));
    await page.getByRole("region", { name: "Details" }).waitFor();
    assert(!(await page.content()).includes(batch.ticket.split(":")[0]!));
    await page.getByRole("link", { name: `batch ${batch.id}` }).click();
    await page.getByText("1 of 2 finished").waitFor();
    await checkLayout();
    await button("Cancel batch").click();
    await button("Cancel the batch").click();
    await page.getByText(`Canceled batch ${batch.id}`).waitFor();
    await page.getByRole("link", { name: "All batches" }).click();
    await page.getByRole("row", { name: /canceled 2 of 2/ }).waitFor();
    await client.batches.create({ completion: { queue: "albums", body: "second" } });
    assertEquals((await client.batches.list("albums", { limit: 1 })).map(({ id }) => id), [
      batch.id,
    ]);
  });

  await t.step("a long list is complete and searchable", async () => {
    const create = () => client.batches.create({ completion: { queue: "many" } });
    await Promise.all(Array.from({ length: 100 }, create));
    await open("many/batches");
    const link = (name: string) => page.getByRole("link", { name, exact: true });
    await link("0/99").waitFor();
    await page.getByText("100 batches").waitFor();
    await page.keyboard.press("End");
    await link("0/0").waitFor();
    await page.getByLabel("Find a batch by id").fill("many/0/50");
    await link("0/50").click();
    await page.getByRole("heading", { name: "Batch many/0/50" }).waitFor();
  });

  await t.step("a missing record is explained", async () => {
    await client.cancelJob(batch.id);
    await open("albums/messages/0/0");
    await job.getByText("because albums keeps no job records").waitFor();
    await page.getByText("Completion job of batch albums/0/0").waitFor();
    await client.editQueue("videos", { resultTtlMs: 1_000, acceptLoss: true });
    await until("it has expired", () => client.job("videos/0/0").then(() => false, () => true));
    await open("videos/messages/0/0");
    await job.getByText("its record has expired").waitFor();
  });

  await t.step("a publisher sees a job, but not its message or Cancel", async () => {
    const { id } = await videos.publish("private");
    await client.users.add("root", ["admin"]);
    const { token } = await client.users.add("uploader", ["publish=videos"]);
    await open(id.replace("/", "/messages/"));
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
    await page.getByText("Viewing the message requires the permission consume=videos").waitFor();
    await shows("waiting");
    assertEquals(await button("Cancel job").count(), 0);
    assertEquals(await page.getByRole("article").getByRole("alert").count(), 0);
  });
  assertEquals(browser.problems, []);
});
