/**
 * The declarations of all requests. A request without one does not compile.
 *
 * @module
 */

import type { ClientRequest } from "../../../lib/wire/mod.ts";
import type { Declarations, Members } from "../requests/declaration.ts";
import { accessDeclarations } from "../requests/access_requests.ts";
import { backupDeclarations } from "../requests/backup_requests.ts";
import { clusterDeclarations } from "../requests/cluster_requests.ts";
import { connectionDeclarations } from "../requests/connection_requests.ts";
import { inspectionDeclarations } from "../requests/inspection_requests.ts";
import { jobBatchDeclarations } from "../requests/job_batch_requests.ts";
import { jobDeclarations } from "../requests/job_requests.ts";
import { memberDeclarations } from "../requests/member_requests.ts";
import { packedDeclarations } from "../requests/packed_requests.ts";
import { partitionDeclarations } from "../requests/partition_requests.ts";
import { policyDeclarations } from "../requests/policy_requests.ts";
import { queueDeclarations } from "../requests/queue_requests.ts";
import { receiveDeclarations } from "../requests/receive_requests.ts";
import { redriveDeclarations } from "../requests/redrive_requests.ts";
import { restoreDeclarations } from "../requests/restore_requests.ts";
import { scheduleDeclarations } from "../requests/schedule_requests.ts";
import { sessionDeclarations } from "../requests/session_requests.ts";
import { topicDeclarations } from "../requests/topic_requests.ts";

type Kind = ClientRequest["kind"];

/** The declaration of a request of any kind. */
export type AnyDeclaration = Pick<Members, "permission"> & Partial<Members>;

export const REQUESTS: Readonly<Record<Kind, AnyDeclaration>> = {
  ...accessDeclarations,
  ...backupDeclarations,
  ...clusterDeclarations,
  ...connectionDeclarations,
  ...inspectionDeclarations,
  ...jobBatchDeclarations,
  ...jobDeclarations,
  ...memberDeclarations,
  ...packedDeclarations,
  ...partitionDeclarations,
  ...queueDeclarations,
  ...receiveDeclarations,
  ...redriveDeclarations,
  ...restoreDeclarations,
  ...scheduleDeclarations,
  ...sessionDeclarations,
  ...topicDeclarations,
  ...policyDeclarations,
} satisfies Declarations<Kind>;

const KINDS = Object.keys(REQUESTS) as Kind[];

/** The requests in the audit log. */
export const AUDITED_KINDS: readonly Kind[] = KINDS.filter((kind) => REQUESTS[kind].isAudited);

/** The requests that the receiving node serves, whether or not it leads their shard. */
export const LOCAL_KINDS: readonly Kind[] = KINDS.filter((kind) =>
  REQUESTS[kind].servedBy === "node" || REQUESTS[kind].serveReplica !== undefined
);
