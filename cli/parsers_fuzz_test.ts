/**
 * Each parser of the commands returns a value or throws its own error, for any input. The inputs
 * are valid samples with random edits, because random text rarely gets past the first check.
 *
 * Cron dialects (`schedule_dialects_test.ts`) and RabbitMQ's expressions (`regex_test.ts`) have
 * their own fuzz tests.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Buffer } from "node:buffer";
import { matches } from "../format/rules/glob.ts";
import { parseAddress } from "../lib/runtime/address.ts";
import { certificatesIn } from "../lib/runtime/pem.ts";
import { InvalidTextError } from "../lib/text/decode_text.ts";
import { parseFeeds } from "../lib/text/feeds.ts";
import { parseRate } from "../lib/text/rates.ts";
import { parseSize } from "../lib/text/sizes.ts";
import { parseTags } from "../lib/text/tags.ts";
import { parseDuration, parsePastTime, parseTime } from "../lib/text/times.ts";
import { withDirectory } from "./_testing.ts";
import { nodeSettings } from "./commands/serve.ts";
import { parseText } from "./definitions/document.ts";
import { convertRabbitMq } from "./definitions/rabbitmq/mod.ts";
import { readDefinitions } from "./definitions/read_file.ts";
import { readConfig } from "./flags/config_file.ts";
import * as flags from "./flags/flag_values.ts";
import { jsonSource } from "./messages/message_source.ts";
import { parseBrokerUrl } from "./migrate/broker_url.ts";
import { packJoinToken, unpackJoinToken } from "./node/join_token.ts";
import { SecureFile } from "./node/secure_folder.ts";
import { CommandError } from "./terminal/failures.ts";

const NOW_MS = Date.UTC(2030, 0, 1);

const FRAGMENT = fc.oneof(
  fc.constantFrom(...` \t\n,:;=.-+*/\\%&?#@!"'[]{}()0129`),
  fc.constantFrom("9".repeat(400), "1e999", "null", "__proto__", "constructor", "\0", "\ud800"),
  fc.string({ unit: "binary", maxLength: 3 }),
);

/** One of the samples, in which up to four places are replaced. */
function edited(...samples: string[]): fc.Arbitrary<string> {
  const edits = fc.array(fc.tuple(fc.noBias(fc.nat()), fc.nat(4), FRAGMENT), { maxLength: 4 });
  return fc.tuple(fc.constantFrom(...samples), edits).map(([sample, all]) =>
    all.reduce((text, [place, length, fragment]) => {
      const at = place % (text.length + 1);
      return text.slice(0, at) + fragment + text.slice(at + length);
    }, sample)
  );
}

async function fuzz(
  inputs: fc.Arbitrary<string>,
  parse: (text: string) => unknown,
  ...ownErrors: (new (...args: never[]) => Error)[]
): Promise<void> {
  const property = fc.asyncProperty(inputs, async (text) => {
    try {
      await parse(text);
    } catch (error) {
      if (!ownErrors.some((type) => error instanceof type)) throw error;
    }
  });
  await fc.assert(property, { numRuns: 300 });
}

const VALUE_PARSERS: Record<string, [parse: (text: string) => unknown, ...samples: string[]]> = {
  durations: [parseDuration, "1h30m", "2.5 seconds", "PT5M"],
  sizes: [parseSize, "1_000.5 KiB", "64MB"],
  rates: [(text) => parseRate(text, { maximum: 1_000 }), "30/m", "2.5"],
  times: [(text) => parseTime(text, NOW_MS), "2030-01-31T18:00:00.5+01:00", "18:00"],
  "past times": [(text) => parsePastTime(text, NOW_MS), "2029-12-31 18:00", "2h ago"],
  expiries: [flags.parseExpiry, "2130-01-31", "90d"],
  addresses: [parseAddress, "a.example:7400", "[::1]:7400"],
  servers: [flags.parseServers, "a.example,tls://[::1]:7400"],
  members: [flags.parseCluster, "1=a.example:7500,2=[::1]:7500"],
  hosts: [flags.parseNodeHosts, "a.example+192.0.2.1,::1"],
  origins: [flags.parseOrigin, "https://a.example:8443"],
  permissions: [flags.parsePermissions, "publish:shop/*,consume:topic:a*", "admin"],
  headers: [flags.parseHeader, "name: value"],
  tags: [parseTags, "team=a%20b,tier=1"],
  "fan-out targets": [parseFeeds, "a,b?key=c&header.d=e%20f"],
  "PEM certificates": [
    certificatesIn,
    "-----BEGIN CERTIFICATE-----\nMIEDAQID\n-----END CERTIFICATE-----\n".repeat(2),
  ],
};

for (const [name, [parse, ...samples]] of Object.entries(VALUE_PARSERS)) {
  Deno.test(`fuzz: ${name}`, () => fuzz(edited(...samples), parse, SyntaxError));
}

Deno.test("fuzz: broker URLs", () => {
  const urls = edited("amqps://user@a.example:5671,[::1]/shop%2Feu");
  return fuzz(urls, (text) => parseBrokerUrl(text, "FROM"), CommandError);
});

Deno.test("fuzz: a glob matches as its regular expression does", async () => {
  const text = fc.string({ unit: fc.constantFrom(..."ab*/."), maxLength: 8 });
  await fc.assert(fc.property(text, text, (glob, name) => {
    const expression = new RegExp(`^${glob.split("*").map(RegExp.escape).join(".*")}$`);
    assertEquals(matches(glob, name), expression.test(name));
  }));
});

Deno.test("fuzz: lines of import and pub --from-json", () => {
  const lines = edited(
    '{"body":"a","key":"k","headers":{"h":"v"},"options":{"delayMs":5,"jobId":"j"}}\n',
    '{"bodyBase64":"AAEC","routingKey":"a.b","offset":1,"publishedAt":"2030-01-01T00:00:00Z"}',
  );
  const read = (text: string) => Array.fromAsync(jsonSource(new Blob([text]).stream()).messages);
  return fuzz(lines, read, CommandError, InvalidTextError);
});

Deno.test("fuzz: definitions files", () => {
  const files = edited(
    "x-a: &a { leaseMs: 5s }\nqueues:\n- name: a\n  <<: *a\n  tags: {\n    b: 'c'\n  }\n...\n",
    "schedules:\n- queue: a\n  id: !!str 1\n  cron: '* * * * *'\n  body: |\n    text\n",
    '{\n"users": [{ "name": "a", "allow": ["admin"], "tokens": [{ "expiresAt": "2030" }] }]\n}',
  );
  return fuzz(files, (text) => {
    const { value, locate } = parseText(text);
    readDefinitions(value, () => "").problems.map(locate);
  });
});

Deno.test("fuzz: exports of RabbitMQ", () => {
  const vhost = "/";
  const file = JSON.stringify({
    rabbit_version: "4.1.0",
    users: [{ name: "u", password_hash: "AAAA", tags: "management" }],
    permissions: [{ vhost, user: "u", configure: "^a.*", write: "(a|b)$", read: ".*" }],
    policies: [{ vhost, name: "p", pattern: "^a", definition: { "message-ttl": 5 } }],
    queues: [{ vhost, name: "a", arguments: { "x-max-length": 5 } }],
    exchanges: [{ vhost, name: "b", type: "topic" }],
    bindings: [{ vhost, source: "b", destination: "a", destination_type: "queue" }],
  });
  return fuzz(edited(file), (text) => convertRabbitMq(parseText(text).value ?? {}));
});

Deno.test("fuzz: config files", () =>
  withDirectory((directory) => {
    const path = `${directory}/flowmq.toml`;
    const files = edited('data = "data"\nshards = 4\nhttp-origin = ["https://a.example"] # a\n');
    const read = (text: string) => {
      Deno.writeTextFileSync(path, text);
      readConfig(path, nodeSettings);
    };
    return fuzz(files, read, InvalidTextError);
  }));

Deno.test("fuzz: join tokens", () =>
  withDirectory((directory) => {
    const path = `${directory}/token`;
    const files = Object.fromEntries(Object.values(SecureFile).map((name) => [name, "a"]));
    // The token has expired, so that no run writes its files.
    const token = { login: "fmq_1", endsAtMs: 1, files };
    const tokens = fc.oneof(
      edited(packJoinToken(token)),
      fc.double({ max: 0 }).map((endsAtMs) => packJoinToken({ ...token, endsAtMs })),
      fc.jsonValue().map((value) => `fmqjoin_${Buffer.from(JSON.stringify(value)).toBase64()}`),
    );
    const read = (text: string) => {
      Deno.writeTextFileSync(path, text, { mode: 0o600 });
      unpackJoinToken(path, `${directory}/secure`);
    };
    return fuzz(tokens, read, CommandError, InvalidTextError);
  }));
