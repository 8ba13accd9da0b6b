/**
 * The credentials for RabbitMQ, which the import and `flowmq migrate` share.
 *
 * @module
 */

import { readCertificates } from "../../node/pem_files.ts";
import { readSecret } from "../../node/secret_file.ts";
import { UsageError } from "../../terminal/failures.ts";
import { type FlagValues, pathFlag, textFlag } from "../../flags/flags.ts";
import { withVariables } from "../../flags/variables.ts";

export const rabbitMqFlags = withVariables({
  rabbitmqPassword: textFlag({ help: "The password of RabbitMQ's user.", isSecret: true }),
  rabbitmqPasswordFile: pathFlag({
    help: "Read the password of RabbitMQ's user from this file.",
    insteadOf: "rabbitmqPassword",
  }),
  rabbitmqCa: pathFlag({ help: "Trust the CA certificate in this file for RabbitMQ." }),
});

export interface RabbitMqAccess {
  /** @throws {UsageError} If no password was given. */
  passwordOf(user: string): string;
  readonly caCerts: readonly string[];
}

export function rabbitMqAccessOf(
  { rabbitmqPassword, rabbitmqPasswordFile, rabbitmqCa }: FlagValues<typeof rabbitMqFlags>,
): RabbitMqAccess {
  const password = rabbitmqPassword ?? (rabbitmqPasswordFile && readSecret(rabbitmqPasswordFile));
  return {
    passwordOf(user) {
      if (password || user === "guest") return password || "guest";
      throw new UsageError(
        `the password of RabbitMQ's user ${user} is missing: pass --rabbitmq-password-file, or ` +
          "set FLOWMQ_RABBITMQ_PASSWORD",
      );
    },
    caCerts: rabbitmqCa === undefined ? [] : readCertificates(rabbitmqCa),
  };
}
