/**
 * Reads RabbitMQ's `definitions.json`, as `rabbitmqctl export_definitions` and the management API
 * write it, and lists the sections that have no equivalent.
 *
 * @module
 */

import { BUILT_IN_NAMES } from "../../../server/ports/amqp/topology/exchange_declaration.ts";
import type { Path } from "../model.ts";
import { Fields, type Findings, type JsonObject, quoted } from "./fields.ts";
import { Regex } from "./regex.ts";

/** Each policy and permission is compared with every name of its virtual host. */
const COMPARISONS_MAX = 50_000_000;
import { isJsonObject } from "../../../lib/runtime/realms.ts";

export interface Entry {
  readonly path: Path;
  readonly vhost: string;
}

export interface RabbitQueue extends Entry {
  readonly name: string;
  /** Such as `classic`, `quorum` or `stream`. */
  readonly type: string;
  readonly durable: boolean;
  readonly autoDelete: boolean;
  readonly arguments: JsonObject;
}

export interface RabbitExchange extends RabbitQueue {
  readonly internal: boolean;
}

export interface RabbitBinding extends Entry {
  readonly source: string;
  readonly destination: string;
  readonly destinationType: string;
  readonly routingKey: string;
  readonly arguments: JsonObject;
}

export interface RabbitPolicy extends Entry {
  readonly name: string;
  readonly isOperator: boolean;
  readonly pattern: Regex;
  readonly applyTo: string;
  readonly priority: number;
  readonly definition: JsonObject;
}

export interface RabbitUser {
  readonly path: Path;
  readonly name: string;
  readonly tags: readonly string[];
  /** Only files that were not exported have a password in plain text. */
  readonly password: string;
  readonly passwordHash: string;
  readonly hashingAlgorithm: string;
}

export interface RabbitPermission extends Entry {
  readonly user: string;
  readonly configure: Regex;
  readonly write: Regex;
  readonly read: Regex;
}

export interface RabbitTopicPermission extends Omit<RabbitPermission, "configure"> {
  readonly exchange: string;
}

export interface RabbitFile {
  /** The RabbitMQ that wrote it, as 100 × major + minor, if it says so. */
  readonly version: number | undefined;
  /** Every virtual host that is mentioned, with the place of its first mention. */
  readonly vhosts: ReadonlyMap<string, Path>;
  readonly queues: readonly RabbitQueue[];
  readonly exchanges: readonly RabbitExchange[];
  readonly bindings: readonly RabbitBinding[];
  readonly policies: readonly RabbitPolicy[];
  readonly users: readonly RabbitUser[];
  readonly permissions: readonly RabbitPermission[];
  readonly topicPermissions: readonly RabbitTopicPermission[];
}

const PARAMETER_ADVICE: ReadonlyMap<string, string> = new Map([
  ["shovel", "FlowMQ has no shovels. Keep it on RabbitMQ, or use a subscription within FlowMQ"],
  ["federation-upstream", "FlowMQ has no federation. Connect its applications to one cluster"],
  ["federation-upstream-set", "FlowMQ has no federation. Connect its applications to one cluster"],
]);

const OWN_KEYS = ["rabbit_version", "rabbitmq_version", "original_vhost_name", "vhosts"];

/**
 * Whether parsed JSON is in RabbitMQ's format. A few stray keys do not decide it: that format
 * tolerates unknown keys, which would hide the errors of a hand-written file.
 */
export function isRabbitMqDefinitions(value: unknown): boolean {
  if (!isJsonObject(value)) return false;
  if (OWN_KEYS.some((key) => key in value)) return true;
  const entries = Object.values(value).filter(Array.isArray).flat().filter(isJsonObject);
  const has = (key: RegExp) =>
    entries.some((entry) => Object.keys(entry).some((one) => key.test(one)));
  // Only FlowMQ has keys in camel case, and only RabbitMQ in snake case.
  if (has(/^[a-z]+[A-Z]/) || "topics" in value || "subscriptions" in value) return false;
  return has(/^(vhost|durable)$|^[a-z]+_[a-z]/);
}

export function readExportFile(value: unknown, findings: Findings): RabbitFile {
  return new ExportReader(new Fields(value, [], findings), findings).read();
}

class ExportReader {
  readonly #root: Fields;
  readonly #findings: Findings;
  /** In an export of one virtual host, entries do not name it. */
  readonly #onlyVhost: string;
  readonly #vhosts = new Map<string, Path>();
  readonly #queueTypes = new Map<string, string>();
  /** An export can have the limits of a virtual host twice. */
  readonly #limited = new Set<string>();
  readonly #identities = new Set<string>();
  /** The names of the queues and exchanges of each virtual host. */
  readonly #names = new Map<string, Set<string>>();
  readonly #expressions = new Map<string, Regex>();
  #lacksVhost = false;

  constructor(root: Fields, findings: Findings) {
    this.#root = root;
    this.#findings = findings;
    this.#onlyVhost = root.string("original_vhost_name", "");
  }

  read(): RabbitFile {
    const root = this.#root;
    root.skip("product_name", "product_version", "explanation");
    root.skip("rabbitmq_definition_format", "original_cluster_name");
    const version = root.string("rabbitmq_version", root.string("rabbit_version", ""));
    const [major, minor = 0] = version === "" ? [] : version.split(".").map(Number);
    // Exports name the algorithm since 3.6, which replaced MD5.
    const algorithm = `rabbit_password_hashing_${major === 3 && minor < 6 ? "md5" : "sha256"}`;
    if (this.#onlyVhost !== "") this.#readVhost(this.#onlyVhost, root);
    root.list("vhosts", (fields) => this.#readVhost(fields.string("name"), fields));
    root.list("global_parameters", (fields) => this.#readGlobalParameter(fields));
    const number = 100 * major! + (minor || 0);
    const file: RabbitFile = {
      version: Number.isSafeInteger(number) && number >= 100 ? number : undefined,
      vhosts: this.#vhosts,
      queues: root.list("queues", (fields) => this.#readQueue(fields)),
      exchanges: root.list("exchanges", (fields) => ({
        ...this.#readDeclared("exchange", fields),
        type: fields.string("type"),
        internal: fields.boolean("internal", false),
      })),
      bindings: root.list("bindings", (fields) => ({
        ...this.#entry(fields),
        source: fields.string("source"),
        destination: fields.string("destination"),
        destinationType: fields.string("destination_type"),
        routingKey: fields.string("routing_key", ""),
        arguments: fields.object("arguments"),
      })),
      policies: [
        ...root.list("policies", (fields) => this.#readPolicy(fields, fields, false)),
        ...root.list("parameters", (fields) => this.#readParameter(fields)).flat(),
      ],
      users: root.list("users", (fields) => this.#readUser(fields, algorithm)),
      permissions: root.list("permissions", (fields) => ({
        ...this.#readPermission(fields),
        configure: this.#permissionRegex(fields, "configure"),
      })),
      topicPermissions: root.list("topic_permissions", (fields) => {
        const exchange = fields.string("exchange");
        return { ...this.#readPermission(fields, exchange), exchange };
      }),
    };
    root.finish();
    this.#checkComparisons([...file.policies, ...file.permissions, ...file.topicPermissions]);
    return file;
  }

  #checkComparisons(rules: readonly Entry[]): void {
    const count = rules.reduce((sum, { vhost }) => sum + this.#namesOf(vhost).size, 0);
    if (count <= COMPARISONS_MAX) return;
    this.#findings.problem(
      [],
      `The policies and permissions need ${count} comparisons with names, and the limit is ` +
        `${COMPARISONS_MAX}: import one virtual host, or a part of the users, at a time`,
    );
  }

  #entry(fields: Fields): Entry {
    const { path } = fields;
    const vhost = fields.string("vhost", this.#onlyVhost);
    if (vhost === "" && !this.#lacksVhost) {
      this.#lacksVhost = true;
      this.#findings.problem(
        path,
        'This entry has no "vhost". If the file is the export of one virtual host, add ' +
          '"original_vhost_name": "NAME" at its top level',
      );
    }
    if (!this.#vhosts.has(vhost)) this.#vhosts.set(vhost, path);
    return { path, vhost };
  }

  #checkUnique(path: Path, kind: string, ...identity: (string | undefined)[]): void {
    const key = JSON.stringify([kind, ...identity]);
    if (this.#identities.has(key)) {
      this.#findings.problem(path, `Duplicate ${kind} ${quoted(identity[0]!)}: remove one of them`);
    }
    this.#identities.add(key);
  }

  #readVhost(name: string, fields: Fields): void {
    this.#vhosts.set(name, fields.path);
    fields.skip("description", "tags");
    const inMetadata = fields.child("metadata", (metadata) => {
      metadata.skip("description", "tags");
      return metadata.string("default_queue_type", "");
    });
    const type = fields.string("default_queue_type", inMetadata);
    if (type !== "" && type !== "undefined") this.#queueTypes.set(name, type);
    if (type === "quorum") {
      this.#findings.note(
        "difference",
        fields.path,
        `The default queue type of virtual host ${quoted(name)} applies only to the imported ` +
          "queues. Declare later ones with x-queue-type if they need x-delivery-count or two priorities",
      );
    }
    this.#noteVhostLimits(name, fields, "limits");
  }

  #noteVhostLimits(vhost: string, fields: Fields, key: string): void {
    if (isEmpty(fields.any(key)) || this.#limited.has(vhost)) return;
    this.#limited.add(vhost);
    this.#findings.note(
      "omission",
      [...fields.path, key],
      `The limits of virtual host ${quoted(vhost)} are not imported. For max-queues, use flowmq ` +
        "policy set --max-queues, which also counts exchanges. Connections are limited per node",
    );
  }

  #readGlobalParameter(fields: Fields): void {
    const name = fields.string("name");
    const isLabel =
      /^(cluster_name|cluster_tags|internal_cluster_id|imported_definition_hash_value)$/;
    if (isEmpty(fields.any("value")) || isLabel.test(name)) return;
    const message = `Global parameter ${
      quoted(name)
    } is not imported. Check whether you depend on it`;
    this.#findings.note("difference", fields.path, message);
  }

  #readDeclared(kind: string, fields: Fields): Omit<RabbitQueue, "type"> {
    const entry = this.#entry(fields);
    const name = fields.string("name");
    this.#checkUnique(entry.path, kind, name, entry.vhost);
    this.#namesOf(entry.vhost).add(name);
    return {
      ...entry,
      name,
      durable: fields.boolean("durable", true),
      autoDelete: fields.boolean("auto_delete", false),
      arguments: fields.object("arguments"),
    };
  }

  #readQueue(fields: Fields): RabbitQueue {
    const queue = this.#readDeclared("queue", fields);
    // Some versions export the module's name, such as `rabbit_quorum_queue`.
    const stated = fields.string("type", "").replace(/^rabbit_|_queue$/g, "");
    const argument = queue.arguments["x-queue-type"];
    const declared = typeof argument === "string" && argument !== "undefined" ? argument : "";
    const canReplicate = queue.durable && !queue.autoDelete;
    const type = stated || declared || canReplicate && this.#queueTypes.get(queue.vhost) ||
      "classic";
    return { ...queue, type };
  }

  /** @param body The object with the pattern, which for an operator policy is nested. */
  #readPolicy(fields: Fields, body: Fields, isOperator: boolean): RabbitPolicy {
    const entry = this.#entry(fields);
    const name = fields.string("name");
    this.#checkUnique(entry.path, isOperator ? "operator policy" : "policy", name, entry.vhost);
    return {
      ...entry,
      name,
      isOperator,
      pattern: this.#regex(fields, body.string("pattern")),
      applyTo: body.string("apply-to", "all"),
      priority: body.number("priority", 0),
      definition: body.object("definition"),
    };
  }

  #readParameter(fields: Fields): RabbitPolicy[] {
    const component = fields.string("component");
    if (component === "operator_policy" || component === "policy") {
      return [
        fields.child("value", (body) => this.#readPolicy(fields, body, component !== "policy")),
      ];
    }
    const { path, vhost } = this.#entry(fields);
    const name = fields.string("name");
    fields.skip("value");
    if (component === "vhost-limits") this.#noteVhostLimits(vhost, fields, "value");
    else {
      const advice = PARAMETER_ADVICE.get(component) ?? "Check whether you depend on it";
      const what = `Parameter ${quoted(name)} of the component ${quoted(component)}`;
      this.#findings.note("omission", path, `${what} is not imported. ${advice}`);
    }
    return [];
  }

  #readUser(fields: Fields, defaultAlgorithm: string): RabbitUser {
    const { path } = fields;
    const name = fields.string("name");
    this.#checkUnique(path, "user", name);
    if (!isEmpty(fields.any("limits"))) {
      this.#findings.note(
        "omission",
        [...path, "limits"],
        `The limits of user ${quoted(name)} are not imported. Set them with flowmq user edit ` +
          "--max-connections and --max-channels",
      );
    }
    // Older versions export the tags as one string.
    const given = fields.any("tags");
    const tags = Array.isArray(given) && given.every((tag) => typeof tag === "string")
      ? given
      : fields.string("tags", "").split(",");
    return {
      path,
      name,
      tags: tags.map((tag) => tag.trim()).filter((tag) => tag !== ""),
      password: fields.string("password", ""),
      passwordHash: fields.string("password_hash", ""),
      hashingAlgorithm: fields.string("hashing_algorithm", defaultAlgorithm),
    };
  }

  #readPermission(fields: Fields, exchange?: string): Omit<RabbitPermission, "configure"> {
    const entry = this.#entry(fields);
    const user = fields.string("user");
    this.#checkUnique(entry.path, "permission of user", user, entry.vhost, exchange);
    const write = this.#permissionRegex(fields, "write");
    return { ...entry, user, write, read: this.#permissionRegex(fields, "read") };
  }

  /** In a permission, unlike in a policy, the empty expression matches no name. */
  #permissionRegex(fields: Fields, key: string): Regex {
    return this.#regex(fields, fields.string(key) || "^$");
  }

  #regex(fields: Fields, source: string): Regex {
    const { vhost } = this.#entry(fields);
    const create = (): Regex => new Regex(source, this.#namesOf(vhost));
    return this.#expressions.getOrInsertComputed(JSON.stringify([vhost, source]), create);
  }

  /** Exports omit the built-in exchanges, but every permission is tested against them. */
  #namesOf(vhost: string): Set<string> {
    return this.#names.getOrInsertComputed(vhost, () => new Set(BUILT_IN_NAMES));
  }
}

function isEmpty(value: unknown): boolean {
  return value === undefined || isJsonObject(value) && Object.keys(value).length === 0;
}
