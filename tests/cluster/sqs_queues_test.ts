import { assert, assertEquals, assertObjectMatch, assertStringIncludes } from "@std/assert";
import { HttpNode } from "./http_port.ts";
import { requestJson, requestQuery, sqs, type SqsResponse } from "./sqs_client.ts";

/** The expected responses are those that the LocalStack project (Apache-2.0) recorded from SQS. */

Deno.test("queues are created, found, listed and deleted through SQS", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const { QueueUrl } = await sqs(url, "CreateQueue", {
    QueueName: "orders",
    Attributes: { VisibilityTimeout: "69" },
  });
  assertEquals(QueueUrl, `${url}/000000000000/orders`);
  const again = { QueueName: "orders", Attributes: { VisibilityTimeout: "69" } };
  assertEquals(await sqs(url, "CreateQueue", again), { QueueUrl });
  assertEquals(await sqs(url, "CreateQueue", { QueueName: "orders" }), { QueueUrl });
  assertEquals(await sqs(url, "GetQueueUrl", { QueueName: "orders" }), { QueueUrl });

  const other = { QueueName: "orders", Attributes: { DelaySeconds: "2" } };
  const refused = await requestJson(url, "CreateQueue", other);
  assertEquals(refused.status, 400);
  assertEquals(refused.headers.get("x-amzn-query-error"), "QueueAlreadyExists;Sender");
  assertEquals(refused.body, {
    __type: "com.amazonaws.sqs#QueueNameExists",
    message: "A queue already exists with the same name and a different value for attribute " +
      "DelaySeconds",
  });

  await sqs(url, "DeleteQueue", { QueueUrl });
  const gone = await requestJson(url, "GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] });
  assertEquals(gone.body, {
    __type: "com.amazonaws.sqs#QueueDoesNotExist",
    message: "The specified queue does not exist.",
  });
  const asked = { QueueUrl: `${QueueUrl}`, "AttributeName.1": "All" };
  const { status, xml } = await requestQuery(url, "GetQueueAttributes", asked);
  assertEquals(status, 400);
  assertEquals(
    xml.replace(/<RequestId>.*<\/RequestId>/, ""),
    '<?xml version="1.0"?><ErrorResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/">' +
      "<Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>" +
      "<Message>The specified queue does not exist for this wsdl version.</Message><Detail/></Error>" +
      "</ErrorResponse>",
  );
  assertEquals(await sqs(url, "CreateQueue", other), { QueueUrl });
  assertEquals(node.errors, []);
});

Deno.test("ListQueues is paginated", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const names = Array.from({ length: 10 }, (_, i) => `list-${i}`);
  await Promise.all(
    ["other", "list", ...names].map((QueueName) => sqs(url, "CreateQueue", { QueueName })),
  );
  const urls = names.map((name) => `${url}/000000000000/${name}`);
  const first = await sqs(url, "ListQueues", { QueueNamePrefix: "list-", MaxResults: 2 });
  assertEquals(first["QueueUrls"], urls.slice(0, 2));
  const rest = { QueueNamePrefix: "list-", MaxResults: 10, NextToken: first["NextToken"] };
  assertEquals(await sqs(url, "ListQueues", rest), { QueueUrls: urls.slice(2) });
  assertEquals((await sqs(url, "ListQueues", { QueueNamePrefix: "list" }))["QueueUrls"], [
    `${url}/000000000000/list`,
    ...urls,
  ]);
  assertEquals(((await sqs(url, "ListQueues"))["QueueUrls"] as string[]).length, 12);
  assertEquals(await sqs(url, "ListQueues", { QueueNamePrefix: "nonexisting-queue-" }), {});
  const none = await requestJson(url, "ListQueues", { MaxResults: 0 });
  assertEquals(none.body["__type"], "com.amazonaws.sqs#InvalidParameterValueException");
});

type Settings = Record<string, unknown>;

interface AttributesAnswer {
  readonly Attributes?: Readonly<Record<string, string>>;
}

/** All attributes of a queue except its timestamps. */
async function attributesOf(url: string, QueueUrl: unknown): Promise<Record<string, string>> {
  const input = { QueueUrl, AttributeNames: ["All"] };
  const { Attributes } = await sqs<AttributesAnswer>(url, "GetQueueAttributes", input);
  const { CreatedTimestamp, LastModifiedTimestamp, ...attributes } = Attributes!;
  for (const time of [CreatedTimestamp, LastModifiedTimestamp]) {
    const ageS = Date.now() / 1_000 - Number(time);
    assert(ageS >= 0 && ageS < 60, `${time}`);
  }
  return attributes;
}

Deno.test("queue attributes map to queue settings", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const { QueueUrl } = await sqs(url, "CreateQueue", {
    QueueName: "orders",
    Attributes: {
      MessageRetentionPeriod: "604800",
      ReceiveMessageWaitTimeSeconds: "10",
      VisibilityTimeout: "20",
    },
  });
  const made = {
    ApproximateNumberOfMessages: "0",
    ApproximateNumberOfMessagesDelayed: "0",
    ApproximateNumberOfMessagesNotVisible: "0",
    DelaySeconds: "0",
    MaximumMessageSize: "1048576",
    MessageRetentionPeriod: "604800",
    QueueArn: "arn:aws:sqs:us-east-1:000000000000:orders",
    ReceiveMessageWaitTimeSeconds: "10",
    SqsManagedSseEnabled: "false",
    VisibilityTimeout: "20",
  };
  assertEquals(await attributesOf(url, QueueUrl), made);

  const changes = { MaximumMessageSize: "2048", VisibilityTimeout: "69", DelaySeconds: "420" };
  await sqs(url, "SetQueueAttributes", { QueueUrl, Attributes: changes });
  assertEquals(await attributesOf(url, QueueUrl), { ...made, ...changes });
  const { settings } = await node.json("GET /v1/queues/orders");
  assertObjectMatch(settings as Settings, {
    leaseMs: 69_000,
    delayMs: 420_000,
    ttlMs: 604_800_000,
    messageBytesMax: 3_072,
    receiveWaitMs: 10_000,
    maxDeliveries: 0,
    backoffFirstMs: 0,
  });

  const some = { QueueUrl, AttributeNames: ["QueueArn", "Policy"] };
  assertEquals(await sqs(url, "GetQueueAttributes", some), {
    Attributes: { QueueArn: made.QueueArn },
  });
  assertEquals(await sqs(url, "GetQueueAttributes", { QueueUrl }), {});
});

Deno.test("SQS FIFO queues map to key-ordered queues", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const Attributes = { FifoQueue: "true", ContentBasedDeduplication: "true" };
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "orders.fifo", Attributes });
  assertObjectMatch(await attributesOf(url, QueueUrl), {
    ...Attributes,
    DeduplicationScope: "queue",
    FifoThroughputLimit: "perQueue",
    MessageRetentionPeriod: "345600",
    VisibilityTimeout: "30",
  });
  const { settings } = await node.json("GET /v1/queues/orders.fifo");
  assertObjectMatch(settings as Settings, { order: "key", partitions: 1 });
  const other = { ...Attributes, ContentBasedDeduplication: "false" };
  const refused = await requestJson(url, "CreateQueue", {
    QueueName: "orders.fifo",
    Attributes: other,
  });
  assertEquals(refused.body, {
    __type: "com.amazonaws.sqs#QueueNameExists",
    message: "A queue already exists with the same name and a different value for attribute " +
      "ContentBasedDeduplication",
  });
});

Deno.test("PurgeQueue removes all messages, including those in flight", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "orders" });
  for (const DelaySeconds of [0, 0, 900]) {
    await sqs(url, "SendMessage", { QueueUrl, MessageBody: "tea", DelaySeconds });
  }
  const { Messages: [message] } = await sqs<{ Messages: [{ ReceiptHandle: string }] }>(
    url,
    "ReceiveMessage",
    { QueueUrl },
  );
  const counts = async () => Object.values(await attributesOf(url, QueueUrl)).slice(0, 3);
  assertEquals(await counts(), ["1", "1", "1"]);
  await sqs(url, "PurgeQueue", { QueueUrl });
  assertEquals(await counts(), ["0", "0", "0"]);
  const { ReceiptHandle } = message;
  await sqs(url, "DeleteMessage", { QueueUrl, ReceiptHandle });
  await sqs(url, "PurgeQueue", { QueueUrl });
});

Deno.test("MaximumMessageSize counts what SQS counts", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const fifo = { FifoQueue: "true", ContentBasedDeduplication: "true" };
  const Attributes = { ...fifo, MaximumMessageSize: "1024" };
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "orders.fifo", Attributes });
  const send = (bytes: number, MessageAttributes = {}) => {
    const MessageBody = "a".repeat(bytes);
    const MessageGroupId = "g".repeat(128);
    return requestJson(url, "SendMessage", {
      QueueUrl,
      MessageBody,
      MessageGroupId,
      MessageAttributes,
    });
  };
  assertEquals((await send(1_024)).status, 200);
  assertEquals((await send(1_025)).status, 400);
  const weight = { DataType: "Number.kg", StringValue: "7" };
  const types = "weightNumber.kg7".length;
  assertEquals((await send(1_024 - types, { weight })).status, 200);
  assertEquals((await send(1_025 - types, { weight })).status, 400);
  // A size limit set through the HTTP API is reported unchanged.
  await node.json("PATCH /v1/queues/orders.fifo", { body: { messageBytesMax: 5_000 } });
  assertObjectMatch(await attributesOf(url, QueueUrl), { MaximumMessageSize: "5000" });
});

Deno.test("messages behind an in-flight message of their group count as visible", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const Attributes = { FifoQueue: "true", ContentBasedDeduplication: "true" };
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "orders.fifo", Attributes });
  for (const MessageGroupId of ["1", "2", "3"]) {
    for (const drink of ["tea", "milk"]) {
      const MessageBody = drink + MessageGroupId;
      await sqs(url, "SendMessage", { QueueUrl, MessageBody, MessageGroupId });
    }
  }
  for (let i = 0; i < 2; i++) await sqs(url, "ReceiveMessage", { QueueUrl });
  assertObjectMatch(await attributesOf(url, QueueUrl), {
    ApproximateNumberOfMessages: "4",
    ApproximateNumberOfMessagesNotVisible: "2",
  });
});

Deno.test("all attributes that tools set round-trip", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  for (
    const [end, own] of [
      ["", {}],
      [".fifo", {
        FifoQueue: "true",
        ContentBasedDeduplication: "true",
        DeduplicationScope: "messageGroup",
        FifoThroughputLimit: "perMessageGroupId",
      }],
    ] as const
  ) {
    const FifoQueue = end === "" ? {} : { FifoQueue: "true" };
    await sqs(url, "CreateQueue", { QueueName: `dead${end}`, Attributes: FifoQueue });
    const written = {
      ...own,
      DelaySeconds: "900",
      KmsDataKeyReusePeriodSeconds: "300",
      MaximumMessageSize: "1024",
      MessageRetentionPeriod: "1209600",
      Policy: '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sqs:*"}]}',
      ReceiveMessageWaitTimeSeconds: "20",
      RedriveAllowPolicy: '{"redrivePermission": "allowAll"}',
      RedrivePolicy: `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead${end}",` +
        '"maxReceiveCount":1000}',
      SqsManagedSseEnabled: "false",
      VisibilityTimeout: "0",
    };
    const made = { QueueName: `made${end}`, Attributes: written };
    const { QueueUrl } = await sqs(url, "CreateQueue", made);
    assertObjectMatch(await attributesOf(url, QueueUrl), written);
    assertEquals(await sqs(url, "CreateQueue", made), { QueueUrl });

    const changed = await sqs(url, "CreateQueue", {
      QueueName: `changed${end}`,
      Attributes: FifoQueue,
    });
    await sqs(url, "SetQueueAttributes", { ...changed, Attributes: written });
    assertObjectMatch(await attributesOf(url, changed["QueueUrl"]), written);

    // Tools clear an attribute with an empty value.
    const away = ["KmsMasterKeyId", "Policy", "RedriveAllowPolicy", "RedrivePolicy"];
    const Attributes = Object.fromEntries(away.map((name) => [name, ""]));
    await sqs(url, "SetQueueAttributes", { QueueUrl, Attributes });
    const left = await attributesOf(url, QueueUrl);
    assertEquals(away.filter((name) => name in left), []);
    assertEquals(left["SqsManagedSseEnabled"], "false");
  }
});

Deno.test("invalid attributes and names are rejected with the errors of SQS", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "orders" });
  const create = (QueueName: string, Attributes = {}) =>
    requestJson(url, "CreateQueue", { QueueName, Attributes });
  const set = (Attributes: object) =>
    requestJson(url, "SetQueueAttributes", { QueueUrl, Attributes });
  const get = (name: string) =>
    requestJson(url, "GetQueueAttributes", { QueueUrl, AttributeNames: [name] });
  const redrive = (policy: object) => set({ RedrivePolicy: JSON.stringify(policy) });
  const deadLetterTargetArn = "arn:aws:sqs:us-east-1:000000000000:none";
  const name =
    "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length";
  const cases: readonly [answer: Promise<SqsResponse>, type: string, message: string][] = [
    [
      create("a", { ContentBasedDeduplication: "false" }),
      "InvalidAttributeName",
      "Unknown Attribute ContentBasedDeduplication.",
    ],
    [
      create("a", { DeduplicationScope: "queue" }),
      "InvalidAttributeName",
      "You can specify the DeduplicationScope only when FifoQueue is set to true.",
    ],
    [get("Foobar"), "InvalidAttributeName", "Unknown Attribute Foobar."],
    [set({ QueueArn: "a" }), "InvalidAttributeName", "Unknown Attribute QueueArn."],
    [
      set({ VisibilityTimeout: "43201" }),
      "InvalidAttributeValue",
      "Invalid value for the parameter VisibilityTimeout.",
    ],
    [
      set({ Policy: "{not json" }),
      "InvalidAttributeValue",
      "Invalid value for the parameter Policy.",
    ],
    [
      set({}),
      "MissingRequiredParameterException",
      "The request must contain the parameter Attribute.Name.",
    ],
    [create("a.b"), "InvalidParameterValueException", name],
    [create("a.fifo"), "InvalidParameterValueException", name],
    [create("a".repeat(81)), "InvalidParameterValueException", name],
    [
      create("a", { FifoQueue: "true" }),
      "InvalidParameterValueException",
      "The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, " +
      "must end with .fifo suffix and be 1 to 80 in length.",
    ],
    [
      redrive({ deadLetterTargetArn }),
      "InvalidParameterValueException",
      `Value {"deadLetterTargetArn":"${deadLetterTargetArn}"} for parameter RedrivePolicy is ` +
      "invalid. Reason: Redrive policy does not contain mandatory attribute: maxReceiveCount.",
    ],
    [
      redrive({ deadLetterTargetArn, maxReceiveCount: 3 }),
      "InvalidParameterValueException",
      `Value {"deadLetterTargetArn":"${deadLetterTargetArn}","maxReceiveCount":3} for parameter ` +
      "RedrivePolicy is invalid. Reason: Dead letter target does not exist.",
    ],
  ];
  for (const [answer, type, message] of cases) {
    const { status, body } = await answer;
    assertEquals([status, body], [400, { __type: `com.amazonaws.sqs#${type}`, message }]);
  }
  assertEquals(node.errors, []);
});

Deno.test("a RedrivePolicy sets the dead-letter queue", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const { QueueUrl: deadUrl } = await sqs(url, "CreateQueue", { QueueName: "dead" });
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "orders" });
  const deadLetterTargetArn = "arn:aws:sqs:us-east-1:000000000000:dead";
  // Many applications send the number as a string.
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn, maxReceiveCount: "5" });
  await sqs(url, "SetQueueAttributes", { QueueUrl, Attributes: { RedrivePolicy } });
  assertEquals(
    (await attributesOf(url, QueueUrl))["RedrivePolicy"],
    JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 5 }),
  );
  const { settings } = await node.json("GET /v1/queues/orders");
  assertObjectMatch(settings as Settings, { deadLetterQueue: "dead", maxDeliveries: 5 });
  const sources = { QueueUrl: deadUrl };
  assertEquals(await sqs(url, "ListDeadLetterSourceQueues", sources), { queueUrls: [QueueUrl] });

  await sqs(url, "SetQueueAttributes", { QueueUrl, Attributes: { RedrivePolicy: "" } });
  assertEquals((await attributesOf(url, QueueUrl))["RedrivePolicy"], undefined);
  assertEquals(await sqs(url, "ListDeadLetterSourceQueues", sources), { queueUrls: [] });
  // The queue "dead" is no longer a dead-letter queue, so it can have a redrive policy of its own.
  const back = {
    deadLetterTargetArn: deadLetterTargetArn.replace("dead", "orders"),
    maxReceiveCount: 1,
  };
  const Attributes = { RedrivePolicy: JSON.stringify(back) };
  await sqs(url, "SetQueueAttributes", { QueueUrl: deadUrl, Attributes });
  // Two queues may form a retry loop.
  await sqs(url, "SetQueueAttributes", { QueueUrl, Attributes: { RedrivePolicy } });
  assertEquals((await attributesOf(url, deadUrl))["RedrivePolicy"], Attributes.RedrivePolicy);
  assertEquals(await sqs(url, "ListDeadLetterSourceQueues", sources), { queueUrls: [QueueUrl] });
});

Deno.test("SQS queues have tags and a policy", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "orders", tags: { team: "a" } });
  assertEquals(await sqs(url, "ListQueueTags", { QueueUrl }), { Tags: { team: "a" } });
  await sqs(url, "UntagQueue", { QueueUrl, TagKeys: ["team"] });
  assertEquals(await sqs(url, "ListQueueTags", { QueueUrl }), {});
  const Tags = { tag1: "value1", tag2: "value2", tag3: "" };
  await sqs(url, "TagQueue", { QueueUrl, Tags });
  assertEquals(await sqs(url, "ListQueueTags", { QueueUrl }), { Tags });
  await sqs(url, "UntagQueue", { QueueUrl, TagKeys: ["tag1", "tag3"] });
  assertEquals(await sqs(url, "ListQueueTags", { QueueUrl }), { Tags: { tag2: "value2" } });
  const names = Array.from({ length: 10 }, (_, i) => `at-once-${i}`);
  await Promise.all(names.map((name) => sqs(url, "TagQueue", { QueueUrl, Tags: { [name]: "a" } })));
  const { Tags: all } = await sqs<{ Tags: object }>(url, "ListQueueTags", { QueueUrl });
  assertEquals(Object.keys(all), [...names, "tag2"]);
  const tooMany = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`more-${i}`, ""]));
  const refused = await requestJson(url, "TagQueue", { QueueUrl, Tags: tooMany });
  assertEquals(refused.body["message"], "A queue can have at most 50 tags.");

  const Label = "crossaccountpermission";
  const permission = {
    QueueUrl,
    Label,
    Actions: ["ReceiveMessage"],
    AWSAccountIds: ["668614515564"],
  };
  await sqs(url, "AddPermission", permission);
  const QueueArn = "arn:aws:sqs:us-east-1:000000000000:orders";
  assertEquals(JSON.parse((await attributesOf(url, QueueUrl))["Policy"]!), {
    Version: "2008-10-17",
    Id: `${QueueArn}/SQSDefaultPolicy`,
    Statement: [{
      Sid: Label,
      Effect: "Allow",
      Principal: { AWS: "arn:aws:iam::668614515564:root" },
      Action: "SQS:ReceiveMessage",
      Resource: QueueArn,
    }],
  });
  const twice = await requestJson(url, "AddPermission", permission);
  assertEquals(
    twice.body["message"],
    `Value ${Label} for parameter Label is invalid. Reason: Already exists.`,
  );
  await sqs(url, "RemovePermission", { QueueUrl, Label });
  assertEquals((await attributesOf(url, QueueUrl))["Policy"], undefined);
  const more = { Actions: ["SendMessage", "ReceiveMessage"], AWSAccountIds: ["1", "2"] };
  await sqs(url, "AddPermission", { ...permission, ...more });
  assertObjectMatch(JSON.parse((await attributesOf(url, QueueUrl))["Policy"]!), {
    Statement: [{
      Principal: { AWS: ["arn:aws:iam::1:root", "arn:aws:iam::2:root"] },
      Action: ["SQS:SendMessage", "SQS:ReceiveMessage"],
    }],
  });
  await sqs(url, "RemovePermission", { QueueUrl, Label });

  // A single statement need not be in an array, and a policy that is set as a whole is not
  // validated.
  for (const Statement of [{ Sid: "own" }, [{ Sid: "own" }], [null, { Sid: "own" }]]) {
    const Policy = JSON.stringify({ Statement });
    await sqs(url, "SetQueueAttributes", { QueueUrl, Attributes: { Policy } });
    await sqs(url, "AddPermission", permission);
    await sqs(url, "RemovePermission", { QueueUrl, Label: "own" });
    const { Statement: left } = JSON.parse((await attributesOf(url, QueueUrl))["Policy"]!);
    assertEquals(left.at(-1).Sid, Label);
    await sqs(url, "RemovePermission", { QueueUrl, Label });
  }
  assertEquals(node.errors, []);
});

Deno.test("a queue with tags that SQS would reject can get more tags through SQS", async () => {
  await using node = await HttpNode.start();
  const tags = { note: "x".repeat(300), "aws:cloudformation:stack-name": "a" };
  await node.ask("PUT /v1/queues/orders", { body: { tags } });
  const QueueUrl = `${node.url}/000000000000/orders`;
  await sqs(node.url, "TagQueue", { QueueUrl, Tags: { team: "a" } });
  assertEquals(await sqs(node.url, "ListQueueTags", { QueueUrl }), {
    Tags: { ...tags, team: "a" },
  });
});

Deno.test("queues created through other APIs are visible through SQS", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  await using client = await node.cluster.connect();
  await client.createQueue("eu/orders", { leaseMs: 1_500 });
  await client.queue("eu/orders").publishBatch([
    { body: "tea" },
    { body: "milk", delayMs: 60_000 },
  ]);
  const { QueueUrls: [QueueUrl] } = await sqs<{ QueueUrls: [string] }>(url, "ListQueues");
  assertEquals(QueueUrl, `${url}/000000000000/eu%2Forders`);
  const input = { QueueUrl, AttributeNames: ["All"] };
  const { Attributes } = await sqs<AttributesAnswer>(url, "GetQueueAttributes", input);
  assertEquals(Attributes, {
    ApproximateNumberOfMessages: "1",
    ApproximateNumberOfMessagesDelayed: "1",
    ApproximateNumberOfMessagesNotVisible: "0",
    DelaySeconds: "0",
    MaximumMessageSize: "1048576",
    MessageRetentionPeriod: "0",
    QueueArn: "arn:aws:sqs:us-east-1:000000000000:eu/orders",
    ReceiveMessageWaitTimeSeconds: "0",
    RedrivePolicy: '{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:eu/orders.dead",' +
      '"maxReceiveCount":45}',
    SqsManagedSseEnabled: "false",
    VisibilityTimeout: "2",
  });
  // Writing back the returned attributes changes nothing.
  const { VisibilityTimeout, MessageRetentionPeriod, RedrivePolicy } = Attributes!;
  await sqs(url, "SetQueueAttributes", {
    QueueUrl,
    Attributes: { VisibilityTimeout, MessageRetentionPeriod, RedrivePolicy },
  });
  assertObjectMatch((await client.queue("eu/orders").info()).settings, {
    leaseMs: 1_500,
    ttlMs: 0,
  });
  await sqs(url, "PurgeQueue", { QueueUrl });
  assertEquals((await client.queue("eu/orders").info()).ready, 0);
});

Deno.test("requests find their queue by any of its addresses, in the query or in the body", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  for (const QueueName of ["one", "two"]) await sqs(url, "CreateQueue", { QueueName });
  const arnOf = async (QueueUrl?: string, to = url) => {
    const input = { QueueUrl, AttributeNames: ["QueueArn"] };
    const { Attributes } = await sqs<AttributesAnswer>(to, "GetQueueAttributes", input);
    return Attributes!["QueueArn"]!.split(":").at(-1);
  };
  for (
    const address of [
      `${url}/000000000000/one`,
      "https://sqs.eu-west-1.amazonaws.com/668614515564/one",
      "http://node-2:7401/000000000000/one/",
      "https://example.com/behind/a/proxy/000000000000/one",
      "/000000000000/one",
      "one",
    ]
  ) assertEquals(await arnOf(address), "one");
  assertEquals(await arnOf(undefined, `${url}/000000000000/one`), "one");
  assertEquals(await arnOf(`${url}/000000000000/two`, `${url}/000000000000/one`), "two");
  const received = await requestJson(`${url}/000000000000/one`, "ReceiveMessage");
  assertEquals(received.status, 200);
  assertEquals(received.headers.get("content-type"), "application/x-amz-json-1.0");

  const get = async (query: Record<string, string>) => {
    // A cluster without users accepts any access key.
    const headers = { authorization: "AWS4-HMAC-SHA256 Credential=a/20261224/eu-west-1/sqs/b" };
    const address = `${url}/000000000000/one?${new URLSearchParams(query)}`;
    const response = await fetch(address, { headers });
    return { status: response.status, xml: await response.text() };
  };
  const shown = { Action: "GetQueueAttributes", "AttributeName.1": "QueueArn" };
  const two = await get({ ...shown, QueueUrl: `${url}/000000000000/two` });
  assertStringIncludes(two.xml, "<Value>arn:aws:sqs:us-east-1:000000000000:two</Value>");
  const one = await get({ Action: "GetQueueAttributes", AttributeName: "QueueArn" });
  assertStringIncludes(one.xml, "<Value>arn:aws:sqs:us-east-1:000000000000:one</Value>");
  const unknown = await get({ Action: "FooBar" });
  assertEquals(unknown.status, 400);
  assertStringIncludes(
    unknown.xml,
    "<Code>InvalidAction</Code><Message>The action FooBar is not valid for this endpoint.</Message>",
  );
});

Deno.test("a malformed request is reported as a sender fault", async () => {
  await using node = await HttpNode.start({}, { messageBytesMax: 1_024 });
  const { url } = node;
  const type = "application/x-amz-json-1.0";
  const json = { "content-type": type, "x-amz-target": "AmazonSQS.CreateQueue" };
  const form = { "content-type": "application/x-www-form-urlencoded" };
  const bad: readonly [headers: Record<string, string>, body: BodyInit][] = [
    [json, "{"],
    [json, "[]"],
    [json, "null"],
    [json, '{"QueueName":5}'],
    [json, '{"QueueName":"\\ud83c"}'],
    [json, '{"QueueName":"a","tags":{"\\ud83c":"b"}}'],
    [json, '{"QueueName":"a","tags":{"__proto__":"b"}}'],
    [json, '{"QueueName":"a","Attributes":{"__proto__":"b"}}'],
    [json, "{}"],
    [json, new Uint8Array([123, 34, 255, 34, 125])],
    [json, "a".repeat(20_000)],
    [{ ...json, "x-amz-target": "AmazonSQS.Nothing" }, "{}"],
    [{ ...json, "x-amz-target": "AmazonSQS.ListQueues" }, '{"NextToken":"\\ud83c"}'],
    [form, ""],
    [form, "Action=CreateQueue"],
    [form, "Action=CreateQueue&QueueName=%FF"],
    [form, new Uint8Array([65, 61, 255])],
    [form, "Action=ListQueues&MaxResults=many"],
    [form, `Action=CreateQueue&QueueName=${"a".repeat(20_000)}`],
  ];
  for (const [headers, body] of bad) {
    const response = await fetch(url, { method: "POST", headers, body });
    const text = await response.text();
    assertEquals(response.status, 400, `${body}: ${text}`);
    assertStringIncludes(text, headers === form ? "<Type>Sender</Type>" : '"__type"');
  }
  assertEquals(node.errors, []);
});

Deno.test("a queue works on every node as soon as it is created", async () => {
  await using node = await HttpNode.start({}, {}, 3);
  const urls = [node.url, node.open(2), node.open(3)];
  const names = Array.from({ length: 12 }, (_, i) => `queue-${i}`);
  await Promise.all(names.map(async (QueueName, i) => {
    // Several applications create the same queue at startup.
    const made = await Promise.all(urls.map((url) => {
      const Attributes = { VisibilityTimeout: `${i}` };
      return sqs(url, "CreateQueue", { QueueName, Attributes });
    }));
    assertEquals(made, urls.map((url) => ({ QueueUrl: `${url}/000000000000/${QueueName}` })));
  }));
  for (const [i, QueueName] of names.entries()) {
    const [first, second] = [urls[i % 3]!, urls[(i + 1) % 3]!];
    const { QueueUrl } = await sqs(first, "CreateQueue", { QueueName: `new-${QueueName}` });
    await sqs(second, "SendMessage", { QueueUrl, MessageBody: "tea" });
    await sqs(first, "DeleteQueue", { QueueUrl });
    // Sending a message does not recreate the queue.
    const gone = await requestJson(second, "SendMessage", { QueueUrl, MessageBody: "milk" });
    assertEquals(gone.body["__type"], "com.amazonaws.sqs#QueueDoesNotExist");
    await sqs(first, "CreateQueue", { QueueName: `new-${QueueName}` });
    await sqs(second, "SendMessage", { QueueUrl, MessageBody: "sugar" });
    const { Messages } = await sqs<{ Messages: unknown }>(second, "ReceiveMessage", { QueueUrl });
    assertObjectMatch({ Messages }, { Messages: [{ Body: "sugar" }] });
  }
  assertEquals(node.errors, []);
});

Deno.test("CreateQueue accepts booleans in any case, and its own name as an attribute", async () => {
  await using node = await HttpNode.start();
  const given = {
    FifoQueue: "True",
    ContentBasedDeduplication: "TRUE",
    SqsManagedSseEnabled: "False",
  };
  const input = { QueueName: "a.fifo", Attributes: { ...given, QueueName: "a.fifo" } };
  const { QueueUrl } = await sqs(node.url, "CreateQueue", input);
  assertEquals(await sqs(node.url, "CreateQueue", input), { QueueUrl });
  await sqs(node.url, "SetQueueAttributes", { QueueUrl, Attributes: given });
  const AttributeNames = Object.keys(given);
  assertEquals(await sqs(node.url, "GetQueueAttributes", { QueueUrl, AttributeNames }), {
    Attributes: {
      FifoQueue: "true",
      ContentBasedDeduplication: "true",
      SqsManagedSseEnabled: "false",
    },
  });
  const renamed = { QueueName: "b", Attributes: { QueueName: "c" } };
  assertEquals((await requestJson(node.url, "CreateQueue", renamed)).status, 400);
});

Deno.test("a repeated CreateQueue compares policies as JSON", async () => {
  await using node = await HttpNode.start();
  const create = async (Attributes: object) =>
    (await requestJson(node.url, "CreateQueue", { QueueName: "a", Attributes })).status;
  assertEquals(await create({ Policy: '{"Id":"x","Statement":[]}' }), 200);
  assertEquals(await create({ Policy: '{ "Statement": [],\n "Id": "x" }' }), 200);
  assertEquals(await create({ Policy: '{"Id":"y","Statement":[]}' }), 400);
  assertEquals(await create({ Policy: "" }), 400);
});

const ALLOW = { Sid: "a", Effect: "Allow", Action: "sqs:SendMessage" };
const DENY = { Sid: "d", Effect: "Deny", Action: "sqs:ReceiveMessage" };

Deno.test("a request for encryption or for a policy that denies is rejected", async () => {
  await using node = await HttpNode.start();
  const { QueueUrl } = await sqs(node.url, "CreateQueue", { QueueName: "orders" });
  const cases: readonly [name: string, value: string, reason: string][] = [
    ["KmsMasterKeyId", "alias/aws/sqs", "does not encrypt"],
    ["SqsManagedSseEnabled", "True", "set the attribute to false"],
    ["Policy", JSON.stringify({ Statement: [ALLOW, DENY] }), "does not enforce"],
    ["Policy", JSON.stringify({ Statement: DENY }), "does not enforce"],
    ["RedriveAllowPolicy", '{"redrivePermission":"denyAll"}', "allowAll"],
    ["RedriveAllowPolicy", '{"redrivePermission":"byQueue","sourceQueueArns":[]}', "allowAll"],
  ];
  for (const [name, value, reason] of cases) {
    for (const action of ["CreateQueue", "SetQueueAttributes"]) {
      const input = { QueueName: "new", QueueUrl, Attributes: { [name]: value } };
      const { status, body } = await requestJson(node.url, action, input);
      assertEquals([status, body["__type"]], [400, "com.amazonaws.sqs#InvalidAttributeValue"]);
      assertStringIncludes(`${body["message"]}`, reason);
    }
  }
  assertEquals(await sqs(node.url, "ListQueues"), { QueueUrls: [QueueUrl] });
});

Deno.test("a queue that has stored a key or a denial keeps it, and does not report it", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const sqsAttributes = {
    KmsMasterKeyId: "alias/orders",
    Policy: JSON.stringify({ Statement: [ALLOW, DENY] }),
    RedriveAllowPolicy: '{"redrivePermission":"denyAll"}',
    SqsManagedSseEnabled: "true",
  };
  await client.createQueue("orders", { sqsAttributes });
  const Attributes = {
    Policy: JSON.stringify({ Statement: [ALLOW] }),
    SqsManagedSseEnabled: "false",
  };
  const input = { QueueUrl: "orders", AttributeNames: Object.keys(sqsAttributes) };
  assertEquals(await sqs(node.url, "GetQueueAttributes", input), { Attributes });
  // The corrected declaration matches the queue.
  await sqs(node.url, "CreateQueue", { QueueName: "orders", Attributes });
  assertEquals((await client.queue("orders").info()).settings.sqsAttributes, sqsAttributes);
});

Deno.test("a RedrivePolicy keeps the account and region of its ARN", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const policyOf = (place: string, maxReceiveCount = 6) => ({
    RedrivePolicy: JSON.stringify({ deadLetterTargetArn: `arn:aws:sqs:${place}`, maxReceiveCount }),
  });
  const queue = { QueueUrl: "orders", AttributeNames: ["RedrivePolicy"] };
  const shown = async () => (await sqs(node.url, "GetQueueAttributes", queue))["Attributes"];
  const [first, second] = ["eu-west-1:210987654321:dlq", "us-east-2:111111111111:dlq"];
  await sqs(node.url, "CreateQueue", { QueueName: "dlq" });
  await sqs(node.url, "CreateQueue", { QueueName: "orders", Attributes: policyOf(first) });
  await sqs(node.url, "CreateQueue", { QueueName: "orders", Attributes: policyOf(second) });
  assertEquals(await shown(), policyOf(first));
  await sqs(node.url, "SetQueueAttributes", { ...queue, Attributes: policyOf(second) });
  assertEquals(await shown(), policyOf(second));
  await client.editQueue("orders", { maxDeliveries: 3 });
  assertEquals(await shown(), policyOf(second, 3));
  await client.editQueue("orders", { deadLetterQueue: "other" });
  assertEquals(await shown(), policyOf("us-east-1:000000000000:other", 3));
});
