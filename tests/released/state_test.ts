/**
 * Given the same log, the state machines of the latest release and of the current version reach the
 * same state after every command. Both run during a rolling upgrade, and `flowmq verify` compares
 * them. The levels below the newest are compared too, because stored logs replay at those.
 *
 * `FLOWMQ_MODEL_RUNS` sets how many logs are tried.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import type { CommandDeclaration } from "../../format/command_table.ts";
import type { Command, CommandMeta } from "../../format/commands.ts";
import type { SnapshotPart } from "../../format/machine_snapshot.ts";
import { type QueueSettings, queueSettings } from "../../format/settings.ts";
import { ShardMachine } from "../../server/queue/machine/machine.ts";
import { hashAll } from "../../server/queue/machine/state_hash.ts";
import { checkpointBefore, cooldownStep } from "../../server/queue/_model/job_steps.ts";
import { Model } from "../../server/queue/_model/model.ts";
import { settings } from "../../server/queue/_model/random_settings.ts";
import { step } from "../../server/queue/_model/random_steps.ts";
import { setUp } from "../../server/queue/_model/set_up.ts";
import { commandOf, type Step } from "../../server/queue/_model/step_commands.ts";
import { latestRelease } from "./released_version.ts";

const RUNS = Number(Deno.env.get("FLOWMQ_MODEL_RUNS") ?? 100);
const LIMITS = {
  windowBatches: 3,
  windowBatchesKept: 1,
  windowRecentEntries: 16,
  windowRecentMs: 400,
  producerRetentionMs: 1_500,
  namedProducerRetentionMs: 2_500,
  dueAtOnce: 4,
  outboxTransfers: 6,
  outboxDeadLetters: 2,
  outboxQueueBytes: 20,
  historyBytes: 4_000,
  topicCopies: 8,
};
const OPTIONS = { shard: 0, limits: LIMITS };

type Fill = (settings: Partial<QueueSettings>) => QueueSettings;

const load = (path: string) => import(`file://${latestRelease.root}${path}`);

// The release's own tables decide what a level allows, so that a change here cannot hide a command.
const ReleasedMachine: typeof ShardMachine =
  (await load("server/queue/machine/machine.ts")).ShardMachine;
const { FEATURE_LEVEL, FEATURES } = await load("format/feature_level.ts");
const { COMMANDS } = await load("format/command_table.ts");
const { hasQuotas } = await load("format/queue_info.ts");
const { levelOfSettings, queueSettings: releasedSettings } = await load("format/settings.ts");

/** The queue settings that were added after the release. */
const LATER_NAMES = new Set(Object.keys(queueSettings())).difference(
  new Set(Object.keys(releasedSettings({}))),
);

/** Whether a command can be logged only at a higher level. */
function isLater(command: Command, level: number): boolean {
  if (!(command.kind in COMMANDS)) return true;
  const { level: needed = 0 }: CommandDeclaration = COMMANDS[command.kind];
  if ("policy" in command && hasQuotas(command.policy)) return FEATURES.policyQuotas > level;
  return needed > level || "owner" in command && FEATURES.queueLifetimes > level;
}

/**
 * A command as it is logged before the upgrade is complete. `fill` adds one version's default
 * settings.
 */
function withSettings(command: Command, fill: Fill, level: number): Command {
  if (!("settings" in command)) return command;
  const known = Object.entries(command.settings).filter(([name, value]) =>
    !LATER_NAMES.has(name) && levelOfSettings({ [name]: value }) <= level
  );
  const settings = Object.fromEntries(known);
  // An edit contains only the changed settings.
  return {
    ...command,
    settings: command.kind === "editQueue" ? settings : fill(settings),
  } as Command;
}

/**
 * A command without debounce options or priorities over 9, which the leader rejects before the
 * upgrade is complete.
 */
function withoutDebounce(command: Command, level: number): Command {
  if (level >= FEATURES.debounce) return command;
  if (!("details" in command) || command.details === undefined) return command;
  const { details } = command;
  const at = (position: number) => {
    const { debounceMs: _, debounceMaxMs: __, ...known } = details.at(position);
    return known.priority === undefined
      ? known
      : { ...known, priority: Math.min(9, known.priority) };
  };
  return { ...command, details: { hasOptions: details.hasOptions, at } };
}

/** Snapshot parts as one version reads them. `fill` adds that version's default settings. */
function readBy(fill: Fill, parts: Iterable<SnapshotPart>): SnapshotPart[] {
  return Array.from(parts, (part) => {
    if (part.kind === "partition") return { ...part, settings: fill(part.settings) };
    if (part.kind !== "queues") return part;
    const queues = part.queues.map((queue) => ({ ...queue, settings: fill(queue.settings) }));
    return { ...part, queues };
  });
}

/**
 * Formats an outcome for comparison. Omits the settings that the released version does not have,
 * and the wording of errors, which is not state.
 */
function textOf(outcome: unknown): string {
  return JSON.stringify(
    outcome,
    (name, value) => {
      if (LATER_NAMES.has(name) || name === "message" && typeof value === "string") return;
      // The current version stores this setting only if it is on.
      if (name === "orderedDebounce" && value === false) return;
      // An effect can refer to a consumer, which is part of a ring.
      return value?.ringNext === undefined ? value : [value.sessionId, value.consumerId];
    },
  );
}

/** Selects the kinds of effects that the released version has. Effects are not state. */
function pick(effects: object, kinds: readonly string[]): object {
  return Object.fromEntries(kinds.map((kind) => [kind, Reflect.get(effects, kind)]));
}

function isRejection(reply: unknown): boolean {
  return typeof reply === "object" && reply !== null && "reason" in reply && "message" in reply;
}

/** One state machine of each version. */
class Versions {
  readonly #level: number;
  #before = new ReleasedMachine(OPTIONS);
  #today = new ShardMachine(OPTIONS);
  /** Only tracks what exists, so that generated commands can refer to it. */
  readonly #model = new Model(LIMITS);
  #raisedLevel = 0;
  #index = 0;
  #nowMs = 1_000;

  constructor(level: number) {
    this.#level = level;
  }

  take(step: Step): void {
    if (step.kind === "failover") return this.#restart();
    if (step.kind === "capture" || step.kind === "reconciler" || step.kind === "move") return;
    if (step.kind === "passToDeadline") {
      this.#nowMs = this.#today.nextDeadlineMs() ?? this.#nowMs;
      return this.apply({ kind: "tick" });
    }
    this.#nowMs += step.passMs;
    const command = commandOf(step, this.#model, this.#index);
    if (command === undefined || isLater(command, this.#level)) return;
    const checkpoint = checkpointBefore(command, this.#index);
    if (checkpoint !== undefined && !isLater(checkpoint, this.#level)) this.apply(checkpoint);
    this.apply(withoutDebounce(command, this.#level));
  }

  apply(command: Command): void {
    const level = this.#level;
    if (command.kind === "raiseLevel") command = { ...command, level };
    const meta: CommandMeta = { index: ++this.#index, term: 1, timestampMs: this.#nowMs };
    this.#model.apply(meta, withSettings(command, queueSettings, level));
    const machines = [[this.#before, releasedSettings], [this.#today, queueSettings]] as const;
    const [before, today] = machines.map(([machine, fill]) => ({
      reply: machine.apply(meta, withSettings(command, fill, level)),
      effects: pick(machine.effects, Object.keys(this.#before.effects)),
      nextDeadlineMs: machine.nextDeadlineMs(),
      stateHash: hashAll(readBy(releasedSettings, machine.capture().parts())),
    }));
    if (command.kind === "raiseLevel") this.#raisedLevel = level;
    // No leader logs a command before the raise that it needs, so any rejection of it will do.
    if (isLater(command, this.#raisedLevel) && isRejection(before!.reply)) {
      if (isRejection(today!.reply)) today!.reply = before!.reply;
    }
    if (textOf(today) !== textOf(before)) {
      assertEquals(today, before, `After ${command.kind}`);
    }
  }

  /** Restarts each version from the other's snapshot. */
  #restart(): void {
    const [before, today] = [this.#before, this.#today].map((machine) => machine.capture().parts());
    this.#before = ReleasedMachine.restore(
      OPTIONS,
      readBy(releasedSettings, structuredClone([...today!])),
    );
    this.#today = ShardMachine.restore(
      OPTIONS,
      readBy(queueSettings, structuredClone([...before!])),
    );
  }
}

for (let level = 2; level <= FEATURE_LEVEL; level++) {
  Deno.test(`a log of level ${level} gives the same state as in the latest release`, async () => {
    const anyStep = level >= FEATURES.cooldowns
      ? fc.oneof({ weight: 15, arbitrary: step }, cooldownStep)
      : step;
    await fc.assert(
      fc.property(
        settings,
        fc.array(anyStep, { minLength: 60, maxLength: 120 }),
        (settings, steps) => {
          const versions = new Versions(level);
          for (const command of setUp(settings)) versions.apply(command);
          for (const step of steps) versions.take(step);
        },
      ),
      // Shrinking a log takes minutes.
      { numRuns: RUNS, endOnFailure: true },
    );
  });
}
