/**
 * All mutants, in the order in which they run.
 *
 * @module
 */

import { ACCESS_MUTANTS } from "./access_mutants.ts";
import { AMQP_MUTANTS } from "./amqp_mutants.ts";
import { BATCH_MUTANTS } from "./batch_mutants.ts";
import { BROKER_MUTANTS } from "./broker_mutants.ts";
import { FAN_OUT_MUTANTS } from "./fan_out_mutants.ts";
import { GROWTH_MUTANTS } from "./growth_mutants.ts";
import { JOB_MUTANTS } from "./job_mutants.ts";
import { LIFECYCLE_MUTANTS } from "./lifecycle_mutants.ts";
import { MOVING_MUTANTS } from "./moving_mutants.ts";
import type { Mutant } from "./mutant.ts";
import { QUEUE_MUTANTS } from "./queue_mutants.ts";
import { RAFT_MUTANTS } from "./raft_mutants.ts";
import { SHARDS_MUTANTS } from "./shards_mutants.ts";
import { SCHEDULE_MUTANTS } from "./schedule_mutants.ts";
import { STALL_MUTANTS } from "./stall_mutants.ts";
import { STEADY_STATE_MUTANTS } from "./steady_state_mutants.ts";
import { STORAGE_MUTANTS } from "./storage_mutants.ts";
import { STORED_DATA_MUTANTS } from "./stored_data_mutants.ts";
import { TOPIC_MUTANTS } from "./topic_mutants.ts";

export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...STORAGE_MUTANTS,
  ...STORED_DATA_MUTANTS,
  ...QUEUE_MUTANTS,
  ...LIFECYCLE_MUTANTS,
  ...SCHEDULE_MUTANTS,
  ...MOVING_MUTANTS,
  ...GROWTH_MUTANTS,
  ...FAN_OUT_MUTANTS,
  ...TOPIC_MUTANTS,
  ...JOB_MUTANTS,
  ...STALL_MUTANTS,
  ...BATCH_MUTANTS,
  ...SHARDS_MUTANTS,
  ...BROKER_MUTANTS,
  ...ACCESS_MUTANTS,
  ...AMQP_MUTANTS,
  ...STEADY_STATE_MUTANTS,
];
