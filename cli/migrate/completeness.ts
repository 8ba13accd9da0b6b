/**
 * Checks that the list of queues is the source's, and that it is complete.
 *
 * @module
 */

import { ReplyCode } from "../../server/ports/amqp/codec/mod.ts";
import { VirtualHost } from "../../server/ports/amqp/common/virtual_host.ts";
import { coversPrefix, parsePermission, VERBS } from "../../format/rules/permissions.ts";
import type { JsonObject } from "../definitions/rabbitmq/fields.ts";
import type { ManagementApi } from "../definitions/rabbitmq/management_api.ts";
import type { Broker } from "./broker.ts";
import { declareExclusive } from "./dialect.ts";
import { listPermissions } from "./flowmq_dialect.ts";
import { BrokerError } from "./link.ts";
import type { QueueListing } from "./queue_listing.ts";
import type { SelectionFlags } from "./selection.ts";

/**
 * The API must list a temporary queue that this creates over AMQP. The cluster's name is only the
 * fallback: a restored copy has the same name, and by default each node reports its own.
 */
export async function checkCluster(
  source: Broker,
  api: ManagementApi,
  listing: QueueListing,
  vhost: string,
): Promise<void> {
  const name = `flowmq.migrate.${crypto.randomUUID()}`;
  const isSame = await source.withLink(vhost, async (link) => {
    try {
      await declareExclusive(link, name);
    } catch (error) {
      if (!(error instanceof BrokerError) || error.isTransient) throw error;
      const overview = await api.get("overview?disable_stats=true") as JsonObject;
      return overview.cluster_name === source.identity.cluster;
    }
    return await listing.of({ vhost, name }, Infinity) !== undefined;
  });
  if (isSame) return;
  throw new BrokerError(
    `${api.name} is not the management API of RabbitMQ at ${source.url.label}: check --definitions`,
    ReplyCode.NOT_ALLOWED,
  );
}

/** FlowMQ lists only the queues that the user can see, so it must see all that the flags select. */
export async function checkVisibility(
  source: Broker,
  { vhost = "/", queue: patterns }: SelectionFlags,
): Promise<void> {
  const { prefix } = new VirtualHost(vhost);
  const starts = (patterns.length === 0 ? ["*"] : patterns.filter((one) => one.includes("*")))
    .map((one) => (one.startsWith(prefix) ? one : prefix + one).split("*")[0]!);
  if (starts.length === 0) return;
  const allow = await source.withLink(vhost, listPermissions);
  const hidden = starts.find((start) =>
    !allow.some((one) =>
      VERBS.some((verb) => coversPrefix(parsePermission(one), verb, start, false))
    )
  );
  if (hidden === undefined) return;
  throw new BrokerError(
    `FlowMQ's user cannot see all queues that match ${hidden}*: pass an admin's token, or name ` +
      "the queues with --queue",
    ReplyCode.ACCESS_REFUSED,
  );
}
