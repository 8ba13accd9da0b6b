/**
 * What an operator has set up in RabbitMQ before the cutover. The applications declare the rest.
 *
 * @module
 */

/** The virtual host of each application's user. */
export const VHOSTS = { shop: "shop", billing: "billing", mailer: "/", admin: "/" } as const;

/** The user who runs the cutover. */
export const OPERATOR = { name: "ops", password: "ops-secret", tags: ["administrator"] };

export type User = keyof typeof VHOSTS;

const NAMES: Partial<Record<User, string>> = {
  shop: "^(orders.*|later|dlx)$",
  billing: "^(celery.*|.*pidbox|amq\\.default)$",
};

/** The length at which the queue `mail` rejects publishes. */
export const MAIL_LENGTH_MAX = 50;

export function urlOf(user: User, address: string): string {
  return `amqp://${user}:${user}-secret@${address}/${encodeURIComponent(VHOSTS[user])}`;
}

function policy(vhost: string, name: string, pattern: string, definition: object): object {
  return { vhost, name, pattern, definition, "apply-to": "queues", priority: 0 };
}

/** For `rabbitmqctl import_definitions`. */
export const OLD_INSTALLATION = {
  vhosts: [{ name: "shop" }, { name: "billing" }],
  users: [
    OPERATOR,
    ...Object.keys(VHOSTS).map((name) => ({ name, password: `${name}-secret`, tags: [] })),
  ],
  permissions: [
    ...Object.entries(VHOSTS),
    ...["/", "shop", "billing"].map((vhost) => [OPERATOR.name, vhost]),
  ].map(([user, vhost]) => {
    const names = NAMES[user as User] ?? ".*";
    return { user, vhost, configure: names, write: names, read: names };
  }),
  policies: [
    policy("shop", "failures", "^orders$", { "dead-letter-exchange": "dlx", "delivery-limit": 5 }),
    policy("shop", "delay", "\\.delay$", {
      "dead-letter-exchange": "orders",
      "message-ttl": 2_000,
    }),
    policy("billing", "cap", "^celery$", { "max-length": 1_000_000, expires: 3_600_000 }),
    policy("/", "cap", "^mail", { "max-length": MAIL_LENGTH_MAX, overflow: "reject-publish" }),
    policy("/", "bytes", "^bytes(?<!\\.dlq)$", { "max-length-bytes": 100_000 }),
    // Only RabbitMQ 4 applies this to a classic queue.
    policy("/", "located", "^located$", { "queue-leader-locator": "balanced", "max-length": 7 }),
  ],
};
