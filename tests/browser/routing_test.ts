/** Topics, full queues and routed dead letters, and the header on a phone. */

import { assert, assertEquals } from "@std/assert";
import { connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { seriousFindings } from "./accessibility.ts";
import { TestBrowser } from "./browser.ts";
import { startDashboardCluster } from "./dashboard_cluster.ts";

Deno.test("the dashboard shows where messages wait and where dead letters go", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { cluster, url } = await startDashboardCluster({ nodes: 1, secure: true });
  stack.use(cluster);
  const read = (name: string) => Deno.readTextFileSync(`${cluster.secureDir}/${name}`).trim();
  const login = { token: read("admin.token"), tls: { caCerts: [read("ca.pem")] } };
  const admin = stack.use(await connect(cluster.servers, login));
  await admin.createQueue("search", { maxMessages: 1 });
  await admin.createQueue("failed");
  for (const [topic, queue] of [["orders", "search"], ["dlx", "failed"]] as const) {
    await admin.topics.create(topic);
    await admin.topic(topic).subscribe(queue);
  }
  await admin.topic("orders").publish("first");
  await until("search is full", async () => (await admin.queue("search").info()).ready === 1);
  await admin.topic("orders").publish("second");
  await admin.createQueue("charges", { deadLetterTopic: "dlx" });
  await admin.queue("charges").publish("declined");
  const consumer = stack.use(admin.queue("charges").consume());
  await (await consumer.next()).value!.reject("no funds");
  const user = "firstname.lastname@a-long-company-name.example";
  const { token } = await admin.users.add(user, ["publish", "cancel", "consume", "monitor"]);

  const browser = stack.use(await TestBrowser.open());
  const page = await browser.page(url(1), { ignoreHTTPSErrors: true });
  await page.getByLabel("Token").fill(token);
  await page.getByRole("button", { name: "Log in" }).click();
  const link = (name: string) => page.getByRole("link", { name, exact: true }).first();
  const button = (name: string) => page.getByRole("button", { name, exact: true });

  await t.step(
    "the overview names full queues, pending copies and collected dead letters",
    async () => {
      await page.getByText("One queue is full: search.").waitFor();
      await page.getByText("One topic has pending copies: orders (1).").waitFor();
      await page.getByText("One queue has dead letters: failed.").waitFor();
      await page.getByText("One queue needs attention: search.").waitFor();
    },
  );

  await t.step("a queue counts its routed dead letters, and links to their topic", async () => {
    await link("charges").click();
    await page.locator(".figure", { hasText: /^Total dead-lettered1$/ }).waitFor();
    await link("dlx").click();
    await page.getByRole("heading", { name: "dlx" }).waitFor();
  });

  await t.step("a topic has a rate and schedules", async () => {
    await page.getByText("The counts omit AMQP messages").waitFor();
    await button("New schedule").click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("When").fill("1s");
    await dialog.getByLabel("Routing key").fill("tick");
    await button("Add schedule").click();
    await page.getByRole("cell", { name: "every 1s" }).waitFor();
    await page.getByRole("region", { name: "Messages per second" }).getByRole("definition")
      .getByText(/[1-9]/).waitFor();
    assertEquals(await seriousFindings(page), []);
  });

  await t.step("the header fits a phone, whatever the user's name", async () => {
    for (const width of [320, 390, 650, 770, 900]) {
      await page.setViewportSize({ width, height: 800 });
      const box = (await page.getByRole("button", { name: /Log out/ }).boundingBox())!;
      assert(box.x + box.width <= width, `Log out ends at ${box.x + box.width} of ${width} px`);
      // The chart shrinks a moment later.
      await until(
        `the page fits ${width} px`,
        async () => await page.evaluate<number>("document.documentElement.scrollWidth") <= width,
      );
    }
  });

  await t.step("the cancel permission offers Cancel job, but not Purge", async () => {
    await page.goto(`${url(1)}#/queues/search`);
    await button("Publish a message").waitFor();
    assertEquals(await button("Purge").count(), 0);
    await link("Queues").click();
    await page.getByRole("searchbox").fill("search/0/0");
    await page.keyboard.press("Enter");
    await button("Cancel job").waitFor();
  });
  assertEquals(browser.problems, []);
});
