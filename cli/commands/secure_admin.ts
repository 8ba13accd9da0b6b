/**
 * `flowmq secure admin`.
 *
 * @module
 */

import { makeToken } from "../../client/manage/users.ts";
import { hashToken } from "../../wire/format/token_hash.ts";
import { adminFileIn, leaveAdminHash } from "../node/admin_file.ts";
import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { durationFlag, pathFlag } from "../flags/flags.ts";
import { exists } from "../terminal/paths.ts";
import { sleep } from "../terminal/waiting.ts";

/** The interval for polling whether the node has picked up the token. */
const LOOK_MS = 100;

export const secureAdmin = defineCommand({
  name: "secure admin",
  summary: "Be admin again, on the machine of a node, when no token is left",
  synonyms: ["secure recover", "user recover", "token recover", "token reset", "admin"],
  description: [
    "Makes a new token for a user who is admin, and shows it once. It takes no login: the node gets the token " +
    "by its data directory. So this has to run on the machine of a node, as root or as the user that runs the node. " +
    "The node has to be up, and the cluster to have a majority.",
    "All other tokens go on working: flowmq token ls shows them, and flowmq token rm takes a lost one away.",
  ],
  positionals: [],
  flags: {
    data: pathFlag({
      valueName: "DIR",
      help: "The data directory of the node.",
      default: "./flowmq-data",
    }),
    timeout: durationFlag({ help: "How long to wait for the node.", default: "15s" }),
    json: jsonFlag,
  },
  examples: {
    "(umask 077; sudo flowmq secure admin --data /var/lib/flowmq > admin.token)":
      "The token goes to a file that only its owner can read.",
  },

  async run({ flags: { data, timeout } }, { interrupted }) {
    if (!exists(`${data}/meta`)) {
      throw new CommandError(
        `no node has its data in ${data}: --data takes what flowmq serve has as --data`,
        ExitCode.dataDirectory,
      );
    }
    const token = makeToken();
    try {
      leaveAdminHash(data, hashToken(token));
    } catch (error) {
      throw new CommandError(
        `cannot write to ${data}, as the user that runs the node could: ${
          describeError(error).line
        }`,
        ExitCode.dataDirectory,
        { cause: error },
      );
    }
    const endMs = performance.now() + timeout;
    const isTaken = () => !exists(adminFileIn(data));
    while (!isTaken() && performance.now() < endMs && !interrupted.aborted) {
      await sleep(LOOK_MS, interrupted);
    }
    const counts = isTaken();
    return {
      json: { token, counts },
      text: token,
      notes: counts ? [] : [
        "The node has not taken this token yet: it has to be up, with this version of FlowMQ, and the cluster " +
        "needs a majority. The token counts from then on.",
      ],
      textNotes: [
        "If the cluster has users, this is a token of an admin from now on. Keep it: it is shown only now.",
      ],
      exitCode: counts ? ExitCode.ok : ExitCode.unreachable,
    };
  },
});
