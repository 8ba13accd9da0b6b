import { assertEquals, assertStringIncludes } from "@std/assert";
import type { HttpHost } from "../common/host.ts";
import { LimitError } from "../common/problem.ts";
import { sqsHandler } from "./mod.ts";

Deno.test("an overloaded node returns errors in the SQS format", async () => {
  const logins = { findKey: () => Promise.resolve(undefined) };
  const host = { messageBytesMax: 1_024, node: { logins }, clientFor: () => Promise.resolve() };
  const handler = sqsHandler(host as unknown as HttpHost);
  const ask = async (headers: Record<string, string>) => {
    const request = Object.assign(
      new Request("http://node/", { method: "POST", headers, body: "x" }),
      {
        hold() {
          throw new LimitError("memory", "The buffers are full");
        },
      },
    );
    return await handler(request, { remoteAddress: "127.0.0.1:1" });
  };
  const xml = await ask({});
  assertEquals(xml.status, 503);
  assertStringIncludes(xml.text, "<Type>Receiver</Type><Code>ServiceUnavailable</Code>");
  const json = await ask({ "x-amz-target": "AmazonSQS.SendMessage" });
  assertEquals(json.status, 503);
  assertEquals(new Map(json.headers).get("x-amzn-query-error"), "ServiceUnavailable;Receiver");
});
