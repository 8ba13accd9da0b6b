/** The dashboard's dead-letter list and detail page. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { connect, UnrecoverableError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { seriousFindings } from "./accessibility.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";

Deno.test("a dead letter's page leads with the error, and retries or deletes it", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("jobs", { historyMs: 60_000, maxMessages: 9, overflow: "dropOldest" });
  const jobs = client.queue("jobs");
  await jobs.publishBatch([{ body: { to: "ada" } }, { body: { to: "bob" } }]);
  const error = "SMTP timeout\nafter 3 tries";
  await jobs.work(function sendMail() {
    throw new UnrecoverableError(error);
  }, { drain: true, onFailure() {} });
  await until("both are dead letters", async () => (await jobs.deadLetters()).length === 2);

  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(`${url(1)}#/queues/jobs/messages/0/0`);
  await page.getByRole("link", { name: "jobs.dead/0/0" }).click();
  assertMatch(await page.getByLabel("Stack trace").innerText(), /^UnrecoverableError\n.*sendMail/);
  await page.getByText(/^Rejected by/).waitFor();
  const titles = await page.locator("article .card h2").allInnerTexts();
  assertEquals(titles, ["Error", "Attempts: 1", "Payload", "Details"]);
  assertEquals(await page.locator(".error-detail").innerText(), error);
  await page.getByText("a retry can lose messages").waitFor();
  assertEquals(await seriousFindings(page), []);
  await page.getByRole("button", { name: "Retry" }).click();
  await page.getByText("Retried 1 dead letter").waitFor();
  await page.getByLabel("Dead letters").getByText("a retry can lose messages").waitFor();
  await until("it is back", async () => (await jobs.info()).ready === 1);

  await page.getByRole("link", { name: "jobs/0/1" }).click();
  await page.getByRole("button", { name: "Delete message" }).click();
  await page.getByRole("button", { name: "Delete jobs.dead/0/1" }).click();
  await page.getByText("No failed jobs").waitFor();
  assertEquals([await jobs.deadLetters(), (await jobs.info()).ready], [[], 1]);
  assertEquals(browser.problems, []);
});

Deno.test("the list of dead letters groups, searches, and acts on a selection, on a phone", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  const jobs = client.queue("jobs");
  await jobs.publishBatch(Array.from({ length: 2_400 }, (_, i) => ({ body: { job: `<${i}>` } })));
  for await (const delivery of jobs.consume({ drain: true, prefetch: 500 })) {
    const { offset } = delivery;
    void delivery.reject(offset % 4 === 0 ? `Order ${offset} not found` : "HTTP 503");
  }
  const dead = async () => (await client.queue("jobs.dead").info()).ready;
  await until("all are dead letters", async () => await dead().catch(() => 0) === 2_400);

  const browser = stack.use(await TestBrowser.open());
  const viewport = { width: 390, height: 844 };
  const page = await browser.page(`${url(1)}#/queues/jobs/failed`, { viewport });
  const click = (name: string | RegExp) => page.getByRole("button", { name }).last().click();
  const select = (name: string) => page.getByRole("checkbox", { name, exact: true }).check();
  const notice = (kind: string, text: RegExp) =>
    page.locator(`.notices p${kind}`).filter({ hasText: text }).waitFor();

  await t.step("it states what it covers, the newest first, in the full width", async () => {
    await page.getByText("Showing the newest 2,000 of 2,400 dead letters.").waitFor();
    const [newest] = (await jobs.deadLetters({ limit: 2_400 })).slice(-1);
    const cell = page.getByRole("cell").first();
    assertEquals(await cell.getByRole("link").innerText(), `jobs/0/${newest!.death!.offset}`);
    assert((await cell.boundingBox())!.width > 350);
    assertEquals(await page.evaluate("document.documentElement.scrollWidth"), viewport.width);
    await click("Load the rest");
    await page.getByText("Showing all 2,400 dead letters.").waitFor();
  });

  await t.step("a whole group is retried", async () => {
    await click("600 Order * not found");
    await select("Select 600");
    await click("Retry 600");
    await notice(":not(.bad)", /Retried 600 dead letters/);
    await page.getByText("Showing all 1,800 dead letters.").waitFor();
    await until("they are back", async () => (await jobs.info()).ready === 600);
  });

  await t.step("a proxy's login page or timeout is no success", async () => {
    await page.getByRole("searchbox").fill("<1>");
    await page.getByText("1 match in all 1,800 dead letters.").waitFor();
    await page.reload();
    await page.getByText("1 match in all 1,800 dead letters.").waitFor();
    await select("Select jobs/0/1");
    const responses = [
      [{ status: 302, headers: { location: "/" } }, /Retried 0 of 1 .* requires a login/],
      [{ status: 504 }, /Retried 0 of 1 .* may have been applied/],
    ] as const;
    for (const [response, text] of responses) {
      await page.route(/:redrive$/, (route) => route.fulfill(response), { times: 1 });
      await click("Retry 1");
      await notice(".bad", text);
      await click("Dismiss");
    }
  });

  await t.step(
    "a deletion reports dead letters that another user has already removed",
    async () => {
      await page.getByRole("searchbox").fill("<239");
      await page.getByText("9 matches in all 1,800 dead letters.").waitFor();
      await jobs.redriveDeadLetters({ ids: ["jobs/0/2399"] });
      await select("Select 9");
      await click("Delete 9");
      await click("Delete 9 dead letters");
      await notice(".bad", /Deleted 8 of 9 dead letters.*no such dead letter/);
      assertEquals(await dead(), 1_791);
    },
  );

  await t.step("a user who may only consume gets no buttons", async () => {
    await client.users.add("root", ["admin"]);
    const { token } = await client.users.add("reader", ["consume"]);
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
    await page.getByText("0 matches").waitFor();
    await page.getByRole("searchbox").fill("");
    await page.getByText("Showing all 1,791 dead letters.").waitFor();
    assertEquals(await page.getByRole("checkbox").count(), 0);
    assertEquals(await page.getByRole("button", { name: /Retry|Delete/ }).count(), 0);
  });
  assertEquals(browser.problems, []);
});

Deno.test("Delete spares the dead letters of a recreated queue, and those that arrive later", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("jobs");
  const dead = client.queue("jobs.dead");
  await dead.publish("junk");
  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(`${url(1)}#/queues/jobs/failed`);
  const click = (name: string) => page.getByRole("button", { name }).last().click();
  await page.getByRole("checkbox", { name: "Select 1", exact: true }).check();
  await client.deleteQueue("jobs.dead");
  await dead.publish("important");
  await click("Delete 1");
  await click("Delete 1 dead letter");
  await page.getByText(/Deleted 0 of 1 .* recreated/).waitFor();
  await click("Refresh");
  await page.getByRole("cell", { name: "important", exact: true }).waitFor();
  assertEquals(await page.getByRole("checkbox", { checked: true }).count(), 0);
  assertEquals((await dead.info()).ready, 1);

  await click("Delete all 1");
  await dead.publish("later");
  await click("Delete 1 dead letter of jobs");
  await page.getByText("Deleted 1 dead letter").waitFor();
  assertEquals((await client.queue("jobs").deadLetters()).map((one) => one.text()), ["later"]);
});
