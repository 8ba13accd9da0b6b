/** The dashboard keeps working during a failover, and reports it. */

import { assert, assertEquals } from "@std/assert";
import { connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";

Deno.test("the dashboard survives a failover, and links to other nodes when its own is lost", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster();
  stack.use(cluster);
  const client = stack.use(await connect(cluster.servers));
  await client.queue("orders").publish("before");
  const leaderOf = async () => (await client.cluster.metadata()).shards[0]!.leader;
  const first = await leaderOf();
  const own = first === 1 ? 2 : 1;

  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(`${url(own)}#/queues/orders`);
  await page.getByText("is ready, but its partition has no consumer").waitFor();

  await cluster.node(first).kill();
  await page.getByRole("button", { name: "Publish a message" }).click();
  await page.getByRole("textbox", { name: /^Body/ }).fill("after");
  await page.getByRole("button", { name: "Publish", exact: true }).click();
  await page.getByText("Published orders/0/1").waitFor();
  await page.getByRole("link", { name: /^Waiting 2/ }).waitFor();
  await page.getByRole("link", { name: "Cluster" }).click();
  await page.getByText(
    `Node ${first} (${
      cluster.node(first).clientAddress
    }) is unreachable. The other nodes keep serving`,
  )
    .waitFor();
  await until("another node leads", async () => ![0, first].includes(await leaderOf()));

  await cluster.node(first).start();
  await page.getByText("Cluster healthy").waitFor();

  await cluster.node(own).kill();
  const other = page.getByRole("alert").getByRole("link", { name: `node ${first}` });
  await other.waitFor();
  assertEquals(await other.getAttribute("href"), `${url(first)}#/cluster`);
  await cluster.node(own).start();
  await page.getByText("live", { exact: true }).waitFor();
  await page.getByRole("alert").waitFor({ state: "detached" });

  assert(
    browser.problems.every((problem) => problem.includes("ERR_CONNECTION")),
    browser.problems.join(),
  );
});

Deno.test("a page that is opened during an outage names the cause", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster();
  stack.use(cluster);
  await Promise.all([2, 3].map((id) => cluster.node(id).kill()));
  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(url(1));
  for (const path of ["", "queues/orders", "queues/orders/failed", "cluster"]) {
    await page.goto(`${url(1)}#/${path}`);
    await page.getByText("No quorum: 1 of 3 voters available, 2 needed").waitFor();
    await page.getByText(/^Node 2 .* is unreachable/).waitFor();
  }
  await page.getByRole("row", { name: /^3 .* unreachable/ }).waitFor();
});
