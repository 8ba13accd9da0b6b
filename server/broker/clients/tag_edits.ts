/**
 * Translates the reserved tags of requests into changes of the SQS and AMQP settings.
 *
 * @module
 */

import {
  type EntryKind,
  keepingReservedTags,
  reservedNamesIn,
  throughTagView,
} from "../../../format/rules/reserved_tags.ts";
import type { GivenSettings } from "../../../format/settings.ts";
import { topicTarget } from "../../../format/topic.ts";
import { hasFeature, type ShardMachine } from "../../queue/mod.ts";
import type { ClientRequest } from "../../../lib/wire/mod.ts";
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
}

/** Rewrites a client's request that has reserved tags as the request that a port would send. */
export function withPortTags<Request extends ClientRequest>(
  { link, shard, host }: ShardCall,
  request: Request,
): Request {
  const sent: ClientRequest = request;
  if (
    sent.kind !== "createQueue" && sent.kind !== "createTemporaryQueue" &&
      sent.kind !== "editQueue" && sent.kind !== "createTopic" || sent.portTags
  ) return request;
  const [kind, name, field, given] = sent.kind === "createTopic"
    ? ["topic", topicTarget(sent.topic), "options", sent.options] as const
    : ["queue", sent.name, "settings", sent.settings] as const;
  const translated = throughTagView<GivenSettings>(kind, given, {
    level: shard.machine.level,
    isCreation: sent.kind !== "editQueue",
  });
  if (translated === undefined) return request;
  // Older clients do not warn of these.
  const ignored = reservedNamesIn(kind, given)
    .filter((tag) =>
      given.changeTags?.[tag] === null && translated.given.changeTags?.[tag] !== null
    );
  const message =
    "Ignored reserved tags: remove these values from sqsAttributes or amqpDeclaration";
  if (ignored.length > 0 && host.throttle.allows(`${message} ${name}`)) {
    host.log.warn(message, { queue: name, tags: ignored.join(","), client: link.name });
  }
  return { ...request, [field]: translated.given, portTags: translated.portTags };
}

/** Calls `propose` with an edit that does not erase reserved tags when it replaces all tags. */
export function protectReservedTags<Given extends Tagging>(
  call: ShardCall,
  target: Target,
  given: Given,
  propose: (given: Omit<Given, "tags">) => void,
): void {
  const { machine } = call.shard;
  if (given.tags === undefined || hasFeature(machine.level, "portSettings")) return propose(given);
  call.read(() => {
    const current = call.shard.machine.catalog?.find(target.name)?.settings.tags ?? {};
    propose(keepingReservedTags(target.kind, given, current));
  });
}
