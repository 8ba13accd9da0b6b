/**
 * Warns when `flowmq pub` sends a message to a topic that has no queue for it. Such a publish
 * succeeds, so a misspelled routing key would otherwise go unnoticed.
 *
 * @module
 */

import type { MessageHeaders, Topic } from "../../mod.ts";
import { ROUTING_KEY_HEADER } from "../../format/topic.ts";
import type { Terminal } from "../terminal/terminal.ts";

/** The number of distinct sets of headers that are checked, which bounds the cost for a stream. */
const CHECKS_MAX = 1_000;

export class UnmatchedWarning {
  readonly #checks = new Map<string, Promise<void>>();
  #isDone = false;

  constructor(readonly topic: Topic, readonly terminal: Pick<Terminal, "stderr">) {}

  /** Checks a message in the background. Only the first unmatched one is reported. */
  check(headers: MessageHeaders = {}): void {
    if (this.#isDone || this.#checks.size >= CHECKS_MAX) return;
    const key = JSON.stringify(headers);
    if (!this.#checks.has(key)) this.#checks.set(key, this.#route(headers));
  }

  /** Waits for the checks that have started. */
  async finish(): Promise<void> {
    await Promise.all(this.#checks.values());
  }

  async #route(headers: MessageHeaders): Promise<void> {
    const routingKey = headers[ROUTING_KEY_HEADER];
    // The warning is advice. If the topic is missing, the publish reports that.
    const route = await this.topic.route([{ routingKey, headers }]).then(
      ({ routes }) => routes[0],
      () => undefined,
    );
    if (this.#isDone || route !== undefined && route.queues.length + route.unlisted > 0) return;
    this.#isDone = true;
    if (route === undefined) return;
    const message = routingKey === undefined
      ? "a message without --routing-key"
      : `routing key ${JSON.stringify(routingKey)}`;
    this.terminal.stderr.line(
      `no subscription of topic ${JSON.stringify(this.topic.name)} matches ${message}, so the ` +
        "message is dropped (list the subscriptions with: flowmq topic info)",
    );
  }
}
