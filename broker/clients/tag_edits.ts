/**
 * Keeps requests that set tags from changing the settings of the SQS and AMQP ports.
 *
 * @module
 */

import {
  type EntryKind,
  keepingReservedTags,
  reservedNamesIn,
} from "../../queue/ports/reserved_tags.ts";
import type { GivenSettings } from "../../queue/format/settings.ts";
import { hasFeature, type ShardMachine } from "../../queue/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";

/** A request on the leader of shard 0. */
interface ShardCall {
  readonly link: ClientLink;
  readonly shard: { readonly machine: ShardMachine };
  readonly host: { readonly log: Logger; readonly throttle: LogThrottle };
  read(serve: () => void): void;
}

type Tagging = Pick<GivenSettings, "tags" | "changeTags">;

/** The queue or topic of a request. */
interface Target {
  readonly kind: EntryKind;
  /** The catalog name. */
  readonly name: string;
  readonly portTags: boolean | undefined;
}

/** Logs the tags that the state machine will ignore, because older clients do not warn of them. */
export function warnOfReservedTags(
  { shard, host, link }: ShardCall,
  { kind, name, portTags }: Target,
  given: Tagging,
): void {
  if (portTags || !hasFeature(shard.machine.level, "portSettings")) return;
  const tags = reservedNamesIn(kind, given);
  const message = "Ignored reserved tags: set these values through the SQS or AMQP port";
  if (tags.length === 0 || !host.throttle.allows(`${message} ${name}`)) return;
  host.log.warn(message, { queue: name, tags: tags.join(","), client: link.name });
}

/** Calls `propose` with an edit that does not erase reserved tags when it replaces all tags. */
export function protectReservedTags<Given extends Tagging>(
  call: ShardCall,
  target: Target,
  given: Given,
  propose: (given: Omit<Given, "tags">) => void,
): void {
  const { machine } = call.shard;
  warnOfReservedTags(call, target, given);
  if (given.tags === undefined || hasFeature(machine.level, "portSettings")) return propose(given);
  call.read(() => {
    const current = call.shard.machine.catalog?.find(target.name)?.settings.tags ?? {};
    propose(keepingReservedTags(target.kind, given, current));
  });
}
