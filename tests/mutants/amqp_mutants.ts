/**
 * Mutants of the AMQP port.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

const CONFIRMS = {
  foundBy: { file: "tests/simulation/scenarios/amqp_confirms_test.ts" },
  why: "a node would have to die between the confirm and the commit",
} as const;

export const AMQP_MUTANTS: readonly Mutant[] = [
  {
    name: "amqp-confirms-before-the-commit",
    breaks: "a publish is confirmed only after a majority has synced it",
    edits: [{
      file: "server/ports/amqp/publish/copy_sender.ts",
      find: "    const copy = new Copy(publication, this.#listener, !target.waitsWhenFull);\n",
      replace:
        "    const copy = new Copy(publication, () => {}, true);\n    queueMicrotask(() => this.#listener(publication));\n",
    }],
    ...CONFIRMS,
  },
  {
    name: "amqp-confirms-after-the-first-copy",
    breaks: "a publish is confirmed only after all of its queues have stored it",
    edits: [{
      file: "server/ports/amqp/publish/channel_publisher.ts",
      find: "    if (error === undefined) publication.isRouted = true;\n",
      replace:
        "    if (error === undefined && !publication.isRouted && publication.pendingCopies > 1) {\n      this.#confirms?.ack(publication.tag);\n      this.#confirms?.flush();\n    }\n    if (error === undefined) publication.isRouted = true;\n",
    }],
    ...CONFIRMS,
  },
  {
    name: "amqp-nack-does-not-requeue",
    breaks: "basic.nack with requeue redelivers the message",
    edits: [{
      file: "server/ports/amqp/consume/channel_consumers.ts",
      find: 'multiple, this.#settle, requeue ? "onNack" : REJECT);',
      replace: "multiple, this.#settle, REJECT);",
    }],
    foundBy: "amqp",
  },
  {
    name: "amqp-multiple-ack-covers-later-tags",
    breaks: "basic.ack with multiple settles no message after its tag",
    edits: [{
      file: "server/ports/amqp/consume/unacked_messages.ts",
      find: "const last = isAll ? this.#lastTag : tag;",
      replace: "const last = multiple ? this.#lastTag : tag;",
    }],
    foundBy: "amqp",
  },
  {
    name: "amqp-global-prefetch-is-per-consumer",
    breaks: "the consumers of a channel share a global prefetch limit",
    edits: [{
      file: "server/ports/amqp/consume/channel_consumers.ts",
      find: "if (global) this.#scheduler",
      replace: "if (global && limit === 0) this.#scheduler",
    }],
    foundBy: "amqp",
  },
  {
    name: "amqp-topic-binding-matches-literally",
    breaks: "the binding key of a topic exchange is a pattern",
    edits: [{
      file: "server/ports/amqp/topology/binding_filter.ts",
      find: "return { pattern: routingKey, ...named",
      replace: "return { routingKey, ...named",
    }],
    foundBy: "amqp",
  },
  {
    name: "amqp-publish-overtakes-a-lookup",
    breaks: "a queue gets a channel's messages in order, across exchanges",
    edits: [{
      file: "server/ports/amqp/publish/channel_publisher.ts",
      find: "this.#isRouting ? undefined : this.#routing.knownTarget(publication);",
      replace: "this.#routing.knownTarget(publication);",
    }],
    foundBy: "amqp",
  },
];
