/**
 * The flags of `flowmq migrate`.
 *
 * @module
 */

import { clientFlags, jsonFlag } from "../flags/common_arguments.ts";
import { durationFlag, type FlagValues, switchFlag, textFlag, textsFlag } from "../flags/flags.ts";
import { withVariables } from "../flags/variables.ts";
import { rabbitMqFlags } from "../definitions/rabbitmq/access.ts";

const { secureDir, token, tokenFile, tlsCa, tlsCert, tlsKey } = clientFlags;

export const migrateFlags = {
  definitions: textFlag({
    valueName: "FILE|URL",
    help: "RabbitMQ's queues and limits: the URL of its management API, or an exported file.",
  }),
  queue: textsFlag({
    valueName: "PATTERN",
    help: "Move only these queues, such as shop/orders. * matches any characters.",
  }),
  skip: textsFlag({ valueName: "PATTERN", help: "Leave these queues out." }),
  delayQueue: textsFlag({
    valueName: "PATTERN",
    help:
      "Wait until the messages of these queues have expired into other queues, from which they " +
      "move if those are selected. --queue and --timeout do not apply to this wait.",
  }),
  follow: switchFlag({ help: "Keep moving the new messages of these queues until Ctrl-C." }),
  dryRun: switchFlag({ help: "Run the checks, but move nothing." }),
  acceptLoss: switchFlag({ help: "Move even if the target could drop or expire messages." }),
  ...withVariables({
    timeout: durationFlag({
      help: "How long to wait for a broker, or for a queue that makes no progress.",
      default: "30s",
      minimumMs: 1,
      maximumMs: 86_400_000,
    }),
  }),
  ...rabbitMqFlags,
  secureDir,
  token,
  tokenFile,
  tlsCa,
  tlsCert,
  tlsKey,
  json: jsonFlag,
};

export type MigrateFlags = FlagValues<typeof migrateFlags>;
