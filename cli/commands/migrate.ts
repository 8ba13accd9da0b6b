/**
 * `flowmq migrate`.
 *
 * @module
 */

import { defineCommand } from "../flags/command.ts";
import { migrateFlags } from "../migrate/flags.ts";

const addressHelp = "amqp[s]://[USER@]HOST[:PORT][,HOST:PORT…][/VHOST].";

export const migrate = defineCommand({
  name: "migrate",
  summary: "Move messages from RabbitMQ, or back",
  synonyms: ["shovel", "cutover"],
  description: [
    "Consumes each queue from one broker, publishes to the queue of the same name in the other, and " +
    "acks after the confirm. Messages keep their properties, and with one partition their order. An interrupted run is safe " +
    "to repeat: it can duplicate messages. Only one run at a time can use a FlowMQ cluster.",
    "A kill or a broken connection counts toward the source's delivery limit, so messages on their " +
    "last delivery move one at a time. If such a message cannot move, it is published to the end of " +
    "its queue. It can be lost if that fails, as during a memory alarm, or by another kill or broken " +
    "connection.",
    "First checks versions, permissions, limits and missing queues, and exits with 5 if that fails. " +
    "A queue waits while its target is full, or its source has other consumers. The exit code is 0 " +
    "only if every message was stored, none was dropped, and the source has shown that each queue " +
    "is empty. It is 5 if that is unknown.",
    "RabbitMQ (3.8 to 4.2) gets USER and the password. FlowMQ gets the token.",
  ],
  positionals: [
    { name: "FROM", help: `The source: ${addressHelp} Without VHOST, all virtual hosts move.` },
    { name: "TO", help: "The target, in the same form." },
  ],
  flags: migrateFlags,
  examples: {
    "flowmq migrate amqp://ops@rabbit amqps://flowmq --definitions http://ops@rabbit:15672":
      "Move all queues. To roll back, swap the two addresses.",
    "flowmq migrate amqp://ops@rabbit/shop amqp://flowmq --queue orders --follow":
      "Move one queue, including its new messages.",
  },

  async run({ flags, positionals }, terminal) {
    const { runMigration } = await import("../migrate/run.ts");
    return await runMigration(positionals, flags, terminal);
  },
});
