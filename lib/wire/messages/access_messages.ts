/**
 * Users, tokens and permissions. `server/queue/tables/access.ts` defines what each permission
 * allows.
 *
 * Tokens are identified by their hash. The plaintext appears only in a client's hello and, for SQS
 * access keys, in the requests to and state of shard 0, because a hash cannot verify their
 * signatures.
 *
 * @module
 */

import type { StoredToken, StoredUser, TokenRecord, UserRecord } from "../../../format/users.ts";
import { boolean, type Reader, record, text, uint } from "../format/readers.ts";

const newToken = { hash: text, "label?": text, createdAtMs: uint, "endsAtMs?": uint } as const;
const tokenFields = { ...newToken, "accessKeyId?": text, "passwordHash?": text } as const;

const token: Reader<TokenRecord> = record(tokenFields);

export const userLimits = {
  "maxConnections?": uint,
  "maxChannels?": uint,
  "maxConsumers?": uint,
} as const;

const user: Reader<UserRecord> = record({
  name: text,
  allow: [text],
  tokens: [token],
  ...userLimits,
});

/** A token as the Raft log and backups store it, including the secret of an SQS access key. */
export const storedToken: Reader<StoredToken> = record({ ...tokenFields, "secret?": text });

/** A user as the Raft log and backups store it, including the secrets of SQS access keys. */
export const storedUser: Reader<StoredUser> = record({
  name: text,
  allow: [text],
  tokens: [storedToken],
  ...userLimits,
});

/** The fields that `setUser` and its variants share. */
const change = {
  name: text,
  /** Whether to create the user, which must not exist yet. */
  create: boolean,
  /** Replaces the user's permissions. */
  "allow?": [text],
  /** The token to remove: its hash, or a prefix that is unique among the user's tokens. */
  "removeToken?": text,
} as const;

export const accessRequests = {
  /** Returns the client's user and permissions. The receiving node responds itself. */
  whoAmI: [110, {}, "whoAmIReply", "reads"],
  /** Creates or updates a user. Absent fields stay unchanged. */
  setUser: [70, {
    ...change,
    /**
     * A newly generated token, so its hash also lets the cluster recognize a retried request. The
     * cluster sets its `createdAtMs`.
     */
    "addToken?": newToken,
  }, "userReply"],
  /** Like `setUser`, where the new token is an SQS access key. */
  setUserWithKey: [73, { ...change, addToken: { ...newToken, secret: text } }, "userReply"],
  /** Like `setUser`, and sets or replaces the password. `hash` is random, and identifies it. */
  setUserWithPassword: [
    68,
    { ...change, addToken: { hash: text, createdAtMs: uint, passwordHash: text } },
    "userReply",
  ],
  /** Like `setUser` or `setUserWithKey`, and changes the limits. 0 removes one. */
  setUserWithLimits: [
    109,
    { ...change, ...userLimits, "addToken?": { ...newToken, "secret?": text } },
    "userReply",
  ],
  removeUser: [71, { name: text }, "done"],
  listUsers: [72, { "withRevoked?": boolean }, "userList", "reads"],
} as const;

export const accessReplies = {
  /** `user` is absent if the client is not authenticated or the cluster has no users. */
  whoAmIReply: [185, {
    "user?": text,
    /** The client's permissions. */
    allow: [text],
    /** Whether the cluster allows everything without authentication. */
    isOpen: boolean,
  }],
  userReply: [198, { user }],
  /** Sorted by name. `withRevoked` adds the revoked credentials, from feature level 7 on. */
  userList: [199, { users: [user], "revoked?": [text] }],
} as const;
