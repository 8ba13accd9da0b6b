/** The configurations of `deploy/proxies/`, run by nginx and haproxy in front of a node. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { AwsClient } from "npm:aws4fetch@1.0.20";
import { freePort } from "../../cli/local_cluster/ports.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { connect } from "../../mod.ts";
import { HttpNode } from "../cluster/http_port.ts";
import { repositoryRoot } from "../paths.ts";
import { until, within } from "../waiting.ts";

/**
 * Finds a program. Debian installs nginx and haproxy in /usr/sbin, which is only on root's PATH.
 */
function find(program: string): string | undefined {
  const args = ["-c", `PATH="$PATH:/usr/sbin" command -v ${program}`];
  const { success, stdout } = new Deno.Command("sh", { args }).outputSync();
  return success ? new TextDecoder().decode(stdout).trim() : undefined;
}

/** Writes a configuration with only its addresses replaced, and returns the proxy's arguments. */
function configure(proxy: string, directory: string, port: number, node: string): string[] {
  const name = proxy === "nginx" ? "nginx.conf" : "haproxy.cfg";
  const config = Deno.readTextFileSync(`${repositoryRoot}deploy/proxies/${name}`)
    .replaceAll(/flowmq-\d:7401/g, node)
    .replace(/(listen|bind) :?8080/, `$1 127.0.0.1:${port}`);
  Deno.writeTextFileSync(`${directory}/${name}`, config);
  if (proxy === "haproxy") return ["-db", "-q", "-f", `${directory}/${name}`];
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((kind) => `${kind}_temp_path ${directory}/${kind};`).join(" ");
  Deno.writeTextFileSync(
    `${directory}/main.conf`,
    `daemon off; master_process off; pid ${directory}/pid; error_log stderr crit; events {}
    http { access_log off; ${temporary} include ${directory}/${name}; }`,
  );
  return ["-e", "stderr", "-c", `${directory}/main.conf`];
}

async function statusOf(url: string, init?: RequestInit): Promise<number> {
  const response = await fetch(url, init);
  await response.arrayBuffer();
  return response.status;
}

/** Waits until a node handles this many HTTP requests, not counting the one for its metrics. */
function untilInFlight(node: HttpNode, requests: number): Promise<void> {
  return until(`${requests} requests are in flight`, async () => {
    const metrics = await (await node.ask("GET /metrics")).text();
    return Number(/^flowmq_http_requests_in_flight\S* (\d+)$/m.exec(metrics)![1]) === requests + 1;
  });
}

for (const proxy of ["nginx", "haproxy"]) {
  const program = find(proxy);
  Deno.test({
    name: `the HTTP port works behind ${proxy}, under a path prefix`,
    ignore: program === undefined && !Deno.env.has("CI"),
    async fn(test) {
      await using node = await HttpNode.startOnSockets();
      await using client = await node.cluster.connect();
      await using cleanup = new AsyncDisposableStack();
      const directory = await Deno.makeTempDir({ prefix: "flowmq-proxy-" });
      cleanup.defer(() => Deno.remove(directory, { recursive: true }));
      const port = freePort();
      const args = configure(proxy, directory, port, new URL(node.url).host);
      const child = new Deno.Command(program ?? proxy, { args }).spawn();
      let hasExited = false;
      const exited = child.status.then(() => hasExited = true);
      cleanup.defer(async () => {
        if (!hasExited) child.kill("SIGKILL");
        await exited;
      });
      const base = `http://127.0.0.1:${port}/flowmq`;
      const queue = `${base}/v1/queues/eu%2Fjobs`;
      const jobs = client.queue("eu/jobs");
      const post = { method: "POST" };
      await until(`${proxy} is ready`, async () => {
        assert(!hasExited, `${proxy} has rejected its configuration`);
        return await statusOf(`${base}/readyz`).catch(() => 0) === 200;
      });

      await test.step("a queue name with a slash, and a message of 1 MB", async () => {
        const body = new Uint8Array(1_000_000).fill(7);
        assertEquals(await statusOf(`${queue}/messages`, { ...post, body }), 201);
        assertEquals((await jobs.info()).ready, 1);
        assertEquals(await (await fetch(`${queue}/messages:receive?lease=1h`, post)).bytes(), body);
      });

      await test.step("a long poll gets a message with the largest headers", async () => {
        const polling = fetch(`${queue}/messages:receive?wait=50s&lease=1h`, post);
        await untilInFlight(node, 1);
        const long = "x".repeat(8_000);
        await jobs.publish("late", { headers: { "ce-a": long, "ce-b": long, other: long } });
        const response = await within("the poll returns", polling);
        assertEquals([await response.text(), response.headers.get("ce-a")], ["late", long]);
        assertEquals(JSON.parse(response.headers.get("flowmq-headers")!), { other: long });
      });

      await test.step("an abandoned poll leases nothing", async () => {
        await untilInFlight(node, 0);
        const abandon = new AbortController();
        const { signal } = abandon;
        const polling = fetch(`${queue}/messages:receive?wait=50s`, { ...post, signal });
        await untilInFlight(node, 1);
        abandon.abort();
        await assertRejects(() => polling);
        await untilInFlight(node, 0);
        await jobs.publish("next");
        // Leave time for a wrong delivery.
        await sleep(200);
        assertEquals((await jobs.info()).ready, 1);
      });

      await test.step("a bulk publish of 5 MB", async () => {
        const response = await fetch(`${base}/v1/queues/bulk/messages`, {
          ...post,
          headers: { "content-type": "application/jsonl" },
          body: `{"body":"${"x".repeat(240)}"}\n`.repeat(20_000),
        });
        assertEquals(
          (await within("the bulk publish ends", response.text())).match(/"offset"/g)?.length,
          20_000,
        );
      });

      await test.step("events are not buffered", async () => {
        const headers = { accept: "text/event-stream" };
        const watching = fetch(`${base}/v1/watch?every=1h`, { headers });
        const response = await within("the stream starts", watching);
        const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
        assertMatch((await within("an event arrives", reader.read())).value!, /^data: /);
        await reader.cancel();
      });

      await test.step("the client connects over WebSocket", async () => {
        await using remote = await connect(base);
        assertEquals((await remote.queue("socket").publish("hello")).offset, 0);
      });

      await test.step("the dashboard and the OpenAPI document stay under the prefix", async () => {
        const page = await fetch(base, { headers: { accept: "text/html" } });
        assertEquals(page.url, `${base}/`);
        const links = [...(await page.text()).matchAll(/(?:href|src)="([^"]+)"/g)];
        assert(links.length >= 3);
        const headers = { origin: new URL(base).origin };
        for (const link of [...links.map(([, link]) => link!), "v1/whoami"]) {
          assertEquals(await statusOf(new URL(link, page.url).href, { headers }), 200, link);
        }
        assertEquals((await (await fetch(`${base}/openapi.json`)).json()).servers, [{ url: base }]);
      });

      await test.step("signed SQS requests, at the endpoint and at the queue URL", async () => {
        const { accessKeyId, token } = await client.users.add("root", ["admin"], { sqs: true });
        const key = { accessKeyId: accessKeyId!, secretAccessKey: token };
        const aws = new AwsClient({ ...key, service: "sqs", region: "us-east-1", retries: 0 });
        const sqs = async (url: string, action: string, input: object) => {
          const headers = { "x-amz-target": `AmazonSQS.${action}` };
          return await (await aws.fetch(url, { headers, body: JSON.stringify(input) })).json();
        };
        const QueueUrl = `${base}/000000000000/mail`;
        assertEquals(await sqs(base, "CreateQueue", { QueueName: "mail" }), { QueueUrl });
        await sqs(`${base}/`, "SendMessage", { QueueUrl, MessageBody: "hello" });
        assertEquals((await sqs(QueueUrl, "ReceiveMessage", {})).Messages[0].Body, "hello");
      });

      assertEquals(node.errors, []);
    },
  });
}
