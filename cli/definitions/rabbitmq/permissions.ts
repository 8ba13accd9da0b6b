/**
 * Translates a user's permissions on one virtual host, without allowing more than RabbitMQ does.
 *
 * A verb is granted only where RabbitMQ allows all of its operations:
 *
 * - `publish` on a topic needs write, and `consume` on a queue or topic needs read.
 * - `publish` on a queue needs write on `amq.default`. If the user may bind, it also needs write on
 *   the queue, because it allows binding it.
 * - `manage` needs configure, read and write, because it also allows purging, binding, and routing
 *   dead letters or unrouted messages.
 * - `monitor` needs configure or read. It lets a user declare what already exists.
 *
 * `server/ports/amqp/connection/password_rules.ts` enforces the rules that no verb expresses.
 *
 * @module
 */

import { BUILT_IN_NAMES } from "../../../server/ports/amqp/topology/exchange_declaration.ts";
import { matches, matchesLocally } from "../../../format/rules/glob.ts";
import type { RabbitPermission, RabbitTopicPermission } from "./export_file.ts";
import { quoted } from "./fields.ts";
import { type Globs, globsOf, includes, intersection } from "./globs.ts";
import type { Namespace, ResourceKind } from "./namespace.ts";
import type { Regex } from "./regex.ts";

/** A set of names. Its patterns may miss some of them. */
interface Names extends Globs {
  has(name: string): boolean;
}

const ALL: Names = { globs: ["*"], isExact: true, has: () => true };
const NONE: Names = { globs: [], isExact: true, has: () => false };

/** The name under which RabbitMQ checks the default exchange. */
const DEFAULT_EXCHANGE = "amq.default";

export interface Grant {
  readonly permission: string;
  /** Whether it covers an imported queue or exchange. */
  readonly isUsed: boolean;
}

export interface TranslatedPermission {
  readonly grants: readonly Grant[];
  /** What RabbitMQ allows and the grants do not. */
  readonly losses: readonly string[];
  /** The built-in exchanges that the user may bind to, but not create. */
  readonly builtIns: readonly string[];
}

function namesOf(regex: Regex): Names {
  return { ...globsOf(regex), has: (name) => regex.test(name) === true };
}

function both(a: Names, b: Names): Names {
  return { ...intersection(a, b), has: (name) => a.has(name) && b.has(name) };
}

function without(names: Names, excluded: readonly string[]): Names {
  const globs = names.globs.filter((glob) => !excluded.some((name) => matches(glob, name)));
  const lacksOthers = names.globs.some((glob) => glob.includes("*") && !globs.includes(glob));
  return {
    globs,
    isExact: names.isExact && !lacksOthers,
    has: (name) => names.has(name) && !excluded.includes(name),
  };
}

/** Whether the second set is known to contain the first. */
function isWithin(inner: Names, outer: Names): boolean {
  return outer.globs.includes("*") ||
    inner.isExact && inner.globs.every((glob) => outer.globs.some((one) => includes(one, glob)));
}

/** @param seesAll Whether the user's tags show every queue of the virtual host. */
export function translatePermission(
  entry: RabbitPermission,
  topicPermissions: readonly RabbitTopicPermission[],
  namespace: Namespace,
  seesAll: boolean,
): TranslatedPermission {
  const [configure, write, read] = [entry.configure, entry.write, entry.read].map(namesOf) as [
    Names,
    Names,
    Names,
  ];
  const losses: string[] = [];
  const withoutRestricted = (names: Names, access: "write" | "read", action: string): Names => {
    const restricted = topicPermissions
      .filter((one) => !(one[access].test("") && globsOf(one[access]).globs.includes("*")))
      .map(({ exchange }) => exchange).filter(names.has);
    if (restricted.length > 0) {
      losses.push(
        `${action} ${
          restricted.map(quoted).join(", ")
        }, because permissions cannot depend on routing keys`,
      );
    }
    return without(names, restricted);
  };
  const known = {
    queue: [...namespace.imported.queue],
    exchange: [...new Set([...namespace.imported.exchange, ...BUILT_IN_NAMES])],
  };

  const publishTopics = withoutRestricted(write, "write", "publish to");
  // Read on an exchange has no use without write on something to bind.
  let consumeTopics = isWithin(write, NONE) ? NONE : withoutRestricted(read, "read", "bind to");
  const manageQueues = both(both(configure, write), read);
  const manageTopics = both(both(configure, publishTopics), consumeTopics);
  let publishQueues = write.has(DEFAULT_EXCHANGE) ? ALL : NONE;
  const mayBind = !isWithin(consumeTopics, NONE);
  if (mayBind && publishQueues === ALL && !isWithin(ALL, write)) {
    // Together, the two would let the user bind any queue. Keep what the file suggests it needs.
    if (known.exchange.some(consumeTopics.has) && known.queue.some(write.has)) {
      publishQueues = write;
      losses.push(
        'publish through the default exchange to queues that "write" does not match, or declare ' +
          "it as a dead-letter exchange without a routing key",
      );
    } else {
      consumeTopics = NONE;
      losses.push("bind, because it could then bind every queue");
    }
  } else if (mayBind && publishQueues === NONE && !isWithin(write, manageQueues)) {
    losses.push("bind queues that it does not manage");
  }
  if (known.exchange.some(publishTopics.has) && !known.queue.every(publishQueues.has)) {
    losses.push("send CC or BCC to queues on which it lacks publish");
  }
  if (write.has(DEFAULT_EXCHANGE) && isWithin(read, NONE)) {
    losses.push("answer a direct reply-to, because it consumes no queue");
  }
  const unmanaged = [
    ...isWithin(configure, manageQueues) && isWithin(configure, manageTopics)
      ? []
      : ["create or delete"],
    ...isWithin(read, manageQueues) ? [] : ["purge"],
  ];
  if (unmanaged.length > 0) {
    losses.push(`${unmanaged.join(", or ")} what "configure", "write" and "read" do not all match`);
  }

  const grants: Grant[] = [];
  let isExact = true;
  for (const kind of ["queue", "exchange"] as const) {
    const verbs = kind === "queue"
      ? { publish: publishQueues, consume: read, manage: manageQueues }
      : { publish: publishTopics, consume: consumeTopics, manage: manageTopics };
    const granted = Object.entries(verbs);
    for (const visible of seesAll ? [ALL] : [configure, read]) {
      // Any verb shows a queue or topic.
      const isShown = granted.some(([, names]) => names === visible || isWithin(visible, names));
      if (!isShown) granted.push(["monitor", visible]);
    }
    for (const [verb, names] of granted) {
      const globs = names.globs.filter((glob) => namespace.confines(kind, glob));
      const listed = known[kind].filter(names.has);
      const below = namespace.isLocal ? directoryGlobs(globs, listed) : [];
      const all = [...globs, ...below.filter((glob) => namespace.confines(kind, glob))];
      const translated = grantsFor(verb, kind, all, listed, namespace);
      grants.push(...translated);
      isExact &&= names.isExact && globs.length === names.globs.length &&
        !(namespace.isLocal && listed.some((name) => name.includes("/") && name.includes("*")));
    }
  }
  if (!isExact) {
    losses.push(
      "use some names that are not in this file, such as generated reply queues, or contain *, " +
        "because its expressions have no exact pattern",
    );
  }
  const builtIns = BUILT_IN_NAMES.filter((name) =>
    (consumeTopics.has(name) || mayBind && publishTopics.has(name)) && !manageTopics.has(name)
  );
  return { grants, losses, builtIns };
}

/**
 * A local `*` matches no slash. If the patterns would otherwise cover all names that start with
 * `prod/`, one more pattern replaces a grant for each of those names.
 */
function directoryGlobs(globs: readonly string[], names: readonly string[]): string[] {
  const nested = names.filter((name) => name.includes("/") && !name.includes("*"));
  const directories = new Set(nested.map((name) => name.replace(/[^/]*$/, "*")));
  return [...directories].filter((one) =>
    !globs.includes(one) && globs.some((glob) => includes(glob, one))
  );
}

/** Grants a verb on patterns, and by name on those of `names` that the patterns miss. */
function grantsFor(
  verb: string,
  kind: ResourceKind,
  globs: readonly string[],
  names: readonly string[],
  namespace: Namespace,
): Grant[] {
  const missed = new Set(names);
  const grants = globs.filter((glob) => kind === "queue" || glob !== DEFAULT_EXCHANGE).map(
    (glob) => {
      const isLocal = namespace.isLocal && glob.includes("*");
      const pattern = namespace.target(kind, glob);
      const covered = names.filter((name) =>
        (isLocal ? matchesLocally : matches)(pattern, namespace.target(kind, name))
      );
      for (const name of covered) missed.delete(name);
      return {
        permission: `${verb}${isLocal ? ":local" : ""}=${pattern}`,
        isUsed: covered.length > 0,
      };
    },
  );
  const literals = [...missed].filter((name) =>
    !name.includes("*") && namespace.confines(kind, name)
  );
  return [
    ...grants,
    ...literals.map((name) => ({
      permission: `${verb}=${namespace.target(kind, name)}`,
      isUsed: namespace.imported[kind].has(name),
    })),
  ];
}
