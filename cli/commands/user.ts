/**
 * `flowmq user add`, `edit`, `ls` and `rm`, and `flowmq token add`, `ls` and `rm`.
 *
 * @module
 */

import { hashOrDigits } from "../../client/manage/users.ts";
import { tokenId, tokenJson, userJson } from "../../http/common/json_forms.ts";
import type { TokenRecord, UserRecord, Users, UserWithToken } from "../../mod.ts";
import { adminNote, patternNotes } from "../messages/access_notes.ts";
import type { Answer } from "../terminal/answer.ts";
import { type Ask, clusterCommand } from "../messages/cluster_command.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { endFlag, onlyGiven, permissionsFlag, switchFlag, textFlag } from "../flags/flags.ts";
import { formatTable } from "../terminal/format.ts";
import { formatMoment } from "../messages/schedule_text.ts";

const userArgument = { name: "NAME", help: "The user." } as const;

const allow = permissionsFlag({
  help:
    "All that the user may do: publish, consume, manage, monitor, each alone or with =QUEUE, where * " +
    "stands for any characters; or admin.",
});

const tokenFlags = {
  label: textFlag({ help: "For people: where the token is used." }),
  ends: endFlag({
    help:
      "The token is refused from then on: a time such as 2027-01-31, or 90d for 90 days from now.",
  }),
  sqs: switchFlag({
    help:
      "Make the token a key for programs that speak the API of Amazon SQS, and print it as the variables that they " +
      "read. The cluster keeps such a token itself, and not only a hash of it.",
  }),
};

const permissionsNote =
  "publish allows to publish to queues, consume to receive and settle messages, manage to make, change, purge " +
  "and delete queues, monitor to see queues and nodes without messages, admin everything.";

const userAdd = clusterCommand({
  name: "user add",
  summary: "Make a user, and show its token once",
  synonyms: ["user create", "user new", "adduser"],
  description: [
    permissionsNote,
    "With the first user, everybody has to log in: that one must have the permission admin. Nobody can show " +
    "the token again.",
  ],
  positionals: [userArgument],
  flags: { allow, ...tokenFlags },
  examples: {
    "flowmq user add shop --allow publish=orders.*,consume=orders.*":
      "All queues whose name begins with orders.",
    "(umask 077; flowmq user add till --allow publish=orders > till.token)":
      "The token goes to a file that only its owner can read.",
  },

  async answer({ flags: { allow, label, ends, sqs }, positionals: [name] }, ask) {
    if (allow === undefined) {
      throw new UsageError("--allow is missing: a user without permissions can do nothing");
    }
    const [made, before] = await change(
      ask,
      (users) => users.add(name!, allow, onlyGiven({ label, endsAt: ends, sqs })),
    );
    return showToken(made, [...patternNotes(allow), adminNote(withUser(before, made.user))]);
  },
});

const userEdit = clusterCommand({
  name: "user edit",
  summary: "Change what a user may do",
  synonyms: ["user set", "user update", "user grant", "user allow"],
  description: [permissionsNote, "It counts at once, also for clients that are connected."],
  positionals: [userArgument],
  flags: { allow },
  examples: {
    "flowmq user edit shop --allow publish=orders.*": "That, and nothing else.",
  },

  async answer({ flags, positionals: [name] }, ask) {
    if (flags.allow === undefined) {
      throw new UsageError("--allow is missing: it names all permissions");
    }
    const [user, before] = await change(ask, (users) => users.edit(name!, flags.allow!));
    return {
      json: userJson(user),
      text: `${user.name} may now: ${user.allow.join(", ")}`,
      notes: [...patternNotes(flags.allow), adminNote(withUser(before, user))],
    };
  },
});

const userLs = clusterCommand({
  name: "user ls",
  summary: "List the users, and what they may do",
  synonyms: ["user list", "users"],
  description: ["A cluster without users is open: whoever reaches it may do everything."],
  positionals: [],
  examples: {
    "flowmq user ls": "A table.",
  },

  async answer(_args, ask, { stdout }) {
    const users = await ask((client) => client.users.list());
    const hasKeys = users.some((user) => keysOf(user).length > 0);
    const rows = users.map((user) => [
      user.name,
      user.allow.join(","),
      `${user.tokens.length}`,
      ...(hasKeys ? [keysOf(user).join(",") || "-"] : []),
    ]);
    const titles = ["name", "may", "tokens", ...(hasKeys ? ["SQS keys"] : [])];
    const table = formatTable(titles, rows, stdout.paint.dim);
    return {
      json: users.map(userJson),
      text: users.length === 0 ? [] : table,
      textNotes: users.length === 0
        ? [
          "there are no users, and everybody may do everything: flowmq user add NAME --allow admin",
        ]
        : [],
    };
  },
});

const userRm = clusterCommand({
  name: "user rm",
  summary: "Remove a user and its tokens",
  synonyms: ["user remove", "user delete", "user del"],
  description: [
    "Its clients are refused from then on, also those that are connected. Without the last user, the " +
    "cluster is open again; or it has its first admin back, with the first token, if its nodes were started with " +
    "that one, as after flowmq secure init.",
  ],
  positionals: [userArgument],
  examples: {
    "flowmq user rm shop": "Gone.",
  },

  async answer({ positionals: [name] }, ask) {
    const [, before] = await change(ask, (users) => users.remove(name!));
    return {
      json: { name, removed: true },
      text: `removed user ${name}`,
      notes: [adminNote(before.filter((user) => user.name !== name))],
    };
  },
});

const tokenAdd = clusterCommand({
  name: "token add",
  summary: "Give a user one more token, and show it once",
  synonyms: ["token create", "token new"],
  description: [
    "To replace a token, add a new one, give it to the programs that use the old one, and remove that.",
  ],
  positionals: [userArgument],
  flags: tokenFlags,
  examples: {
    "flowmq token add shop --label 'till 3' --ends 90d": "For 90 days.",
    "(umask 077; flowmq token add shop --sqs > shop.env)":
      "A key for SQS, in a file that only its owner can read.",
  },

  async answer({ flags: { label, ends, sqs }, positionals: [name] }, ask) {
    const [made, before] = await change(
      ask,
      (users) => users.addToken(name!, onlyGiven({ label, endsAt: ends, sqs })),
    );
    return showToken(made, [adminNote(withUser(before, made.user))]);
  },
});

const tokenLs = clusterCommand({
  name: "token ls",
  summary: "List the tokens of a user: ids, labels and dates",
  synonyms: ["token list", "tokens"],
  description: [
    "A token has an id, by which it can be removed. One that is a key for SQS has an access key id, too.",
  ],
  positionals: [userArgument],
  examples: {
    "flowmq token ls shop": "A table.",
  },

  async answer({ positionals: [name] }, ask, { stdout }) {
    const user = (await ask((client) => client.users.list())).find((one) => one.name === name);
    if (user === undefined) {
      throw new CommandError(
        `there is no user ${name}: flowmq user ls lists them`,
        ExitCode.notFound,
      );
    }
    const hasKeys = keysOf(user).length > 0;
    const rows = user.tokens.map((token) => [
      tokenId(token),
      token.label ?? "-",
      formatMoment(token.createdAtMs),
      token.endsAtMs === undefined ? "never" : formatMoment(token.endsAtMs),
      ...(hasKeys ? [token.accessKeyId ?? "-"] : []),
    ]);
    const titles = ["id", "label", "made", "ends", ...(hasKeys ? ["SQS key"] : [])];
    return {
      json: user.tokens.map(tokenJson),
      text: formatTable(titles, rows, stdout.paint.dim),
    };
  },
});

const tokenRm = clusterCommand({
  name: "token rm",
  summary: "Take a token away from a user",
  synonyms: ["token remove", "token delete", "token revoke"],
  description: ["Clients that have logged in with it are refused from then on."],
  positionals: [userArgument, { name: "ID", help: "The token: flowmq token ls lists them." }],
  examples: {
    "flowmq token rm shop 0a1b2c3d4e5f": "Gone.",
  },

  async answer({ positionals: [name, id] }, ask) {
    const [, before] = await change(ask, (users) => users.removeToken(name!, id!));
    const isLeft = ({ hash }: TokenRecord) => !hash.startsWith(hashOrDigits(id!));
    const left = before.map((user) =>
      user.name === name ? { ...user, tokens: user.tokens.filter(isLeft) } : user
    );
    return {
      json: { name, id, removed: true },
      text: `removed token ${id} of user ${name}`,
      notes: [adminNote(left)],
    };
  },
});

/**
 * Changes a user, and also returns the previous user list, because this client may lose the
 * permission to read it.
 */
function change<T>(
  ask: Ask,
  work: (users: Users) => Promise<T>,
): Promise<[T, readonly UserRecord[]]> {
  return ask(async ({ users }) => {
    const before = await users.list();
    return [await work(users), before];
  });
}

function withUser(users: readonly UserRecord[], user: UserRecord): readonly UserRecord[] {
  return [...users.filter(({ name }) => name !== user.name), user];
}

/** Returns the access key IDs of a user's SQS tokens. */
function keysOf({ tokens }: UserRecord): string[] {
  return tokens.flatMap(({ accessKeyId = [] }) => accessKeyId);
}

/** Prints only the new token on stdout, so that a script can capture it. */
function showToken(
  { user, token, accessKeyId }: UserWithToken,
  notes: Answer["notes"] = [],
): Answer {
  const isKey = accessKeyId !== undefined;
  return {
    json: {
      ...userJson(user),
      token,
      ...(isKey ? { accessKeyId, secretAccessKey: token } : {}),
    },
    text: isKey ? [`AWS_ACCESS_KEY_ID=${accessKeyId}`, `AWS_SECRET_ACCESS_KEY=${token}`] : token,
    notes,
    textNotes: [
      `This is the ${isKey ? "key for SQS" : "token"} of ${user.name}, who may: ${
        user.allow.join(", ")
      }. Keep it: it is shown only now.`,
    ],
  };
}

export const userCommands = [userAdd, userEdit, userLs, userRm, tokenAdd, tokenLs, tokenRm];
