import { assert, assertEquals, assertThrows } from "@std/assert";
import { withCpuTime } from "../../../../../tests/cpu_time.ts";
import { SqsError } from "./errors.ts";
import { readJsonInput } from "./json_protocol.ts";
import { readForm, readQueryInput, xmlResponse } from "./query_protocol.ts";
import type { ActionName } from "./shapes.ts";
import { publicUrlOf } from "../../common/public_url.ts";
import { queueNameOf, queueUrl } from "./queue_url.ts";

function formOf(members: Record<string, string>) {
  return readForm(`${new URLSearchParams(members)}`, "");
}

Deno.test("the query and JSON protocols parse to the same input", () => {
  const form = formOf({
    "QueueUrl": "http://127.0.0.1/000000000000/orders",
    "SendMessageBatchRequestEntry.1.Id": "a",
    "SendMessageBatchRequestEntry.1.MessageBody": "tea",
    "SendMessageBatchRequestEntry.1.DelaySeconds": "5",
    "SendMessageBatchRequestEntry.1.MessageAttribute.1.Name": "table",
    "SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.DataType": "Number",
    "SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.StringValue": "7",
    "SendMessageBatchRequestEntry.2.Id": "b",
  });
  const json = {
    QueueUrl: "http://127.0.0.1/000000000000/orders",
    Entries: [
      {
        Id: "a",
        MessageBody: "tea",
        DelaySeconds: 5,
        MessageAttributes: { table: { StringValue: "7", DataType: "Number" } },
      },
      { Id: "b" },
    ],
  };
  assertEquals(readQueryInput("SendMessageBatch", form), json);
  const body = JSON.stringify(json);
  assertEquals(readJsonInput("SendMessageBatch", body), json);
});

Deno.test("values of the wrong type are rejected by name", () => {
  const body = '{"Entries":[{"Id":5}]}';
  const error = assertThrows(() => readJsonInput("DeleteMessageBatch", body), SqsError);
  assertEquals(
    error.message,
    "Value for parameter Entries.1.Id is invalid. Reason: Must be a string.",
  );
});

Deno.test("numbers in JSON can be strings", () => {
  const read = (MaxResults: unknown) => readJsonInput("ListQueues", JSON.stringify({ MaxResults }));
  assertEquals(read("10"), { MaxResults: 10 });
  for (const bad of ["", "1e3", 1.5, true]) assertThrows(() => read(bad), SqsError, "MaxResults");
});

Deno.test("a form can name the only item of a list or a map without a number", () => {
  const read = (action: ActionName, form: string) => readQueryInput(action, readForm(form, ""));
  assertEquals(read("GetQueueAttributes", "AttributeName=All"), { AttributeNames: ["All"] });
  assertEquals(read("SetQueueAttributes", "Attribute.Name=DelaySeconds&Attribute.Value=5"), {
    Attributes: { DelaySeconds: "5" },
  });
  // This is how boto3 encodes an empty list.
  assertEquals(read("GetQueueAttributes", "AttributeNames="), {});
});

Deno.test("form items are read whatever their numbers are", () => {
  const form = readForm("AttributeName.7=c&AttributeName.0=a&AttributeName.2=b", "");
  assertEquals(readQueryInput("GetQueueAttributes", form), { AttributeNames: ["a", "b", "c"] });
});

Deno.test("a form preserves its characters or is rejected", () => {
  const read = (query: string, body: string) => readForm(query, body).get("MessageBody");
  assertEquals(read("MessageBody=t%C3%A9+%26", "Action=SendMessage"), "t\u00e9 &");
  assertEquals(read("", "MessageBody=%EF%BF%BD"), "\ufffd");
  assertThrows(() => read("", "MessageBody=%FF"), SqsError, "UTF-8");
  assertThrows(() => read("MessageBody=%C3", ""), SqsError, "UTF-8");
});

Deno.test("a large form is parsed in linear time", () => {
  const others = Array.from({ length: 30_000 }, (_, i) => [`other-${i}`, ""]);
  const entries = Array.from(
    { length: 1_000 },
    (_, i) => [`SendMessageBatchRequestEntry.${i + 1}.Id`, `${i}`],
  );
  const [form, parseMs] = withCpuTime(() => formOf(Object.fromEntries([...others, ...entries])));
  const [{ Entries }, readMs] = withCpuTime(() => readQueryInput("SendMessageBatch", form));
  assertEquals((Entries as unknown[]).length, 1_000);
  // Scanning the form for each field would cost as much as parsing it dozens of times.
  assert(readMs < 3 * parseMs, `${readMs} ms to read, ${parseMs} ms to parse`);
});

Deno.test("user input is escaped in XML", () => {
  const answer = xmlResponse("ListQueueTags", { Tags: { "<a>": 'x&"\r\n' } }, "1");
  assertEquals(
    answer.text,
    '<?xml version="1.0"?><ListQueueTagsResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/">' +
      "<ListQueueTagsResult><Tag><Key>&lt;a&gt;</Key><Value>x&amp;&quot;&#13;\n</Value></Tag></ListQueueTagsResult>" +
      "<ResponseMetadata><RequestId>1</RequestId></ResponseMetadata></ListQueueTagsResponse>",
  );
});

Deno.test("a queue URL has the origin that the client used", () => {
  const headers = { "x-forwarded-proto": "https", "x-forwarded-host": "queues.example.com" };
  const request = new Request("http://10.0.0.7:7401/", { headers });
  const url = queueUrl(publicUrlOf(request), "eu/orders");
  assertEquals(url, "https://queues.example.com/000000000000/eu%2Forders");
  assertEquals(queueNameOf(url), "eu/orders");
  assertEquals(queueNameOf("/000000000000/orders"), "orders");
  assertEquals(queueNameOf(new URL(queueUrl("http://node", "..")).href), "..");
  assertEquals(queueNameOf("https://sqs.eu-west-1.amazonaws.com/your-account-id/orders"), "orders");
  for (const bad of ["", "/", "http://127.0.0.1:7401", "http://127.0.0.1:7401/", "/a/%FF"]) {
    assertThrows(() => queueNameOf(bad), SqsError, bad, bad);
  }
});
