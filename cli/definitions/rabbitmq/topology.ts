/**
 * Converts the queues, exchanges and bindings of one virtual host.
 *
 * @module
 */

import { bindingFilter } from "../../../server/ports/amqp/topology/binding_filter.ts";
import {
  BUILT_IN_NAMES,
  builtInDeclaration,
  declarationOf,
  type ExchangeDeclaration,
  fieldsOf,
} from "../../../server/ports/amqp/topology/exchange_declaration.ts";
import { isKnownArgument } from "../../../server/ports/amqp/topology/queue_declaration.ts";
import { impliedSettings, settingsOf } from "../../../server/ports/amqp/topology/queue_settings.ts";
import { subscriptionKey, subscriptionProblem, topicTarget } from "../../../format/topic.ts";
import { isLocalForward } from "../../../format/rules/dead_letter_route.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import type {
  Consequence,
  Path,
  QueueDefinition,
  SubscriptionDefinition,
  TopicDefinition,
} from "../model.ts";
import { queueDeclarationOf, rejectionOf, tableOf } from "./declarations.ts";
import type { RabbitBinding, RabbitExchange, RabbitQueue } from "./export_file.ts";
import { type Findings, type JsonObject, quoted } from "./fields.ts";
import type { Namespace, ResourceKind } from "./namespace.ts";
import { type PolicySet, QUEUE_TYPES } from "./policy_set.ts";

const EXCHANGE_ARGUMENTS = ["alternate-exchange", "x-delayed-type"];

/** A queue of the file, as `flowmq migrate` needs it. */
export interface ListedQueue {
  readonly vhost: string;
  readonly name: string;
  /** The arguments with which it would behave the same without policies. */
  readonly arguments: JsonObject;
  /** Why it is not imported. */
  readonly omission?: string;
  /** Whether it is deleted with its last consumer. */
  readonly isTemporary?: boolean;
  /** Whether it can have messages that are neither ready nor unacked. */
  readonly mayHoldBack?: boolean;
}

export class Topology {
  readonly queues: QueueDefinition[] = [];
  readonly topics: TopicDefinition[] = [];
  /** Every queue of the file, by its AMQP name. */
  readonly listed = new Map<string, ListedQueue>();
  /** By `subscriptionKey()`. */
  readonly subscriptions = new Map<string, SubscriptionDefinition>();
  /**
   * The catalog names that are not imported, each with the inner virtual host whose prefix it has.
   */
  readonly shadowed = new Map<string, string>();
  readonly #namespace: Namespace;
  readonly #policies: PolicySet;
  readonly #findings: Findings;
  readonly #declarations = new Map<string, ExchangeDeclaration>();
  /** The targets that the file has, but that were not imported. */
  readonly #skipped = new Set<string>();
  /** The exchanges that the file binds, but does not declare. */
  readonly #undeclared = new Set<string>();
  /** The dead-letter and alternate routes of what was imported. */
  readonly #routes: { subject: string; path: Path; kind: ResourceKind; name: string }[] = [];

  constructor(namespace: Namespace, policies: PolicySet, findings: Findings) {
    this.#namespace = namespace;
    this.#policies = policies;
    this.#findings = findings;
  }

  /** @param supplied The settings for which the translated policies have defaults. */
  addQueue(queue: RabbitQueue, supplied: ReadonlySet<string>): void {
    const { name, path, durable } = queue;
    const type = QUEUE_TYPES.find((one) => one === queue.type);
    const { autoDelete: isTemporary } = queue;
    const resolved = type === undefined || isTemporary
      ? {}
      : this.#policies.effectiveArguments(queue, type);
    const mayHoldBack = type === "quorum" && this.#policies.mayHoldBack(queue);
    this.listed.set(name, {
      vhost: queue.vhost,
      name,
      arguments: resolved,
      isTemporary,
      mayHoldBack,
    });
    if (type === undefined) {
      const reason = `the type ${quoted(queue.type)} is not supported. Keep it on RabbitMQ`;
      return this.#skip("queue", queue, reason);
    }
    if (queue.autoDelete) {
      // Without a first consumer, it would never be deleted, and its bindings would fill it.
      return this.#skip(
        "queue",
        queue,
        "it is auto-delete. Its consumer must declare it",
        "difference",
      );
    }
    this.#add("queue", queue, () => {
      const declared = queueDeclarationOf(durable, { ...queue.arguments, "x-queue-type": type });
      const effective = queueDeclarationOf(durable, { ...resolved, "x-queue-type": type });
      const settings = settingsOf(effective, this.#namespace);
      const native = this.#namespace.toNative(name);
      this.queues.push({
        path,
        name: native,
        // Redeclarations are compared with the arguments alone, without the policies.
        settings: {
          ...settings,
          removeUnusedMs: 0,
          amqpDeclaration: declared,
        },
        // RabbitMQ's policies are already resolved, so their translations must not apply again.
        implied: impliedSettings(effective).filter((setting) => !supplied.has(setting)),
      });
      this.#noteArguments("Queue", queue, isKnownArgument);
      const { "x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": key } = resolved;
      const subject = `${this.#namespace.subject("Queue", name)} drops its dead letters`;
      if (exchange) this.#routes.push({ subject, path, kind: "exchange", name: String(exchange) });
      else if (key) this.#routes.push({ subject, path, kind: "queue", name: String(key) });
      if (!settings.removeUnusedMs) return;
      this.#findings.note(
        "difference",
        path,
        `${this.#namespace.subject("Queue", name)} does not expire, because that could delete it ` +
          "before its consumers arrive. After the move, run: flowmq queue edit " +
          `--remove-unused ${settings.removeUnusedMs}ms -- ${shellWord(native)}`,
      );
    });
  }

  /**
   * Lists the dead-letter and alternate routes that end in FlowMQ, but not in RabbitMQ. Call it
   * last.
   */
  noteLostRoutes(): void {
    for (const { subject, path, kind, name } of this.#routes) {
      if (!this.#isLostTarget(kind, name)) continue;
      this.#findings.note("loss", path, `${subject}: ${this.#absence(kind, name, path)}`);
    }
    const example = this.#namespace.imported.queue.values().find((name) => name.includes("/"));
    if (example === undefined) return;
    for (const { name, path = [], settings } of this.queues) {
      if (!isLocalForward(settings.deadLetterForward ?? "")) continue;
      const subject = this.#namespace.subject("Queue", this.#namespace.fromNative(name));
      this.#findings.note(
        "loss",
        path,
        `${subject} drops dead letters whose routing key contains "/", such as ${
          quoted(example)
        }, ` +
          "so that they reach no other virtual host. If it has such messages, give it a named " +
          "dead-letter exchange, and bind their queues to that",
      );
    }
  }

  addExchange(exchange: RabbitExchange): void {
    const { name, path } = exchange;
    if (name === "" || this.addBuiltIn(name, path)) return;
    if (name.startsWith("amq.")) {
      return this.#skip("exchange", exchange, "FlowMQ does not publish its logs or events");
    }
    this.#add("exchange", exchange, () => {
      const declaration = declarationOf({
        ...exchange,
        kind: "exchange.declare",
        exchange: name,
        passive: false,
        noWait: false,
        arguments: tableOf(exchange.arguments),
      }, this.#namespace);
      this.#addTopic(name, declaration, path);
      this.#noteArguments(
        "Exchange",
        exchange,
        (argument) => EXCHANGE_ARGUMENTS.includes(argument),
      );
    });
  }

  /**
   * Adds an exchange such as `amq.topic`, which exports omit.
   *
   * @returns Whether the name is that of such an exchange.
   */
  addBuiltIn(name: string, path: Path): boolean {
    const declaration = builtInDeclaration(name);
    if (declaration === undefined) return false;
    if (!this.#declarations.has(name)) {
      this.#add("exchange", { name, path }, () => this.#addTopic(name, declaration, path));
    }
    return true;
  }

  /** Adds the built-in exchanges that route by a policy, even without bindings. */
  addBuiltInsWithAlternates(path: Path): void {
    for (const name of BUILT_IN_NAMES) {
      if (this.#policies.alternateOf(name)) this.addBuiltIn(name, path);
    }
  }

  addBinding(binding: RabbitBinding): void {
    const { path, source, destination, routingKey } = binding;
    const kind = binding.destinationType === "exchange" ? "exchange" : "queue";
    // Every queue has this binding.
    if (source === "" && kind === "queue" && routingKey === destination) return;
    let reason = this.#absence("exchange", source, path) ?? this.#absence(kind, destination, path);
    if (reason === undefined) {
      const rejection = rejectionOf(() => {
        const { type } = this.#declarations.get(source)!;
        const subscription = {
          topic: this.#namespace.toNative(source),
          target: this.#namespace.target(kind, destination),
          ...bindingFilter(type, routingKey, tableOf(binding.arguments)),
        };
        reason = subscriptionProblem(subscription);
        if (reason !== undefined) return;
        this.subscriptions.set(subscriptionKey(subscription), { ...subscription, path });
      });
      reason ??= rejection;
    }
    if (reason === undefined) return;
    const subject = this.#namespace.subject(
      `The binding of ${quoted(destination)} to exchange`,
      source,
    );
    const { imported } = this.#namespace;
    if (!imported.exchange.has(source)) this.#undeclared.add(source);
    // A publish to a missing exchange fails, but one that lacks a binding is confirmed.
    const isLoss = imported.exchange.has(source) &&
      (kind === "exchange" || imported.queue.has(destination) ||
        this.#isLostTarget(kind, destination));
    const consequence = isLoss
      ? "loss"
      : this.#isTemporary(kind, destination)
      ? "difference"
      : "omission";
    this.#findings.note(consequence, path, `${subject} is not imported: ${reason}`);
  }

  /** Whether a queue is one that its consumer declares and binds. Exports omit exclusive queues. */
  #isTemporary(kind: ResourceKind, name: string): boolean {
    return kind === "queue" && (this.listed.get(name)?.isTemporary ?? true);
  }

  /** Whether RabbitMQ keeps the messages for a target that FlowMQ will not have. */
  #isLostTarget(kind: ResourceKind, name: string): boolean {
    if (this.#isTemporary(kind, name)) return false;
    return this.#skipped.has(`${kind} ${name}`) ||
      kind === "exchange" && this.#undeclared.has(name);
  }

  /** Why an end of a binding is missing; `undefined` if it was imported. */
  #absence(kind: ResourceKind, name: string, path: Path): string | undefined {
    if (kind === "exchange") this.addBuiltIn(name, path);
    if (this.#namespace.imported[kind].has(name)) return undefined;
    if (this.#skipped.has(`${kind} ${name}`)) return `${kind} ${quoted(name)} is not imported`;
    return `the file has no ${kind} ${quoted(name)}. ` +
      (kind === "queue"
        ? "If it is exclusive, its consumer binds it again"
        : "rabbitmqctl omits internal exchanges: export with the management API instead");
  }

  #addTopic(name: string, declaration: ExchangeDeclaration, path: Path): void {
    const alternate = declaration["alternate-exchange"] ?? this.#policies.alternateOf(name);
    const fallback = alternate && this.#namespace.target("exchange", alternate);
    this.#declarations.set(name, declaration);
    const subject = `${this.#namespace.subject("Exchange", name)} drops its unroutable messages`;
    if (alternate) this.#routes.push({ subject, path, kind: "exchange", name: alternate });
    this.topics.push({
      path,
      name: this.#namespace.toNative(name),
      options: {
        ...(fallback && { fallback }),
        autoDelete: declaration.auto_delete,
      },
      amqpDeclaration: fieldsOf(declaration),
    });
  }

  #add(kind: ResourceKind, entry: { name: string; path: Path }, convert: () => void): void {
    const problem = this.#namespace.nameProblem(kind, entry.name);
    const native = this.#namespace.prefix + entry.name;
    const owner = this.#namespace.innerOwner(native);
    if (owner !== undefined) {
      this.shadowed.set(kind === "queue" ? native : topicTarget(native), owner.name);
    }
    const reason = problem === undefined ? rejectionOf(convert) : `${problem}. Rename it`;
    if (reason === undefined) this.#namespace.imported[kind].add(entry.name);
    else this.#skip(kind, entry, reason);
  }

  #skip(
    kind: ResourceKind,
    { name, path }: { name: string; path: Path },
    reason: string,
    consequence: Consequence = "omission",
  ): void {
    this.#skipped.add(`${kind} ${name}`);
    if (kind === "queue") this.listed.set(name, { ...this.listed.get(name)!, omission: reason });
    const subject = this.#namespace.subject(kind === "queue" ? "Queue" : "Exchange", name);
    this.#findings.note(consequence, path, `${subject} is not imported: ${reason}`);
  }

  #noteArguments(kind: string, entry: RabbitQueue, isKnown: (argument: string) => boolean): void {
    for (const argument of Object.keys(entry.arguments).filter((one) => !isKnown(one))) {
      this.#findings.note(
        "difference",
        [...entry.path, "arguments", argument],
        `${this.#namespace.subject(kind, entry.name)} has the argument ${quoted(argument)}, ` +
          "which FlowMQ ignores. Check whether you depend on it",
      );
    }
  }
}
