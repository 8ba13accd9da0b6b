/**
 * The attributes that promise a protection which FlowMQ does not provide: encryption at rest, and
 * policies that deny. A request for one is rejected. A queue can still have one in `sqsAttributes`,
 * from stored data or a definitions file, and it is then not reported.
 *
 * @module
 */

import { badAttribute, checkBoolean, checkObject, readObject } from "./attribute_values.ts";

/** An unvalidated policy. */
export type Policy = Readonly<Record<string, unknown>>;

type Statement = { readonly Sid?: unknown; readonly Effect?: unknown } | null;

const NO_ENCRYPTION = "FlowMQ does not encrypt stored messages. Encrypt the nodes' disks";

export function checkKmsKey(text: string, name: string): string {
  if (text === "") return text;
  throw badAttribute(name, `${NO_ENCRYPTION}, and remove the attribute.`);
}

export function checkManagedEncryption(text: string, name: string): string {
  if (checkBoolean(text, name) === "false") return "false";
  // Removing it is no fix where a Terraform module sets it by default.
  throw badAttribute(name, `${NO_ENCRYPTION}, and set the attribute to false.`);
}

export function checkPolicy(text: string, name: string): string {
  if (withoutDenials(checkObject(text, name)) === text) return text;
  throw badAttribute(
    name,
    'FlowMQ does not enforce policies. Remove the statements with the Effect "Deny", and ' +
      "restrict access with the permissions of FlowMQ users.",
  );
}

export function checkRedriveAllowPolicy(text: string, name: string): string {
  if (allowsAllSources(checkObject(text, name))) return text;
  throw badAttribute(
    name,
    'FlowMQ supports only the redrivePermission "allowAll". Remove the attribute, and restrict ' +
      "the publish permission for the dead-letter queue.",
  );
}

/** Removes the denying statements of a policy. Returns `undefined` if it consists of them. */
export function withoutDenials(text: string | undefined): string | undefined {
  const policy = readObject(text ?? "") ?? {};
  const statements = statementsOf(policy);
  const left = statements.filter((statement) => !isDenial(statement));
  if (left.length === statements.length) return text;
  return left.length === 0 ? undefined : JSON.stringify({ ...policy, Statement: left });
}

/** Whether a `RedriveAllowPolicy` lets every queue use its queue for dead letters. */
export function allowsAllSources(text: string | undefined): boolean {
  return (readObject(text ?? "")?.["redrivePermission"] ?? "allowAll") === "allowAll";
}

/** A single statement need not be wrapped in a list. */
export function statementsOf({ Statement }: Policy): readonly Statement[] {
  return [Statement ?? []].flat();
}

function isDenial(statement: Statement): boolean {
  return typeof statement?.Effect === "string" && statement.Effect.toLowerCase() === "deny";
}
