import { assert, assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import type { MessageHeaders } from "../../../../client/mod.ts";
import { checkHeaders } from "../../../../lib/wire/mod.ts";
import {
  AmqpError,
  type BasicProperties,
  BinaryString,
  EncodedValue,
  encodeProperties,
  type FieldValue,
  Timestamp,
} from "../codec/mod.ts";
import { decodeProperties } from "../codec/_decode_properties.ts";
import { VirtualHost } from "../common/virtual_host.ts";
import { keyOfView, MessageEncoder, MessageRenderer, PROPERTIES_HEADER } from "./mod.ts";
import { nativePriority } from "./priority.ts";

const table = (values: Record<string, FieldValue>) => new Map(Object.entries(values));
const encode = (properties: BasicProperties) =>
  new MessageEncoder().encode("shop/orders", "eu", encodeProperties(properties));
const renderer = () => new MessageRenderer(new VirtualHost("shop"), 4_096);
const render = (headers: MessageHeaders, options = {}) =>
  renderer().render({ queue: "shop/jobs", headers, options });
const propertiesOf = (headers: MessageHeaders, options = {}) =>
  decodeProperties(render(headers, options).properties);

/** A 16-bit integer, which decoding and encoding would widen. */
const SHORT = new EncodedValue(Uint8Array.of("s".charCodeAt(0), 0, 7));

Deno.test("properties return exactly as sent, and other clients see text", () => {
  const values = { n: SHORT, raw: new BinaryString(Uint8Array.of(255)), list: [1, null], no: null };
  const sent = { contentType: "text/plain", messageId: "m", priority: 0, headers: table(values) };
  const { [PROPERTIES_HEADER]: _, ...views } = encode(sent).headers;
  assertEquals(views, {
    "content-type": "text/plain",
    "amqp.message-id": "m",
    n: "7",
    raw: "/w==",
    list: "[1,null]",
    no: "",
    "flowmq-topic": "shop/orders",
    "flowmq-routing-key": "eu",
  });
  for (const one of [sent, {}, { headers: table({}) }]) {
    const properties = encodeProperties(one);
    assertEquals(render(encode(one).headers), { exchange: "orders", routingKey: "eu", properties });
  }
});

Deno.test("application headers cannot forge FlowMQ's headers or the views of properties", () => {
  const names = ["flowmq-job-id", "flowmq-topic", "amqp.type", "content-type", "__proto__"];
  const sent = { headers: new Map(names.map((name) => [name, "forged"])) };
  const headers = checkHeaders(encode(sent).headers);
  const forged = Object.keys(headers).filter((name) => headers[name] === "forged");
  assertEquals(forged, names.map((name) => `amqp.header.${name}`));
  assertEquals(render(headers).properties, encodeProperties(sent));
});

Deno.test("expiration, CC and BCC are validated, and BCC is hidden", () => {
  const message = encode({ expiration: "0", headers: table({ CC: ["a", 1], BCC: ["b"] }) });
  assertEquals([message.ttlMs, message.extraRoutingKeys], [0, ["a", "b"]]);
  assertEquals([...propertiesOf(message.headers).headers!.keys()], ["CC"]);
  assertEquals(message.headers.BCC, undefined);
  for (const expiration of ["", "-1", "1.5", "315360000001"]) {
    assertThrows(() => encode({ expiration }), AmqpError, "invalid expiration");
  }
  assertThrows(() => encode({ headers: table({ CC: "a" }) }), AmqpError, "must be an array");
});

Deno.test("CC has a limit, and its keys that no binding can have are ignored", () => {
  const keysOf = (CC: string[]) => encode({ headers: table({ CC }) }).extraRoutingKeys;
  assertEquals(keysOf(["x".repeat(256), "a"]), ["a"]);
  assertThrows(() => keysOf(new Array(1_001).fill("")), AmqpError, "at most 1000");
});

Deno.test("an encoder does not keep large properties", () => {
  const encoder = new MessageEncoder();
  const large = encodeProperties({ headers: table({ a: "x".repeat(5_000) }) });
  const small = encoder.encode("t", "k", encodeProperties({}));
  assert(encoder.encode("t", "other", large) !== encoder.encode("t", "other", large));
  assertStrictEquals(encoder.encode("t", "k", encodeProperties({})), small);
});

Deno.test("the caches return the same object only for equal messages", () => {
  const [encoder, properties] = [new MessageEncoder(), encodeProperties({ replyTo: "a" })];
  const first = encoder.encode("t", "k", properties);
  assertStrictEquals(encoder.encode("t", "k", properties.slice()), first);
  assertEquals(encoder.encode("t", "other", properties).headers["flowmq-routing-key"], "other");
  assertEquals(encoder.encode(undefined, "other", properties).headers["flowmq-topic"], undefined);
  assertEquals(encoder.encode(undefined, "other", properties, "b").headers["amqp.reply-to"], "b");
  const one = renderer();
  const show = (headers: MessageHeaders, count?: number) =>
    one.render({ queue: "q", headers, options: {} }, count);
  assertStrictEquals(show({ a: "1", b: "2" }), show({ a: "1", b: "2" }));
  assertEquals(decodeProperties(show({ a: "1" }).properties).headers, table({ a: "1" }));
  assertEquals(
    decodeProperties(show({ a: "1" }, 2).properties).headers!.get("x-delivery-count"),
    2,
  );
});

Deno.test("the edits of a native client show, and other values keep their types", () => {
  const sent = { type: "old", appId: "app", headers: table({ n: SHORT, a: 1, b: 2 }) };
  const { b: _, ...kept } = encode(sent).headers;
  assertEquals(
    render({ ...kept, a: "3", c: "4", "amqp.type": "new" }).properties,
    encodeProperties({ type: "new", appId: "app", headers: table({ n: SHORT, a: "3", c: "4" }) }),
  );
});

Deno.test("a native message is rendered, whatever it has in place of stored properties", () => {
  for (const garbage of [undefined, "", "%%%", "//8", "IAAAAAAJ"]) {
    const headers = {
      "content-type": "a/b",
      user: "ada",
      "flowmq-reply-to": "secret",
      ...garbage === undefined ? {} : { [PROPERTIES_HEADER]: garbage },
    };
    assertEquals(propertiesOf(headers, { priority: 3, ttlMs: 50 }), {
      contentType: "a/b",
      headers: table({ user: "ada" }),
      deliveryMode: 2,
      priority: 3,
      expiration: "50",
    });
  }
  assertEquals([render({}).exchange, render({}).routingKey], ["", "jobs"]);
});

Deno.test("headers that do not fit in a frame are omitted and counted", () => {
  const headers = { big: "x".repeat(5_000), ["n".repeat(256)]: "1", small: "y".repeat(3_000) };
  assert(render(headers).properties.length <= 4_096 - 20);
  assertEquals(
    propertiesOf(headers).headers,
    table({ small: headers.small, "x-flowmq-omitted-headers": 2 }),
  );
});

Deno.test("a history replaces the publisher's x-death, in the form of RabbitMQ 4.2", () => {
  const { headers } = encode({ expiration: "0", headers: table({ "x-death": [], CC: ["cc"] }) });
  const history = JSON.stringify([
    { queue: "shop/wait", reason: "overflow", count: 1, atMs: 9_999 },
    {
      queue: "shop/work",
      reason: "expired",
      count: 2,
      atMs: 5_000,
      topic: "shop/in",
      routingKey: "k",
      ttlMs: 1,
      first: true,
    },
  ]);
  const deaths = [
    {
      count: 1,
      reason: "maxlen",
      queue: "wait",
      time: new Timestamp(9),
      exchange: "",
      "routing-keys": ["wait"],
    },
    {
      "original-expiration": "0",
      count: 2,
      reason: "expired",
      queue: "work",
      time: new Timestamp(5),
      exchange: "in",
      "routing-keys": ["k", "cc"],
    },
  ];
  assertEquals(propertiesOf({ ...headers, "flowmq-dead-history": history }), {
    headers: table({
      "x-death": deaths.map((death) => table(death as Record<string, FieldValue>)),
      CC: ["cc"],
      "x-first-death-exchange": "in",
      "x-first-death-queue": "work",
      "x-first-death-reason": "expired",
      "x-last-death-exchange": "",
      "x-last-death-queue": "wait",
      "x-last-death-reason": "maxlen",
    }),
  });
});

Deno.test("priorities up to 10 are exact, and higher ones keep their order", () => {
  const mapped = [0, 1, 10, 11, 15, 16, 63, 100, 128, 255].map(nativePriority);
  assertEquals(mapped, [0, 1, 10, 11, 11, 12, 13, 14, 15, 15]);
});

Deno.test("properties with different bytes are different keys, and valid UTF-8 is its own key", () => {
  const keyOf = (id: Iterable<number>): string => {
    const properties = Uint8Array.of(0, 0x80, [...id].length, ...id);
    return keyOfView(
      new MessageEncoder().encode(undefined, "", properties).headers,
      "amqp.message-id",
    );
  };
  const valid = ["a", "é", "\ufffd", "ff", "ff".padEnd(255, ".")];
  assertEquals(valid.map((id) => keyOf(new TextEncoder().encode(id))), valid);
  const binary = [[0xff], [0xfe], [0xff, 0], [0xe9], Array(255).fill(0xff)].map(keyOf);
  assertEquals(new Set([...valid, ...binary]).size, valid.length + binary.length);
  for (const key of binary) assert(key.length > 255 && key.length <= 1_024);
});
