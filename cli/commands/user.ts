/**
 * `flowmq user add`, `edit`, `ls` and `rm`, and `flowmq token add`, `ls` and `rm`.
 *
 * @module
 */

import { tokenHashOf } from "../../client/internal.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import { tokenId, tokenJson, userJson } from "../../server/ports/http/common/json_forms.ts";
import {
  hasLimits,
  IMPORTED_ADMIN,
  isPassword,
  limitsOf,
  PASSWORD_SALT_BYTES,
  passwordOf,
  USER_LIMITS,
} from "../../format/users.ts";
import type { TokenRecord, UserRecord, Users, UserWithToken } from "../../mod.ts";
import { adminLockoutWarning, patternWarnings } from "../messages/access_warnings.ts";
import { type CommandOutput, listOutput } from "../terminal/command_output.ts";
import { clusterCommand, type WithCluster } from "../messages/cluster_command.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import {
  expiryFlag,
  integerFlag,
  pathFlag,
  permissionsFlag,
  switchFlag,
  textFlag,
} from "../flags/flags.ts";
import { readSecret } from "../node/secret_file.ts";
import { formatRows, formatTable } from "../terminal/format.ts";
import { formatTimestamp } from "../messages/schedule_text.ts";

const userArgument = { name: "NAME", help: "The user." } as const;

const allow = permissionsFlag({
  help: "All permissions of the user: admin, backup, or any of publish, consume, cancel, manage " +
    "and monitor. Add =QUEUE to limit one to a queue, where * matches any characters.",
});

const limitRange = { minimum: 0, maximum: 1_000_000_000 } as const;

const limitFlags = {
  maxConnections: integerFlag({
    help: "The most connections to each node. 0 means no limit.",
    ...limitRange,
  }),
  maxChannels: integerFlag({
    help: "The most AMQP channels on each node. 0 means no limit.",
    ...limitRange,
  }),
  maxConsumers: integerFlag({
    help: "The most consumers, each counted once per partition. 0 means no limit.",
    ...limitRange,
  }),
};

const tokenFlags = {
  label: textFlag({ help: "A note on where the token is used." }),
  ends: expiryFlag({
    help: "When the token expires: a time such as 2027-01-31, or 90d for 90 days from now.",
  }),
  sqs: switchFlag({
    help: "Create the token as an access key for the Amazon SQS API, and print it as AWS " +
      "environment variables. The cluster stores such a token itself, not only its hash.",
  }),
};

const permissionsNote =
  "Permissions: publish (send messages), consume (receive and settle messages), " +
  "cancel (cancel jobs and remove messages by id), manage (cancel, and create, " +
  "edit, purge and delete queues), monitor (view queues and nodes, but not messages), backup " +
  "(take backups), login (use a password, as in login=amqp:shop or login=management) and admin " +
  "(everything). With :local after the verb, as in publish:local=*, the * matches neither / nor " +
  "topic:, so it stays within one AMQP virtual host.";

const userAdd = clusterCommand({
  name: "user add",
  summary: "Create a user and show its token once",
  synonyms: ["user create", "user new", "adduser"],
  description: [
    permissionsNote,
    "Creating the first user turns on authentication for all clients, so that user must have " +
    "the admin permission. The token cannot be shown again.",
  ],
  positionals: [userArgument],
  flags: { allow, ...tokenFlags, ...limitFlags },
  examples: {
    "flowmq user add shop --allow publish=orders.*,consume=orders.*":
      "Allow access to all queues whose names match orders.*.",
    "(umask 077; flowmq user add till --allow publish=orders > till.token)":
      "Write the token to a file that only its owner can read.",
  },

  async answer({ flags: { allow, label, ends, sqs, ...rest }, positionals: [name] }, withCluster) {
    if (allow === undefined) {
      throw new UsageError("--allow is missing: a user needs at least one permission");
    }
    const options = omitUndefined({ label, endsAt: ends, sqs, ...limitsOf(omitUndefined(rest)) });
    const [created, before] = await changeUsers(
      withCluster,
      (users) => users.add(name!, allow, options),
    );
    return showToken(created, [
      ...patternWarnings(allow),
      adminLockoutWarning(withUser(before, created.user)),
    ]);
  },
});

const userEdit = clusterCommand({
  name: "user edit",
  summary: "Change a user's permissions, limits or password",
  synonyms: ["user set", "user update", "user grant", "user allow"],
  description: [permissionsNote, "The change applies immediately, even to connected clients."],
  positionals: [userArgument],
  flags: {
    allow,
    ...limitFlags,
    passwordFile: pathFlag({
      help: "Set the user's password for AMQP to the content of this file.",
    }),
  },
  examples: {
    "flowmq user edit guest --password-file guest.txt": "Give an imported user a new password.",
    "flowmq user edit shop --allow publish=orders.*": "Replace all permissions with this one.",
  },

  async answer({ flags, positionals: [name] }, withCluster) {
    const { allow, passwordFile } = flags;
    const limits = limitsOf(omitUndefined(flags), true);
    if (allow === undefined && !hasLimits(limits) && passwordFile === undefined) {
      throw new UsageError(
        "--allow is missing: list all permissions of the user, or pass a limit or --password-file",
      );
    }
    const hash = passwordFile && await passwordHashIn(passwordFile);
    const [user, before] = await changeUsers(
      withCluster,
      async (users) => {
        const limited = hasLimits(limits) ? await users.setLimits(name!, limits) : undefined;
        if (hash) return await users.setPassword(name!, hash, omitUndefined({ allow }));
        return allow === undefined ? limited! : await users.edit(name!, allow);
      },
    );
    const removed = before.find((one) => one.name === user.name)?.allow
      .filter((permission) => !user.allow.includes(permission)) ?? [];
    return {
      json: userJson(user),
      text: `${user.name} now has permissions: ${user.allow.join(", ")}` +
        (hasLimits(limits) ? `; limits: ${formatLimits(user) || "none"}` : "") +
        (hash ? "; its password is set" : ""),
      notes: [
        ...patternWarnings(allow ?? []),
        adminLockoutWarning(withUser(before, user)),
        removed.length > 0
          ? `--allow replaces all permissions, so it removed: ${removed.join(", ")}`
          : undefined,
        hash && name === IMPORTED_ADMIN.loginName &&
          before.some((one) => one.name === IMPORTED_ADMIN.name)
          ? `applications that log in as ${name} now get this user instead of ${IMPORTED_ADMIN.name}: ` +
            `if you meant that one, remove this password with flowmq token rm`
          : undefined,
        hash && !user.allow.some((one) => /^(login|admin)\b/.test(one))
          ? "the password needs a login permission: add one with --allow, such as login=amqp:/"
          : undefined,
      ],
    };
  },
});

async function passwordHashIn(path: string): Promise<string> {
  const password = readSecret(path);
  const { hashPassword } = await import("../../lib/wire/format/password_hash.ts");
  return hashPassword(password, crypto.getRandomValues(new Uint8Array(PASSWORD_SALT_BYTES)));
}

const userLs = clusterCommand({
  name: "user ls",
  summary: "List users and their permissions",
  synonyms: ["user list", "users"],
  description: ["A cluster without users is open: any client that reaches it has full access."],
  examples: {
    "flowmq user ls": "List all users.",
  },

  async answer(_args, withCluster, { stdout }) {
    const users = await withCluster((client) => client.users.list());

    const hasPasswords = users.some((user) => passwordOf(user) !== undefined);
    const rows = users.map((user) => ({
      name: user.name,
      permissions: user.allow.join(","),
      tokens: `${user.tokens.filter((token) => !isPassword(token)).length}`,
      password: hasPasswords ? (passwordOf(user) ? "yes" : "no") : undefined,
      "SQS keys": accessKeyIds(user).join(",") || undefined,
      limits: formatLimits(user) || undefined,
    }));
    const none =
      "no users, so all clients have full access. Create one with: flowmq user add NAME --allow admin";
    return listOutput(users.map(userJson), formatRows(rows, stdout.paint), none);
  },
});

const userRm = clusterCommand({
  name: "user rm",
  summary: "Delete a user and its tokens",
  synonyms: ["user remove", "user delete", "user del"],
  description: [
    "The user's clients are rejected immediately, even if already connected. The last admin " +
    "cannot be deleted.",
  ],
  positionals: [userArgument],
  examples: {
    "flowmq user rm shop": "Delete the user shop.",
  },

  async answer({ positionals: [name] }, withCluster) {
    const [, before] = await changeUsers(withCluster, (users) => users.remove(name!));
    return {
      json: { name, removed: true },
      text: `removed user ${name}`,
      notes: [adminLockoutWarning(before.filter((user) => user.name !== name))],
    };
  },
});

const tokenAdd = clusterCommand({
  name: "token add",
  summary: "Create another token for a user and show it once",
  synonyms: ["token create", "token new"],
  description: [
    "To rotate a token, add a new one, deploy it to the clients, and then revoke the old one.",
  ],
  positionals: [userArgument],
  flags: tokenFlags,
  examples: {
    "flowmq token add shop --label 'till 3' --ends 90d": "Create a token that expires in 90 days.",
    "(umask 077; flowmq token add shop --sqs > shop.env)":
      "Write an SQS access key to a file that only its owner can read.",
  },

  async answer({ flags: { label, ends, sqs }, positionals: [name] }, withCluster) {
    const [created, before] = await changeUsers(
      withCluster,
      (users) => users.addToken(name!, omitUndefined({ label, endsAt: ends, sqs })),
    );
    return showToken(created, [adminLockoutWarning(withUser(before, created.user))]);
  },
});

const tokenLs = clusterCommand({
  name: "token ls",
  summary: "List a user's tokens with their ids, labels and dates",
  synonyms: ["token list", "tokens"],
  description: [
    "Use a token's id to revoke it. An SQS key also has an access key id. The user's " +
    "password, if any, is listed as (password), and is revoked like a token.",
  ],
  positionals: [userArgument],
  examples: {
    "flowmq token ls shop": "List the tokens of the user shop.",
  },

  async answer({ positionals: [name] }, withCluster, { stdout }) {
    const user = (await withCluster((client) => client.users.list())).find((one) =>
      one.name === name
    );
    if (user === undefined) {
      throw new CommandError(
        `user ${name} not found. List users with: flowmq user ls`,
        ExitCode.notFound,
      );
    }
    const hasKeys = accessKeyIds(user).length > 0;
    const rows = user.tokens.map((token) => [
      tokenId(token),
      isPassword(token) ? "(password)" : token.label ?? "-",
      formatTimestamp(token.createdAtMs),
      token.endsAtMs === undefined ? "never" : formatTimestamp(token.endsAtMs),
      ...(hasKeys ? [token.accessKeyId ?? "-"] : []),
    ]);
    const titles = ["id", "label", "created", "expires", ...(hasKeys ? ["SQS key"] : [])];
    return {
      json: user.tokens.map(tokenJson),
      text: formatTable(titles, rows, stdout.paint.dim),
    };
  },
});

const tokenRm = clusterCommand({
  name: "token rm",
  summary: "Revoke a token",
  synonyms: ["token remove", "token delete", "token revoke"],
  description: ["Clients that logged in with the token are rejected immediately."],
  positionals: [userArgument, { name: "ID", help: "The token id, from flowmq token ls." }],
  examples: {
    "flowmq token rm shop 0a1b2c3d4e5f": "Revoke one token of the user shop.",
  },

  async answer({ positionals: [name, id] }, withCluster) {
    const [, before] = await changeUsers(withCluster, (users) => users.removeToken(name!, id!));
    const isKept = ({ hash }: TokenRecord) => !hash.startsWith(tokenHashOf(id!));
    const remaining = before.map((user) =>
      user.name === name ? { ...user, tokens: user.tokens.filter(isKept) } : user
    );
    return {
      json: { name, id, removed: true },
      text: `removed token ${id} of user ${name}`,
      notes: [adminLockoutWarning(remaining)],
    };
  },
});

/**
 * Runs a change to a user, and returns its result with the user list from before. The list is read
 * first because the change may revoke this client's permission to read it.
 */
function changeUsers<T>(
  withCluster: WithCluster,
  work: (users: Users) => Promise<T>,
): Promise<[T, readonly UserRecord[]]> {
  return withCluster(async ({ users }) => {
    const before = await users.list();
    return [await work(users), before];
  });
}

function withUser(users: readonly UserRecord[], user: UserRecord): readonly UserRecord[] {
  return [...users.filter(({ name }) => name !== user.name), user];
}

function formatLimits(user: UserRecord): string {
  return Object.entries(USER_LIMITS).flatMap(([resource, field]) =>
    user[field] ? `${resource}=${user[field]}` : []
  ).join(",");
}

/** Returns the access key IDs of a user's SQS tokens. */
function accessKeyIds({ tokens }: UserRecord): string[] {
  return tokens.flatMap(({ accessKeyId = [] }) => accessKeyId);
}

/** Prints only the new token on stdout, so that a script can capture it. */
function showToken(
  { user, token, accessKeyId }: UserWithToken,
  notes: CommandOutput["notes"] = [],
): CommandOutput {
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
      `This is the ${isKey ? "SQS key" : "token"} of ${user.name}, with permissions: ${
        user.allow.join(", ")
      }. Save it: it is shown only once.`,
    ],
  };
}

export const userCommands = [userAdd, userEdit, userLs, userRm, tokenAdd, tokenLs, tokenRm];
