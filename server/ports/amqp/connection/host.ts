/**
 * The interface between the AMQP port and its connections.
 *
 * @module
 */

import type { RunningNode } from "../../../broker/mod.ts";
import type { NodeRuntime } from "../../../../lib/runtime/runtime.ts";
import type { Scheduler } from "../../../../lib/runtime/scheduler.ts";
import type { AmqpError } from "../codec/mod.ts";
import type { PortContext } from "../common/context.ts";
import type { AmqpTimeouts } from "./limits.ts";
import type { PortMemory } from "./port_memory.ts";

export type AmqpRuntime = Pick<NodeRuntime, "clock" | "random" | "secureRandom">;

export interface ConnectionHost extends PortContext {
  readonly node: RunningNode;
  readonly runtime: AmqpRuntime;
  readonly timeouts: AmqpTimeouts;
  readonly memory: PortMemory;
  readonly scheduler: Scheduler;
  /** Why the node cannot serve connections now, if so. */
  readonly unavailable: AmqpError | undefined;
}
