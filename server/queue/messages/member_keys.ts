/**
 * The deduplication keys of job batch members are scoped to their batch.
 *
 * A partition learns late that a batch was canceled. If a member could absorb or replace a message
 * outside its batch, that message would be lost with it, whatever the partition checked first.
 *
 * @module
 */

import type { MessageDetails, PublishDetails } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import {
  BATCH_TOKEN_LENGTH,
  JobBatchHeader,
  type MemberLabels,
  parseMembership,
} from "../../../format/job_batch.ts";

const SCOPE = new RegExp(`^\0[0-9a-f]{${BATCH_TOKEN_LENGTH}}`);

export interface ScopedDetails extends MessageDetails {
  /** For a member: the key that its publisher gave. */
  readonly unscopedUnique?: string;
}

/** The key in the deduplication tables, given the member header; `undefined` for other messages. */
export function scopedKey(unique: string, header: string | undefined): string | undefined {
  const membership = parseMembership(header);
  // The token, unlike the batch id, survives a restore under another name, and is never reused.
  return membership && `\0${membership.ticket.slice(0, BATCH_TOKEN_LENGTH)}${unique}`;
}

/** The inverse of {@linkcode scopedKey}; `undefined` if the key has no scope. */
export function unscopedKey(key: string): string | undefined {
  return key.charCodeAt(0) === 0 && SCOPE.test(key) ? key.slice(1 + BATCH_TOKEN_LENGTH) : undefined;
}

/** Scopes the keys of the members in a publish or transfer. */
export function withScopedKeys<
  Command extends {
    readonly details?: PublishDetails | undefined;
    readonly batchMembers?: MemberLabels | undefined;
  },
>(command: Command, level: number): Command {
  const { details, batchMembers } = command;
  if (batchMembers === undefined || !details?.hasOptions) return command;
  if (!hasFeature(level, "memberKeys")) return command;
  const at = (position: number): ScopedDetails => {
    const given = details.at(position);
    if (given.unique === undefined) return given;
    const unique = scopedKey(given.unique, batchMembers.headersOf(position)[JobBatchHeader.member]);
    return unique === undefined ? given : { ...given, unique, unscopedUnique: given.unique };
  };
  return { ...command, details: { hasOptions: true, at } };
}
