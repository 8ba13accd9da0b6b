/**
 * The work of the `flowmq definitions` commands.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { hasCode } from "../../../client/internal.ts";
import type { Client } from "../../../mod.ts";
import { describeLoss } from "../../../format/rules/edit_effects.ts";
import { topicTarget } from "../../../format/topic.ts";
import { ErrorCode } from "../../../lib/wire/mod.ts";
import { readState } from "../../definitions/cluster_state.ts";
import { type LineFinding, writeText } from "../../definitions/document.ts";
import { execute, type Execution, readUsage, withLosses } from "../../definitions/execute.ts";
import { exportDefinitions } from "../../definitions/export.ts";
import { FILE_VERSION } from "../../definitions/file_version.ts";
import { takeLock } from "../../definitions/lock.ts";
import { CONSEQUENCES, type Definitions, type Unmapped } from "../../definitions/model.ts";
import { makePlan } from "../../definitions/plan.ts";
import type { Plan } from "../../definitions/planner.ts";
import { formatCount, formatMany } from "../../terminal/format.ts";
import type { Paint, Terminal } from "../../terminal/terminal.ts";
import type { Change, FieldChange } from "../../definitions/step.ts";
import type { CommandResult } from "../../flags/command.ts";
import type { WithCluster } from "../../messages/cluster_command.ts";
import type { CommandOutput } from "../../terminal/command_output.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { UsageError } from "../../terminal/failures.ts";
import { writeNewFile } from "../../terminal/new_file.ts";
import { type Input, type InputOptions, placeIn, readInput } from "./definitions_input.ts";

export interface PlanOptions extends InputOptions {
  readonly mode: "diff" | "dry run" | "apply";
  readonly prune: boolean;
  readonly deleteMessages: boolean;
  readonly strict: boolean;
  readonly acceptLoss?: boolean;
  readonly lockTimeout?: number;
}

/** `--json` has all of them. */
const PROBLEMS_SHOWN_MAX = 50;

/** How often an apply plans again because a client created a declared queue in the meantime. */
const RETRIES_MAX = 5;

/** Tags can be long. `--json` has the whole value. */
const VALUE_LENGTH_MAX = 200;

/** One line for the change, and one for each of its warnings. */
function changeLines(change: Change, paint: Paint, suffix = ""): string[] {
  const { action, fields = [], warnings = [], messagesAtRisk = 0, resultsAtRisk = 0 } = change;
  const lost = describeLoss({ messages: messagesAtRisk, results: resultsAtRisk });
  const loss = lost ? [`can delete ${lost} (needs --accept-loss)`] : [];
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
function summary(changes: readonly Change[], tense: "planned" | "done"): string {
  if (changes.length === 0) return "no changes";
  return (["create", "update", "delete"] as const).map((action) => {
    const count = formatCount(changes.filter((one) => one.action === action).length);
    return tense === "done" ? `${count} ${action}d` : `${count} to ${action}`;
  }).join(", ");
}

export async function runExport(
  path: string | undefined,
  asJson: boolean,
  withCluster: WithCluster,
  terminal: Terminal,
): Promise<CommandResult> {
  const wait = { signal: terminal.interrupted };
  const state = await withCluster((client) =>
    readState(client, { names: [], withSchedules: true }, wait)
  );
  const sections = exportDefinitions(state);
  const content = { version: FILE_VERSION, ...sections };
  const notes = [
    state.isAdmin
      ? undefined
      : "policies and users are omitted, because only an admin exports them",
    state.users.some(({ tokens }) => tokens.some(({ accessKeyId }) => accessKeyId))
      ? "the secrets of SQS keys cannot be exported: to create those keys in another cluster, " +
        "set the SQS_SECRET variables that the file names"
      : undefined,
  ];
  const text = () =>
    new TextEncoder().encode(writeText(content, path?.endsWith(".json") ? "json" : "yaml"));
  if (path === undefined) {
    if (!asJson) await terminal.stdout.write(text());
    return { json: content, text: [], notes };
  }
  await writeNewFile(path, terminal, (file) => file.write(text()));
  const counts = Object.entries(sections).map(([name, { length }]) => [name, length] as const);
  return {
    json: { file: path, ...Object.fromEntries(counts) },
    text: `wrote ${path}: ${
      counts.map(([name, count]) => `${name} ${formatCount(count)}`).join(", ")
    }`,
    notes,
  };
}

export async function runPlan(
  path: string,
  options: PlanOptions,
  withCluster: WithCluster,
  terminal: Terminal,
): Promise<CommandResult> {
  if (options.deleteMessages && !options.prune) {
    throw new UsageError("--delete-messages has no effect without --prune: add it");
  }
  const input = await readInput(path, options, terminal);
  if (input.problems.length > 0) return rejection(input, input.problems, ExitCode.usage);
  const { interrupted: signal, stderr } = terminal;
  return await withCluster(async (client) => {
    const replan = plannerFor(client, input.definitions, options, signal);
    // Taking the lock is a write, so it is avoided if there is nothing to do.
    let { plan, isLocked } = await replan();
    const hasWork = plan.problems.length === 0 && plan.phases.length > 0;
    const mayApply = options.mode === "apply" && objectionTo(input, plan, options) === undefined;
    if (!mayApply || !hasWork && !isLocked) {
      return planned(input, plan, options, terminal);
    }

    const lock = await takeLock(client, {
      timeoutMs: options.lockTimeout!,
      signal,
      onWait: () => stderr.line("waiting for another apply to finish"),
    });
    ({ plan } = await replan());
    const isRejected = (one: Plan): boolean =>
      one.problems.length > 0 || objectionTo(input, one, options) !== undefined;
    if (isRejected(plan)) return planned(input, plan, options, terminal);
    let execution = await execute(client, plan, lock, signal);
    for (let retry = 0; retry < RETRIES_MAX; retry++) {
      if (!hasCode(execution.error, ErrorCode.queueExists)) break;
      // If planning fails, the report of what was done matters more than that error.
      const next = await replan().catch(() => undefined);
      if (next === undefined || isRejected(next.plan)) break;
      const earlier = execution.outcomes.filter(({ status }) => status === "done");
      const { outcomes, error } = await execute(client, plan = next.plan, lock, signal);
      execution = { outcomes: [...earlier, ...outcomes], error };
    }
    return applied(input, plan, execution, terminal);
  }, { ownsShutdown: true });
}

/** Returns a function that reads the cluster and plans. An unchanged cluster keeps its plan. */
function plannerFor(
  client: Client,
  definitions: Definitions,
  { prune, deleteMessages, acceptLoss, mode }: PlanOptions,
  signal: AbortSignal,
): () => Promise<{ plan: Plan; isLocked: boolean }> {
  const { queues = [], topics = [], schedules } = definitions;
  const names = [...queues.map(({ name }) => name), ...topics.map(({ name }) => topicTarget(name))];
  let last: { readonly basis: unknown; readonly plan: Plan } | undefined;
  return async () => {
    // A plan lists the schedules that end with a pruned queue.
    const withSchedules = prune || schedules !== undefined;
    const state = await readState(client, { names, withSchedules }, { signal });
    const pruning = prune
      ? { usage: await readUsage(client, { signal }), deleteMessages }
      : undefined;
    const { isLocked, nowMs: _, ...stored } = state;
    const basis = { stored, pruning };
    if (last === undefined || !isDeepStrictEqual(last.basis, basis)) {
      last = { basis, plan: makePlan(state, definitions, pruning) };
    }
    const { plan } = last;
    if (plan.problems.length > 0) return { plan, isLocked };
    const checked = await withLosses(client, plan, { signal }).catch((error) => {
      // During a rolling upgrade, the leader may lack the check. Harmless plans do not need it.
      const isRisky = plan.phases.flat().some(({ change }) => change.warnings !== undefined);
      if (!hasCode(error, ErrorCode.unknownRequest)) throw error;
      if (isRisky && !acceptLoss && mode !== "diff") throw error;
      return plan;
    });
    return { plan: checked, isLocked };
  };
}

function rejection(
  { name }: Input,
  problems: readonly LineFinding[],
  exitCode: ExitCode,
): CommandOutput {
  const errors = problems.toSorted((a, b) => a.line - b.line);
  return {
    json: { file: name, errors },
    text: [],
    textNotes: errors.slice(0, PROBLEMS_SHOWN_MAX).map((one) =>
      `${placeIn({ name }, one)}: ${one.message}`
    )
      .concat(`flowmq: ${formatMany(errors.length, "error")} in ${name}; nothing was changed`),
    exitCode,
  };
}

const LABELS = { loss: "can lose messages", omission: "not mapped", difference: "differs" };

/** What the conversion and the cluster's policies change, gravest first. */
function unmappedOf(input: Input, plan: Plan): Unmapped[] {
  const rank = ({ consequence }: Unmapped): number => CONSEQUENCES.indexOf(consequence);
  return [...input.unmapped, ...plan.unmapped].sort((a, b) => rank(a) - rank(b));
}

/** Why a plan needs the operator's decision; `undefined` if it does not. */
function objectionTo(input: Input, plan: Plan, options: PlanOptions): string | undefined {
  const unmapped = unmappedOf(input, plan).filter(({ isAdvisory }) => !isAdvisory);
  if (options.strict && unmapped.length > 0) {
    return `${formatMany(unmapped.length, "item")} cannot be imported exactly, and --strict is set`;
  }
  if (options.acceptLoss || options.mode === "diff") return undefined;
  const deletions = (plan.losses ?? []).map((one) =>
    `${describeLoss(one)} of queue "${one.queue}"`
  );
  if (deletions.length > 0) {
    return `the new settings can delete ${deletions.join(", ")}: see flowmq definitions diff, ` +
      "and consume the messages first, change the file, or add --accept-loss";
  }
  const losses = unmapped.filter(({ consequence }) => consequence === "loss").length;
  return losses === 0 || plan.phases.length === 0
    ? undefined
    : `${formatMany(losses, "item")} of the import can lose messages, listed first: fix ` +
      "that, or add --accept-loss";
}

/** The notes and unmapped items, as JSON fields and as lines for stderr. */
function remarksOf(input: Input, plan: Plan) {
  const { name, locate } = input;
  const notes = plan.notes.map((note) => note.path ? locate(note) : { message: note.message });
  const unmapped = unmappedOf(input, plan)
    .map((one) => ({ ...locate(one), consequence: one.consequence }));
  return {
    fields: { file: name, notes, unmapped },
    lines: [
      ...unmapped.map((one) =>
        `${placeIn(input, one)}: ${LABELS[one.consequence]}: ${one.message}`
      ),
      ...notes.map((one) =>
        `${"line" in one ? `${placeIn(input, one)}: ` : ""}note: ${one.message}`
      ),
    ],
  };
}

function planned(
  input: Input,
  plan: Plan,
  options: PlanOptions,
  terminal: Terminal,
): CommandOutput {
  const { mode } = options;
  if (plan.problems.length > 0) {
    return rejection(input, plan.problems.map(input.locate), ExitCode.refused);
  }
  const changes = plan.phases.flat().map(({ change }) => change);
  const { fields, lines } = remarksOf(input, plan);
  const objection = objectionTo(input, plan, options);
  if (objection !== undefined) {
    return {
      json: { ...fields, errors: [{ message: objection }] },
      text: [],
      textNotes: [...lines, `flowmq: ${objection}; nothing was changed`],
      exitCode: ExitCode.refused,
    };
  }
  return {
    json: { ...fields, changes },
    text: [
      ...changes.flatMap((change) => changeLines(change, terminal.stdout.paint)),
      summary(changes, "planned") + (mode === "dry run" ? " (dry run)" : ""),
    ],
    textNotes: lines,
    exitCode: mode === "diff" && changes.length > 0 ? ExitCode.failed : ExitCode.ok,
  };
}

const STATUS_SUFFIXES = { done: "", failed: " (failed)", unknown: " (outcome unknown)" };

function applied(
  input: Input,
  plan: Plan,
  { outcomes, error }: Execution,
  { stdout: { paint }, interrupted }: Terminal,
): CommandOutput {
  const { fields, lines } = remarksOf(input, plan);
  const done = outcomes.filter(({ status }) => status === "done").map(({ step }) => step.change);
  const unknown = outcomes.filter(({ status }) => status === "unknown").length;
  const total = unknown === 0
    ? summary(done, "done")
    : `${formatCount(done.length)} done, ${formatCount(unknown)} with an unknown outcome`;
  const output = {
    json: { ...fields, changes: outcomes.map(({ step, status }) => ({ ...step.change, status })) },
    text: outcomes.flatMap(({ step, status }) =>
      status === "skipped" ? [] : changeLines(step.change, paint, STATUS_SUFFIXES[status])
    ).concat(total),
    textNotes: lines,
  };
  if (error === undefined) return output;
  const { line: message, exitCode } = error === interrupted.reason
    ? { line: "interrupted", exitCode: ExitCode.interrupted }
    : describeError(error);
  const path = outcomes.find((one) => one.error === error)?.step.path;
  const place = path && input.locate({ path, message });
  return {
    ...output,
    json: { ...output.json, errors: [place ?? { message }] },
    notes: [
      ...lines,
      place ? `${placeIn(input, place)}: ${message}` : `flowmq: ${message}`,
      `flowmq: stopped after ${formatCount(done.length)} of ${
        formatMany(outcomes.length, "change")
      }: ` +
      "run the command again to make the rest",
    ],
    textNotes: [],
    exitCode,
  };
}
