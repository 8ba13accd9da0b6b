import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { Webhook, WebhookVerificationError } from "npm:standardwebhooks@1.4.2";
import { connect } from "../../../mod.ts";
import { VirtualWorld } from "../../../tests/virtual/virtual_world.ts";
import { until } from "../../../tests/waiting.ts";
import { type Call, fastTerminal, flowmq, withDirectory, withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { MemoryTerminal } from "../../terminal/_memory_terminal.ts";
import { aborted } from "../../terminal/waiting.ts";
import { SteppedClock } from "../../terminal/_stepped_clock.ts";

interface Received {
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: Uint8Array;
  readonly text: string;
  /** Aborted when the worker closes the connection. */
  readonly signal: AbortSignal;
}

interface TestEndpoint extends AsyncDisposable {
  readonly url: string;
  readonly requests: Received[];
}

function startEndpoint(respond: (request: Received) => Response | Promise<Response>): TestEndpoint {
  const requests: Received[] = [];
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { url, signal } = request;
    const headers = Object.fromEntries(request.headers);
    const body = await request.bytes();
    const text = new TextDecoder().decode(body);
    requests.push({ path: new URL(url).pathname, headers, body, text, signal });
    return await respond(requests.at(-1)!);
  });
  return {
    url: `http://127.0.0.1:${server.addr.port}/jobs`,
    requests,
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}

const ok = (): Response => new Response(null, { status: 204 });
const hang = ({ signal }: Received): Promise<Response> => aborted(signal).then(ok);
const secretOf = (byte: number): string => `whsec_${new Uint8Array(32).fill(byte).toBase64()}`;

/** Returns the failure reasons of the dead letters of `jobs`, by body. */
async function deadReasons(call: Call, count: number): Promise<Record<string, string>> {
  await call("queue add jobs.dead");
  const { stdout } = await call(`sub jobs.dead --json --count ${count}`);
  const messages = stdout.trim().split("\n").map((line) => JSON.parse(line));
  return Object.fromEntries(messages.map((one) => [one.body, one.headers["flowmq-dead-detail"]]));
}

Deno.test("the standardwebhooks library verifies requests with each secret", () =>
  withNode((call) =>
    withDirectory(async (directory) => {
      await using endpoint = startEndpoint(ok);
      const file = `${directory}/secrets`;
      await Deno.writeTextFile(file, `${secretOf(1)}\n${secretOf(2)}\n`, { mode: 0o600 });
      await call(["pub", "jobs", '{ "größe": 1 }']);
      await call("pub jobs --whole", Uint8Array.of(0xff, 0, 0xfe));
      await call(`sub jobs --post ${endpoint.url} --count 1 --post-secret-file ${file}`);
      const variables = { FLOWMQ_POST_SECRET: secretOf(1) };
      await call(`sub jobs --post ${endpoint.url} --count 1`, new MemoryTerminal({ variables }));
      const [json, binary] = endpoint.requests as [Received, Received];
      for (const byte of [1, 2]) {
        assertEquals(new Webhook(secretOf(byte)).verify(json.text, json.headers), { größe: 1 });
      }
      const webhook = new Webhook(secretOf(1));
      webhook.verify(binary.body, binary.headers, { jsonParse: false });
      assertThrows(() => webhook.verify("{}", json.headers), WebhookVerificationError);
      assertEquals(
        endpoint.requests.map(({ headers }) => headers["content-type"]),
        ["application/json", "application/octet-stream"],
      );
      assertEquals((await call("sub jobs --no-wait")).stdout, "");
    })
  ));

Deno.test("webhook-id survives retries and moves, and differs between queues and clusters", async () => {
  await using endpoint = startEndpoint(() => new Response(null, { status: 500 }));
  const firstId = async (call: Call, queue: string): Promise<string> => {
    await call(`queue add ${queue} --backoff 0ms`);
    await call(`pub ${queue} x`);
    return await nextId(call, queue);
  };
  const nextId = async (call: Call, queue: string): Promise<string> => {
    await call(`sub ${queue} --post ${endpoint.url} --count 1`);
    return endpoint.requests.pop()!.headers["webhook-id"]!;
  };
  // Each new world would repeat the random numbers of the last.
  await using _ = VirtualWorld.enter();
  const ids: string[] = [];
  await withNode(async (call) => {
    ids.push(await firstId(call, "a.b"));
    for (const shard of [0, 1]) {
      assertEquals((await call(`queue move a.b --shards ${shard}`)).code, ExitCode.ok);
    }
    assertEquals(await nextId(call, "a.b"), ids[0]);
    ids.push(await firstId(call, "other"));
    await call("queue rm a.b");
    ids.push(await firstId(call, "a.b"));
  }, { shards: 2 });
  await withNode(async (call) => void ids.push(await firstId(call, "a.b")), { shards: 2 });
  assertEquals(new Set(ids).size, 4);
  assertMatch(ids[0]!, /^msg_[0-9a-f]{32}$/);
});

Deno.test("message headers cannot inject or override request headers", () =>
  withNode(async (call, server) => {
    await using endpoint = startEndpoint(ok);
    await using client = await connect(server);
    const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    const headers = {
      traceparent,
      "baggage": "tenant=7",
      "tracestate": "a=1\r\nx-injected: 1",
      "Content-Type": "text/csv",
      "host": "forged",
      "authorization": "forged",
      "cookie": "forged",
      "content-length": "0",
      "webhook-id": "forged",
      "Webhook-Signature": "forged",
      "flowmq-id": "forged",
    };
    await client.queue("jobs").publish("[1]", { key: "ü\r\nx: 1", headers });
    await client.queue("jobs").publish("x", { key: "k".repeat(60_000) });
    const flags = ["--count", "2", "FLOWMQ_POST_HEADER=Authorization: Bearer fixed"];
    const { stderr } = await call(["sub", "jobs", "--post", endpoint.url, ...flags]);
    const [first, second] = endpoint.requests as [Received, Received];
    const { "flowmq-headers": others, ...sent } = first.headers;
    assertEquals(Object.entries(sent).filter((pair) => /forged|injected/.test(`${pair}`)), []);
    assertEquals(sent, {
      ...sent,
      traceparent,
      "baggage": "tenant=7",
      "authorization": "Bearer fixed",
      "content-type": "text/csv",
      "content-length": "3",
      "flowmq-id": "jobs/0/0",
      "flowmq-key": "%C3%BC%0D%0Ax%3A%201",
      "flowmq-delivery-count": "1",
      "flowmq-last-attempt": "false",
    });
    assertEquals(JSON.parse(others!).tracestate, headers.tracestate);
    assertEquals(second.headers["flowmq-key"], undefined);
    assertMatch(stderr.join(), /jobs\/0\/1: the key is too large/);
  }));

Deno.test("errors, redirects and timeouts are failed attempts, whose reasons hide credentials", () =>
  withNode(async (call) => {
    await using endpoint = startEndpoint((request) => {
      if (request.text === "slow") return hang(request);
      if (request.text === "moved") return Response.redirect(`${endpoint.url}/new?key=1`, 307);
      const echo = `${request.headers["authorization"]}\nquery-token ${secretOf(1)}`;
      return new Response(`${echo} ${"x".repeat(100_000)}`, { status: 500 });
    });
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs", "error\nmoved\nslow\n");
    const { code, stderr } = await call([
      ...`sub jobs --post ${endpoint.url}?key=query-token --count 3 --job-timeout 5s`.split(" "),
      ...[
        "FLOWMQ_POST_HEADER=authorization: Bearer header-token",
        `FLOWMQ_POST_SECRET=${secretOf(1)}`,
      ],
    ], fastTerminal());
    const reasons = await deadReasons(call, 3);
    assertMatch(
      reasons["error"]!,
      /^HTTP 500 Internal Server Error: Bearer \(hidden\) \(hidden\) whsec_\(hidden\)= x+…$/,
    );
    assertMatch(reasons["moved"]!, /^HTTP 307 .*redirects are not followed.*\/jobs\/new\)$/);
    assertMatch(reasons["slow"]!, /^no complete response from 127.0.0.1:\d+ within 5s/);
    assertEquals([code, stderr.length], [ExitCode.failed, 4]);
    assertEquals(endpoint.requests.map(({ path }) => path), Array(3).fill("/jobs"));
  }));

Deno.test("failure reasons hide a token in the URL's path", () =>
  withNode(async (call) => {
    const token = "T0kenOfTheWebhook0123";
    await using endpoint = startEndpoint(({ text, path }) => {
      if (text === "moved") return Response.redirect(`https://127.0.0.1${path}`, 308);
      return new Response(`Cannot POST ${text === "path" ? path : token}`, { status: 404 });
    });
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs", "path\ntoken\nmoved\n");
    await call(`sub jobs --post ${endpoint.url}/${token} --count 3`);
    assertEquals(await deadReasons(call, 3), {
      path: "HTTP 404 Not Found: Cannot POST /jobs/(hidden)",
      token: "HTTP 404 Not Found: Cannot POST (hidden)",
      moved: "HTTP 308 Permanent Redirect: redirects are not followed: check the URL " +
        "(location: https://127.0.0.1/jobs/(hidden))",
    });
  }));

Deno.test("429 and Retry-After release a message with a delay", () =>
  withNode(async (call) => {
    await using endpoint = startEndpoint(({ text }) =>
      text === "limited"
        ? new Response("slow down", { status: 429 })
        : new Response(null, { status: 503, headers: { "retry-after": "120" } })
    );
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs", "busy\nlimited\n");
    const { code, stderr } = await call(`sub jobs --post ${endpoint.url} --count 2`);
    assertEquals(code, ExitCode.failed);
    assertEquals(stderr, [
      "flowmq: jobs/0/0 released for 2m: HTTP 503 Service Unavailable",
      "flowmq: jobs/0/1 released for 1s: HTTP 429 Too Many Requests: slow down",
      "flowmq: 2 jobs did not succeed",
    ]);
    assertMatch((await call("msg get jobs/0/0")).stdout, /delayed/);
  }));

Deno.test("--cooldown pauses the key of a message for the time of Retry-After", () =>
  withNode(async (call) => {
    await using endpoint = startEndpoint(({ text }) =>
      new Response(null, { status: Number(text), headers: { "retry-after": "120" } })
    );
    await call("queue add jobs --fair-keys");
    for (const status of [429, 503, 500]) await call(`pub jobs ${status} --key k${status}`);
    await call(`sub jobs --post ${endpoint.url} --cooldown key --count 3`);
    const { cooldowns } = JSON.parse((await call("queue cooldown jobs --json")).stdout);
    assertEquals(cooldowns.map(({ key }: { key: string }) => key).sort(), ["k429", "k503"]);
  }));

Deno.test("messages that are throttled or fail individually do not starve healthy ones", () =>
  withNode(async (call) => {
    await using endpoint = startEndpoint((request) => {
      if (request.text === "slow") return hang(request);
      const headers = request.text === "429" ? { "retry-after": "1" } : undefined;
      return new Response(null, { status: Number(request.text), ...headers && { headers } });
    });
    await call("queue add jobs --backoff 500ms");
    await call("pub jobs", "429\n504\n".repeat(15) + "slow\n".repeat(10) + "200\n".repeat(20));
    const terminal = new MemoryTerminal();
    const startMs = performance.now();
    const flags = "--concurrency 10 --job-timeout 200ms --grace 1s";
    const worker = call(`sub jobs --post ${endpoint.url} ${flags}`, terminal);
    const healthy = () => endpoint.requests.filter(({ text }) => text === "200").length;
    await until("the healthy messages have arrived", () => healthy() >= 20).finally(() => {
      terminal.interrupt();
      return worker;
    });
    // Each slot has paused after each of its first deliveries.
    assert(performance.now() - startMs >= 550);
  }));

Deno.test("an empty secret variable is rejected instead of disabling signatures", async () => {
  for (const name of ["FLOWMQ_POST_SECRET", "FLOWMQ_POST_SECRET_FILE"]) {
    const { code, stderr } = await flowmq(
      "sub jobs --post http://127.0.0.1:2/ -s 127.0.0.1:1 --timeout 1s".split(" "),
      new MemoryTerminal({ variables: { [name]: "" } }),
    );
    assertStringIncludes(stderr.join(), `${name} is empty`);
    assertEquals(code, ExitCode.usage);
  }
});

Deno.test("an endpoint that is down does not use up a backlog, or delay a shutdown", () =>
  withNode(async (call) => {
    const endpoint = startEndpoint(ok);
    await endpoint[Symbol.asyncDispose]();
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs", "x\n".repeat(50));
    const clock = new SteppedClock();
    const terminal = new MemoryTerminal({ clock });
    const worker = call(`sub jobs --post ${endpoint.url}/path-token --concurrency 10`, terminal);
    await until("two probes have failed", () => terminal.stderr.lines.length >= 12);
    assert(clock.monotonic() >= 150);
    terminal.interrupt();
    const { code, stderr } = await worker;
    const failures = stderr.filter((line) => line.includes("failed"));
    assertMatch(failures[0]!, /failed: the request to 127.0.0.1:\d+ failed: .*refused/);
    assertEquals([code, stderr.join().includes("path-token")], [ExitCode.ok, false]);
    assert(failures.length < 16);
    const left = (await call("sub jobs --no-wait")).stdout.trim().split("\n");
    assertEquals(left.length + failures.length, 50);
  }));

Deno.test("the end of the grace period aborts a request and releases its message", () =>
  withNode(async (call) => {
    await using endpoint = startEndpoint(hang);
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs x");
    const terminal = new MemoryTerminal();
    const worker = call(`sub jobs --post ${endpoint.url} --grace 0s`, terminal);
    await until("the request has arrived", () => endpoint.requests.length > 0);
    terminal.interrupt();
    const { code, stderr } = await worker;
    assertEquals(code, ExitCode.interrupted);
    assertMatch(stderr.at(-1)!, /released 1 message whose request did not finish/);
    await aborted(endpoint.requests[0]!.signal);
    assertEquals((await call("sub jobs --count 1")).stdout, "x\n");
  }));

Deno.test("the response body is the reply to a request, and an endless body is cut off", () =>
  withNode(async (call) => {
    const json = '{"id":12345678901234567890}';
    await using endpoint = startEndpoint(({ text }) =>
      text === "json"
        ? new Response(json, { headers: { "content-type": "application/json" } })
        : new Response(new ReadableStream({ pull: (to) => to.enqueue(new Uint8Array(65_536)) }))
    );
    const request = async (body: string) =>
      (await Promise.all([
        call(`request jobs ${body}`),
        call(`sub jobs --post ${endpoint.url} --count 1`),
      ]))[0];
    assertEquals((await request("json")).stdout, `${json}\n`);
    assertMatch((await request("endless")).stderr[0]!, /the reply has at least 1,/);
    for (const { headers } of endpoint.requests) assertEquals(headers["flowmq-headers"], undefined);
  }));

Deno.test("flowmq sub --post rejects invalid flags without printing credentials", async () => {
  const post = "--post http://127.0.0.1:2/";
  const cases: Record<string, string> = {
    "--post ftp://127.0.0.1/private": "needs an HTTP or HTTPS URL",
    "--post http://user:private@127.0.0.1:1/": "cannot contain credentials",
    "--post http://127.0.0.1:10080/private": "cannot use port 10080",
    [`${post} FLOWMQ_POST_SECRET=private`]: "secret 1 in FLOWMQ_POST_SECRET is invalid",
    [`${post} FLOWMQ_POST_SECRET=${secretOf(1)},whsec_private0`]:
      "secret 2 in FLOWMQ_POST_SECRET is invalid",
    [`${post} FLOWMQ_POST_HEADER=private`]: "FLOWMQ_POST_HEADER has an invalid header",
    [`${post} FLOWMQ_POST_HEADER=a:private\nb:c`]: "FLOWMQ_POST_HEADER has an invalid header",
    [`${post} FLOWMQ_POST_HEADER=Webhook-Id:private`]: "cannot set the header webhook-id",
    [`${post} --exec cat`]: "--post and --exec are mutually exclusive",
    [`${post} --raw`]: "--post and --raw are mutually exclusive",
    "--exec cat --post-secret-file private": "--post-secret-file needs --post",
    "--job-timeout 1s": "--job-timeout needs --exec or --post",
  };
  for (const [flags, error] of Object.entries(cases)) {
    const { code, stderr } = await flowmq(`sub jobs ${flags} -s 127.0.0.1:1`.split(" "));
    assertStringIncludes(stderr.join(), error);
    assertEquals([code, stderr.join().includes("private")], [ExitCode.usage, false]);
  }
});

Deno.test("the variables of an endpoint have no effect without --post", () =>
  withNode(async (call) => {
    const variables = { FLOWMQ_POST_SECRET: "invalid", FLOWMQ_POST_HEADER: "invalid" };
    await call("pub jobs", "a\nb\n");
    const printing = await call("sub jobs --count 1", new MemoryTerminal({ variables }));
    const executed = await call("sub jobs --count 1 --exec cat", new MemoryTerminal({ variables }));
    assertEquals([printing.stdout, executed.stdout], ["a\n", "b"]);
  }));

Deno.test("canceling a job or losing its lease aborts its request", () =>
  withNode(async (call) => {
    await using endpoint = startEndpoint(hang);
    await call("pub jobs", "canceled\ndeleted\n");
    const worker = call(`sub jobs --post ${endpoint.url} --count 2 --job-timeout 1h`);
    for (const [i, command] of ["job cancel jobs/0/0", "queue rm jobs"].entries()) {
      await until("the request has arrived", () => endpoint.requests.length > i);
      assertEquals((await call(command)).code, ExitCode.ok);
      await aborted(endpoint.requests[i]!.signal);
    }
    const { code, stderr } = await worker;
    assertEquals([code, stderr[0]], [ExitCode.failed, "flowmq: jobs/0/0 was canceled"]);
    assertMatch(stderr[1]!, /jobs\/0\/1 failed: .*lease/);
    assertEquals(stderr.at(-1), "flowmq: 1 job did not succeed");
  }));

Deno.test("a JSON result keeps its 64-bit integers, and loses a byte order mark", () =>
  withNode(async (call) => {
    const json = '{"id":12345678901234567890,"price":1.10}';
    const headers = { "content-type": "application/json" };
    await using endpoint = startEndpoint(() => new Response(`\uFEFF${json}`, { headers }));
    await call("queue add jobs --result-ttl 1m");
    await call("pub jobs x");
    await call(`sub jobs --post ${endpoint.url} --count 1`);
    assertEquals((await call("job wait jobs/0/0")).stdout, `${json}\n`);
    assertStringIncludes((await call("job get jobs/0/0 --json")).stdout, `"result":${json}`);
  }));

Deno.test("the response body is the job's result, up to resultBytesMax", () =>
  withNode(async (call, server) => {
    await using endpoint = startEndpoint(({ text, headers }) =>
      text === "large"
        ? new Response("x".repeat(101))
        : Response.json({ isLast: headers["flowmq-last-attempt"], id: headers["flowmq-job-id"] })
    );
    await using client = await connect(server);
    await call("queue add jobs --result-ttl 1m --max-result-bytes 100 --max-deliveries 1");
    await call("pub jobs", "small\nlarge\n");
    await call(`sub jobs --post ${endpoint.url} --count 2`);
    assertEquals(await client.waitForJob("jobs/0/0"), { isLast: "true", id: "jobs/0/0" });
    await assertRejects(() => client.waitForJob("jobs/0/1"), Error, "but its result is not stored");
  }));
