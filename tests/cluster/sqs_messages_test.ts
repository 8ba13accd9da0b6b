/**
 * Message actions of the SQS API. Where a test lists requests with their responses, those are
 * responses of the real service, as recorded by the LocalStack project (Apache-2.0).
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import type { Client } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { requestJson, requestQuery, sqs } from "./sqs_client.ts";

/** A message in a response. */
interface Message {
  readonly MessageId: string;
  readonly ReceiptHandle: string;
  readonly Body: string;
  readonly Attributes?: Record<string, string>;
  readonly MessageAttributes?: Record<string, Record<string, string>>;
  readonly MD5OfMessageAttributes?: string;
}

/** A queue created through the SQS API. */
class SqsQueue {
  private constructor(readonly node: HttpNode, readonly url: string) {}

  static async make(
    node: HttpNode,
    name: string,
    Attributes: Record<string, string> = {},
  ): Promise<SqsQueue> {
    const input = { QueueName: name, Attributes };
    const { QueueUrl } = await sqs<{ QueueUrl: string }>(node.url, "CreateQueue", input);
    return new SqsQueue(node, QueueUrl);
  }

  do<T = Record<string, unknown>>(action: string, input: object = {}): Promise<T> {
    return sqs<T>(this.node.url, action, { QueueUrl: this.url, ...input });
  }

  /** Calls an action that must fail, and returns the error code and message. */
  async refused(action: string, input: object = {}): Promise<[string, string]> {
    const answer = await requestJson(this.node.url, action, { QueueUrl: this.url, ...input });
    assertEquals(answer.status, 400);
    const code = answer.headers.get("x-amzn-query-error")!;
    assertMatch(code, /;Sender$/);
    return [code.slice(0, -";Sender".length), String(answer.body.message)];
  }

  send(MessageBody: string, input: object = {}): Promise<Record<string, string>> {
    return this.do("SendMessage", { MessageBody, ...input });
  }

  /** Receives messages that are available now or shortly. */
  async receive(input: object = {}): Promise<readonly Message[]> {
    const wish = { WaitTimeSeconds: 5, MaxNumberOfMessages: 10, ...input };
    const { Messages = [] } = await this.do<{ Messages?: Message[] }>("ReceiveMessage", wish);
    return Messages;
  }
}

function bodiesOf(messages: readonly Message[]): string[] {
  return messages.map(({ Body }) => Body);
}

const text = (StringValue: string) => ({ DataType: "String", StringValue });

Deno.test("a message is sent, received and deleted", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "orders");
  const sent = await queue.send("message");
  assertEquals(sent.MD5OfMessageBody, "78e731027d8fd50ed642340b7c9a63b3");
  const [message] = await queue.receive();
  assertEquals(message, {
    MessageId: sent.MessageId,
    ReceiptHandle: message!.ReceiptHandle,
    MD5OfBody: "78e731027d8fd50ed642340b7c9a63b3",
    Body: "message",
  } as object);
  for (let times = 0; times < 3; times++) {
    await queue.do("DeleteMessage", { ReceiptHandle: message!.ReceiptHandle });
  }
  await using client = await node.cluster.connect();
  const { ready, leased } = await client.queue("orders").info();
  assertEquals([ready, leased], [0, 0]);
  assertEquals(node.errors, []);
});

Deno.test("every character that SQS accepts round-trips in both protocols", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "texts");
  const body = '\ufeff"&quot;&quot;<b>\r\n\t\u007f naïve 🦉 ]]>';
  await queue.send(body);
  assertEquals(bodiesOf(await queue.receive({ VisibilityTimeout: 0 })), [body]);
  const form = { QueueUrl: queue.url, WaitTimeSeconds: "5" };
  const { xml } = await requestQuery(node.url, "ReceiveMessage", form);
  const shown = "\ufeff&quot;&amp;quot;&amp;quot;&lt;b&gt;&#13;\n\t\u007f naïve 🦉 ]]&gt;";
  assertEquals(/<Body>([^]*)<\/Body>/.exec(xml)?.[1], shown);
});

Deno.test("invalid requests are rejected with the errors of SQS", async () => {
  await using node = await HttpNode.start();
  const standard = await SqsQueue.make(node, "standard");
  const fifo = await SqsQueue.make(node, "groups.fifo", { FifoQueue: "true" });
  const entries = (...Ids: string[]) => ({
    Entries: Ids.map((Id) => ({ Id, MessageBody: "a", ReceiptHandle: "1.2.3" })),
  });
  const invalid = "InvalidParameterValue";
  const batch = "AWS.SimpleQueueService.";
  const badId =
    "A batch entry id can only contain alphanumeric characters, hyphens and underscores. " +
    "It can be at most 80 letters long.";
  const refused: [SqsQueue, string, object, string, (string | RegExp)?][] = [
    [
      standard,
      "SendMessage",
      { MessageBody: "a".repeat(1_048_569), MessageAttributes: { k: text("x") } },
      invalid,
      "One or more parameters are invalid. Reason: Message must be shorter than 1048576 bytes.",
    ],
    ...["\u0000", "\u0008", "\u0013", "\uffff", "\ud83e"].map((MessageBody) =>
      [standard, "SendMessage", { MessageBody }, "InvalidMessageContents"] as [
        SqsQueue,
        string,
        object,
        string,
      ]
    ),
    [
      standard,
      "SendMessage",
      { MessageBody: "" },
      "MissingParameter",
      "The request must contain the parameter MessageBody.",
    ],
    [
      standard,
      "SendMessage",
      { MessageBody: "a", MessageAttributes: { ErrorDetails: text("") } },
      invalid,
      "Message (user) attribute 'ErrorDetails' must contain a non-empty value of type 'String'.",
    ],
    [
      standard,
      "SendMessage",
      { MessageBody: "a", MessageGroupId: "group 123" },
      invalid,
      "Value group 123 for parameter MessageGroupId is invalid. Reason: MessageGroupId can only include alphanumeric and " +
      "punctuation characters. 1 to 128 in length.",
    ],
    [standard, "SendMessage", { MessageBody: "a", MessageDeduplicationId: "1" }, invalid],
    [standard, "SendMessage", { MessageBody: "a", DelaySeconds: 901 }, invalid],
    [
      fifo,
      "SendMessage",
      { MessageBody: "a", MessageDeduplicationId: "1" },
      "MissingParameter",
      "The request must contain the parameter MessageGroupId.",
    ],
    [
      fifo,
      "SendMessage",
      { MessageBody: "a", MessageGroupId: "1" },
      invalid,
      "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly",
    ],
    [
      fifo,
      "SendMessage",
      { MessageBody: "a", MessageGroupId: "1", MessageDeduplicationId: "1", DelaySeconds: 2 },
      invalid,
      "Value 2 for parameter DelaySeconds is invalid. Reason: The request include parameter that is not valid for this " +
      "queue type.",
    ],
    [
      fifo,
      "SendMessage",
      { MessageBody: "a", MessageGroupId: "1", MessageDeduplicationId: "d".repeat(129) },
      invalid,
      /^Value d{129} for parameter MessageDeduplicationId is invalid.*alphanumeric and punctuation.*1 to 128/,
    ],
    [
      standard,
      "SendMessageBatch",
      entries(...Array.from({ length: 20 }, (_, at) => `${at}`)),
      `${batch}TooManyEntriesInBatchRequest`,
      "Maximum number of entries per request are 10. You have sent 20.",
    ],
    [standard, "SendMessageBatch", {}, `${batch}EmptyBatchRequest`],
    [standard, "SendMessageBatch", entries("message:1"), `${batch}InvalidBatchEntryId`, badId],
    [standard, "DeleteMessageBatch", entries("a".repeat(100)), `${batch}InvalidBatchEntryId`],
    [
      standard,
      "SendMessageBatch",
      entries("id_1", "id_2", "id_2", "id_1"),
      `${batch}BatchEntryIdsNotDistinct`,
      "Id id_2 repeated.",
    ],
    [
      standard,
      "SendMessageBatch",
      { Entries: [{ Id: "1", MessageBody: "a" }, { Id: "2", MessageBody: "a".repeat(1_048_576) }] },
      `${batch}BatchRequestTooLong`,
      "Batch requests cannot be longer than 1048576 bytes. You have sent 1048577 bytes.",
    ],
    [
      standard,
      "ReceiveMessage",
      { MaxNumberOfMessages: 11 },
      invalid,
      "Value 11 for parameter MaxNumberOfMessages is invalid. Reason: Must be between 1 and 10, if provided.",
    ],
    ...[21, -1].map((WaitTimeSeconds) =>
      [
        standard,
        "ReceiveMessage",
        { WaitTimeSeconds },
        invalid,
        `Value ${WaitTimeSeconds} for parameter WaitTimeSeconds is invalid. Reason: Must be >= 0 and <= 20, if provided.`,
      ] as [SqsQueue, string, object, string, string]
    ),
    [
      standard,
      "ChangeMessageVisibility",
      { ReceiptHandle: "INVALID", VisibilityTimeout: 1 },
      "ReceiptHandleIsInvalid",
    ],
    [
      standard,
      "DeleteMessage",
      { ReceiptHandle: "garbage" },
      "ReceiptHandleIsInvalid",
      'The input receipt handle "garbage" is not a valid receipt handle.',
    ],
    [standard, "DeleteMessage", { ReceiptHandle: "4000000000.0.1" }, "ReceiptHandleIsInvalid"],
    [
      { ...standard, url: `${node.url}/000000000000/none` } as SqsQueue,
      "SendMessage",
      { MessageBody: "a" },
      `${batch}NonExistentQueue`,
      "The specified queue does not exist.",
    ],
  ];
  for (const [queue, action, input, code, message] of refused) {
    const found = await SqsQueue.prototype.refused.call(queue, action, input);
    const what = `${action} ${JSON.stringify(input).slice(0, 200)}: ${found}`;
    assertEquals(found[0], code, what);
    if (typeof message === "string") assertEquals(found[1], message, what);
    else if (message !== undefined) assertMatch(found[1], message, what);
  }
  assertEquals(node.errors, []);
});

Deno.test("a batch can partially fail", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "parts", { MaximumMessageSize: "1024" });
  const good = Array.from({ length: 9 }, (_, at) => ({ Id: `${at}`, MessageBody: `${at}` }));
  const bad = { Id: "bad", MessageBody: "\u0001" };
  interface Result {
    readonly Successful: Record<string, string>[];
    readonly Failed: Record<string, string>[];
  }
  const first = await queue.do<Result>("SendMessageBatch", { Entries: [bad, ...good] });
  assertEquals(first.Successful.map(({ Id }) => Id), good.map(({ Id }) => Id));
  assertEquals(first.Failed.map(({ Id, Code }) => [Id, Code]), [["bad", "InvalidMessageContents"]]);
  await queue.send("a".repeat(1_024));
  const second = await queue.do<Result>("SendMessageBatch", {
    Entries: [1_024, 1_025].map((bytes) => ({ Id: `${bytes}`, MessageBody: "a".repeat(bytes) })),
  });
  assertEquals(second.Successful.length, 1);
  assertEquals(second.Failed, [{
    Id: "1025",
    SenderFault: true,
    Code: "InvalidParameterValue",
    Message:
      "One or more parameters cannot be validated. Reason: Message must be shorter than 1024 bytes.",
  }] as object[]);
  const received = [...await queue.receive(), ...await queue.receive()];
  assertEquals(received.length, 11);
  const handles = received.slice(0, 8).map(({ ReceiptHandle }, at) => ({
    Id: `${at}`,
    ReceiptHandle,
  }));
  const removal = await queue.do<Result>("DeleteMessageBatch", {
    // The second handle is a lease of another queue.
    Entries: [{ Id: "x", ReceiptHandle: "x" }, ...handles, {
      Id: "y",
      ReceiptHandle: "4000000.0.1s",
    }],
  });
  assertEquals(removal.Successful.length, 8);
  assertEquals(removal.Failed.map(({ Id, Code }) => [Id, Code]), [
    ["x", "ReceiptHandleIsInvalid"],
    ["y", "ReceiptHandleIsInvalid"],
  ]);
});

Deno.test("receivers get the attributes that they request", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "attributes");
  const sent = await queue.send("message", {
    MessageAttributes: {
      Hello: text("There"),
      "Help.Me": text("Me"),
      General: text("Kenobi"),
    },
    MessageGroupId: "test",
  });
  assertEquals("SequenceNumber" in sent, false);
  const ask = async (input: object) => {
    const [message] = await queue.receive({ VisibilityTimeout: 0, ...input });
    return message!;
  };
  const some = await ask({ MessageAttributeNames: ["Hel.*"] });
  assertEquals(some.MessageAttributes, { Hello: text("There"), "Help.Me": text("Me") });
  assertEquals(some.MD5OfMessageAttributes, "83fee93c1bcd8b9a5a923ffacdc636c7");
  const none = await ask({ MessageAttributeNames: ["Foo", "Help"] });
  assertEquals([none.MessageAttributes, none.MD5OfMessageAttributes], [undefined, undefined]);
  const { Attributes: ofSystem } = await ask({ AttributeNames: ["SenderId", "SequenceNumber"] });
  assertEquals(Object.keys(ofSystem!), ["SenderId"]);
  const names = { MessageSystemAttributeNames: ["All"], AttributeNames: ["SenderId"] };
  const { Attributes: all = {} } = await ask(names);
  assertEquals(all.MessageGroupId, "test");
  assertEquals(all.ApproximateReceiveCount, "4");
  assert(Math.abs(Number(all.SentTimestamp) - Date.now()) < 60_000);
  const { xml } = await requestQuery(node.url, "ReceiveMessage", {
    QueueUrl: queue.url,
    WaitTimeSeconds: "5",
    "AttributeName.1": "SenderId",
    "MessageSystemAttributeName.1": "All",
  });
  assertEquals([...xml.matchAll(/<Attribute><Name>(\w+)/g)].map(([, name]) => name), ["SenderId"]);
});

Deno.test("a message carries its trace header", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "traces");
  const trace = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1";
  const sent = await queue.send("one", {
    MessageSystemAttributes: { AWSTraceHeader: text(trace) },
  });
  assertEquals(sent.MD5OfMessageSystemAttributes, "5ae4d5d7636402d80f4eb6d213245a88");
  assertEquals(sent.MD5OfMessageAttributes, undefined);
  await node.ask("POST /", {
    headers: { "x-amz-target": "AmazonSQS.SendMessage", "x-amzn-trace-id": "Root=2" },
    body: { QueueUrl: queue.url, MessageBody: "two" },
  });
  const wish = { AttributeNames: ["AWSTraceHeader"], MessageAttributeNames: ["All"] };
  const messages = await queue.receive(wish);
  assertEquals(messages.map(({ Attributes }) => Attributes), [
    { AWSTraceHeader: trace },
    { AWSTraceHeader: "Root=2" },
  ]);
  assertEquals(messages.map(({ MessageAttributes }) => MessageAttributes), [undefined, undefined]);
});

Deno.test("a long poll returns as soon as one message is available", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "waiting", { ReceiveMessageWaitTimeSeconds: "20" });
  const began = node.cluster.now();
  const waiting = queue.do<{ Messages: Message[] }>("ReceiveMessage", { MaxNumberOfMessages: 3 });
  await queue.send("a");
  assertEquals(bodiesOf((await waiting).Messages), ["a"]);
  assert(node.cluster.now() - began < 10_000);
  assertEquals(await queue.do("ReceiveMessage", { WaitTimeSeconds: 0 }), {});
});

Deno.test("a disconnected receiver leases no message", async () => {
  await using node = await HttpNode.startOnSockets();
  const queue = await SqsQueue.make(node, "left");
  const headers = { "x-amz-target": "AmazonSQS.ReceiveMessage" };
  const body = { QueueUrl: queue.url, WaitTimeSeconds: 20 };
  for (const leavesFirst of [true, false]) {
    const leaving = new AbortController();
    const left = node.ask("POST /", { headers, body, signal: leaving.signal });
    await node.untilInFlight(1);
    if (leavesFirst) leaving.abort();
    const sent = queue.send(`${leavesFirst}`);
    leaving.abort();
    await assertRejects(() => left, DOMException);
    await sent;
    assertEquals(bodiesOf(await queue.receive()), [`${leavesFirst}`]);
  }
});

Deno.test("messages sent through SQS are readable through other APIs, and vice versa", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "ways");
  await using client: Client = await node.cluster.connect();
  const ways = client.queue("ways");
  await queue.send("from SQS", {
    MessageGroupId: "ada",
    MessageAttributes: {
      table: text("7"),
      icon: { DataType: "Binary.gif", BinaryValue: "R0lGODlh" },
    },
  });
  const [message] = await ways.receive({ waitMs: 5_000 });
  assertEquals(message!.text(), "from SQS");
  assertEquals(message!.key, "ada");
  assertEquals(message!.headers, {
    table: "7",
    icon: "R0lGODlh",
    "aws.attribute-types": "icon=Binary.gif",
  });
  await ways.settle([{ leaseId: message!.leaseId, operation: "ack" }]);

  await ways.publish("from a client", { key: "bob", headers: { table: "8", "a name": "x" } });
  await ways.publish(Uint8Array.of(0xff, 0), { headers: { table: "9" } });
  await ways.publish("\u0000", { headers: { table: "9" } });
  const [plain, ...others] = await queue.receive({
    AttributeNames: ["MessageGroupId"],
    MessageAttributeNames: ["table"],
  });
  assertEquals([plain!.Body, plain!.Attributes], ["from a client", { MessageGroupId: "bob" }]);
  assertEquals(plain!.MessageAttributes, { table: text("8") });
  assertEquals(bodiesOf(others), ["/wA=", "AA=="]);
  for (const { MessageAttributes } of others) {
    const marked = { table: text("9"), "content-transfer-encoding": text("base64") };
    assertEquals(MessageAttributes, marked);
  }
});

Deno.test("forged dead-letter metadata cannot break consumers", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "forged");
  const death = { queue: "x", reason: "rejected", deliveries: "1e400", "partition-id": "1e15" };
  const MessageAttributes = Object.fromEntries(
    Object.entries(death).map(([name, value]) => [`flowmq-dead-${name}`, text(value)]),
  );
  const { MessageId } = await queue.send("a", { MessageAttributes });
  const [message] = await queue.receive({ AttributeNames: ["ApproximateReceiveCount"] });
  assertEquals(message!.Attributes, { ApproximateReceiveCount: "1" });
  assertEquals(message!.MessageId, MessageId);
});

Deno.test("a FIFO queue deduplicates messages", async () => {
  await using node = await HttpNode.start();
  const make = (name: string, attributes: Record<string, string> = {}) =>
    SqsQueue.make(node, name, { FifoQueue: "true", ...attributes });
  const first = { MessageGroupId: "group1", MessageDeduplicationId: "dedup1" };
  const second = { ...first, MessageGroupId: "group2" };

  const queue = await make("once.fifo");
  const sent = await queue.send("1", first);
  assertMatch(sent.SequenceNumber!, /^\d{20}$/);
  const wish = { AttributeNames: ["All"], MaxNumberOfMessages: 1 };
  const [message] = await queue.receive(wish);
  const { MessageGroupId, MessageDeduplicationId, SequenceNumber } = message!.Attributes!;
  assertEquals({ MessageGroupId, MessageDeduplicationId }, first);
  assertEquals(SequenceNumber, sent.SequenceNumber);
  await queue.do("DeleteMessage", { ReceiptHandle: message!.ReceiptHandle });
  assertEquals((await queue.send("2", first)).MessageId, sent.MessageId);
  assertEquals((await queue.send("3", second)).MessageId, sent.MessageId);
  assertEquals(await queue.receive({ WaitTimeSeconds: 0 }), []);

  const byGroup = await make("groups.fifo", { DeduplicationScope: "messageGroup" });
  for (const options of [first, first, second]) await byGroup.send("1", options);
  const messages = [...await byGroup.receive(wish), ...await byGroup.receive(wish)];
  assertEquals(messages.map(({ Attributes }) => Attributes!.MessageDeduplicationId), [
    "dedup1",
    "dedup1",
  ]);
  assertEquals(await byGroup.receive({ WaitTimeSeconds: 0 }), []);

  const byContent = await make("content.fifo", { ContentBasedDeduplication: "true" });
  const group = { MessageGroupId: "1" };
  const ids = [
    await byContent.send("test", { ...group, MessageAttributes: { a: text("1") } }),
    await byContent.send("test", group),
    await byContent.send("other", group),
  ].map(({ MessageId }) => MessageId);
  assertEquals(ids[0], ids[1]);
  assert(ids[0] !== ids[2]);
  const [seen] = await byContent.receive(wish);
  const digest = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
  assertEquals(seen!.Attributes!.MessageDeduplicationId, digest);
});

Deno.test("a FIFO queue supports only a queue-level delay", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "later.fifo", { FifoQueue: "true", DelaySeconds: "2" });
  const options = { MessageGroupId: "1", MessageDeduplicationId: "1", DelaySeconds: 0 };
  await queue.send("a", options);
  assertEquals(await queue.receive({ WaitTimeSeconds: 0 }), []);
  await node.cluster.advance(2_000);
  assertEquals(bodiesOf(await queue.receive()), ["a"]);
});

Deno.test("a FIFO queue rejects an expired receipt handle", async () => {
  await using node = await HttpNode.start();
  const attributes = { FifoQueue: "true", VisibilityTimeout: "0" };
  const queue = await SqsQueue.make(node, "expired.fifo", attributes);
  await queue.send("a", { MessageGroupId: "1", MessageDeduplicationId: "1" });
  const [{ ReceiptHandle }] = await queue.receive() as [Message];
  const [again] = await queue.receive({ VisibilityTimeout: 30 });
  assertEquals(again!.Body, "a");
  assertEquals(await queue.refused("DeleteMessage", { ReceiptHandle }), [
    "InvalidParameterValue",
    `Value ${ReceiptHandle} for parameter ReceiptHandle is invalid. Reason: The receipt handle has expired.`,
  ]);
});

Deno.test("an older handle works in a standard queue", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "handles");
  await queue.send("a");
  const [first] = await queue.receive({ VisibilityTimeout: 0 }) as [Message];
  const [second] = await queue.receive({ VisibilityTimeout: 30 }) as [Message];
  const { ReceiptHandle } = first;
  await queue.do("ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 0 });
  const again = await queue.receive({ VisibilityTimeout: 0, WaitTimeSeconds: 1 });
  assertEquals(bodiesOf(again), ["a"]);
  // The message is no longer leased.
  await queue.do("ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 30 });
  assertEquals(await queue.receive({ WaitTimeSeconds: 0 }), []);
  await queue.do("ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 0 });
  const [last] = await queue.receive() as [Message];
  await queue.do("DeleteMessage", { ReceiptHandle });
  for (const { ReceiptHandle } of [first, second, last]) {
    const wish = { ReceiptHandle, VisibilityTimeout: 42 };
    assertEquals(await queue.refused("ChangeMessageVisibility", wish), [
      "InvalidParameterValue",
      `Value ${ReceiptHandle} for parameter ReceiptHandle is invalid. Reason: Message does not exist or is not available ` +
      "for visibility timeout change.",
    ]);
  }
});

Deno.test("a receipt handle cannot affect consumers that use other APIs", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "held");
  await queue.send("a");
  const [{ ReceiptHandle }] = await queue.receive({ VisibilityTimeout: 0 }) as [Message];
  await using client = await node.cluster.connect();
  const held = client.queue("held");
  const [message] = await held.receive({ waitMs: 5_000 });
  const [code] = await queue.refused("DeleteMessage", { ReceiptHandle });
  assertEquals(code, "InvalidParameterValue");
  const [result] = await held.settle([{ leaseId: message!.leaseId, operation: "ack" }]);
  assertEquals(result!.status, "ok");
});

Deno.test("messages of a group are delivered together and in order", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "runs.fifo", {
    FifoQueue: "true",
    ContentBasedDeduplication: "true",
  });
  const send = (group: string, ...bodies: string[]) =>
    queue.do("SendMessageBatch", {
      Entries: bodies.map((Id) => ({ Id, MessageBody: Id, MessageGroupId: group })),
    });
  await send("1", "1a", "1b", "1c", "1d");
  await send("2", "2a");
  await send("3", "3a");
  assertEquals(bodiesOf(await queue.receive({ MaxNumberOfMessages: 2 })), ["1a", "1b"]);
  assertEquals(bodiesOf(await queue.receive({ MaxNumberOfMessages: 1 })), ["2a"]);
  assertEquals(bodiesOf(await queue.receive()), ["3a"]);
  const { Attributes } = await queue.do<{ Attributes: object }>("GetQueueAttributes", {
    AttributeNames: ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"],
  });
  assertEquals(Attributes, {
    ApproximateNumberOfMessages: "2",
    ApproximateNumberOfMessagesNotVisible: "4",
  });

  await send("4", "4a", "4b", "4c");
  const [first, , last] = await queue.receive();
  for (const { ReceiptHandle } of [first!, last!]) {
    await queue.do("ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 0 });
  }
  assertEquals(bodiesOf(await queue.receive()), ["4a"]);
  assertEquals(await queue.receive({ WaitTimeSeconds: 1 }), []);
});

Deno.test("a dead letter preserves the original message", async () => {
  await using node = await HttpNode.start();
  const all = { AttributeNames: ["All"], MessageAttributeNames: ["All"] };
  const MessageAttributes = { a: text("1") };
  for (const suffix of ["", ".fifo"]) {
    const kind = suffix === "" ? {} : { FifoQueue: "true" };
    const ids = suffix === "" ? {} : { MessageDeduplicationId: "d" };
    const dead = await SqsQueue.make(node, `dead${suffix}`, kind);
    const { Attributes: { QueueArn: deadLetterTargetArn } } = await dead.do<
      { readonly Attributes: { readonly QueueArn: string } }
    >("GetQueueAttributes", { AttributeNames: ["QueueArn"] });
    const queue = await SqsQueue.make(node, `mortal${suffix}`, {
      ...kind,
      RedrivePolicy: JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 1 }),
    });
    const sent = await queue.send("message-1", { MessageAttributes, MessageGroupId: "g", ...ids });
    const [message] = await queue.receive({ VisibilityTimeout: 0, ...all }) as [Message];
    assertEquals(await queue.receive({ WaitTimeSeconds: 0 }), []);
    const [letter] = await dead.receive(all) as [Message];
    assertEquals(letter.MessageId, sent.MessageId);
    assertEquals(letter.MessageAttributes, MessageAttributes);
    assertEquals(letter.Attributes, {
      ...message.Attributes,
      ApproximateReceiveCount: "2",
      ApproximateFirstReceiveTimestamp: letter.Attributes!.ApproximateFirstReceiveTimestamp!,
      DeadLetterQueueSourceArn: deadLetterTargetArn.replace("dead", "mortal"),
    });
  }
});

Deno.test("a rolling restart loses and repeats no message of a FIFO queue", async () => {
  await using node = await HttpNode.start({}, {}, 3);
  const queue = await SqsQueue.make(node, "restarts.fifo", { FifoQueue: "true" });
  /** Retries after a service error, as SDKs do, and gives up after the third error. */
  const persist = async <T>(action: string, input: object): Promise<T> => {
    for (let attempt = 1;; attempt++) {
      const wish = { QueueUrl: queue.url, ...input };
      const { status, body } = await requestJson(node.url, action, wish);
      if (status === 200) return body as T;
      assert(status >= 500 && attempt < 3, `${action}: ${status} ${JSON.stringify(body)}`);
    }
  };
  const restart = async () => {
    for (const id of [2, 3]) {
      await node.cluster.stopNode(id);
      await node.cluster.startNode(id);
    }
  };
  let isOver = false;
  const restarted = restart().finally(() => isOver = true);
  const received: string[] = [];
  let sent = 0;
  const send = async () => {
    while (!isOver || sent < 100) {
      const MessageDeduplicationId = `${sent++}`;
      const message = { MessageGroupId: "1", MessageBody: MessageDeduplicationId };
      await persist("SendMessage", { ...message, MessageDeduplicationId });
    }
  };
  const sending = send();
  while (!isOver || received.length < sent) {
    const wish = { WaitTimeSeconds: 1, MaxNumberOfMessages: 10 };
    const { Messages = [] } = await persist<{ Messages?: Message[] }>("ReceiveMessage", wish);
    received.push(...bodiesOf(Messages));
    for (const { ReceiptHandle } of Messages) await persist("DeleteMessage", { ReceiptHandle });
  }
  await Promise.all([sending, restarted]);
  assertEquals(received, Array.from({ length: sent }, (_, at) => `${at}`));
});

const CONTENT_BASED = { FifoQueue: "true", ContentBasedDeduplication: "true" };

Deno.test("a deleted dead-letter queue can be created again after a message was dead-lettered", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const deleted = await SqsQueue.make(node, "failed.fifo", CONTENT_BASED);
  const deadLetterTargetArn = "arn:aws:sqs:us-east-1:000000000000:failed.fifo";
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 1 });
  const work = await SqsQueue.make(node, "work.fifo", { ...CONTENT_BASED, RedrivePolicy });
  await deleted.do("DeleteQueue");
  await work.send("poison", { MessageGroupId: "g" });
  await work.receive({ VisibilityTimeout: 0 });
  await until(
    "the queue is created",
    async () => (await client.queues()).some(({ name }) => name === "failed.fifo"),
  );

  const failed = await SqsQueue.make(node, "failed.fifo", CONTENT_BASED);
  const AttributeNames = ["FifoQueue", "MessageRetentionPeriod"];
  assertEquals(await failed.do("GetQueueAttributes", { AttributeNames }), {
    Attributes: { FifoQueue: "true", MessageRetentionPeriod: "345600" },
  });
  assertEquals(bodiesOf(await failed.receive()), ["poison"]);
});

Deno.test("CreateQueue does not change the dead-letter queue of a queue that SQS did not create", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs", { deadLetterQueue: "failed" });
  await SqsQueue.make(node, "failed");
  assertEquals((await client.queue("failed").info()).settings.ttlMs, 0);
});

Deno.test("the SequenceNumber of a group keeps rising when its queue grows", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const queue = await SqsQueue.make(node, "events.fifo", CONTENT_BASED);
  const sendAll = (body: string) =>
    Promise.all([..."abcdefgh"].map(async (MessageGroupId) => {
      return (await queue.send(`${body} ${MessageGroupId}`, { MessageGroupId }))["SequenceNumber"]!;
    }));
  const before = await sendAll("old");
  await queue.do("PurgeQueue");
  await client.editQueue("events.fifo", { partitions: 4 });
  await until(
    "the queue has grown",
    async () => (await client.queues())[0]!.growingFrom === undefined,
  );
  const after = await sendAll("new");
  assert(after.every((number, at) => BigInt(number) > BigInt(before[at]!)), `${before} ${after}`);
  const received: string[] = [];
  while (received.length < after.length) {
    const messages = await queue.receive({ AttributeNames: ["SequenceNumber"] });
    received.push(...messages.map(({ Attributes }) => Attributes!["SequenceNumber"]!));
  }
  assertEquals(received.sort(), after.sort());
});

Deno.test("a FIFO queue with several partitions warns that it deduplicates by partition", async () => {
  const warnings: string[] = [];
  const ignore = () => {};
  const warn = (message: string) => void warnings.push(message);
  await using node = await HttpNode.start(
    {},
    { log: { debug: ignore, info: ignore, warn, error: warn } },
  );
  const notes: string[] = [];
  for (const DeduplicationScope of ["queue", "messageGroup"]) {
    const name = `${DeduplicationScope}.fifo`;
    const queue = await SqsQueue.make(node, name, { ...CONTENT_BASED, DeduplicationScope });
    const edit = ["queue", "edit", name, "--partitions", "2", "-s", node.cluster.server()];
    notes.push(...(await flowmq(edit)).stderr);
    await until(`${name} has grown`, async () => {
      const { stdout } = await flowmq(["queue", "info", name, "--json", ...edit.slice(-2)]);
      return JSON.parse(stdout).partitions.length === 2;
    });
    await queue.do("SetQueueAttributes", { Attributes: { VisibilityTimeout: "10" } });
    for (const body of ["one", "two"]) await queue.send(body, { MessageGroupId: "g" });
  }
  for (const lines of [notes, warnings]) {
    assertEquals(lines.length, 1);
    assertMatch(lines[0]!, /FIFO queue "queue.fifo" has 2 partitions, so a deduplication ID/);
  }
});

Deno.test("a FIFO batch is rejected as a whole if an entry lacks an ID", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "events.fifo", { FifoQueue: "true" });
  const good = { Id: "a", MessageBody: "a", MessageGroupId: "g", MessageDeduplicationId: "1" };
  const codeWithout = async (name: string) => {
    const Entries = [good, { ...good, Id: "b", [name]: undefined }];
    return (await queue.refused("SendMessageBatch", { Entries }))[0];
  };
  assertEquals(await codeWithout("MessageGroupId"), "MissingParameter");
  assertEquals(await codeWithout("MessageDeduplicationId"), "InvalidParameterValue");
  assertEquals(await queue.receive({ WaitTimeSeconds: 0 }), []);
});

Deno.test("a FIFO message without a deduplication key has its MessageId as one", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const queue = await SqsQueue.make(node, "events.fifo", CONTENT_BASED);
  await client.queue("events.fifo").publish("x", { key: "g" });
  const [message] = await queue.receive({ AttributeNames: ["All"] });
  assertEquals(message!.Attributes!["MessageDeduplicationId"], message!.MessageId);
});

Deno.test("an attribute that is named like a dead-letter header is delivered", async () => {
  await using node = await HttpNode.start();
  const queue = await SqsQueue.make(node, "orders");
  const MessageAttributes = { "flowmq-dead-queue": text("mine") };
  await queue.send("x", { MessageAttributes });
  const [message] = await queue.receive({ MessageAttributeNames: ["All"] });
  assertEquals(message!.MessageAttributes, MessageAttributes);
});

Deno.test("a longer MessageRetentionPeriod applies to waiting messages", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const queue = await SqsQueue.make(node, "invoices", { MessageRetentionPeriod: "60" });
  await client.createQueue("native", { ttlMs: 60_000 });
  const extensionOf = async (QueueUrl: string) => {
    const expiry = async () =>
      (await Array.fromAsync(client.queue(QueueUrl).peek()))[0]!.expiresAtMs!;
    await queue.send("x", { QueueUrl });
    const before = await expiry();
    const Attributes = { MessageRetentionPeriod: "3660" };
    await queue.do("SetQueueAttributes", { QueueUrl, Attributes });
    return Math.round((await expiry() - before) / 60_000);
  };
  assertEquals(await extensionOf("invoices"), 60);
  assertEquals(await extensionOf("native"), 0, "other queues keep the native meaning");
});

for (const lacksSettings of [false, true]) {
  const kind = lacksSettings ? "a FIFO queue without retroactive settings" : "a FIFO queue";
  const fifoQueue = async (node: HttpNode, attributes: Record<string, string> = {}) => {
    const queue = await SqsQueue.make(node, "ledger.fifo", { ...CONTENT_BASED, ...attributes });
    if (!lacksSettings) return queue;
    await using client = await node.cluster.connect();
    const off = { retroactiveTtl: false, retroactiveDelay: false, purgeDeduplication: false };
    await client.editQueue("ledger.fifo", off);
    return queue;
  };

  Deno.test(`${kind} keeps its order when DelaySeconds is lowered`, async () => {
    await using node = await HttpNode.start();
    const queue = await fifoQueue(node, { DelaySeconds: "300" });
    await queue.send("opened", { MessageGroupId: "g" });
    await queue.do("SetQueueAttributes", { Attributes: { DelaySeconds: "0" } });
    await queue.send("closed", { MessageGroupId: "g" });
    assertEquals(bodiesOf(await queue.receive()), ["opened", "closed"]);
  });

  Deno.test(`${kind} forgets its deduplication IDs in a purge`, async () => {
    await using node = await HttpNode.start();
    const queue = await fifoQueue(node);
    await queue.send("row", { MessageGroupId: "g" });
    await queue.do("PurgeQueue");
    for (let i = 0; i < 2; i++) await queue.send("row", { MessageGroupId: "g" });
    assertEquals(bodiesOf(await queue.receive()), ["row"]);
  });
}
