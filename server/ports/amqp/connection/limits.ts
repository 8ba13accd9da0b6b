/**
 * The limits and timeouts of the AMQP port.
 *
 * @module
 */

const KIB = 1024;
const MIB = 1024 * KIB;

export const amqpLimits = {
  /** The values that `connection.tune` proposes, which are RabbitMQ's. */
  channelMax: 2_047,
  frameMax: 128 * KIB,
  heartbeatSeconds: 60,
  /** The frame limit before tuning. */
  handshakeFrameMax: 8 * KIB,
  /** Reading pauses while a connection has this many received bytes that wait for the cluster. */
  pendingBytesMax: 8 * MIB,
  /** Deliveries pause while a connection has this many unsent bytes. */
  congestedBytes: 512 * KIB,
  /** The two limits above shrink with the connection's share of the buffers, down to this. */
  scarceBytes: 32 * KIB,
  /** Reading pauses while the unsent bytes exceed the maximum message size by this much. */
  unsentBytesMax: 4 * MIB,
  /** The most deliveries that a connection buffers before it sends them, in bytes. */
  bufferedBytesMax: 32 * MIB,
  /** The incomplete messages of one connection, in addition to one of the maximum size. */
  incompleteBytesMax: 64 * MIB,
  /** The highest default of `--amqp-buffer-bytes`: the memory of all connections. */
  bufferBytesDefault: 256 * MIB,
} as const;

/** In milliseconds. */
export interface AmqpTimeouts {
  /** How often heartbeats, tokens and the other timeouts are checked. */
  readonly checkMs: number;
  /** From accepting a connection to `connection.open-ok`. */
  readonly handshakeMs: number;
  /** How long reading may stay paused for a client that reads nothing. */
  readonly unreadMs: number;
  /**
   * How long each step of closing waits for the cluster, unless the client waits for `close-ok`.
   */
  readonly drainMs: number;
  /**
   * How long a client has to close its socket after the node's last method. Also replaces `drainMs`
   * after a step has timed out.
   */
  readonly lingerMs: number;
  /** How long a node may be without any leader before it closes its connections. */
  readonly isolatedMs: number;
}

export const defaultTimeouts: AmqpTimeouts = {
  checkMs: 500,
  handshakeMs: 10_000,
  unreadMs: 60_000,
  drainMs: 3_000,
  lingerMs: 1_000,
  isolatedMs: 10_000,
};
