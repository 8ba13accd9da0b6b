/**
 * The verdicts of admission and the use of quotas, as parts of replies.
 *
 * @module
 */

import type { QuotaUse, Resource, ResourceOwner, Verdict } from "../../../format/resources.ts";
import { amount, type Reader, record, text, typed } from "../format/readers.ts";

/** Accepts any string, because later versions may add resources. */
export const resource = text as Reader<Resource>;

/** Shares are estimates, which can be fractional, negative or unlimited. JSON has no infinity. */
const estimate: Reader<number> = typed({ type: "integer", minimum: 0 }, (value, field) => {
  if (typeof value !== "number") return amount(value, field);
  return Math.min(Math.max(0, Math.round(value) || 0), Number.MAX_SAFE_INTEGER);
});

export const verdict: Reader<Verdict> = record({
  resource,
  owner: record<ResourceOwner>({ kind: text as Reader<ResourceOwner["kind"]>, name: text }),
  used: estimate,
  limit: estimate,
  problem: text,
  fix: text,
});

export const quotaUse: Reader<QuotaUse> = record({
  policy: text,
  resource: text as Reader<QuotaUse["resource"]>,
  used: estimate,
  quota: estimate,
  "statedQuota?": estimate,
  limit: estimate,
});
