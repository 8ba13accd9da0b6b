/**
 * The definitions file that the generator applies.
 *
 * @module
 */

/** The environment variables that the file refers to. */
export const SECRETS = {
  ADMIN_TOKEN: "the-token-of-the-administrator",
  GUEST_PASSWORD: "the password of guest",
} as const;

/** Returns a file with the kinds of definitions that a feature level has. */
export function definitionsOf(level: number): string {
  const since = (first: number, row: string): string => level >= first ? `\n  - ${row}` : "";
  const quotas = "memoryQuotaBytes: 1MiB, maxMemoryBytes: 8MiB, diskQuotaBytes: 2MiB";
  const limits = "maxConnections: 20, maxChannels: 30, maxConsumers: 40";
  return `policies:${since(5, `{ name: tenant, pattern: "tenant.*", ${quotas} }`)}
  - { name: shop, pattern: "shop.*", defaults: { maxDeliveries: 5 }, limits: { maxBytes: 1GiB } }
queues:${since(5, "{ name: tenant.events, keyHeader: customer, uniqueHeader: event }")}
  - { name: defaults }
  - { name: shop.reports, resultTtlMs: 1d, maxResults: 100, deletionProtection: true }
  - name: shop.fifo
    order: key
    tags: { team: shop }
    sqsAttributes: { DeduplicationScope: messageGroup }
topics:${since(6, "{ name: evicting, evictStalled: true }")}
  - { name: shop.events, amqpDeclaration: { type: topic, durable: "true" } }
subscriptions:
  - { topic: shop.events, target: shop.reports, pattern: "order.*" }
schedules:
  - { queue: shop.fifo, id: leap, cron: "0 6 29 2 *", body: digest }
users:${since(5, `{ name: limited, allow: [monitor], ${limits} }`)}
  - { name: ann, allow: [admin], tokens: [{ secret: { env: ADMIN_TOKEN } }] }
  - { name: guest, allow: ["manage:local=*", "login=amqp:/"], password: { env: GUEST_PASSWORD } }
`;
}
