import { assertEquals, assertLessOrEqual, assertMatch } from "@std/assert";
import { errorMessageLengthMax } from "../../lib/wire/format/limits.ts";
import { httpLimits } from "../../server/ports/http/common/limits.ts";
import { HttpNode } from "./http_port.ts";
import { requestJson, requestQuery, sqs } from "./sqs_client.ts";

const { jsonValuesMax, sqsValuesMax, policyValuesMax } = httpLimits;

function zeros(count: number): number[] {
  return new Array(count).fill(0);
}

Deno.test("the values of an SQS request are limited in both protocols", async () => {
  await using node = await HttpNode.start();
  await sqs(node.url, "ListQueues", { Unknown: zeros(sqsValuesMax - 2) });
  const json = await requestJson(node.url, "ListQueues", { Unknown: zeros(sqsValuesMax) });
  assertEquals(json.status, 400);
  assertMatch(`${json.body["message"]}`, /has 8194 values, and the limit is 8192/);
  const fields = Object.fromEntries(zeros(sqsValuesMax).map((_, at) => [`f${at}`, ""]));
  const form = await requestQuery(node.url, "ListQueues", fields);
  assertEquals(form.status, 400);
  assertMatch(form.xml, /values, and the limit is 8192/);
});

Deno.test("the values of JSON inside an SQS attribute are limited", async () => {
  await using node = await HttpNode.start();
  const create = (name: string, depth: number, space = "") =>
    requestJson(node.url, "CreateQueue", {
      QueueName: "orders",
      Attributes: { [name]: `{"a":${"[".repeat(depth)}0${"]".repeat(depth)}}${space}` },
    });
  for (const name of ["Policy", "RedriveAllowPolicy", "RedrivePolicy"]) {
    const { status, body } = await create(name, policyValuesMax);
    assertEquals(status, 400);
    assertMatch(`${body["message"]}`, /Policy has 1026 values, and the limit is 1024/);
  }
  // The deepest policy can still be compared.
  assertEquals((await create("Policy", policyValuesMax - 2)).status, 200);
  assertEquals((await create("Policy", policyValuesMax - 2, " ")).status, 200);
});

Deno.test("the values of a line in a bulk publish are limited", async () => {
  await using node = await HttpNode.start();
  const response = await fetch(`${node.url}/v1/queues/orders/messages`, {
    method: "POST",
    headers: { "content-type": "application/x-ndjson" },
    body: JSON.stringify({ body: "a", offset: zeros(jsonValuesMax) }),
  });
  assertEquals(response.status, 400);
  assertMatch((await response.json()).detail, /values, and the limit is 131072/);
});

Deno.test("an error quotes only a part of a long input, and keeps its reason", async () => {
  await using node = await HttpNode.start();
  const long = "x".repeat(100_000);
  const detailOf = async (path: string, init?: RequestInit): Promise<string> =>
    (await (await fetch(node.url + path, init)).json()).detail;
  const headers = { "content-type": "application/json" };
  const put = { method: "PUT", headers, body: JSON.stringify({ [long]: 1 }) };
  const input = { QueueName: "a", Attributes: { RedrivePolicy: JSON.stringify({ long }) } };
  const cases: readonly [message: unknown, reason: RegExp][] = [
    [await detailOf("/v1/queues/a", put), /unknown field x/],
    [await detailOf(`/v1/queues?${long}=1`), /Valid parameters/],
    [await detailOf(`/v1/queues/${long}`), /queue/i],
    [await detailOf(`/${long}`), /not found/],
    [(await requestJson(node.url, "CreateQueue", input)).body["message"], /mandatory attribute/],
    [(await requestQuery(node.url, long)).xml, /is not valid for this endpoint/],
  ];
  for (const [message, reason] of cases) {
    assertLessOrEqual(`${message}`.length, errorMessageLengthMax);
    assertMatch(`${message}`, reason);
  }
});
