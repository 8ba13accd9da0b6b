/**
 * Formats changes for the terminal.
 *
 * @module
 */

import { formatCount, formatMany } from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";
import type { Change, FieldChange } from "./step.ts";

/** Tags can be long. `--json` has the whole value. */
const VALUE_LENGTH_MAX = 200;

/** One line for the change, and one for each of its warnings. */
export function changeLines(change: Change, paint: Paint, suffix = ""): string[] {
  const { action, fields = [], warnings = [], messagesAtRisk: count } = change;
  const loss = count ? [`can delete ${formatMany(count, "message")} (needs --accept-loss)`] : [];
  const sign = { create: paint.green("+"), update: paint.yellow("~"), delete: paint.red("-") };
  const details = fields.map((field) => describeField(field, action)).join(", ");
  return [
    `${sign[action]} ${subjectOf(change)}${details && `: ${details}`}${suffix}`,
    ...[...loss, ...warnings].map((warning) => `  ${paint.red("warning:")} ${warning}`),
  ];
}

function subjectOf({ kind, name, of }: Change): string {
  if (kind === "password") return `password of user ${name}`;
  if (of === undefined) return `${kind} ${name}`;
  if (kind === "subscription") return `subscription of ${name} to topic ${of}`;
  return `${kind} ${name} of ${kind === "token" ? "user " : ""}${of}`;
}

function describeField({ field, from, to }: FieldChange, action: Change["action"]): string {
  if (from === undefined && to === undefined) return `${field} (not shown)`;
  return `${field} ${action === "update" ? `${show(from)} -> ${show(to)}` : show(from ?? to)}`;
}

function show(value: unknown): string {
  if (value === undefined) return "none";
  const isWord = typeof value === "string" && /^[\w./:-]+$/.test(value) && value !== "none";
  const text = isWord ? value : JSON.stringify(value);
  return text.length <= VALUE_LENGTH_MAX ? text : `${text.slice(0, VALUE_LENGTH_MAX)}…`;
}

/** Such as `2 to create, 0 to update, 1 to delete`. */
export function summary(changes: readonly Change[], tense: "planned" | "done"): string {
  if (changes.length === 0) return "no changes";
  return (["create", "update", "delete"] as const).map((action) => {
    const count = formatCount(changes.filter((one) => one.action === action).length);
    return tense === "done" ? `${count} ${action}d` : `${count} to ${action}`;
  }).join(", ");
}
