/** Exercises every dashboard page and action on the queues of a sample shop. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Page } from "npm:playwright-core@1.66.1";
import { Overviews } from "../../server/ports/http/common/overview.ts";
import type { WatchEvent } from "../../server/ports/http/common/shapes.ts";
import type { ClusterNode } from "../../mod.ts";
import { until } from "../waiting.ts";
import { seriousFindings } from "./accessibility.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";
import { Shop } from "./shop.ts";

/** The compressed size budget of a first visit. */
const FIRST_LOAD_BYTES_MAX = 150_000;

/** Clicks a button, and waits for the resulting notice. */
async function press(page: Page, button: string, notice: RegExp): Promise<void> {
  await page.getByRole("button", { name: button, exact: true }).first().click();
  await said(page, notice);
}

async function said(page: Page, notice: RegExp): Promise<void> {
  await page.locator(".notices").getByText(notice).first().waitFor();
}

Deno.test("the dashboard shows a shop's queues, explains why they wait, and offers fixes", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster();
  stack.use(cluster);
  const shop = stack.use(await Shop.open(cluster.servers));
  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(url(1));
  /** Finds a row by its leading text. */
  const row = (words: string) => page.getByRole("row", { name: new RegExp(`^${words} `) });
  const field = (name: string | RegExp) => page.getByRole("textbox", { name });
  // Stop at the first failed step, because later steps depend on earlier ones.
  const step = async (name: string, run: () => Promise<void>) => {
    if (!await t.step(name, run)) throw new Error(`Stopped, as this failed: ${name}`);
  };
  const open = async (path: string) => {
    await page.goto(`${url(1)}#/${path}`);
  };

  await step("a first visit is small, and loads nothing from other hosts", async () => {
    const names = ["", "dashboard/main.js", "dashboard/main.css", "dashboard/icon.svg"];
    let bytes = 0;
    for (const name of names) {
      const headers = { accept: "text/html", "accept-encoding": "gzip" };
      const response = await page.request.get(url(1) + name, { headers });
      bytes += Number(response.headers()["content-length"]);
      assertMatch(response.headers()["content-security-policy"]!, /default-src 'none'/);
    }
    assert(bytes > 0 && bytes < FIRST_LOAD_BYTES_MAX, `${bytes} bytes`);
    assertEquals(await page.context().cookies(), []);
  });

  await step("the overview shows the status of each queue", async () => {
    await row("orders active").waitFor();
    await row("mails no consumers").waitFor();
    await row("reports delayed").waitFor();
    await row("payments busy").waitFor();
    await page.getByText(/3 queues need attention: webhooks .*HTTP 503.*, mails, invoices/)
      .waitFor();
    await page.getByText("2 queues have dead letters").waitFor();
    await page.getByRole("button", { name: "Dead letters 2" }).waitFor();
    await page.getByText(/Cluster healthy. 3 nodes up/).waitFor();
  });

  await step(
    "a stalled queue shows its reason, and a joining node its remaining shards",
    async () => {
      // Use fake data, because a real stall takes five minutes and a real join is over too quickly.
      const other = await browser.page(url(1));
      const overviews = new Overviews(shop.client);
      const { queues, nodes, shards } = await overviews.get();
      const payments = { ...queues.get("payments")!, condition: "stalled" } as const;
      const at = new Date().toISOString();
      const event: WatchEvent = { at, isComplete: true, queues: [payments], nodes, shards };
      await other.route(
        "**/v1/watch*",
        (route) => route.fulfill({ body: `${JSON.stringify(event)}\n` }),
      );
      await other.route("**/v1/nodes*", async (route) => {
        const { nodes } = await (await route.fetch()).json();
        const joining: Partial<ClusterNode> = { state: "joining", shardsLeft: [0, 2] };
        await route.fulfill({ json: { nodes: [{ ...nodes[0], ...joining }] } });
      });
      await other.reload();
      await other.getByRole("row", { name: /^payments stalled all consumers are busy/ }).waitFor();
      await other.getByRole("link", { name: "Cluster" }).click();
      await other.getByText("joining, 2 shards remaining").waitFor();
      await other.unrouteAll({ behavior: "ignoreErrors" });
      await other.context().close();
    },
  );

  await step("a paused queue is resumed with the button beside it", async () => {
    await row("invoices").getByRole("button", { name: "Resume" }).click();
    await said(page, /Resumed invoices/);
    assertEquals((await shop.client.queue("invoices").info()).paused, false);
    await row("invoices no consumers").waitFor();
  });

  await step("queues are found by a part of their name, sorted and filtered", async () => {
    await page.keyboard.press("/");
    await page.keyboard.type("PAY");
    await row("orders").waitFor({ state: "detached" });
    assertEquals(await page.locator("tbody a.name").allInnerTexts(), ["payments", "payments.dead"]);
    await page.locator("tbody a.name").first().click();
    await page.getByRole("heading", { name: "payments" }).waitFor();
    await page.goBack();
    assertEquals(await page.getByRole("searchbox").inputValue(), "PAY");
    await page.getByRole("searchbox").fill("");
    await page.getByRole("button", { name: "Ready", exact: true }).click();
    await until("the queue with most messages is first", async () => {
      return await page.locator("tbody a.name").first().innerText() === "mails";
    });
    await page.getByRole("button", { name: /^Dead letters \d/ }).click();
    await row("mails").waitFor({ state: "detached" });
  });

  await step("a message is found by its id", async () => {
    await page.getByRole("searchbox").fill("mails/0/3");
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "mails/0/3" }).waitFor();
    await page.getByText("It is ready, but its partition has no consumer").waitFor();
    await page.getByLabel("Body as JSON").getByText(`"table": 4`).waitFor();
    await page.getByRole("button", { name: "Hex" }).click();
    await page.getByLabel("Body as Hex").getByText("00000010").waitFor();
  });

  await step("message history can be enabled from a page that lacks it", async () => {
    await press(page, "Keep history for one day", /Saved the settings of mails/);
    assertEquals((await shop.client.queue("mails").info()).settings.historyMs, 86_400_000);
  });

  await step("a message is published manually, and has a timeline", async () => {
    await open("queues/mails/waiting");
    await page.getByRole("button", { name: "Publish a message" }).click();
    await field(/^Body/).fill('{"to":"<b>you</b>"}');
    await page.getByText("Key, delay, priority, debounce, headers").click();
    await field(/^Key/).fill("vip");
    await field(/^Headers/).fill("from: kitchen\nurgent: yes");
    await press(page, "Publish", /Published mails\/0\/40/);
    const message = await shop.client.message("mails/0/40");
    assertEquals(message.message?.key, "vip");
    assertEquals(message.message?.headers, {
      "content-type": "application/json",
      from: "kitchen",
      urgent: "yes",
    });
    await open("queues/mails/messages/0/40");
    await page.getByText("<b>you</b>").waitFor();
    await page.getByText("Published by http").waitFor();
  });

  await step("a message is removed after confirmation", async () => {
    await page.getByRole("button", { name: "Delete message" }).click();
    await page.getByText("Deleted messages cannot be retried or restored").waitFor();
    await press(page, "Delete mails/0/40", /mails\/0\/40: Deleted/);
    assertEquals((await shop.client.message("mails/0/40")).state, "gone");
  });

  await step("the messages of a queue are listed by state", async () => {
    await open("queues/payments/waiting");
    await page.getByRole("link", { name: "Running 3" }).click();
    await page.getByRole("table", { name: "Jobs: 3" }).getByRole("link").first().click();
    await page.getByText(/^bank-2 until/).waitFor();
  });

  await step("a queue's page shows its leases and its structure", async () => {
    await open("queues/payments");
    await page.getByRole("row", { name: /^bank-2 .* 3 of 3/ }).waitFor();
    await open("queues/orders");
    await page.getByRole("row", { name: /^kitchen-1 .* connected/ }).waitFor();
    await page.getByRole("region", { name: "Partitions" }).getByText("node").first().waitFor();
    await page.getByRole("img", { name: /over the last hour/ }).first().waitFor();
  });

  await step("a delayed message runs now, from the list and from its page", async () => {
    const reports = shop.client.queue("reports");
    await reports.publish("sales of the week", { delayMs: 3_600_000 });
    await open("queues/reports/messages/0/1");
    await press(page, "Run now", /reports\/0\/1: Ready to run now/);
    await open("queues/reports/scheduled");
    await page.getByRole("checkbox", { name: "Select reports/0/0" }).check();
    await press(page, "Run 1 now", /Applied "Run now" to 1 job/);
    assertEquals((await reports.info()).ready, 2);
  });

  await step("settings are explained, validated and saved", async () => {
    await open("queues/invoices/settings");
    await field("Lease").fill("soon");
    await page.getByRole("alert").getByText(/expected a duration/).waitFor();
    await field("Lease").fill("2m");
    await field("Time to live").fill("30d");
    await press(page, "Save lease, time to live", /Saved the settings of invoices/);
    const { settings } = await shop.client.queue("invoices").info();
    assertEquals([settings.leaseMs, settings.ttlMs], [120_000, 30 * 86_400_000]);
    await field("Max messages").fill("2");
    await page.getByRole("combobox", { name: "Overflow" }).selectOption("dropOldest");
    await page.getByRole("button", { name: /^Save max messages/ }).click();
    await page.getByText(/can delete \d+ messages of queue "invoices"/).waitFor();
    await page.getByRole("button", { name: "Cancel" }).click();
    await page.getByRole("button", { name: "Undo" }).click();
  });

  await step("schedules are added, paused and removed", async () => {
    await open("queues/reports/schedules");
    await page.getByRole("row", { name: /^nightly .* Europe\/Berlin (in \d+ |now)/ }).waitFor();
    await page.getByRole("button", { name: "New schedule" }).click();
    await field(/^When/).fill("15m");
    await field(/^Name/).fill("often");
    await press(page, "Add schedule", /Added schedule often/);
    const often = page.getByRole("row", { name: /^often every 15m/ });
    await often.getByRole("button", { name: "Pause" }).click();
    await often.getByText("paused", { exact: true }).waitFor();
    await often.getByRole("button", { name: "Remove" }).click();
    await press(page, "Remove schedule", /Removed schedule often/);
    await often.waitFor({ state: "detached" });
  });

  await step("pause, purge and delete state their effect beforehand", async () => {
    await open("queues/mails");
    await press(page, "Pause", /Paused mails/);
    await page.getByText("is ready, but its queue is paused").waitFor();
    await page.getByRole("button", { name: "Purge" }).click();
    await page.getByRole("dialog").getByText("40 messages", { exact: true }).waitFor();
    await page.keyboard.press("Enter");
    assertEquals((await shop.client.queue("mails").info()).ready, 40, "Enter keeps everything");
    await page.getByRole("button", { name: "Purge" }).click();
    await press(page, "Purge 40 messages", /Purged 40 messages from mails/);
    await page.getByRole("button", { name: "Delete" }).click();
    await press(page, "Delete mails", /Deleted mails/);
    await row("mails").waitFor({ state: "detached" });
  });

  await step("a new queue is created", async () => {
    await page.getByRole("button", { name: "New queue" }).click();
    await field(/^Name/).fill("a/b?c#d e");
    await page.getByRole("button", { name: "Create queue" }).click();
    await page.getByRole("heading", { name: "a/b?c#d e" }).waitFor();
  });

  await step("the cluster page shows the replicas", async () => {
    await open("cluster");
    await page.getByText("leader", { exact: true }).first().waitFor();
    assertEquals(await page.getByText("follower", { exact: true }).count(), 2);
  });

  await step(
    "the pages have no serious accessibility problems",
    async () => {
      const pages = [
        "",
        "cluster",
        "queues/payments",
        "queues/orders",
        "queues/payments/waiting",
        "queues/payments/messages/0/9",
        "queues/payments/failed",
        "queues/webhooks/retrying",
        "queues/reports/schedules",
        "queues/reports/settings",
      ];
      for (const colorScheme of ["light", "dark"] as const) {
        const width = colorScheme === "light" ? 1280 : 390;
        const viewport = { width, height: 900 };
        const other = await browser.page(url(1), { colorScheme, viewport, bypassCSP: true });
        for (const path of pages) {
          await other.goto(`${url(1)}#/${path}`);
          await other.locator("main table:visible, main .card:visible").first().waitFor();
          assertEquals(await seriousFindings(other), [], `${path} in ${colorScheme}`);
        }
        await other.context().close();
      }
    },
  );

  assertEquals(browser.problems, []);
});
