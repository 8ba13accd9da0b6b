/**
 * Defines which commands read which `FLOWMQ_…` variables, and detects mistakes in them.
 *
 * Every command in a script inherits the script's variables, so making one more command read an
 * existing variable would change what that script does. A variable from an earlier release is
 * therefore read only by the commands listed for it in `released`, and a new flag of the same name
 * gets no variable. A flag with a new name gets its variable without an entry here, as do the
 * connection flags and `--json` of a new command. `ignored_variables.ts` handles a variable that is
 * set but not read.
 *
 * `tests/released/names_test.ts` derives the table from the released sources, and fails until a new
 * release is added.
 *
 * @module
 */

import { editDistance } from "../../lib/text/edit_distance.ts";
import type { ExplicitValue } from "./arguments.ts";
import { findUnexpandedVariable } from "./flag_values.ts";
import type { Flags } from "./flags.ts";

/** The connection flags and the output format, which mean the same for every command. */
const cluster = "server timeout secureDir token tokenFile tls tlsCa tlsCert tlsKey json";

const node = `data listen advertise http httpOrigin noHttp peer node cluster join
  joinTokenFile shards threads messageBytesMax segmentBytes snapshotBytes
  diskReserveBytes holdUpgrade noAutoCreate secureDir tlsCert tlsKey
  tlsClientCa peerTlsCert peerTlsKey peerTlsCa peerSecretFile adminTokenFile
  logFormat logLevel raftTrace stopWithStdin config httpBufferBytes
  httpAccessLog amqp amqpBufferBytes trustPeers amqpPlaintext memoryLimit`;

const queueSettings = `partitions lease maxMessages maxBytes overflow maxDeliveries backoff
  backoffMax backoffFactor backoffJitter ttl deadLetterExpired starvationLimit
  order keyConcurrency keyRate fairKeys history deadLetterQueue forDeadLetters
  feeds feedsOnly removeUnused maxMessageBytes receiveWait tag maxReady
  maxReadyBytes maxPriority resultTtl maxResultBytes rateBurst maxConcurrency
  singleActiveConsumer deadLetterTopic deadLetterForward deadLetterRoutingKey
  discardDeadLetters deadLetterOverflow autoDelete retroactiveTtl
  retroactiveDelay purgeDeduplication maxResults deletionProtection keyHeader
  uniqueHeader`;

const rabbitmq = "rabbitmqPassword rabbitmqPasswordFile rabbitmqCa";

const userLimits = "maxConnections maxChannels maxConsumers";

/**
 * The flags that have a variable, by released command. An omitted command has those of `cluster`.
 */
const released = keysByCommand({
  "serve": node,
  "dev": "nodes data basePort shards secure config amqp amqpPlaintext json",
  "config check": "config json",
  "config print": `${node} json`,
  "pub": `${cluster} key header delay at ttl priority unique uniqueFor uniqueUntil
    lines whole fromJson producer sequence partition noCreate routingKey debounce
    debounceMax failWhenFull jobId`,
  "sub": `${cluster} exec concurrency count noWait failEmpty raw prefetch partitions
    noAck reject nack release delay lease postSecret postSecretFile postHeader
    postHeaderFile postCa grace reply exclusive cooldown`,
  "request": `${cluster} key header lines whole noCreate`,
  "import": `${cluster} noCreate`,
  "queue add": `${cluster} ${queueSettings}`,
  "queue edit": `${cluster} ${queueSettings} untag`,
  "queue ls": `${cluster} tag`,
  "queue move": `${cluster} shards all cancel`,
  "queue purge": `${cluster} leased corrupt`,
  "queue cooldown": `${cluster} for lift`,
  "queue dlq ls": `${cluster} limit`,
  "queue dlq redrive": `${cluster} limit to background reason`,
  "queue peek": `${cluster} count state key partition offset from to long`,
  "queue replay": `${cluster} since`,
  "queue rm": `${cluster} ifEmpty ifUnused`,
  "queue schedule add": `${cluster} cron every tz id replace body file key header ttl priority
    uniqueUntil routingKey`,
  "topic add": `${cluster} fallback autoDelete maxPendingBytes evictStalled`,
  "topic edit": `${cluster} fallback autoDelete maxPendingBytes evictStalled`,
  "topic rm": `${cluster} ifUnused force`,
  "topic subscribe": `${cluster} routingKey pattern match name`,
  "topic unsubscribe": `${cluster} routingKey pattern match name`,
  "topic route": `${cluster} routingKey`,
  "msg get": `${cluster} raw`,
  "job wait": `${cluster} maxWait newerThan`,
  "batch create": `${cluster} onFailure expiresIn`,
  "batch ls": `${cluster} unfinished`,
  "batch members": `${cluster} after`,
  "policy set": `${cluster} local default maxQueues memoryQuota maxMemory diskQuota maxDisk`,
  "definitions diff": `${cluster} ${rabbitmq} strict`,
  "definitions apply": `${cluster} ${rabbitmq} strict lockTimeout`,
  "migrate": `${cluster} ${rabbitmq} definitions delayQueue follow`,
  "connection ls": `${cluster} user protocol`,
  "cluster drain": `${cluster} end`,
  "cluster edit": `${cluster} shards`,
  "cluster recover": "survivor lost cluster json",
  "cluster fork": "name json",
  "restore": `${cluster} as paused replace users force usersOnly policies`,
  "backup": `${cluster} noRecord`,
  "backup check": "json",
  "secure init": "nodes out json",
  "secure renew": "out json",
  "secure join-token": `${cluster} uses`,
  "secure admin": "data timeout json",
  "user add": `${cluster} ${userLimits} allow label ends sqs`,
  "user edit": `${cluster} ${userLimits} allow`,
  "token add": `${cluster} label ends sqs`,
  "log inspect": "json",
  "log verify": "json",
  "log dump": "queue json",
  "log skip": "shard index term json",
  "demo": "file lines nodes rate json",
  "bench": `${cluster} workload nodes shards threads size clients consumers batch window
    rate messages duration queues partitions prefetch faults check chaos limit
    runs`,
  "simulate": "seed seeds duration threads keepGoing trace raftTrace",
  "completion": "",
  "version": "json",
  "bench-role": "",
  "kubernetes stop": `${cluster} serviceAccount`,
});

/**
 * Flags that never have a variable. `FLOWMQ_DRY_RUN` would seem to protect every command, including
 * those that have no dry run. `FLOWMQ_POST` and `FLOWMQ_JOB_TIMEOUT` would make the `sub` of an
 * existing script send its messages elsewhere, or kill its commands. A leftover
 * `FLOWMQ_DROP_PARTITION` or `FLOWMQ_DISCARD_CORRUPT` would make a later repair delete messages,
 * and `FLOWMQ_PRUNE` a later apply delete queues. A loss or a public password is accepted for one
 * run, a queue that `FLOWMQ_SKIP` left out would be missed, and every edit would set a password.
 */
const neverVariables = keysOf(
  `dryRun undo post jobTimeout dropPartition quarantine partitionId discardCorrupt prune
  deleteMessages acceptLoss withUser skip passwordFile`,
);

const shared = keysOf(cluster);
export const releasedKeys: ReadonlySet<string> = new Set(
  [...released.values()].flatMap((keys) => [...keys]),
);

export function keysOf(list: string): ReadonlySet<string> {
  return new Set(list.match(/\w+/g));
}

export function keysByCommand(
  lists: Record<string, string>,
): ReadonlyMap<string, ReadonlySet<string>> {
  return new Map(Object.entries(lists).map(([command, list]) => [command, keysOf(list)]));
}

/** Returns the variable name for a flag key, whether or not any command reads it. */
export function variableName(key: string): string {
  return "FLOWMQ_" + key.replaceAll(/[A-Z]/g, (letter) => "_" + letter).toUpperCase();
}

/** The variable that sets a flag of a command; `undefined` if the flag has none. */
export function variableOf(command: string, key: string): string | undefined {
  if (neverVariables.has(key)) return undefined;
  const applies = !releasedKeys.has(key) || (released.get(command) ?? shared).has(key);
  return applies ? variableName(key) : undefined;
}

const prefix = "FLOWMQ_";

/** Variables that Kubernetes and Docker inject into containers when a service is named `flowmq`. */
const injectedByContainers =
  /^FLOWMQ_(.+_)?(SERVICE_(HOST|PORT)(_.+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?|NAME|ENV_.+)$/;

/**
 * Whether a name needs `misspelledVariables()`. The variables of released commands, and those of
 * the running command's flags, are known without the command list.
 */
export function mayBeMisspelled(name: string, flags: Flags): boolean {
  return name.startsWith(prefix) && !injectedByContainers.test(name) &&
    ![...Object.keys(flags), ...releasedKeys].some((key) => variableName(key) === name);
}

/**
 * Finds variables whose names are close to a known one. Other names are not reported, because
 * scripts define their own variables, such as `FLOWMQ_HOME`.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const names = ["PATH", "FLOWMQ_SERVR", "FLOWMQ_HOME", "FLOWMQ_SERVICE_PORT"];
 * assertEquals(misspelledVariables(names, ["FLOWMQ_SERVER"]), [["FLOWMQ_SERVR", "FLOWMQ_SERVER"]]);
 * ```
 */
export function misspelledVariables(
  names: readonly string[],
  known: readonly string[],
): [name: string, meant: string][] {
  return names.flatMap((name) => {
    const isOurs = name.startsWith(prefix) && !known.includes(name) &&
      !injectedByContainers.test(name);
    const suggestion = isOurs ? nearest(name, known) : undefined;
    return suggestion === undefined ? [] : [[name, suggestion]];
  });
}

/**
 * Returns the closest known name. Allows only one edit per five characters after the prefix,
 * because short names are often similar by chance. Four characters allow a missing or swapped
 * one, but `HOST` is no misspelling of `POST`.
 */
function nearest(name: string, known: readonly string[]): string | undefined {
  const distanceMax = Math.floor((name.length - prefix.length) / 5);
  const distances = known.map((one) => ({ one, distance: editDistance(name, one) }));
  const lettersOf = (text: string): string => [...text].sort().join("");
  const isSlip = (one: string): boolean =>
    name.length - prefix.length === 4 &&
    (one.length > name.length || lettersOf(one) === lettersOf(name));
  return distances.filter(({ one, distance }) => distance <= (isSlip(one) ? 1 : distanceMax))
    .sort((a, b) => a.distance - b.distance)[0]?.one;
}

/**
 * Warns about `${HOSTNAME}` and the like in a path or address. It is usually a mistake, but cannot
 * be an error because 0.2.0 used it literally.
 */
export function unexpandedVariableWarnings(
  flags: Flags,
  given: ReadonlyMap<string, ExplicitValue>,
): string[] {
  return [...given].flatMap(([key, { texts, place }]) => {
    const flag = flags[key];
    if (flag?.kind !== "value" || !(flag.isPath || flag.valueName.includes("HOST:PORT"))) return [];
    const variable = findUnexpandedVariable(texts.at(-1)!);
    if (variable === undefined) return [];
    return [`${variable} in ${place} is not expanded and is used literally: write its value`];
  });
}
