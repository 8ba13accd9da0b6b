import { assertEquals } from "@std/assert";
import { groupByError } from "./errors.ts";

Deno.test("errors that differ only in ids share a group, and status codes keep theirs apart", () => {
  const details = [
    "Order 17 not found",
    "Order 404 not found\n    at load (queue_actions.ts:3:9)",
    "Order 3f2a9c1e-7b1d-4c55-9a0e-abcdefabcdef not found",
    "No mailbox ada@example.com",
    "No mailbox bob@example.org",
    "HTTP 503 from 10.0.0.7:443",
    "HTTP 404 from 10.0.0.7:443",
    "leaseExpired",
  ];
  const letters = [
    ...details.map((detail) => ({ reason: "maxDeliveries", detail })),
    { reason: "rejected", detail: "Order 5 not found" },
    { reason: "expired" },
    {},
  ];
  assertEquals(groupByError(letters).map(({ title, letters }) => [title, letters.length]), [
    ["Order * not found", 3],
    ["No mailbox *", 2],
    ["HTTP 503 from 10.0.0.7:443", 1],
    ["HTTP 404 from 10.0.0.7:443", 1],
    ["The lease expired", 1],
    ["Order 5 not found", 1],
    ["Expired", 1],
    ["Published directly", 1],
  ]);
});

Deno.test("a group keeps the status codes of mail servers, databases and HTTP status lines", () => {
  const titleOf = (error: string) =>
    groupByError([1, 2].map((id) => ({ detail: error.replace("ID", `${id}`) })))[0]!.title;
  for (
    const error of [
      "SMTP 550 mailbox ID unavailable",
      "550 5.1.1 no mailbox ID",
      "Send failed: 421-4.7.0 retry in ID s",
      "HTTP/1.1 503 for order ID",
      "SQLSTATE 23505 in row ID",
      "ORA-00942 in row ID",
    ]
  ) assertEquals(titleOf(error), error.replace("ID", "*"));
});
