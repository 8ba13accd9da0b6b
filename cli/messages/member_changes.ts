/**
 * Waits for a node to join, leave or drain, and reports the progress by shard.
 *
 * The cluster completes the change even if the command exits, so each command can be interrupted
 * and rerun.
 *
 * @module
 */

import { type Client, type ClusterNode, RequestTimeoutError } from "../../mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { ProgressLine } from "../terminal/progress.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";
import { formatMs } from "../terminal/format.ts";
import { JOIN_TIMEOUT_MS } from "../../server/broker/common/member_rules.ts";
import { clusterNode, coreOf, memberList } from "../../client/internal.ts";
import { healthOf, leaderOf, type NodeView } from "../../lib/health/cluster_health.ts";
import type { ListedNode, MemberList } from "../../server/queue/mod.ts";
import { viewNodes } from "./cluster_view.ts";
import { nodeAt } from "./member_checks.ts";
import { formatNodeIds } from "../../lib/text/counts.ts";
import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";

/** The polling interval. */
const POLL_MS = 250;

/** After this long without progress, the command reports the likely cause. */
const STALL_MS = 10_000;

export class MemberChanges {
  readonly #client: Client;
  readonly #terminal: Pick<Terminal, "stderr" | "interrupted" | "clock">;
  readonly #clock: Clock;
  readonly #timeoutMs: number;

  constructor(
    client: Client,
    terminal: Pick<Terminal, "stderr" | "interrupted" | "clock">,
    timeoutMs: number,
  ) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
    this.#terminal = terminal;
    this.#clock = terminal.clock ?? denoClock;
  }

  /**
   * Returns the member list, which a cluster records shortly after its first start.
   *
   * @throws {CommandError} If there is no list before the timeout, or no quorum to confirm it.
   */
  async list(): Promise<MemberList> {
    const endMs = this.#clock.monotonic() + this.#timeoutMs;
    for (;;) {
      const list = await memberList(coreOf(this.#client), {}).catch(async (error) => {
        throw error instanceof RequestTimeoutError ? await this.#explainTimeout(error) : error;
      });
      if (list !== undefined) return list;
      if (this.#clock.monotonic() > endMs) break;
      await sleep(POLL_MS, this.#terminal.interrupted, this.#clock);
    }
    throw new CommandError(
      "the cluster has not recorded its members yet: check its nodes with flowmq cluster status",
      ExitCode.unreachable,
    );
  }

  /** The status of each node, as the node itself reports it. */
  async views(): Promise<NodeView[]> {
    const { nodes } = await this.#client.cluster.metadata();
    return await viewNodes(this.#client, nodes, []);
  }

  /**
   * Waits until the node at a peer address is a member.
   *
   * @throws {CommandError} If its join is aborted.
   */
  async joined(address: string): Promise<ListedNode> {
    const { lastId } = await this.list();
    let found: ListedNode | undefined;
    await this.#follow(async () => {
      const list = await this.list();
      const before = found;
      found = nodeAt(list, address);
      if (found !== undefined) return found.change && changeLine(clusterNode(found, list));
      if (before !== undefined) {
        throw new CommandError(
          `node ${before.id} did not join at ${address}: it has moved, was removed, or was unreachable for ` +
            `${
              formatMs(JOIN_TIMEOUT_MS)
            }. Check its log, and start it again with an empty data directory`,
        );
      }
      const others = list.nodes.filter(({ id }) => id > lastId)
        .map(({ id, peerAddress }) =>
          `; node ${id} has joined with a different address, ${peerAddress}`
        );
      return `waiting for the node at ${address}${others.join("")}`;
    });
    return found!;
  }

  /** Removes a node, and waits until it has left every shard. */
  async remove(nodeId: number): Promise<void> {
    await this.#client.cluster.removeNode(nodeId);
    await this.#follow(async () => {
      const list = await this.list();
      const node = list.nodes.find(({ id }) => id === nodeId);
      return node && changeLine(clusterNode(node, list));
    });
  }

  /** Drains a node, and waits until other nodes lead all shards. */
  async drain(nodeId: number): Promise<void> {
    await this.#client.cluster.drainNode(nodeId);
    await this.#follow(async () => {
      const { shards } = await this.#client.cluster.metadata();
      return drainLine(nodeId, shards.length, await this.views());
    });
  }

  /** If a timeout is due to a lost quorum, returns an error that explains how to recover. */
  async #explainTimeout(timeout: Error): Promise<Error> {
    const views = await this.views().catch(() => []);
    const down = views.filter(({ status }) => status === undefined).map(({ id }) => id);
    if (down.length === 0 || 2 * down.length < views.length) return timeout;
    return new CommandError(
      `the cluster has no majority without ${formatNodeIds(down)}, so its members cannot change. ` +
        "Restart enough nodes for a majority. If they are permanently lost, see flowmq cluster " +
        "recover --help",
      ExitCode.unreachable,
      { cause: timeout },
    );
  }

  /** Calls `poll` repeatedly and prints the status that it returns, until that is `undefined`. */
  async #follow(poll: () => Promise<string | undefined>): Promise<void> {
    const { stderr, interrupted } = this.#terminal;
    using progress = new ProgressLine(stderr);
    let before = "";
    let progressAtMs = this.#clock.monotonic();
    for (;;) {
      const text = await poll();
      if (text === undefined) return;
      const nowMs = this.#clock.monotonic();
      if (text !== before) progressAtMs = nowMs;
      if (stderr.isTerminal) progress.update(() => text);
      else if (text !== before) stderr.line(text);
      before = text;
      if (nowMs - progressAtMs > STALL_MS) {
        progressAtMs = Infinity;
        const blocker = await this.#describeBlocker();
        if (blocker !== undefined) progress.print(blocker);
      }
      await sleep(POLL_MS, interrupted, this.#clock);
      if (interrupted.aborted) {
        progress.print(
          "the change continues in the background: rerun the command to follow its progress",
        );
        interrupted.throwIfAborted();
      }
    }
  }

  /** Names the unhealthy nodes that a change may be waiting for. */
  async #describeBlocker(): Promise<string | undefined> {
    const unhealthy = healthOf(await this.views()).nodes.filter(({ state }) => state !== "up");
    if (unhealthy.length === 0) return undefined;
    const states = unhealthy.map(({ id, state }) => `node ${id}: ${state}`).join(", ");
    const stuck = (await this.list()).nodes
      .filter(({ id, change }) => change === "joining" && unhealthy.some((node) => node.id === id))
      .map(({ id }) =>
        `. The join of node ${id} times out once it has been unreachable for ${
          formatMs(JOIN_TIMEOUT_MS)
        }; ` +
        `to abort it now: flowmq cluster remove ${id}`
      );
    return `no recent progress: ${states} (see flowmq cluster status)${stuck.join("")}`;
  }
}

/**
 * Returns the progress of a drain, or `undefined` once other nodes lead every shard. A shard counts
 * as moved only when another node reports that it leads it: a cut-off node knows no leader, which
 * does not mean that leadership has moved.
 */
export function drainLine(
  nodeId: number,
  shardCount: number,
  views: readonly NodeView[],
): string | undefined {
  const statuses = views.flatMap(({ status }) => status ?? []);
  const leaders = Array.from(
    { length: shardCount },
    (_, id) => leaderOf(id, statuses)?.status.nodeId,
  );
  const ledBy = (node: number | undefined) =>
    leaders.flatMap((one, id) => one === node ? [id] : []);
  const [led, unknown] = [ledBy(nodeId), ledBy(undefined)];
  if (led.length > 0) {
    return `node ${nodeId} is transferring leadership: it still leads ${shardNames(led)}`;
  }
  return unknown.length > 0 ? `waiting for a leader of ${shardNames(unknown)}` : undefined;
}

/** Describes the progress of a joining or leaving node. */
export function changeLine({ nodeId, state, shardsLeft }: ClusterNode): string {
  const where = shardNames(shardsLeft);
  return `node ${nodeId} is ${state}: ` +
    (state === "joining" ? `not in ${where} yet` : `still in ${where}`);
}

/** `shard 3`, or `shards 1, 2, 3 and 5 more`. */
function shardNames(shards: readonly number[]): string {
  const shown = shards.slice(0, 8).join(", ");
  const more = shards.length > 8 ? ` and ${shards.length - 8} more` : "";
  return `shard${shards.length === 1 ? "" : "s"} ${shown}${more}`;
}
