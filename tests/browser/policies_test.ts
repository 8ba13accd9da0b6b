/** The page of policies. */

import { assertEquals, assertObjectMatch } from "@std/assert";
import { connect } from "../../mod.ts";
import { fillMemory } from "../fill_memory.ts";
import { seriousFindings } from "./accessibility.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";

Deno.test("a policy is created, edited and deleted, and names the queues that exceed it", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.createQueue("shop.old");
  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(url(1));
  const click = (name: string) => page.getByRole("button", { name, exact: true }).last().click();

  await page.getByRole("link", { name: "Policies" }).click();
  await click("New policy");
  await page.getByRole("textbox", { name: "Name" }).fill("shop");
  await page.getByRole("textbox", { name: "Pattern" }).fill("shop.*");
  await page.getByRole("textbox", { name: "Defaults" }).fill("order=key, fairKeys=true");
  await page.getByRole("textbox", { name: "Limits" }).fill("maxMessages=10");
  await page.getByRole("textbox", { name: "Memory quota" }).fill("8 MiB");
  await click("Save policy");
  await page.getByRole("link", { name: "shop.old" }).waitFor();
  assertEquals(await seriousFindings(page), []);

  await click("Edit");
  await page.getByRole("spinbutton").fill("5");
  await click("Save policy");
  await page.getByRole("cell", { name: "1 of 5" }).waitFor();
  assertObjectMatch(await client.policies.info("shop"), {
    defaults: { order: "key", fairKeys: true },
    limits: { maxMessages: 10 },
    memoryQuotaBytes: 8 << 20,
  });

  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await click("Delete");
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await page.getByText("No policies.").waitFor();
  assertEquals(browser.problems, []);
});

Deno.test("the first page shows each tenant's quota, and is not healthy while one is blocked", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1 });
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.policies.set("bank", { pattern: "bank.*", diskQuotaBytes: 1 << 20 });
  const quotas = { memoryQuotaBytes: 100 << 10, maxMemoryBytes: 200 << 10 };
  await client.policies.set("shop", { pattern: "shop.*", ...quotas });
  await fillMemory(client, "shop.jobs");
  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(url(1));

  await page.getByRole("row", { name: /shop Blocked .* of 100 KiB/ }).waitFor();
  await page.getByRole("row", { name: /bank Within quota/ }).waitFor();
  await page.getByText(/Blocked tenant "shop".*--max-memory/).waitFor();
  assertEquals(await page.getByText("Cluster healthy").count(), 0);
  assertEquals(await seriousFindings(page), []);
  await client.queue("shop.jobs").purge();
  await page.getByText("Cluster healthy").waitFor();
  assertEquals(browser.problems, []);
});
