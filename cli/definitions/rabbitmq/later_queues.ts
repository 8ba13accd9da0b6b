/**
 * Translates RabbitMQ's policies to FlowMQ's, for the queues that are declared after the import.
 *
 * RabbitMQ applies one policy, chosen by priority, and FlowMQ merges the defaults of all that
 * match, by specificity. Each pattern therefore becomes a policy with the values that RabbitMQ
 * resolves for it, and resets those of the wider patterns. Where that could give a queue a TTL or
 * limit that RabbitMQ would not, the queue gets none.
 *
 * Names with a slash get none either: they can belong to a virtual host that another file imports.
 *
 * Values become defaults, never limits, because a limit would make unchanged declarations fail.
 *
 * @module
 */

import { impliedSettings, settingsOf } from "../../../server/ports/amqp/topology/queue_settings.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { overlaps } from "../../../format/rules/glob.ts";
import { hashToken } from "../../../lib/wire/format/token_hash.ts";
import { IMPORTED_POLICY_PREFIX, type PolicyDefinition } from "../model.ts";
import { queueDeclarationOf, rejectionOf } from "./declarations.ts";
import type { RabbitPolicy } from "./export_file.ts";
import { type Findings, quoted } from "./fields.ts";
import { type Globs, globsOf, includes } from "./globs.ts";
import type { Namespace } from "./namespace.ts";
import { argumentsOf, type PolicySet, QUEUE_TYPES } from "./policy_set.ts";

type Defaults = Partial<QueueSettings>;

/** The comparisons grow with the square of this. */
const PATTERNS_MAX = 500;

const DEAD = ".dead";

interface Translated extends Globs {
  readonly policy: RabbitPolicy;
}

/** The names that match one pattern and no more specific one. */
interface Region {
  readonly glob: string;
  /** The policies that match there, highest priority first. */
  readonly covering: readonly RabbitPolicy[];
  /** The policy and the operator policy that RabbitMQ picks there. */
  readonly winners: readonly [RabbitPolicy | undefined, RabbitPolicy | undefined];
}

/** @param queueNames The queues of the virtual host in the file. */
export function policiesForLaterQueues(
  set: PolicySet,
  queueNames: readonly string[],
  namespace: Namespace,
  findings: Findings,
): PolicyDefinition[] {
  const noted = new Set<RabbitPolicy>();
  const note = (policy: RabbitPolicy | undefined, reason: string): void => {
    if (policy === undefined || noted.has(policy) || !hasEffect(policy)) return;
    noted.add(policy);
    findings.note(
      "omission",
      policy.path,
      `${set.subject(policy)} does not reach every queue that is declared after the import: ` +
        `${reason}. Declare such queues with arguments, or import them too`,
    );
  };
  const withSlash = queueNames.filter((name) => name.includes("/"));
  const translated = set.policies
    .filter((policy) => QUEUE_TYPES.some((type) => set.appliesTo(policy, type)))
    .map((policy): Translated => {
      const all = globsOf(policy.pattern);
      const local = all.globs.filter((glob) => !glob.includes("/"));
      const globs = local.filter((glob) => namespace.confines("queue", glob));
      const isExact = all.isExact && globs.length === local.length;
      if (!isExact) note(policy, `${quoted(policy.pattern.source)} cannot be written with *`);
      const coversSlash = local.length < all.globs.length ||
        withSlash.some((name) => policy.pattern.test(name));
      if (coversSlash) note(policy, 'a name with "/" may belong to another virtual host');
      return { policy, globs, isExact };
    });
  const origins = new Map(
    translated.flatMap(({ policy, globs }) => globs.map((glob) => [glob, policy] as const)),
  );
  // A FlowMQ policy for `jobs` also covers `jobs.dead`, so that name needs a region of its own.
  for (const [glob, policy] of [...origins]) {
    if (!glob.endsWith("*") && namespace.confines("queue", glob + DEAD)) {
      origins.set(glob + DEAD, policy);
    }
  }
  const globs = [...origins.keys()];
  if (globs.length > PATTERNS_MAX) {
    for (const { policy } of translated) note(policy, `there are over ${PATTERNS_MAX} patterns`);
    return [];
  }
  const regions = globs.map((glob): Region => {
    const covering = translated.filter((one) => one.globs.some((outer) => includes(outer, glob)))
      .map(({ policy }) => policy);
    const winner = (isOperator: boolean) => covering.find((one) => one.isOperator === isOperator);
    return { glob, covering, winners: [winner(false), winner(true)] };
  });
  const dependsOnType = (policy: RabbitPolicy): boolean =>
    !QUEUE_TYPES.every((type) => set.appliesTo(policy, type));
  const values = regions.map((region) => {
    let defaults: Defaults = {};
    const obstacle = obstacleOf(region, regions, translated, dependsOnType) ??
      rejectionOf(() => defaults = defaultsOf(region, namespace));
    if (obstacle !== undefined) {
      // For the other queue type, a lower policy wins.
      const hasOthers = region.winners.some((winner) => winner && dependsOnType(winner));
      for (const policy of hasOthers ? region.covering : region.winners) note(policy, obstacle);
    }
    if (defaults.overflow === "reject") {
      const policy = region.winners.findLast((one) => one && "overflow" in one.definition);
      const isDeadLettered = policy?.definition.overflow === "reject-publish-dlx";
      note(
        policy,
        "one with its own length limit and no x-overflow drops its oldest message" +
          (isDeadLettered ? ", and the others do not dead-letter what they reject" : ""),
      );
    }
    return defaults;
  });
  const neutral = settingsOf(queueDeclarationOf(true, {}), namespace);
  return regions.flatMap(({ glob, winners }, at) => {
    const inherited = values
      .filter((_, other) =>
        ["", DEAD].some((suffix) => overlaps(regions[other]!.glob + suffix, glob))
      )
      .flatMap((defaults) => Object.keys(defaults) as (keyof QueueSettings)[]);
    if (inherited.length === 0) return [];
    const { name, path } = winners[0] ?? winners[1] ?? origins.get(glob)!;
    const pattern = namespace.toNative(glob);
    const resets = Object.fromEntries(inherited.map((setting) => [setting, neutral[setting]]));
    return [{
      path,
      name: policyName(name, pattern),
      pattern,
      local: true,
      defaults: { ...resets, ...values[at] },
      limits: {},
      maxQueues: 0,
    }];
  });
}

function hasEffect(policy: RabbitPolicy): boolean {
  return Object.keys(argumentsOf(policy, undefined)).length > 0;
}

/** Why the queues of a region cannot get the values of its policies. */
function obstacleOf(
  { glob, winners }: Region,
  regions: readonly Region[],
  translated: readonly Translated[],
  dependsOnType: (policy: RabbitPolicy) => boolean,
): string | undefined {
  // The other values alone would drop the messages that RabbitMQ dead-letters.
  const supplied = argumentsOf(...winners);
  if ("x-dead-letter-exchange" in supplied) {
    return "a FlowMQ policy cannot set a dead-letter exchange";
  }
  if ("x-dead-letter-routing-key" in supplied) {
    return "a FlowMQ policy cannot set a dead-letter routing key";
  }
  for (const [at, winner] of winners.entries()) {
    if (winner !== undefined && dependsOnType(winner)) {
      return `${quoted(winner.name)} depends on the queue type, and a FlowMQ policy cannot`;
    }
    const rival = translated.find(({ policy, isExact }) =>
      !isExact && policy !== winner && policy.isOperator === (at === 1) &&
      (winner === undefined ? hasEffect(policy) : policy.priority >= winner.priority)
    );
    if (rival !== undefined) return `${quoted(rival.policy.name)} may apply to them`;
  }
  const isInside = (inner: string, outer: string): boolean =>
    includes(outer, inner) && inner.replaceAll("*", "").length > outer.replaceAll("*", "").length;
  const crossing = regions.find((other) =>
    other.winners.some((winner, at) => winner !== winners[at]) && overlaps(other.glob, glob) &&
    !isInside(other.glob, glob) && !isInside(glob, other.glob)
  );
  return crossing && `the patterns ${quoted(glob)} and ${quoted(crossing.glob)} partly overlap`;
}

/** The settings that the arguments of a region's policies choose. */
function defaultsOf({ winners }: Region, namespace: Namespace): Defaults {
  const declaration = queueDeclarationOf(true, argumentsOf(...winners));
  const settings = settingsOf(declaration, namespace);
  const stillImplied = impliedSettings(declaration);
  const chosen = impliedSettings(queueDeclarationOf(true, {}))
    .filter((setting) => !stillImplied.includes(setting)) as (keyof QueueSettings)[];
  return Object.fromEntries(chosen.map((setting) => [setting, settings[setting]]));
}

/** A valid name that is unique for the pattern, and the same in every import. */
function policyName(name: string, pattern: string): string {
  const readable = name.replace(/[^\w.-]/g, "_").slice(0, 60);
  return `${IMPORTED_POLICY_PREFIX}${readable}.${hashToken(JSON.stringify(pattern)).slice(0, 8)}`;
}
