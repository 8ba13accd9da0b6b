/**
 * Actions on a queue's policy. The policy is stored and returned but grants nothing: FlowMQ user
 * permissions control access.
 *
 * @module
 */

import type { QueueInfo } from "../../../../../client/mod.ts";
import { sqsAttribute } from "../../../../../format/rules/reserved_tags.ts";
import type { Call, Operations } from "../protocol/call.ts";
import { badValue, missing, type SqsError } from "../protocol/errors.ts";
import { readObject } from "./attribute_values.ts";
import { changeOf } from "./attributes.ts";
import { changeQueue, queueOf } from "./change_queue.ts";
import { type Policy, statementsOf, withoutDenials } from "./protections.ts";

export const permissionActions = {
  async AddPermission(call) {
    const { Label, AWSAccountIds: accounts, Actions: actions } = call.input;
    if (accounts.length === 0) throw missing("AWSAccountIds");
    if (actions.length === 0) throw missing("Actions");
    const queue = await queueOf(call, "manage");
    const queueArn = call.arnOf(queue.name);
    const defaultPolicy: Policy = { Version: "2008-10-17", Id: `${queueArn}/SQSDefaultPolicy` };
    const policy = policyOf(queue) ?? defaultPolicy;
    const statements = statementsOf(policy);
    if (statements.some((one) => one?.Sid === Label)) throw badLabel(Label, "Already exists.");
    const added = {
      Sid: Label,
      Effect: "Allow",
      Principal: { AWS: oneOrAll(accounts.map((account) => `arn:aws:iam::${account}:root`)) },
      Action: oneOrAll(actions.map((action) => `SQS:${action}`)),
      Resource: queueArn,
    };
    await setPolicy(call, { ...policy, Statement: [...statements, added] });
  },

  async RemovePermission(call) {
    const { Label } = call.input;
    const queue = await queueOf(call, "manage");
    const policy = policyOf(queue) ?? {};
    const statements = statementsOf(policy);
    const left = statements.filter((one) => one?.Sid !== Label);
    if (left.length === statements.length) {
      throw badLabel(Label, "can't find label on existing policy.");
    }
    await setPolicy(call, left.length === 0 ? undefined : { ...policy, Statement: left });
  },
} satisfies Partial<Operations>;

function policyOf({ settings }: QueueInfo): Policy | undefined {
  return readObject(withoutDenials(sqsAttribute(settings, "Policy")) ?? "");
}

async function setPolicy(call: Call, policy: Policy | undefined): Promise<void> {
  const text = policy === undefined ? "" : JSON.stringify(policy);
  await changeQueue(call, changeOf({ Policy: text }, Date.now()));
}

function oneOrAll(texts: readonly string[]): string | readonly string[] {
  return texts.length === 1 ? texts[0]! : texts;
}

function badLabel(label: string, reason: string): SqsError {
  return badValue(`Value ${label} for parameter Label is invalid. Reason: ${reason}`);
}
