/**
 * Serves the requests about users and their tokens, on the leader of shard 0.
 *
 * @module
 */

import { expiredTokenToEvict } from "../../queue/tables/access.ts";
import { REVOCATIONS_MAX } from "../../queue/tables/revocations.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { hashToken, type RequestOf } from "../../../lib/wire/mod.ts";
import type { accessRequests } from "../../../lib/wire/messages/access_messages.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

export const accessDeclarations: Declarations<keyof typeof accessRequests> = {
  whoAmI: { permission: ["login"], servedBy: "node" },
  setUser: { permission: ["cluster", "admin"], isAudited: true, serve: setUser },
  setUserWithKey: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: setUserWithKey,
  },
  setUserWithPassword: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: setUser,
  },
  setUserWithLimits: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: setUserWithKey,
  },
  removeUser: { permission: ["cluster", "admin"], isAudited: true, serve: removeUser },
  listUsers: { permission: ["cluster", "admin"], serve: listUsers },
};

function setUser(
  call: ShardCall,
  request: RequestOf<"setUser" | "setUserWithKey" | "setUserWithPassword" | "setUserWithLimits">,
): void {
  const { lacksAdmin, firstUserProblem } = call.shard.clusterFacts;
  if (firstUserProblem !== undefined) return call.reject("invalidArgument", firstUserProblem);
  if (lacksAdmin) return rejectUntilAdmin(call);
  // The leader makes this choice, so replicas of every version apply the same command.
  const user = request.addToken && call.shard.machine.access.find(request.name);
  const removeToken = user && expiredTokenToEvict(user, call.shard.calendarMs);
  const command = { ...removeToken && { removeToken }, ...request, kind: "setUser" } as const;
  call.proposeFor("user", command, ({ user }) => {
    whenCopied(call, () => call.respond({ kind: "userReply", user }));
  });
}

function setUserWithKey(
  call: ShardCall,
  request: RequestOf<"setUserWithKey" | "setUserWithLimits">,
): void {
  const { hash, secret } = request.addToken ?? {};
  if (secret !== undefined && hashToken(secret) !== hash) {
    return call.reject("invalidArgument", "The access key's hash does not match its secret");
  }
  setUser(call, request);
}

/**
 * Keeps the last user, whose removal would turn authentication off. The state machine keeps an
 * admin while other users remain. No user change is in flight here (`access_gate.ts`).
 */
function removeUser(call: ShardCall, request: RequestOf<"removeUser">): void {
  const { access } = call.shard.machine;
  if (access.size !== 1 || access.find(request.name) === undefined) {
    return changeUsers(call, request);
  }
  call.reject("invalidArgument", `User ${request.name} is the only admin: add another one first`);
}

export function changeUsers(
  call: ShardCall,
  request: RequestOf<"removeUser" | "restoreUsers">,
): void {
  const { firstUserProblem } = call.shard.clusterFacts;
  if (
    firstUserProblem !== undefined && request.kind === "restoreUsers" && request.users.length > 0
  ) {
    return call.reject("invalidArgument", firstUserProblem);
  }
  call.propose(request, (done) => whenCopied(call, () => call.respondDone(done)));
}

function listUsers(call: ShardCall, { withRevoked }: RequestOf<"listUsers">): void {
  if (call.shard.clusterFacts.lacksAdmin) return rejectUntilAdmin(call);
  call.read(() => {
    const { access, level } = call.shard.machine;
    const revoked = withRevoked && hasFeature(level, "revocations") && [...access.revoked];
    call.respond({ kind: "userList", users: access.list(), ...revoked && { revoked } });
  });
}

/**
 * Rejects a user request until the configured first admin exists. Otherwise the client would see a
 * cluster without users, and be prompted to create the first one.
 */
function rejectUntilAdmin(call: ShardCall): void {
  call.reject("overloaded", "The first admin is still being created");
}

/** Continues once every shard has the current users. */
function whenCopied(call: ShardCall, next: () => void): void {
  if (call.shard.machine.access.revoked.size === REVOCATIONS_MAX) {
    call.host.log.warn(
      `The cluster keeps only the last ${REVOCATIONS_MAX} revocations, and each new one drops the ` +
        "oldest: remove revoked tokens from definitions files, and delete backups that have them",
    );
  }
  // User changes are accepted only in shard 0, so this reconciler exists.
  call.shard.reconcilers.userCopies!.whenCopied(call.ifStillLeading(next));
}
