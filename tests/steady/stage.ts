/**
 * The processes of the steady-state test, and their common clock.
 *
 * @module
 */

import { exists } from "../../cli/terminal/paths.ts";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import { clientLimits } from "../../client/common/options.ts";
import { programWithProbe } from "../process/current_bundle.ts";
import { SharedCluster, type Tenant } from "../tenants/shared_cluster.ts";
import { until, within } from "../waiting.ts";
import { Remote, SOCKET_VARIABLE } from "./control.ts";
import { setDatesAhead } from "./dates.ts";
import type { ClientArguments, ClientCommands } from "./long_lived_client.ts";
import type { ProbeCommands } from "./probe.ts";

export const LIMIT_MIB = 256;
export const SHARDS: readonly number[] = [0, 1];

/**
 * Disk use and restart time rise and fall within these, so the defaults would hide their growth.
 */
export const SEGMENT_BYTES: number = 1 << 20;
const SNAPSHOT_BYTES = 8 << 20;

const PROBE = import.meta.resolve("./probe.ts");

export class Stage {
  readonly cluster: SharedCluster;
  /** A temporary directory. */
  readonly folder: string;
  /** The tenant of the long-lived clients. */
  readonly tenant: Tenant;
  readonly client: Remote<ClientCommands>;
  readonly clientProbe: Remote<ProbeCommands>;
  aheadMs = 0;

  private constructor(cluster: SharedCluster, folder: string, tenant: Tenant) {
    this.cluster = cluster;
    this.folder = folder;
    this.tenant = tenant;
    this.client = new Remote(`${folder}/client`);
    this.clientProbe = new Remote(`${folder}/client-probe`);
  }

  static async start(stack: AsyncDisposableStack, nodes: number): Promise<Stage> {
    const folder = await Deno.makeTempDir({ prefix: "flowmq-steady-" });
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const cluster = stack.use(
      await SharedCluster.start(`${LIMIT_MIB}MiB`, {
        nodes,
        shards: SHARDS.length,
        program: await programWithProbe(PROBE),
        serveArguments: [`--segment-bytes=${SEGMENT_BYTES}`, `--snapshot-bytes=${SNAPSHOT_BYTES}`],
        environmentOf: (id) => ({ [SOCKET_VARIABLE]: `${folder}/node-${id}` }),
      }),
    );
    // With this quota, the finished batches of a short test must already give way.
    await cluster.admin.policies.set("orders", { pattern: "app.orders*", maxMemoryBytes: 1 << 20 });
    const stage = new Stage(cluster, folder, await cluster.addTenant("app"));
    await stage.#startClient(stack);
    return stage;
  }

  get nodes(): readonly LocalNode[] {
    return this.cluster.local.nodes;
  }

  probeOf({ id }: LocalNode): Remote<ProbeCommands> {
    return new Remote(`${this.folder}/node-${id}`);
  }

  /** Advances the clocks of all processes. In this one, only dates change, so its timeouts hold. */
  async advance(ms: number): Promise<void> {
    const probes = this.nodes.map((node) => this.probeOf(node));
    await Promise.all([...probes, this.clientProbe].map((probe) => probe.call("advance", ms)));
    setDatesAhead(this.aheadMs += ms);
    await this.clientProbe.call("resume");
    await within("the long-lived client has pinged", this.client.call("ping"));
    await Promise.all(probes.map((probe) => probe.call("resume")));
  }

  /** Waits for this many sweeps of the clients in all processes, including those of the ports. */
  async awaitSweeps(count: number): Promise<void> {
    const probes = [this.clientProbe, ...this.nodes.map((node) => this.probeOf(node))];
    await Promise.all(probes.map((one) => one.call("tick", count, clientLimits.sweepIntervalMs)));
  }

  async #startClient(stack: AsyncDisposableStack): Promise<void> {
    const { servers, httpUrls, token } = this.tenant;
    const socket = this.client.path;
    const settings: ClientArguments = { socket, servers, httpUrl: httpUrls.at(-1)!, token };
    const script = import.meta.resolve("./long_lived_client.ts");
    const child = new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--v8-flags=--expose-gc",
        `--preload=${PROBE}`,
        script,
        JSON.stringify(settings),
      ],
      env: { [SOCKET_VARIABLE]: this.clientProbe.path },
      stdin: "piped",
    }).spawn();
    stack.defer(async () => {
      await child.stdin.close();
      await child.status;
    });
    await until("the long-lived client has started", () => exists(socket));
  }
}
