/**
 * Converts users: their names, passwords, tags and permissions.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { IMPORTED_ADMIN, passwordHashProblem } from "../../../format/users.ts";
import { userNameProblem } from "../../../server/queue/tables/access.ts";
import {
  AMQP_LOGIN_PREFIX,
  MANAGEMENT_LOGIN,
  permissionProblem,
} from "../../../format/rules/permissions.ts";
import type { Consequence, UserDefinition } from "../model.ts";
import type { RabbitFile, RabbitPermission, RabbitUser } from "./export_file.ts";
import { type Findings, quoted } from "./fields.ts";
import type { Namespace } from "./namespace.ts";
import { type Grant, translatePermission } from "./permissions.ts";
import type { Topology } from "./topology.ts";

export interface ConvertedVhost {
  readonly namespace: Namespace;
  readonly topology: Topology;
}

type Password = Pick<UserDefinition, "password" | "passwordHash">;

/** The users that are not imported as they are, unless the operator asks for it. */
export type ReservedUser = "guest" | "admin";

/** The tags that show the queues of the user's virtual hosts. Only `administrator` shows all. */
const MANAGEMENT_TAGS = ["management", "policymaker", "monitoring"];

export function convertUsers(
  file: RabbitFile,
  vhosts: ReadonlyMap<string, ConvertedVhost>,
  withUsers: readonly ReservedUser[],
  findings: Findings,
): UserDefinition[] {
  const permissions = Map.groupBy(file.permissions, ({ user }) => user);
  const topicPermissions = Map.groupBy(file.topicPermissions, ({ user }) => user);
  const names = new Set(file.users.map(({ name }) => name));
  for (const { user, path } of [...file.permissions, ...file.topicPermissions]) {
    if (names.has(user)) continue;
    findings.note(
      "difference",
      path,
      `This permission is not imported: the file has no user ${quoted(user)}`,
    );
  }

  const grantsOf = (entry: RabbitPermission, seesAll: boolean): readonly Grant[] => {
    const { user, vhost, path } = entry;
    const { namespace, topology } = vhosts.get(vhost)!;
    const byKey = topicPermissions.get(user)?.filter((one) => one.vhost === vhost) ?? [];
    const { grants, losses, builtIns } = translatePermission(entry, byKey, namespace, seesAll);
    for (const name of builtIns) topology.addBuiltIn(name, path);
    if (losses.length > 0) {
      findings.note(
        "omission",
        path,
        `${namespace.subject("User", user)} can no longer ${losses.join("; or ")}. If it needs ` +
          "to, add permissions with flowmq user edit",
      );
    }
    return grants;
  };

  return file.users.flatMap((user) => {
    const { name, path, tags } = user;
    const note = (text: string, consequence: Consequence = "omission"): void =>
      findings.note(consequence, path, `User ${quoted(name)} ${text}`);
    const isRequested = withUsers.some((one) => one === name);
    const problem = userNameProblem(name);
    if (name === IMPORTED_ADMIN.loginName && (!isRequested || names.has(IMPORTED_ADMIN.name))) {
      note(
        "and its permissions are not imported: the cluster's own admin has that name. " +
          (isRequested
            ? `The file also has ${IMPORTED_ADMIN.name}, so rename one of them`
            : `Add --with-user admin to import it as ${IMPORTED_ADMIN.name}, with the same login`),
      );
      return [];
    } else if (problem !== undefined) {
      note(`and its permissions are not imported: ${problem}. Rename it`);
      return [];
    }
    for (const tag of tags) {
      if (tag === "administrator") {
        note(
          "is an administrator, and only gets monitor for that. Grant admin with flowmq user edit",
          "difference",
        );
      } else if (tag === "policymaker") {
        note("can no longer set policies, which requires admin", "difference");
      } else if (!MANAGEMENT_TAGS.includes(tag)) {
        note(
          `has the tag ${quoted(tag)}, which has no equivalent. Check whether you depend on it`,
          "difference",
        );
      }
    }
    const monitors = tags.includes("administrator");
    const seesAll = !monitors && tags.some((tag) => MANAGEMENT_TAGS.includes(tag));
    const own = permissions.get(name) ?? [];
    // These come first: the limit below must not drop a login that keeps virtual hosts apart.
    const general = [
      ...own.flatMap(({ vhost }) => loginTo(vhost) ?? []),
      ...monitors || seesAll ? [`login=${MANAGEMENT_LOGIN}`] : [],
      ...monitors ? ["monitor"] : [],
    ];
    const specific = own.flatMap((entry) => grantsOf(entry, seesAll))
      .sort((a, b) => importanceOf(b) - importanceOf(a)).map(({ permission }) => permission);
    const grants = [...new Set([...general, ...specific])];
    const { permissionsMax } = COMMAND_BOUNDS;
    if (grants.length > permissionsMax) {
      note(
        `needs ${grants.length} permissions, and gets only ${permissionsMax}, the maximum: the first ` +
          `that it lacks is ${quoted(grants[permissionsMax]!)}. Replace them with flowmq user edit`,
      );
    }
    const allow = grants.slice(0, permissionsMax).sort();
    const stored = name === IMPORTED_ADMIN.loginName ? IMPORTED_ADMIN.name : name;
    // Its default password is public, so RabbitMQ accepts this user only from localhost.
    if (name !== "guest" || isRequested) {
      return [{ path, name: stored, allow, ...passwordOf(user, note) }];
    }
    note(
      "is imported without a password, which would be valid from every host. Add --with-user " +
        "guest to keep it, or set one with flowmq user edit guest --password-file FILE",
    );
    return [{ path, name, allow }];
  });
}

/**
 * Decides which grants fit within the limit: those in use, and among them patterns before names.
 */
function importanceOf({ permission, isUsed }: Grant): number {
  return (isUsed ? 2 : 0) + (permission.includes("*") ? 1 : 0);
}

/** `undefined` if no permission names exactly this virtual host. */
function loginTo(vhost: string): string | undefined {
  const permission = `login=${AMQP_LOGIN_PREFIX}${vhost}`;
  return vhost.includes("*") || permissionProblem(permission) ? undefined : permission;
}

function passwordOf(
  { password, passwordHash, hashingAlgorithm }: RabbitUser,
  note: (text: string) => void,
): Password {
  // An empty hash removes the password of an earlier import, which RabbitMQ no longer accepts.
  const omit = (reason: string): Password => {
    note(
      `is imported without a password: ${reason}. Set one with flowmq user edit --password-file`,
    );
    return { passwordHash: "" };
  };
  if (passwordHash === "") return password === "" ? omit("it has none") : { password };
  const stored = `${hashingAlgorithm.replace(/^rabbit_password_hashing_/, "")}:${passwordHash}`;
  if (passwordHashProblem(stored) === undefined) return { passwordHash: stored };
  return omit(`its hash is not a supported one of ${quoted(hashingAlgorithm)}`);
}
