import { assert, assertEquals, assertMatch } from "@std/assert";
import { isSignedWith, signatureOf, timeProblem } from "./signature.ts";

const secret = "fmq_secret-of_a-test";
const signedAtMs = Date.UTC(2026, 11, 24, 20, 30);

/** What a request has, its signature last. */
interface Example {
  readonly url: string;
  readonly headers: Record<string, string>;
  readonly body?: string;
}

/** Headers as the logins of SDKs make them. */
function signed(region: string, names: string, hex: string, headers: Record<string, string>) {
  const credential = `FMQ0A1B2C3D4E5F67890/20261224/${region}/sqs/aws4_request`;
  return {
    ...headers,
    authorization:
      `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${hex}`,
  };
}

const date = { "x-amz-date": "20261224T203000Z" };

/** Made by the logins of botocore 1.29 and of @smithy/signature-v4 5. */
const examples: Record<string, Example> = {
  "botocore, JSON": {
    url: "http://127.0.0.1:7401/",
    headers: signed(
      "eu-central-1",
      "content-type;host;x-amz-date;x-amz-target;x-odd",
      "25f132f30d901a1865613a83bded187f878db06620fee231887deeff3d653de6",
      {
        ...date,
        "x-amz-target": "AmazonSQS.CreateQueue",
        "content-type": "application/x-amz-json-1.0",
        "x-odd": "  a   b ",
      },
    ),
    body: '{"QueueName":"orders"}',
  },
  "botocore, a form to the address of a queue": {
    url: "http://mq.example/000000000000/two%20words%21",
    headers: signed(
      "eu-central-1",
      "content-type;host;x-amz-date",
      "607a6c18ae60cf56831f4551d582ab1244e840828c5a0ab3724e351f613379e6",
      { ...date, "content-type": "application/x-www-form-urlencoded; charset=utf-8" },
    ),
    body: "Action=SendMessage&MessageBody=a%2Bb+c",
  },
  "botocore, a query": {
    url:
      "http://127.0.0.1:7401/?Version=2012-11-05&Action=ListQueues&QueueNamePrefix=a+b%2F~%2A%2B&A=",
    headers: signed(
      "eu-central-1",
      "host;x-amz-date",
      "ed7c3f99ce413c36f53d947f7a301ad07f0e7b1e3eb53b7ad720e5117c725641",
      date,
    ),
  },
  "botocore, the header Date": {
    url: "http://127.0.0.1:7401/",
    headers: signed(
      "eu-central-1",
      "date;host",
      "cf7770c51bd1a1a6e7376c1e7ff9d026cb20f1c7689a23ec7c2509752e3950db",
      { date: "Thu, 24 Dec 2026 20:30:00 GMT" },
    ),
    body: "Action=ListQueues",
  },
  "botocore, signed in the query": {
    url: "http://127.0.0.1:7401/000000000000/orders?Action=ReceiveMessage&X=%C3%A9" +
      "&X-Amz-Algorithm=AWS4-HMAC-SHA256" +
      "&X-Amz-Credential=FMQ0A1B2C3D4E5F67890%2F20261224%2Feu-central-1%2Fsqs%2Faws4_request" +
      "&X-Amz-Date=20261224T203000Z&X-Amz-Expires=3600&X-Amz-SignedHeaders=host" +
      "&X-Amz-Signature=a7a5bb5965a77669bf4f6bda830b072b5e7247e9354296d4080a3b7feb461b31",
    headers: {},
  },
  "JavaScript, JSON to a path": {
    url: "http://127.0.0.1:7401/000000000000/two%20words!",
    headers: signed(
      "us-east-1",
      "amz-sdk-request;content-type;host;x-amz-content-sha256;x-amz-date;x-amz-target;x-amz-user-agent",
      "e263d60963d483738c8a669ed4ead21639df95f018ab4ebf09ee7a5e72acbfd5",
      {
        ...date,
        "content-type": "application/x-amz-json-1.0",
        "x-amz-target": "AmazonSQS.ListQueues",
        "x-amz-user-agent": "aws-sdk-js/3",
        "amz-sdk-request": "attempt=1; max=3",
        "user-agent": "u",
        "x-amz-content-sha256": "44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a",
      },
    ),
    body: "{}",
  },
  "JavaScript, signed in the query": {
    url: "http://127.0.0.1:7401/000000000000/orders?Action=ReceiveMessage&X=%C3%A9%20(a)" +
      "&X-Amz-Algorithm=AWS4-HMAC-SHA256" +
      "&X-Amz-Credential=FMQ0A1B2C3D4E5F67890%2F20261224%2Fus-east-1%2Fsqs%2Faws4_request" +
      "&X-Amz-Date=20261224T203000Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host" +
      "&X-Amz-Signature=2648d7b39dd8e32d94dc24d8ae80eb4c38541a5a08270affdf69dbede05e6746",
    headers: {},
  },
};

/** Whether a request is signed with the secret of the examples. */
function fits({ url, headers, body }: Example, key = secret): boolean {
  const request = new Request(url, {
    method: body === undefined ? "GET" : "POST",
    headers: { host: new URL(url).host, ...headers },
  });
  const signature = signatureOf(request);
  return signature !== undefined &&
    isSignedWith(key, signature, request, new TextEncoder().encode(body ?? ""));
}

Deno.test("what SDKs sign fits their secret, and no other", () => {
  for (const [name, example] of Object.entries(examples)) {
    assert(fits(example), name);
    assert(!fits(example, `${secret}x`), name);
  }
});

Deno.test("a signature is only for the request that it was made for", () => {
  const json = examples["botocore, JSON"]!;
  const { headers } = json;
  const others: Example[] = [
    { ...json, body: '{"QueueName":"other"}' },
    { ...json, url: `${json.url}?Action=DeleteQueue` },
    { ...json, headers: { ...headers, "x-amz-target": "AmazonSQS.DeleteQueue" } },
    { ...json, headers: { ...headers, "x-amz-date": "20261224T203001Z" } },
    { ...json, headers: { ...headers, "x-odd": "c" } },
    // Not signed, and it says what to do.
    {
      ...examples["botocore, a form to the address of a queue"]!,
      headers: {
        ...examples["botocore, a form to the address of a queue"]!.headers,
        "x-amz-target": "AmazonSQS.DeleteQueue",
      },
    },
  ];
  for (const [i, example] of others.entries()) assert(!fits(example), `${i}`);
  const query = examples["botocore, signed in the query"]!;
  assert(!fits({ ...query, url: query.url.replace("orders", "others") }));
  // Whoever was given an address can write more behind it: a second question mark is a letter like others.
  const version = examples["botocore, a query"]!;
  const more = "&QueueUrl=/000000000000/others";
  for (const { url, headers } of [version, query]) {
    assert(!fits({ url: `${url}${more}`, headers }));
    assert(!fits({ url: `${url}?${more}`, headers }));
    const [path, first, ...others] = url.split(/[?&]/);
    assert(fits({ url: `${path}?${[...others, first].join("&")}`, headers }), "in any order");
    assert(!fits({ url: `${path}?${[...others, first].join("&")}?${more}`, headers }));
  }
});

Deno.test("a client may leave out the port, and a proxy may put its own name in place", () => {
  const form = examples["botocore, a form to the address of a queue"]!;
  const named = (headers: Record<string, string>) =>
    fits({ ...form, headers: { ...form.headers, ...headers } });
  assert(named({ host: "mq.example:7401" }));
  assert(named({ host: "10.0.0.5:7401", "x-forwarded-host": "mq.example" }));
  assert(named({ host: "10.0.0.5:7401", "x-forwarded-host": "mq.example:443, inner" }));
  assert(named({ host: "10.0.0.5:7401", forwarded: 'for=10.0.0.9;Host="mq.example:443", host=b' }));
  assert(!named({ host: "10.0.0.5:7401" }));
  const json = examples["botocore, JSON"]!;
  const withPort = { host: "127.0.0.1", "x-forwarded-port": "7401" };
  assert(fits({ ...json, headers: { ...json.headers, ...withPort } }));
});

Deno.test("a signature counts while clocks can be right", () => {
  const minute = 60_000;
  const problemAt = (name: string, minutes: number) => {
    const request = new Request(examples[name]!.url, { headers: examples[name]!.headers });
    return timeProblem(signatureOf(request)!, signedAtMs + minutes * minute);
  };
  const header = "botocore, the header Date";
  const query = "botocore, signed in the query";
  for (const name of [header, query]) {
    assertEquals([problemAt(name, -15), problemAt(name, 15)], [undefined, undefined], name);
    assertMatch(problemAt(name, -16)!, /^Signature not yet current: .* 20261224T201400Z by/);
  }
  assertMatch(problemAt(header, 16)!, /^Signature expired: it is of 20261224T203000Z, and/);
  assertEquals(problemAt(query, 60), undefined);
  assertMatch(problemAt(query, 61)!, /^Signature expired/);
});

Deno.test("what is no signature of version 4 is none", () => {
  const { url, headers } = examples["botocore, JSON"]!;
  const { authorization } = headers as { authorization: string };
  const read = (authorization: string) =>
    signatureOf(new Request(url, { headers: { ...headers, authorization } }));
  assertEquals(read(authorization)?.accessKeyId, "FMQ0A1B2C3D4E5F67890");
  assertEquals(read(authorization.replaceAll(", ", ","))?.region, "eu-central-1");
  assertEquals(read(authorization.replace("/sqs/", "/sts/"))?.service, "sts");
  assertEquals(read(authorization.replace("x-odd", "x-a+b"))?.headers.endsWith(";x-a+b"), true);
  for (
    const other of [
      "Basic YTpi",
      "AWS4-HMAC-SHA256",
      authorization.replace("/20261224/", "/20261223/"),
      authorization.replace("host;", "host;;"),
    ]
  ) assertEquals(read(other), undefined, other);
});

Deno.test("a presigned URL without X-Amz-Expires is valid for 15 minutes", () => {
  const { url } = examples["botocore, signed in the query"]!;
  const signature = signatureOf(new Request(url.replace("&X-Amz-Expires=3600", "")))!;
  assertEquals(timeProblem(signature, signedAtMs + 15 * 60_000), undefined);
  assertMatch(timeProblem(signature, signedAtMs + 16 * 60_000)!, /^Signature expired/);
  assertEquals(signatureOf(new Request(url.replace("=3600", "=Infinity"))), undefined);
});

Deno.test("tabs in a signed header are collapsed like spaces", () => {
  const json = examples["botocore, JSON"]!;
  assert(fits({ ...json, headers: { ...json.headers, "x-odd": "a \t\tb" } }));
});
