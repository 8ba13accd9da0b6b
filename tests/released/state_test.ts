/**
 * Given the same log, the state machines of a release and of the current version reach the
 * same state after every command. Both run during a rolling upgrade, and `flowmq verify` compares
 * them.
 *
 * `FLOWMQ_MODEL_RUNS` sets how many logs are tried.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { type CommandDeclaration, COMMANDS } from "../../format/command_table.ts";
import type { Command, CommandMeta } from "../../format/commands.ts";
import { FEATURES, hasFeature } from "../../format/feature_level.ts";
import type { SnapshotPart } from "../../format/machine_snapshot.ts";
import { hasQuotas } from "../../format/queue_info.ts";
import { levelOfSettings, type QueueSettings, queueSettings } from "../../format/settings.ts";
import { ShardMachine } from "../../server/queue/machine/machine.ts";
import { hashAll } from "../../server/queue/machine/state_hash.ts";
import { checkpointBefore, cooldownStep } from "../../server/queue/_model/job_steps.ts";
import { Model } from "../../server/queue/_model/model.ts";
import { settings } from "../../server/queue/_model/random_settings.ts";
import { step } from "../../server/queue/_model/random_steps.ts";
import { setUp } from "../../server/queue/_model/set_up.ts";
import { commandOf, type Step } from "../../server/queue/_model/step_commands.ts";
import { isAtLeast, pathIn, type Release, releases } from "./released_version.ts";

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

/** The state machine of a release, and the limits of what it understands. */
interface ReleasedRules {
  readonly ShardMachine: typeof ShardMachine;
  readonly level: number;
  readonly fill: Fill;
  /** The queue settings that were added after the release. */
  readonly laterNames: ReadonlySet<string>;
  /** Removes the differences between snapshots that have the same meaning. */
  readonly normalize: (parts: SnapshotPart[]) => SnapshotPart[];
}

/**
 * Leading messages that never expire need no row. Before 0.5.0, a change of the TTL gave them one,
 * so the current version cannot match both those versions and the later ones.
 */
function withoutLeadingNever(parts: SnapshotPart[]): SnapshotPart[] {
  return parts.flatMap((part, at): SnapshotPart[] => {
    if (part.kind !== "expiries" || parts[at - 1]?.kind === "expiries") return [part];
    const start = part.expiresAtMs.findIndex((ms) => ms !== 0);
    if (start < 0) return [];
    const { firstOffset, expiresAtMs } = part;
    return [{
      ...part,
      firstOffset: firstOffset.slice(start),
      expiresAtMs: expiresAtMs.slice(start),
    }];
  });
}

async function rulesOf(release: Release): Promise<ReleasedRules> {
  const load = (path: string) => import(release.root + pathIn(release, path));
  const { ShardMachine } = await load("server/queue/machine/machine.ts");
  const { FEATURE_LEVEL: level } = await load("format/feature_level.ts");
  const { queueSettings: fill } = await load("format/settings.ts");
  const laterNames = new Set(Object.keys(queueSettings())).difference(
    new Set(Object.keys(fill({}))),
  );
  const normalize = isAtLeast(release, "0.5.0")
    ? (parts: SnapshotPart[]) => parts
    : withoutLeadingNever;
  return { ShardMachine, level, fill, laterNames, normalize };
}

/** Whether a command can be logged only after all nodes run a later version. */
function isLater(command: Command, { level }: ReleasedRules): boolean {
  const { level: needed = 0 }: CommandDeclaration = COMMANDS[command.kind];
  if ("policy" in command && hasQuotas(command.policy)) return FEATURES.policyQuotas > level;
  return needed > level || "owner" in command && FEATURES.queueLifetimes > level;
}

/**
 * A command as it is logged before the upgrade is complete. `fill` adds one version's default
 * settings.
 */
function withSettings(command: Command, fill: Fill, { level, laterNames }: ReleasedRules): Command {
  if (!("settings" in command)) return command;
  const known = Object.entries(command.settings).filter(([name, value]) =>
    !laterNames.has(name) && levelOfSettings({ [name]: value }) <= level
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
function withoutDebounce(command: Command, { level }: ReleasedRules): Command {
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
function textOf(outcome: unknown, { laterNames }: ReleasedRules): string {
  return JSON.stringify(
    outcome,
    (name, value) =>
      laterNames.has(name) || name === "message" && typeof value === "string" ? undefined : value,
  );
}

/** Selects the kinds of effects that the released version has. Effects are not state. */
function pick(effects: object, kinds: readonly string[]): object {
  return Object.fromEntries(kinds.map((kind) => [kind, Reflect.get(effects, kind)]));
}

/** One state machine of each version. */
class Versions {
  readonly #rules: ReleasedRules;
  #before: ShardMachine;
  #today = new ShardMachine(OPTIONS);
  /** Only tracks what exists, so that generated commands can refer to it. */
  readonly #model = new Model(LIMITS);
  #index = 0;
  #nowMs = 1_000;

  constructor(rules: ReleasedRules) {
    this.#rules = rules;
    this.#before = new rules.ShardMachine(OPTIONS);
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
    if (command === undefined || isLater(command, this.#rules)) return;
    const checkpoint = checkpointBefore(command, this.#index);
    if (checkpoint !== undefined && !isLater(checkpoint, this.#rules)) this.apply(checkpoint);
    this.apply(withoutDebounce(command, this.#rules));
  }

  apply(command: Command): void {
    const rules = this.#rules;
    if (command.kind === "raiseLevel") command = { ...command, level: rules.level };
    const meta: CommandMeta = { index: ++this.#index, term: 1, timestampMs: this.#nowMs };
    this.#model.apply(meta, withSettings(command, queueSettings, rules));
    const machines = [[this.#before, rules.fill], [this.#today, queueSettings]] as const;
    const [before, today] = machines.map(([machine, fill]) => ({
      reply: machine.apply(meta, withSettings(command, fill, rules)),
      effects: pick(machine.effects, Object.keys(this.#before.effects)),
      nextDeadlineMs: machine.nextDeadlineMs(),
      stateHash: hashAll(rules.normalize(readBy(rules.fill, machine.capture().parts()))),
    }));
    if (textOf(today, rules) !== textOf(before, rules)) {
      assertEquals(today, before, `After ${command.kind}`);
    }
  }

  /** Restarts each version from the other's snapshot. */
  #restart(): void {
    const [before, today] = [this.#before, this.#today].map((machine) => machine.capture().parts());
    this.#before = this.#rules.ShardMachine.restore(
      OPTIONS,
      readBy(this.#rules.fill, structuredClone([...today!])),
    );
    this.#today = ShardMachine.restore(
      OPTIONS,
      readBy(queueSettings, structuredClone([...before!])),
    );
  }
}

for (const release of releases.filter((release) => isAtLeast(release, "0.3.0"))) {
  Deno.test(`the same log gives the same state as in version ${release.version}`, async () => {
    const rules = await rulesOf(release);
    const anyStep = hasFeature(rules.level, "cooldowns")
      ? fc.oneof({ weight: 15, arbitrary: step }, cooldownStep)
      : step;
    await fc.assert(
      fc.property(
        settings,
        fc.array(anyStep, { minLength: 60, maxLength: 120 }),
        (settings, steps) => {
          const versions = new Versions(rules);
          for (const command of setUp(settings)) versions.apply(command);
          for (const step of steps) versions.take(step);
        },
      ),
      { numRuns: RUNS },
    );
  });
}
