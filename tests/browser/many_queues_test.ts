/** Lists stay responsive with ten thousand queues, and user input is rendered as plain text. */

import { assert, assertEquals } from "@std/assert";
import { connect } from "../../mod.ts";
import type { LiveQueueStats, WatchEvent } from "../../server/ports/http/common/shapes.ts";
import { until } from "../waiting.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";

const MANY = 10_000;

/** The best of this many attempts counts, because the first includes compiling the page's code. */
const TRIES = 5;

/** Lays out a row for every queue, as a list without virtual scrolling would. */
const renderAllRows = `
  const table = document.createElement("table");
  for (let i = 0; i < ${MANY}; i++) {
    const row = table.appendChild(document.createElement("tr"));
    for (const text of ["tenant-" + i, "busy", i % 100]) row.insertCell().textContent = text;
  }
  document.body.appendChild(table).offsetHeight;
  table.remove()`;

function queue(i: number): LiveQueueStats {
  return {
    name: `tenant-${String(i).padStart(5, "0")}`,
    paused: false,
    condition: "busy",
    ready: i % 100,
    leased: 0,
    delayed: 0,
    retrying: 0,
    failedAttempts: 0,
    dead: 0,
    consumers: 1,
    published: i,
    acked: 0,
    rates: { published: 0, acked: 0, failed: 0 },
  };
}

Deno.test("ten thousand queues are found, sorted and scrolled without a wait", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page("about:blank");
  const event: WatchEvent = {
    at: new Date().toISOString(),
    isComplete: true,
    queues: Array.from({ length: MANY }, (_, i) => queue(i)),
    nodes: [{ id: 1, address: null, connected: true, leads: 1 }],
    shards: { count: 1, leaderless: [] },
  };
  await page.route("**/v1/watch", (route) => {
    return route.fulfill({ contentType: "application/jsonl", body: `${JSON.stringify(event)}\n` });
  });
  await page.goto(url(1));
  const names = page.locator("tbody a.name");
  await names.first().waitFor();

  const devTools = await page.context().newCDPSession(page);
  await devTools.send("Performance.enable", { timeDomain: "threadTicks" });
  const cpuMs = async () => {
    const { metrics } = await devTools.send("Performance.getMetrics");
    return metrics.find(({ name }) => name === "ThreadTime")!.value * 1_000;
  };
  /** Runs an action in the page, and returns the page's CPU time until the result is painted. */
  const cpuMsOf = async (act: string) => {
    const startMs = await cpuMs();
    await page.evaluate(`(async () => {
      ${act};
      await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    })()`);
    return await cpuMs() - startMs;
  };
  // The budget is relative, so that it does not depend on the speed of the machine.
  const budgetMs = await cpuMsOf(renderAllRows) / 8;
  const timed = async (what: string, act: string) => {
    let bestMs = Infinity;
    for (let i = 0; i < TRIES && bestMs >= budgetMs; i++) bestMs = await cpuMsOf(act);
    assert(bestMs < budgetMs, `${what} takes ${bestMs} ms of CPU time, of ${budgetMs} ms allowed`);
    assert(await names.count() < 100, "only rows in sight are there");
  };
  const search = (text: string) => `
    const box = document.querySelector("input[type=search]");
    box.value = "${text}";
    box.dispatchEvent(new Event("input", { bubbles: true }))`;
  const shown = (name: string) => page.getByRole("link", { name, exact: true }).waitFor();
  await timed("to find one", search("9876"));
  await shown("tenant-09876");
  await timed("to show all", search(""));
  await page.getByRole("button", { name: "Ready", exact: true }).click();
  await shown("tenant-09999");
  await timed("to scroll to the last", "scrollTo(0, document.body.scrollHeight)");
  await shown("tenant-00000");
  const table = page.getByRole("table", { name: "Queues: 10,000" });
  assertEquals(await table.getAttribute("aria-rowcount"), String(MANY + 1));
});

Deno.test("Retry all asks first, shows its progress, and ends while the worker still fails", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  const jobs = client.queue("jobs");
  await Promise.all(Array.from({ length: 600 }, (_, i) => jobs.publish({ job: i })));
  for await (const delivery of jobs.consume({ drain: true })) void delivery.reject("too old");

  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(`${url(1)}#/queues/jobs/failed`);
  await page.getByRole("button", { name: "Retry all 600" }).click();
  assertEquals(await jobs.redrives(), [], "it asks first");
  // The worker keeps rejecting, so jobs return to the dead-letter queue. The retry must still run
  // each only once.
  let runs = 0;
  const consumer = stack.use(jobs.consume());
  const failing = (async () => {
    for await (const delivery of consumer) {
      runs++;
      void delivery.reject("too old");
    }
  })();
  // The redrive may end within one poll, so hold the polls until its progress has been seen.
  const seen = Promise.withResolvers<void>();
  await page.route("**/redrives", async (route) => {
    if (route.request().method() === "GET") await seen.promise;
    await route.continue();
  });
  await page.getByRole("button", { name: "Retry 600 dead letters" }).click();
  await page.getByText(/^Retried \d+ of 600/).waitFor();
  seen.resolve();
  await page.getByText("Retried 600 dead letters").waitFor();
  await until("all have failed again", async () => (await jobs.info()).dead === 1_200);
  await consumer.close();
  await failing;
  assertEquals([runs, (await jobs.redrives()).map(({ state }) => state)], [600, ["done"]]);
  assertEquals(browser.problems, []);
});

Deno.test("a hidden page sends no requests", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page("about:blank");
  // A headless browser treats all tabs as visible, so fake the visibility state.
  await page.addInitScript(`
    globalThis.sight = "visible";
    Object.defineProperty(document, "visibilityState", { get: () => sight });
    globalThis.show = (now) => {
      sight = now;
      document.dispatchEvent(new Event("visibilitychange"));
    }`);
  await page.goto(url(1));
  await page.getByText("No queues yet").waitFor();
  const ended = page.waitForEvent("requestfailed", (one) => one.url().endsWith("/v1/watch"));
  await page.evaluate(`show("hidden")`);
  await ended;
  const asked: string[] = [];
  page.on("request", (request) => asked.push(request.url()));
  await page.waitForTimeout(5_000);
  assertEquals(asked, []);
  const again = page.waitForRequest(/watch$/);
  await page.evaluate(`show("visible")`);
  await again;
});

Deno.test("six visible pages of one browser all stay live, and can send requests", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("jobs");
  const browser = stack.use(await TestBrowser.open());
  const address = `${url(1)}#/queues/jobs/waiting`;
  const pages = [await browser.page(address)];
  while (pages.length < 6) {
    const page = await pages[0]!.context().newPage();
    await page.goto(address);
    await page.getByText("No waiting jobs").waitFor();
    pages.push(page);
  }
  await client.queue("jobs").publish("for everybody");
  for (const page of pages) await page.getByRole("cell", { name: "for everybody" }).waitFor();
  assertEquals(browser.problems, []);
});

Deno.test("user input is rendered as plain text everywhere", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const text =
    `<img src=x onerror="document.title='owned'"><script>document.title='owned'</script>`;
  const client = stack.use(await connect(cluster.servers, { name: text }));
  await client.createQueue(text, { historyMs: 60_000 });
  const { offset } = await client.queue(text).publish(text, {
    key: text,
    headers: { [text]: text },
  });
  await client.queue(text).schedules.ensure(text, { everyMs: 3_600_000, body: text });

  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(url(1));
  const place = `#/queues/${encodeURIComponent(text)}`;
  const parts = [
    "",
    "/waiting",
    `/messages/0/${offset}`,
    "/failed",
    "/schedules",
    "/settings",
  ];
  for (const address of ["", ...parts.map((part) => place + part)]) {
    await page.goto(url(1) + address);
    await page.getByText(text).filter({ visible: true }).first().waitFor();
    assertEquals(await page.locator("main img[src], main script").count(), 0, address);
    assert(!(await page.title()).startsWith("owned"), address);
  }
  assertEquals(browser.problems, []);
});
