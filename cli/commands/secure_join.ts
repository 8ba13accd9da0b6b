/**
 * `flowmq secure join-token`.
 *
 * @module
 */

import type { UserRecord, Users } from "../../mod.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { formatTimestamp } from "../messages/schedule_text.ts";
import { parseNodeHosts } from "../flags/flag_values.ts";
import { expiryFlag, integerFlag } from "../flags/flags.ts";
import { packJoinToken } from "../node/join_token.ts";
import { createNodeFiles, makeNodeFolders, SecureFile } from "../node/secure_folder.ts";
import { UsageError } from "../terminal/failures.ts";
import { formatMany } from "../terminal/format.ts";
import { exists } from "../terminal/paths.ts";

/** Each join token belongs to a user that has only the join permission. This is its name prefix. */
const JOIN_USER_PREFIX = "join-";

export const secureJoinToken = clusterCommand({
  name: "secure join-token",
  summary: "Create a token that lets a new node join a secured cluster",
  synonyms: ["secure join", "secure token", "join-token", "token join", "cluster token"],
  description: [
    "The token contains the files that flowmq secure init creates for a node, and a login " +
    "that can only join: by default once, within an hour. Pass it to flowmq serve --join " +
    "HOST --join-token-file FILE. Run this command as admin, with --secure-dir set to the " +
    "folder of flowmq secure init, which holds the CA key. The node gets a folder there, so " +
    "flowmq secure renew covers it.",
    "Anyone who has the token can impersonate a node, even after the token expires. Protect " +
    "it like a node's folder.",
  ],
  positionals: [{
    name: "HOST",
    help: "The comma-separated host names or IP addresses at which clients and peers reach " +
      "the new machine. Wildcards such as *.flowmq.example are allowed.",
  }],
  flags: {
    uses: integerFlag({
      help: "Maximum number of nodes that can join with the token.",
      minimum: 1,
      maximum: 4_095,
      default: 1,
    }),
    ends: expiryFlag({
      help: "When the token expires: a time such as 2027-01-31, or 90d for 90 days from now.",
      default: "1h",
    }),
  },
  examples: {
    "(umask 077; flowmq secure join-token d.example > join.token)":
      "Let one node join within an hour. Only the file's owner can read the token.",
  },

  async answer({ flags: { uses, ends, secureDir }, positionals: [names] }, withCluster) {
    const hosts = readHosts(names!);
    if (secureDir === undefined || !exists(`${secureDir}/${SecureFile.caKey}`)) {
      throw new UsageError(
        `${
          secureDir === undefined
            ? "--secure-dir is missing"
            : `${SecureFile.caKey} not found in ${secureDir}`
        }: ` +
          "pass the folder that flowmq secure init created, which holds the CA key",
      );
    }
    const files = await createNodeFiles(secureDir, hosts);
    const { token: login, user } = await withCluster(async ({ users }) => {
      await removeExpiredJoinUsers(users);
      const name = `${JOIN_USER_PREFIX}${crypto.randomUUID().slice(0, 8)}`;
      return await users.add(name, [`join=${uses}`], {
        label: hosts.join(" ").slice(0, 100),
        endsAt: ends,
      });
    });
    const folderNote = await createNodeFolder(secureDir, hosts);
    const token = packJoinToken({ login, endsAtMs: ends.getTime(), files });
    return {
      json: { token, user: user.name, hosts, uses, endsAtMs: ends.getTime() },
      text: token,
      notes: [folderNote],
      textNotes: [
        `The token admits ${formatMany(uses, "node")} until ${formatTimestamp(ends.getTime())}. ` +
        "Keep it secret: anyone who has it can impersonate a node. " +
        `To block joins earlier, run: flowmq user rm ${user.name}`,
      ],
    };
  },
});

/**
 * Creates a folder for the new node, needed for `secure renew` and after a disk replacement.
 * Returns a warning if that fails.
 */
async function createNodeFolder(
  secureDir: string,
  hosts: readonly string[],
): Promise<string | undefined> {
  try {
    await makeNodeFolders(secureDir, [hosts]);
    return undefined;
  } catch (error) {
    return `Cannot create a folder for the node in ${secureDir} (${
      messageOf(error)
    }), so flowmq secure renew ` +
      `will not cover it. Create it with: flowmq secure init --nodes ${hosts.join("+")}`;
  }
}

function readHosts(names: string): string[] {
  try {
    return parseNodeHosts(names).flat();
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

/** Removes the users of expired join tokens. */
async function removeExpiredJoinUsers(users: Users): Promise<void> {
  const nowMs = Date.now();
  const isExpired = ({ name, allow, tokens }: UserRecord) =>
    name.startsWith(JOIN_USER_PREFIX) &&
    allow.every((permission) => permission.startsWith("join=")) &&
    tokens.every(({ endsAtMs = Infinity }) => endsAtMs < nowMs);
  for (const { name } of (await users.list()).filter(isExpired)) await users.remove(name);
}
