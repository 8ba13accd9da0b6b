/**
 * `flowmq secure admin`.
 *
 * @module
 */

import { makeToken } from "../../client/internal.ts";
import { hashToken } from "../../lib/wire/format/token_hash.ts";
import { adminRequestPath, writeAdminRequest } from "../node/admin_file.ts";
import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { durationFlag, pathFlag } from "../flags/flags.ts";
import { withVariables } from "../flags/variables.ts";
import { exists } from "../terminal/paths.ts";
import { sleep } from "../terminal/waiting.ts";

/** The interval for polling whether the node has picked up the token. */
const POLL_MS = 100;

export const secureAdmin = defineCommand({
  name: "secure admin",
  summary: "Recover admin access on a node's machine after losing all tokens",
  synonyms: ["secure recover", "user recover", "token recover", "token reset", "admin"],
  description: [
    "Creates a new admin token and shows it once. No login is required, because the token is " +
    "passed to the node through its data directory. Run this on a node's machine, as root or " +
    "as the user that runs the node. The node must be running, and the cluster must have a " +
    "quorum.",
    "All other tokens stay valid. List them with flowmq token ls, and revoke a lost one with " +
    "flowmq token rm.",
  ],
  flags: {
    ...withVariables({
      data: pathFlag({
        valueName: "DIR",
        help: "The data directory of the node.",
        default: "./flowmq-data",
      }),
      timeout: durationFlag({ help: "How long to wait for the node.", default: "15s" }),
    }),
    json: jsonFlag,
  },
  examples: {
    "(umask 077; sudo flowmq secure admin --data /var/lib/flowmq > admin.token)":
      "Write the token to a file that only its owner can read.",
  },

  async run({ flags: { data, timeout } }, { interrupted }) {
    if (!exists(`${data}/meta`)) {
      throw new CommandError(
        `${data} is not a node's data directory: pass the same --data as to flowmq serve`,
        ExitCode.dataDirectory,
      );
    }
    const token = makeToken();
    try {
      writeAdminRequest(data, hashToken(token));
    } catch (error) {
      throw new CommandError(
        `cannot write to ${data} (run this as the node's user): ${describeError(error).line}`,
        ExitCode.dataDirectory,
        { cause: error },
      );
    }
    const endMs = performance.now() + timeout;
    const isPickedUp = () => !exists(adminRequestPath(data));
    while (!isPickedUp() && performance.now() < endMs && !interrupted.aborted) {
      await sleep(POLL_MS, interrupted);
    }
    const counts = isPickedUp();
    return {
      json: { token, counts },
      text: token,
      notes: counts ? [] : [
        "The node has not picked up this token yet. The token becomes valid once the node is " +
        "running and the cluster has a quorum.",
      ],
      textNotes: [
        "If the cluster has users, this is now an admin token. Save it: it is shown only once.",
      ],
      exitCode: counts ? ExitCode.ok : ExitCode.unreachable,
    };
  },
});
