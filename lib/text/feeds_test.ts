import { assertEquals, assertThrows } from "@std/assert";
import { parseFeeds, writeFeeds } from "./feeds.ts";

Deno.test("fan-out targets round-trip, whatever the queue names", () => {
  const feeds = [
    { queue: "100%, or more?", key: "a&b=*" },
    { queue: "mails", headers: { "x-type": "paid?" } },
  ];
  assertEquals(parseFeeds(writeFeeds(feeds)), feeds);
  assertEquals(parseFeeds(""), []);
});

Deno.test("invalid fan-out targets are rejected with the correct syntax", () => {
  assertThrows(() => parseFeeds("100%"), SyntaxError, 'in "100%", write %25 for a percent sign');
  assertThrows(() => parseFeeds("mails?color=red"), SyntaxError, "not color");
});

Deno.test("a plus sign in a feed is not a space", () => {
  const text = "sms?key=+49*&header.type=a%20b+json";
  const feeds = [{ queue: "sms", key: "+49*", headers: { type: "a b+json" } }];
  assertEquals(parseFeeds(text), feeds);
  assertEquals(writeFeeds(feeds), text);
});
