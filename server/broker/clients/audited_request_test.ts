import { assertEquals } from "@std/assert";
import { isNoAction, requestDetails, targetOf } from "./audited_request.ts";

Deno.test("the audit log names both ends of a changed subscription, but not its filter", () => {
  const subscription = { topic: "orders", target: "mails", headers: { customer: "secret" } };
  const request = { kind: "subscribe", subscription } as const;
  assertEquals(targetOf(request, 0, () => undefined), "topic:orders");
  assertEquals(JSON.stringify(requestDetails(request)), '{"to":"mails"}');
  assertEquals(
    [true, false].map((changed) => isNoAction(request, { kind: "subscriptionReply", changed })),
    [false, true],
  );
});
