/** The dashboard's tabs for the states of jobs, with their filters and actions. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { seriousFindings } from "./accessibility.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";

const HOUR_MS = 3_600_000;

const GONE = "Not applied: the message had left the queue";

/** Settings under which a failed job stays in "retrying" until the test promotes it. */
const SLOW_RETRIES = { resultTtlMs: HOUR_MS, backoffFirstMs: HOUR_MS, backoffMaxMs: HOUR_MS };

Deno.test("a job fails three times, is retried with the keyboard, and completes", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster();
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("sync", { ...SLOW_RETRIES, historyMs: HOUR_MS, order: "key" });
  const sync = client.queue("sync");
  const { id } = await sync.publish({ contact: 7 }, { key: "acme", jobId: "contact-7" });
  const blocked = await sync.publish({ contact: 8 }, { key: "acme" });
  let runs = 0;
  const worker = sync.work(async (job) => {
    if (++runs > 3) return { synced: runs };
    await job.saveCheckpoint({ page: runs });
    throw new Error(`CRM returned 503 in run ${runs}`);
  }, { maxJobs: 5, onFailure() {} });
  for (const attempts of [1, 2, 3]) {
    await until(`attempt ${attempts} has failed`, async () => {
      const job = await client.job(id);
      return job.state === "delayed" && job.attempts === attempts;
    });
    if (attempts < 3) await client.promoteMessage(id);
  }

  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(url(1));
  await page.getByRole("link", { name: "sync", exact: true }).last().press("Enter");
  await page.locator(".figure", { hasText: /^Retrying1$/ }).waitFor();
  await page.getByRole("link", { name: "Retrying 1" }).press("Enter");
  const row = page.getByRole("row", { name: /contact-7/ });
  await row.getByRole("cell", { name: "CRM returned 503 in run 3" }).waitFor();
  assertMatch(await row.innerText(), /acme\s+3\s+in \d+ /);

  await row.getByRole("link").press("Enter");
  const job = page.getByRole("region", { name: "Job" });
  assertEquals(await job.getByLabel("Checkpoint").innerText(), '{"page":3}');
  await job.getByText("Next attempt").waitFor();
  for (const run of [1, 2, 3]) {
    await page.getByRole("listitem").filter({ hasText: `attempt ${run}` })
      .getByText(`CRM returned 503 in run ${run}`).waitFor();
  }
  await page.goto(`${url(1)}#/queues/${blocked.id.replace("/", "/messages/")}`);
  await job.getByText("Blocked by").waitFor();
  await job.getByRole("link", { name: id }).press("Enter");
  await page.getByRole("link", { name: "All retrying jobs" }).press("Enter");

  await row.getByRole("checkbox").press("Space");
  const isFocused = (name: string) =>
    page.getByRole("button", { name }).and(page.locator(":focus")).waitFor();
  await page.keyboard.press("Shift+Tab");
  await page.keyboard.press("Enter");
  await page.getByRole("dialog", { name: "Delete 1 job?" }).waitFor();
  await page.keyboard.press("Enter");
  await isFocused("Delete 1");
  await page.keyboard.press("Shift+Tab");
  await page.keyboard.press("Shift+Tab");
  await isFocused("Run 1 now");
  await page.keyboard.press("Enter");
  await page.locator(":focus").getByText(`${id} Ready to run now`).waitFor();
  await page.getByText("No retrying jobs.").waitFor();

  await page.getByRole("link", { name: "Completed 2" }).press("Enter");
  await row.getByRole("cell", { name: '{"synced":4}' }).waitFor();
  assertEquals(await page.getByRole("checkbox").count(), 0);
  await worker;
  assertEquals(browser.problems, []);
});

Deno.test("jobs are filtered, paged and changed, on a phone", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("mails", { ...SLOW_RETRIES, order: "fifo" });
  const mails = client.queue("mails");
  await mails.publishBatch(
    Array.from({ length: 130 }, (_, i) => ({ body: `mail ${i}`, key: `a&b=${i % 50}?` })),
  );

  const browser = stack.use(await TestBrowser.open());
  const viewport = { width: 360, height: 740 };
  const page = await browser.page(`${url(1)}#/queues/mails/waiting`, { viewport });
  const open = (path: string) => page.goto(`${url(1)}#/queues/${path}`);
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const link = (name: string) => page.getByRole("link", { name, exact: true });
  const select = (name: string) => page.getByRole("checkbox", { name, exact: true }).check();
  const listed = (jobs: number) => page.getByRole("table", { name: `Jobs: ${jobs}`, exact: true });
  const outcomes = async () => {
    await page.getByRole("region", { name: "Outcomes" }).waitFor();
    return await page.locator(".outcomes li").allInnerTexts();
  };

  await t.step("the waiting jobs are listed in pages, newest first", async () => {
    await page.locator("[aria-current]", { hasText: "Waiting 130" }).waitFor();
    assertEquals(await listed(100).getByRole("link").first().innerText(), "0/129");
    await link("Next page").press("Enter");
    assertEquals(await listed(30).getByRole("link").first().innerText(), "0/29");
    assertEquals(await link("Next page").count(), 0);
    await page.getByRole("region", { name: "Jobs: waiting" }).and(page.locator(":focus")).waitFor();
  });

  await t.step("an invalid cursor links to the first page", async () => {
    await open("mails/waiting?cursor=junk");
    await page.getByRole("alert").getByText(/cursor/).waitFor();
    await link("First page").click();
    await listed(100).waitFor();
  });

  await t.step("a relative time in the URL is shown, and kept by the form", async () => {
    await open("mails/waiting?from=1h");
    await page.getByText(/^From: \d{4}-/).waitFor();
    await click("Filter");
    await click("Apply filters");
    await page.waitForURL(/from=\d{4}-/);
    const from = new URLSearchParams(page.url().split("?")[1]).get("from")!;
    assert(Math.abs(Date.now() - HOUR_MS - Date.parse(from)) < 60_000, from);
    await link("Clear filters").click();
  });

  await t.step("filters and the order start at the first page, and survive a reload", async () => {
    await page.getByLabel("Order").selectOption("Oldest first");
    await click("Filter");
    await page.getByLabel("Key").fill("a&b=7?");
    await page.getByLabel("From").fill("2020-01-02T03:04:05");
    await click("Apply filters");
    await listed(3).waitFor();
    await page.reload();
    await listed(3).waitFor();
    const ids = await listed(3).getByRole("link").allInnerTexts();
    assertEquals(ids, ["0/7", "0/57", "0/107"]);
    await click("Filter");
    assertEquals(await page.getByLabel("From").inputValue(), "2020-01-02T03:04:05");
    await page.getByLabel("To", { exact: true }).fill("2021-01-01T00:00:01");
    await click("Apply filters");
    await page.getByText("No waiting jobs match the filters.").waitFor();
    await link("Clear filters").click();
  });

  await t.step("a refresh keeps the selection, and each job gets its outcome", async () => {
    for (const offset of [0, 1, 2]) await select(`Select mails/0/${offset}`);
    const [first, second] = await mails.receive({ max: 2 });
    await mails.settle([{ leaseId: first!.leaseId, operation: "ack" }]);
    await page.waitForResponse(async (response) =>
      response.url().includes("/jobs?") && (await response.json()).jobs[0].id === "mails/0/2"
    );
    await link("Running 1").waitFor();
    assertEquals(await page.getByRole("row").getByRole("checkbox", { checked: true }).count(), 3);
    await click("Delete 3");
    await click("Delete 3 jobs");
    const [acked, leased, deleted] = await outcomes();
    assertEquals(acked, `mails/0/0 ${GONE}. The job is now completed`);
    assertMatch(leased!, /^mails\/0\/1 .*leased/);
    assertEquals(deleted, "mails/0/2 Deleted");
    await page.locator(".notices .bad").getByText("Deleted 1 of 3 jobs").waitFor();
    await page.locator(".notices .bad").getByRole("button").click();
    assertEquals((await client.job(second!.id)).state, "running");
  });

  await t.step("a running job is canceled, and is listed as canceled", async () => {
    await link("Running 1").click();
    await select("Select 1");
    assertEquals(await page.locator(".selection button").allInnerTexts(), ["Cancel 1"]);
    await click("Cancel 1");
    await click("Cancel 1 job");
    assertEquals(await outcomes(), ["mails/0/1 Canceled while it was running"]);
    await link("Canceled 1").click();
    await listed(1).getByRole("link", { name: "0/1" }).waitFor();
  });

  await t.step("a failed job is found by its key, and redriven", async () => {
    const leases = await mails.receive({ max: 2 });
    await mails.settle(leases.map(({ leaseId }) => ({ leaseId, operation: "reject" })));
    await link("Failed 2").waitFor();
    await open(`mails/failed?key=${encodeURIComponent("a&b=3?")}`);
    await select("Select 1");
    await click("Retry 1");
    assertEquals(await outcomes(), ["mails/0/3 Retried"]);
    assertEquals((await mails.deadLetters()).map((one) => one.text()), ["mail 4"]);
  });

  const dismiss = () => page.locator(".notices .bad").getByRole("button").click();
  const fail = async (name: string) => {
    const queue = client.queue(name);
    const before = (await queue.deadLetters()).length;
    const [lease] = await queue.receive({ waitMs: 5_000 });
    await queue.settle([{ leaseId: lease!.leaseId, operation: "reject" }]);
    await until("it is a dead letter", async () => (await queue.deadLetters()).length > before);
  };
  const redrive = async (name: string) => {
    await client.queue(name).redriveDeadLetters();
    await until("it is back", async () => (await client.queue(name).info()).ready === 1);
  };

  await t.step("an outcome reports the job's state after its message is gone", async () => {
    const unknown = "The job's state is unknown: it may have finished, or have been redriven";
    const cases = [
      ["recorded", HOUR_MS, "Delete", "The job is now waiting (redriven as recorded/0/1)"],
      ["unrecorded", 0, "Delete", unknown],
      ["uncanceled", 0, "Cancel", unknown],
    ] as const;
    for (const [name, resultTtlMs, action, state] of cases) {
      await client.createQueue(name, { resultTtlMs });
      await client.queue(name).publish("job");
      await open(`${name}/waiting`);
      await select(`Select ${name}/0/0`);
      await fail(name);
      await redrive(name);
      await click(`${action} 1`);
      await click(`${action} 1 job`);
      assertEquals(await outcomes(), [`${name}/0/0 ${GONE}. ${state}`]);
      await dismiss();
    }
  });

  await t.step("an outcome reports the job's state after its dead letter is gone", async () => {
    // The search has only the id of the redriven message, whose record does not follow the job.
    const cases = [
      ["failed", "Retry", /^recorded\/0\/1 .*The job's state is unknown/],
      ["failed?order=oldest", "Delete", /^recorded\/0\/0 .* waiting \(redriven as recorded\/0\/3/],
    ] as const;
    for (const [tab, action, outcome] of cases) {
      await open("recorded/waiting");
      await fail("recorded");
      await open(`recorded/${tab}`);
      await select("Select 1");
      await redrive("recorded");
      await click(`${action} 1`);
      if (action === "Delete") await click("Delete 1 dead letter");
      assertMatch((await outcomes())[0]!, outcome);
      await dismiss();
    }
  });

  await t.step("a redriven job's page has its body and Delete", async () => {
    await open("recorded/waiting");
    await link("0/0").click();
    await page.getByLabel("Body as Text").getByText("job").waitFor();
    await click("Delete message");
    await click("Delete recorded/0/3");
    await page.getByText("No waiting jobs.").waitFor();
    assertEquals((await client.job("recorded/0/0")).state, "removed");
  });

  await t.step("an action covers the former and the current dead-letter queue", async () => {
    await client.queue("moved").publishBatch([{ body: "old" }, { body: "new" }]);
    await fail("moved");
    await client.createQueue("shared.dead", { forDeadLetters: true });
    await client.editQueue("moved", { deadLetterQueue: "shared.dead" });
    await fail("moved");
    await open("moved/failed?order=oldest");
    await select("Select 2");
    await click("Delete 2");
    await click("Delete 2 dead letters");
    assertEquals(await outcomes(), ["moved/0/0 Deleted", "moved/0/1 Deleted"]);
    assertEquals(await client.queue("moved").deadLetters(), []);
  });

  await t.step("a job's page escapes control characters", async () => {
    const text = "a\u202eb\x1b";
    await client.queue("controls").publish(text, { key: text, headers: { note: text } });
    await open("controls/messages/0/0");
    await page.getByLabel("Body as Text").waitFor();
    assertEquals(await page.getByText("a\\u202eb\\u001b", { exact: true }).count(), 3);
  });

  await t.step("jobs are filtered by custom id and by batch", async () => {
    const batch = await client.batches.create({ completion: { queue: "albums" } });
    await client.createQueue("photos", SLOW_RETRIES);
    await batch.add("photos", "member");
    await client.queue("photos").publish("named", { jobId: "photo 7" });
    const filters = [["Custom id", "photo 7", "named"], ["Batch id", batch.id, "member"]] as const;
    for (const [label, value, body] of filters) {
      await open("photos/waiting");
      await listed(2).waitFor();
      await click("Filter");
      await page.getByLabel(label).fill(value);
      await click("Apply filters");
      await listed(1).getByRole("cell", { name: body }).waitFor();
    }
  });

  await t.step("an action spares the jobs of a recreated queue", async () => {
    await client.queue("temp").publish("junk");
    await open("temp/waiting");
    await select("Select 1");
    // The page keeps its selection only if it does not see that the queue is missing.
    await page.route("**/messages/0/0*", async (route) => {
      await client.deleteQueue("temp");
      await client.createQueue("temp", { resultTtlMs: 0 });
      await client.queue("temp").publish("important");
      await route.continue();
    }, { times: 1 });
    await click("Delete 1");
    await click("Delete 1 job");
    await page.locator(".notices .bad").getByText(/Deleted 0 of 1 job.*recreated/).waitFor();
    assertEquals((await client.queue("temp").info()).ready, 1);
  });

  await t.step("a queue without records and a search that stopped are explained", async () => {
    await open("temp/completed");
    await page.getByText(/keeps no .*records/).waitFor();
    // A real search stops only after very many jobs.
    const json = { jobs: [], cursor: "more", isPartial: true };
    await page.route("**/jobs?*key=rare*", (route) => route.fulfill({ json }));
    await open("mails/waiting?key=rare");
    await page.getByText("The search stopped at its limit.").waitFor();
    assertEquals(await page.getByText("No waiting jobs").count(), 0);
    const request = page.waitForRequest(/key=rare&cursor=more/);
    await link("Continue the search").click();
    await request;
  });

  const states = ["waiting", "scheduled", "retrying", "running", "completed", "failed", "canceled"];
  await t.step("every tab shows bodies, errors, results and keys as text, and fits", async () => {
    const text = `<img src=x onerror=alert(1)>${"W".repeat(80)}`;
    await client.createQueue("hostile", { ...SLOW_RETRIES, order: "fifo" });
    const queue = client.queue("hostile");
    const start = async (state: string) => {
      await queue.publish(text, { key: text, jobId: `<b>${state}` });
      return (await queue.receive({ leaseMs: HOUR_MS }))[0]!;
    };
    await queue.settle([
      { leaseId: (await start("retrying")).leaseId, operation: "nack", reason: text },
      { leaseId: (await start("failed")).leaseId, operation: "reject", reason: text },
      { leaseId: (await start("completed")).leaseId, operation: "ack", answer: text },
    ]);
    await client.cancelJob((await start("canceled")).id);
    await queue.progress((await start("running")).leaseId, text);
    await queue.publish(text, { key: text, jobId: "<b>scheduled", delayMs: HOUR_MS });
    await queue.publish(text, { key: text, jobId: "<b>waiting" });
    for (const state of states) {
      await open(`hostile/${state}`);
      await page.locator("[aria-current]", { hasText: new RegExp(`${state} 1`, "i") }).waitFor();
      const cell = page.getByRole("cell").filter({ hasText: `<b>${state}` });
      assert((await cell.innerText()).includes(text), state);
      assertEquals(await page.locator("main img, main b").count(), 0, state);
      assertEquals(await page.evaluate("document.documentElement.scrollWidth"), 360, state);
      assertEquals(await seriousFindings(page), [], state);
    }
  });

  await t.step("without job records, the overview takes the error from dead letters", async () => {
    await client.createQueue("flaky", { ...SLOW_RETRIES, resultTtlMs: 0 });
    const flaky = client.queue("flaky");
    await flaky.publishBatch(Array.from({ length: 15 }, () => ({ body: "job" })));
    const leases = await flaky.receive({ max: 15 });
    await flaky.settle(leases.map(({ leaseId }, i) => ({
      leaseId,
      operation: i < 3 ? "reject" : "nack",
      reason: i === 2 ? "Timeout" : `<b>Order ${i} not found`,
    })));
    await page.goto(`${url(1)}#/`);
    const alert = page.getByText("flaky (jobs keep failing, most often with <b>Order * not found)");
    await alert.getByRole("link", { name: "flaky" }).click();
    await listed(12).waitFor();
    await page.getByText("To see the errors of these jobs").waitFor();
  });

  await t.step("the actions and the list follow the permissions", async () => {
    const { token } = await client.users.add("root", ["admin"]);
    const admin = stack.use(await connect(cluster.servers, { token }));
    const logIn = async (name: string, allow: string[]) => {
      await page.getByLabel("Token").fill((await admin.users.add(name, allow)).token);
      await page.keyboard.press("Enter");
    };
    await open("hostile/retrying");
    await logIn("support", ["consume=hostile", "cancel=hostile"]);
    await select("Select 1");
    assertEquals(await page.locator(".selection button").allInnerTexts(), ["Cancel 1", "Delete 1"]);
    await page.getByRole("button", { name: /Log out/ }).click();
    await logIn("on-call", ["monitor"]);
    await page.getByText("Viewing retrying jobs requires the permission consume=hostile").waitFor();
    await link("Retrying 1").waitFor();
    await link("Queues").click();
    await page.getByText("flaky (jobs keep failing)").waitFor();
  });
  assertEquals(browser.problems, []);
});
