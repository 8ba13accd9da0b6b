/**
 * The parsers of the HTTP port, with SQS and the management API of RabbitMQ.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../../../format/limits.ts";
import { FILTER_BOUNDS } from "../../../../format/topic.ts";
import { defaultLimits } from "../../../../lib/wire/format/limits.ts";
import { httpLimits } from "../../../../server/ports/http/common/limits.ts";
import { exchange, HOST, nodeRow, type Ports } from "../node_row.ts";
import type { ParserRow } from "../row.ts";

const { headBytesMax, jsonBytesMax, jsonValuesMax, sqsValuesMax } = httpLimits;
const { messageBytesMax } = defaultLimits;
const LINE_BYTES_MAX = 2 * messageBytesMax + jsonBytesMax;
const SQS_BYTES_MAX = 9 * messageBytesMax;
const REGEX_LENGTH_MAX = 1_000;

/** Room for the parts of an input beside its padding. */
const OTHER_BYTES = 300;
const OTHER_VALUES = 8;

const PUBLISH = "POST /v1/queues/q/messages";
const JSON_TYPE = "content-type: application/json\r\n";
const LINES_TYPE = "content-type: application/jsonl\r\n";

function statusOf(received: Uint8Array): string | undefined {
  return /^HTTP\/1\.1 (\d{3})/.exec(new TextDecoder().decode(received))?.[1];
}

function send({ http }: Ports, line: string, headers = "", body = ""): Promise<string> {
  const length = headers.includes("chunked") ? "" : `content-length: ${body.length}\r\n`;
  const head = `${line} HTTP/1.1\r\nhost: ${HOST}\r\n${length}${headers}\r\n`;
  return exchange(http, [head, body], statusOf);
}

function sendSqs(ports: Ports, action: string, body: string): Promise<string> {
  return send(ports, "POST /", `x-amz-target: AmazonSQS.${action}\r\n`, body);
}

/** Repeats a text until it nearly fills the size. */
function filled(text: string, bytes: number): string {
  return text.repeat(Math.max(1, (bytes - OTHER_BYTES) / text.length));
}

/** Joins as many texts as nearly fill the size, each with a different name of five characters. */
function named(textOf: (name: string) => string, separator: string, count: number): string {
  const names = Array.from({ length: count }, (_, at) => `n${at.toString(36).padStart(4, "0")}`);
  return names.map(textOf).join(separator);
}

/** The members of an object. Different names make each value expensive. */
function members(values: number): string {
  return named((name) => `"${name}":""`, ",", Math.max(1, values - OTHER_VALUES));
}

function countFor(bytes: number, eachBytes: number): number {
  return Math.max(1, Math.floor((bytes - OTHER_BYTES) / eachBytes));
}

export const rows: readonly ParserRow[] = [
  nodeRow(
    "HTTP: head",
    headBytesMax,
    "bytes",
    (ports, size) => send(ports, "GET /livez", `note: ${filled("a", size)}\r\n`),
  ),
  nodeRow(
    "HTTP: query with repeated parameters",
    headBytesMax,
    "bytes",
    (ports, size) =>
      send(ports, `${PUBLISH}?${named((name) => `header=${name}:`, "&", countFor(size, 14))}`),
  ),
  nodeRow(
    "HTTP: duration in a query",
    headBytesMax,
    "bytes",
    (ports, size) => send(ports, `GET /v1/queues?timeout=${filled("1", size)}!`),
  ),
  nodeRow("HTTP: message in chunks of 16 bytes", messageBytesMax, "bytes", (ports, size) => {
    const chunks = `10\r\n${"a".repeat(16)}\r\n`.repeat(countFor(size, 16));
    return send(ports, PUBLISH, "transfer-encoding: chunked\r\n", `${chunks}0\r\n\r\n`);
  }),
  nodeRow(
    "HTTP: JSON body",
    jsonBytesMax,
    "bytes",
    (ports, size) => send(ports, "PUT /v1/queues/q", JSON_TYPE, `{${members(countFor(size, 11))}}`),
  ),
  nodeRow("HTTP: JSON of a settle request", jsonValuesMax, "values", (ports, size) => {
    const body = `[{"leaseId":"1.0.1","operation":"ack","answer":{${members(size)}}}]`;
    return send(ports, `${PUBLISH}:settle`, JSON_TYPE, body);
  }),
  nodeRow(
    "HTTP: line of a bulk publish",
    LINE_BYTES_MAX,
    "bytes",
    (ports, size) => send(ports, PUBLISH, LINES_TYPE, `{"body":"${filled("\\u0061", size)}"}\n`),
  ),
  nodeRow(
    "HTTP: JSON of such a line",
    jsonValuesMax,
    "values",
    (ports, size) => send(ports, PUBLISH, LINES_TYPE, `{"body":"","headers":{${members(size)}}}\n`),
  ),
  nodeRow("SQS: JSON body", SQS_BYTES_MAX, "bytes", (ports, size) => {
    const body = `{"QueueUrl":"q","MessageBody":"${filled("\\u0061", size)}"}`;
    return sendSqs(ports, "SendMessage", body);
  }),
  nodeRow(
    "SQS: values of a JSON body",
    sqsValuesMax,
    "values",
    (ports, size) => sendSqs(ports, "ListQueues", `{${members(size)}}`),
  ),
  nodeRow(
    "SQS: form",
    SQS_BYTES_MAX,
    "bytes",
    (ports, size) =>
      send(ports, "POST /", "", `Action=SendMessage&QueueUrl=q&MessageBody=${filled("%61", size)}`),
  ),
  nodeRow("SQS: fields of a form", sqsValuesMax, "fields", (ports, size) => {
    const fields = named((name) => `${name}.1.a.1=`, "&", size - OTHER_VALUES);
    return send(ports, "POST /", "", `Action=ListQueues&${fields}`);
  }),
  nodeRow("SQS: policy in an attribute", httpLimits.policyValuesMax, "values", (ports, size) => {
    const input = { QueueUrl: "q", Attributes: { Policy: `{${members(size)}}` } };
    return sendSqs(ports, "SetQueueAttributes", JSON.stringify(input));
  }),
  nodeRow("SQS: signature", headBytesMax, "bytes", (ports, size) => {
    const headers = "x-amz-date: 20270101T000000Z\r\nauthorization: AWS4-HMAC-SHA256 " +
      "Credential=key/20270101/eu/sqs/aws4_request, Signature=00, " +
      `SignedHeaders=${named((name) => name, ";", countFor(size, 6))}\r\n`;
    return send(ports, "POST /", headers, "Action=ListQueues");
  }),
  nodeRow(
    "Management API: regular expression",
    REGEX_LENGTH_MAX,
    "characters",
    (ports, size) =>
      send(ports, `GET /api/queues?page=1&use_regex=true&name=${".*".repeat(size / 2)}`),
  ),
  nodeRow(
    "Cron expression",
    COMMAND_BOUNDS.scheduleTimingLengthMax,
    "characters",
    (ports, size) => {
      const cron = `${"1,".repeat(Math.max(0, size - 9) / 2)}2 * * * *`;
      return send(
        ports,
        "POST /v1/queues/q/schedules",
        JSON_TYPE,
        JSON.stringify({ cron, body: "" }),
      );
    },
  ),
  nodeRow("Pattern of a subscription", FILTER_BOUNDS.routingKeyBytesMax, "bytes", (ports, size) => {
    const body = JSON.stringify({ target: "q", pattern: `${"*.".repeat((size - 1) / 2)}a` });
    return send(ports, "POST /v1/topics/t/subscriptions", JSON_TYPE, body);
  }),
];
