/**
 * Fuzz tests of the ports' parsers: each input parses, or gets the parser's own error. The native
 * frames, CBOR, Raft messages, common HTTP heads and AMQP have theirs beside their code.
 */

import { assertEquals, assertLess, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { Buffer } from "node:buffer";
import { matches } from "../format/rules/glob.ts";
import { acceptWebSocket } from "../lib/runtime/web_socket.ts";
import { encodeCbor } from "../lib/wire/format/cbor.ts";
import { MalformedFrameError } from "../lib/wire/format/errors.ts";
import { peerLimits } from "../lib/wire/format/limits.ts";
import * as peer from "../lib/wire/peers/peer_messages.ts";
import * as relay from "../lib/wire/peers/relay_messages.ts";
import * as repair from "../lib/wire/peers/repair_messages.ts";
import * as snapshot from "../lib/wire/peers/snapshot_messages.ts";
import { readTiming } from "../server/broker/time/schedule_dialects.ts";
import { ScheduleError, ScheduleTimes } from "../server/broker/time/schedule_times.ts";
import * as parameter from "../server/ports/http/api/parameters.ts";
import { RequestError } from "../server/ports/http/common/problem.ts";
import { publishedMessage } from "../server/ports/http/common/published_message.ts";
import { pageQueryOf } from "../server/ports/http/rabbitmq/page_query.ts";
import { checkAttributes as checkMessageAttributes } from "../server/ports/http/sqs/messages/attributes.ts";
import { SqsError } from "../server/ports/http/sqs/protocol/errors.ts";
import { readJsonInput } from "../server/ports/http/sqs/protocol/json_protocol.ts";
import { readForm, readQueryInput } from "../server/ports/http/sqs/protocol/query_protocol.ts";
import { type ActionName, ACTIONS } from "../server/ports/http/sqs/protocol/shapes.ts";
import {
  isSignedWith,
  signatureOf,
  timeProblem,
} from "../server/ports/http/sqs/protocol/signature.ts";
import { checkAttributes } from "../server/ports/http/sqs/queues/attributes.ts";
import { repairHead, requestUrl } from "../server/ports/http/transport/head.ts";
import type { AcceptedStream } from "../lib/runtime/runtime.ts";
import { withCpuTime } from "./cpu_time.ts";

type ErrorClass = abstract new (...args: never[]) => Error;

function fuzz<T>(
  name: string,
  inputs: fc.Arbitrary<T>,
  parse: (input: T) => unknown,
  ...ownErrors: readonly ErrorClass[]
): void {
  Deno.test(`${name} parses, or gets its parser's own error`, async () => {
    const property = fc.asyncProperty(inputs, async (input) => {
      try {
        await parse(input);
      } catch (error) {
        if (!ownErrors.some((type) => error instanceof type)) throw error;
      }
    });
    await fc.assert(property, { numRuns: 500 });
  });
}

/** Mostly the words of a grammar, because random characters rarely get past its first rule. */
function word(words: string): fc.Arbitrary<string> {
  return fc.oneof(
    { weight: 9, arbitrary: fc.constantFrom(...words.split(" ")) },
    { weight: 1, arbitrary: fc.string({ unit: "binary", maxLength: 3 }) },
  );
}

function sentence(words: string, separator = "", maxLength = 8): fc.Arbitrary<string> {
  return fc.array(word(words), { maxLength }).map((parts) => parts.join(separator));
}

/** An object with these names at every level, as `JSON.parse()` returns it. */
function objectOf(names: string): fc.Arbitrary<Record<string, unknown>> {
  const { object } = fc.letrec<{ object: Record<string, unknown>; value: unknown }>((tie) => ({
    object: fc.dictionary(word(`${names} toString __proto__`), tie("value"), { maxKeys: 4 }),
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(word(names), fc.integer({ min: -1, max: 9 }), fc.constantFrom(null, true, 1.5)),
      fc.array(tie("value"), { maxLength: 2 }),
      tie("object"),
    ),
  }));
  return object.map((value) => JSON.parse(JSON.stringify(value)));
}

const peerDecoders = Object.entries({ ...peer, ...relay, ...repair, ...snapshot })
  .filter(([name]) => name.startsWith("decode"))
  .map(([, decode]) => decode as (payload: Uint8Array) => unknown);

fuzz(
  "a peer frame",
  fc.oneof(
    fc.uint8Array({ maxLength: 64, size: "max" }),
    objectOf("kind hash compare mark protocol nodeId reason founders replicas").map(encodeCbor),
  ),
  (payload) => {
    for (const decode of peerDecoders) {
      try {
        decode(payload);
      } catch (error) {
        if (!(error instanceof MalformedFrameError)) throw error;
      }
    }
  },
);

Deno.test("the items of a peer message are limited before it is decoded", () => {
  const payload = encodeCbor({ padding: new Array(peerLimits.itemsMax).fill({}) });
  for (const decode of [peer.decodePeerState, peer.decodeReplicaNotice]) {
    assertThrows(() => decode(payload), MalformedFrameError, "exceeds the limit");
  }
});

/** A connection that delivers these bytes, and then ends. */
function streamOf(bytes: Uint8Array): AcceptedStream {
  let at = 0;
  return {
    remoteAddress: "127.0.0.1:1",
    read(buffer) {
      const part = bytes.subarray(at, at += buffer.length);
      buffer.set(part);
      return Promise.resolve(part.length === 0 ? null : part.length);
    },
    write: (written) => Promise.resolve(written.length),
    close() {},
  };
}

const frameByte = fc.oneof(fc.constantFrom(0, 0x81, 0x82, 0x88, 0x89, 0xfe, 0xff), fc.nat(255));

fuzz("a WebSocket stream", fc.array(frameByte, { maxLength: 200, size: "max" }), async (bytes) => {
  const socket = acceptWebSocket(streamOf(Uint8Array.from(bytes)), () => {});
  try {
    while (await socket.read(new Uint8Array(64)) !== null);
  } catch (error) {
    // The parser throws plain errors, so a subclass such as `RangeError` is a bug.
    if ((error as Error).constructor !== Error) throw error;
  }
  socket.close();
});

const urlText = sentence("http:// / [ ] ::1 % eth0 : 80 a . @ ? # \r\n host: content-length:");

fuzz("a request target with its host", fc.tuple(urlText, urlText), ([host, target]) => {
  repairHead(Buffer.from(`GET ${target} HTTP/1.1\n${host}\n\n`));
  new URL(requestUrl(host, target, streamOf(new Uint8Array())));
}, RequestError);

const PARAMETERS = {
  id: parameter.texts(""),
  header: parameter.headers(""),
  tag: parameter.tags(""),
  max: parameter.integerParameter("", { minimum: 1 }),
  wait: parameter.duration(""),
  at: parameter.time(""),
  since: parameter.pastTime(""),
};

const queryPair = fc.tuple(
  word(Object.keys(PARAMETERS).join(" ")),
  sentence("1 0 . s h P T : = + % %FF 2027-02-30 18:00 Z __proto__", "", 4),
).map((pair) => pair.join("="));

fuzz(
  "a query",
  fc.array(queryPair, { maxLength: 3 }),
  (pairs) => parameter.readQuery(`/?${pairs.join("&")}`, PARAMETERS),
  RequestError,
);

fuzz(
  "a line of a bulk publish",
  objectOf("body bodyBase64 headers options routingKey publishedAt delayMs jobId offset"),
  (line) => publishedMessage({ body: "a", ...line }),
  SyntaxError,
);

const action = fc.constantFrom(...Object.keys(ACTIONS) as ActionName[]);

fuzz(
  "an SQS request in JSON",
  fc.tuple(action, objectOf("QueueUrl Entries Id Attributes MessageAttributes MaxResults Tags")),
  ([name, input]) => readJsonInput(name, JSON.stringify(input)),
  SqsError,
);

const formField = fc.tuple(
  sentence("Attribute SendMessageBatchRequestEntry MessageAttribute 1 Name Value Id", ".", 4),
  sentence("a 1 - % %FF %C3%A9 + = __proto__", "", 2),
).map((pair) => pair.join("="));

fuzz(
  "an SQS form",
  fc.tuple(action, fc.array(formField)),
  ([name, fields]) => readQueryInput(name, readForm("", fields.join("&"))),
  SqsError,
);

fuzz(
  "a policy in an SQS attribute",
  fc.tuple(
    word("Policy RedrivePolicy RedriveAllowPolicy"),
    objectOf("Statement Effect Deny redrivePermission maxReceiveCount"),
  ),
  ([name, policy]) =>
    checkAttributes({ [name]: JSON.stringify({ deadLetterTargetArn: "a", ...policy }) }, false),
  SqsError,
);

fuzz(
  "an SQS message attribute",
  fc.tuple(word("a a.b AWS.a"), word("String Number Binary.a"), sentence("1 . e - = QQ")),
  ([name, DataType, value]) =>
    checkMessageAttributes({ [name]: { DataType, StringValue: value, BinaryValue: value } }),
  SqsError,
);

function signedRequest(credential: string, names: string, query = "", note = ""): Request {
  const parts = new URLSearchParams({
    "X-Amz-Credential": credential,
    "X-Amz-Date": "20270101T000000Z",
    "X-Amz-SignedHeaders": names,
    "X-Amz-Signature": "00",
  });
  return new Request(`http://localhost/?${parts}&${query}`, { headers: { note } });
}

function verify(request: Request): void {
  const signature = signatureOf(request);
  if (signature === undefined) return;
  timeProblem(signature, 0);
  assertEquals(isSignedWith("secret", signature, request, new Uint8Array()), false);
}

const CREDENTIAL = "key/20270101/eu/sqs/aws4_request";

fuzz(
  "a signature",
  fc.tuple(
    word(CREDENTIAL),
    sentence("host note Note x-amz-date", ";", 3),
    sentence("X-Amz-Expires= 9 & = % %FF a"),
  ),
  (parts) => verify(signedRequest(...parts)),
);

fuzz(
  "a regular expression of the management API",
  sentence("a . * + ? ( ) [ ] ^ $ | \\ {2} {9,} (?i) (?="),
  async (name) => {
    const query = await pageQueryOf(new URLSearchParams({ name, use_regex: "true" }), {});
    query.matches("orders");
  },
  RequestError,
);

const cronField = fc.oneof(fc.constant("*"), sentence("* ? 1 5 31 - , / L W # MON FEB", "", 3));

fuzz(
  "a cron expression",
  fc.oneof(
    fc.array(cronField, { minLength: 5, maxLength: 7 }).map((fields) => fields.join(" ")),
    sentence("@every @daily rate( cron( ) TZ=UTC 5m Mon..Fri *-*-01 12:00 *:0/15 *", " ", 4),
  ),
  (cron) => new ScheduleTimes(readTiming({ cron, timeZone: "UTC" })).after(Date.UTC(2027, 0)),
  ScheduleError,
);

fuzz("a wildcard pattern", fc.tuple(sentence("a b *"), sentence("a b")), ([pattern, name]) => {
  const expected = new RegExp(`^${pattern.split("*").map(RegExp.escape).join(".*")}$`, "s");
  assertEquals(matches(pattern, name), expected.test(name));
});

Deno.test("a published line whose publishedAt is not a string is rejected", () => {
  const line = { body: "a", publishedAt: { toString: {} } };
  assertThrows(() => publishedMessage(line), SyntaxError, "publishedAt must be a string");
});

Deno.test("inputs that invite backtracking or copying take linear time", () => {
  const LENGTH = 120_000;
  const digits = `${"1".repeat(LENGTH)}!`;
  const query = (text: string): unknown => parameter.readQuery(`/?${text}`, PARAMETERS);
  const repeated = (pairOf: (at: number) => string): string =>
    Array.from({ length: LENGTH / 10 }, (_, at) => pairOf(at)).join("&");
  const host = `[${"%".repeat(LENGTH)}`;
  const number = { a: { DataType: "Number", StringValue: digits } };
  const cases: Record<string, () => unknown> = {
    duration: () => assertThrows(() => query(`wait=${digits}`), RequestError),
    headers: () => query(repeated((at) => `header=h${at}:`)),
    tags: () => query(repeated((at) => `tag=t${at}=`)),
    host: () => assertThrows(() => requestUrl(host, "/", streamOf(new Uint8Array())), RequestError),
    number: () => assertThrows(() => checkMessageAttributes(number), SqsError),
    signedHeaders: () =>
      verify(signedRequest(CREDENTIAL, `${"note;".repeat(5_000)}host`, "", "x".repeat(60_000))),
  };
  // Each takes a few milliseconds, and several seconds in quadratic time.
  for (const [name, run] of Object.entries(cases)) assertLess(withCpuTime(run)[1], 500, name);
});
