/**
 * `flowmq secure join-token`.
 *
 * @module
 */

import type { UserRecord, Users } from "../../mod.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { formatMoment } from "../messages/schedule_text.ts";
import { parseNodeHosts } from "../flags/flag_values.ts";
import { endFlag, integerFlag } from "../flags/flags.ts";
import { packJoinToken } from "../node/join_token.ts";
import { filesOfNode, makeNodeFolders, SecureFile } from "../node/secure_folder.ts";
import { UsageError } from "../terminal/failures.ts";
import { formatMany } from "../terminal/format.ts";
import { exists } from "../terminal/paths.ts";

/** Name prefix of the users behind join tokens, which have only the join permission. */
const USER = "join-";

export const secureJoinToken = clusterCommand({
  name: "secure join-token",
  summary: "Make the token by which a new node joins a secured cluster",
  synonyms: ["secure join", "secure token", "join-token", "token join", "cluster token"],
  description: [
    "It has all that flowmq secure init gives a node, and a login that may do nothing but join, once and within an hour. " +
    "flowmq serve --join HOST --join-token-file FILE takes it. Run this where the key of the CA is, as admin: in the " +
    "folder of flowmq secure init, which --secure-dir names. The node gets a folder there, so flowmq secure renew covers it.",
    "Whoever has the token can pass for a node of the cluster, also when nobody can join with it any more: keep it like " +
    "the folder of a node.",
  ],
  positionals: [{
    name: "HOST",
    help:
      "The names or IP addresses by which clients and other nodes reach the new machine, with commas between them. A " +
      "name may begin with a star, as in *.flowmq.example.",
  }],
  flags: {
    uses: integerFlag({
      help: "How many nodes may join with it.",
      minimum: 1,
      maximum: 4_095,
      default: 1,
    }),
    ends: endFlag({
      help: "Until when: a time such as 2027-01-31, or 90d for 90 days from now.",
      default: "1h",
    }),
  },
  examples: {
    "(umask 077; flowmq secure join-token d.example > join.token)":
      "For one node, within an hour. The token goes to a file that only its owner can read.",
  },

  async answer({ flags: { uses, ends, secureDir }, positionals: [names] }, ask) {
    const hosts = readHosts(names!);
    if (secureDir === undefined || !exists(`${secureDir}/${SecureFile.caKey}`)) {
      throw new UsageError(
        `${
          secureDir === undefined
            ? "--secure-dir is missing"
            : `there is no ${SecureFile.caKey} in ${secureDir}`
        }: ` +
          "it names the folder that flowmq secure init has made for you, with the key of the CA",
      );
    }
    const files = await filesOfNode(secureDir, hosts);
    const { token: login, user } = await ask(async ({ users }) => {
      await removeEnded(users);
      const name = `${USER}${crypto.randomUUID().slice(0, 8)}`;
      return await users.add(name, [`join=${uses}`], {
        label: hosts.join(" ").slice(0, 100),
        endsAt: ends,
      });
    });
    const folderNote = await keepFolder(secureDir, hosts);
    const token = packJoinToken({ login, endsAtMs: ends.getTime(), files });
    return {
      json: { token, user: user.name, hosts, uses, endsAtMs: ends.getTime() },
      text: token,
      notes: [folderNote],
      textNotes: [
        `It lets in ${formatMany(uses, "node")} until ${
          formatMoment(ends.getTime())
        }. Keep it like a key: whoever has it ` +
        `can pass for a node. flowmq user rm ${user.name} ends it before that.`,
      ],
    };
  },
});

/**
 * Creates a folder for the new node, needed for `secure renew` and after a disk replacement.
 * Returns a warning if that fails.
 */
async function keepFolder(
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
async function removeEnded(users: Users): Promise<void> {
  const nowMs = Date.now();
  const hasEnded = ({ name, allow, tokens }: UserRecord) =>
    name.startsWith(USER) && allow.every((permission) => permission.startsWith("join=")) &&
    tokens.every(({ endsAtMs = Infinity }) => endsAtMs < nowMs);
  for (const { name } of (await users.list()).filter(hasEnded)) await users.remove(name);
}
