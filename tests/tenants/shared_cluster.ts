/**
 * Node processes with a memory limit, all ports, and two tenants.
 *
 * @module
 */

import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { program } from "../process/program.ts";

const HTTP_PORT = 7401;
const AMQP_PORT = 5672;

/** What a tenant's programs need. Its queues and topics start with its name. */
export interface Tenant {
  readonly name: string;
  readonly servers: readonly string[];
  readonly httpUrls: readonly string[];
  readonly amqpUrls: readonly string[];
  readonly token: string;
  readonly sqsKey: { readonly accessKeyId: string; readonly secretAccessKey: string };
}

export interface SharedClusterOptions {
  /** Defaults to 3. */
  readonly nodes?: number;
  /** Defaults to 1. */
  readonly threads?: number;
  /** Defaults to one per thread. */
  readonly shards?: number;
  readonly program?: SelfCommand;
  /** More arguments for `flowmq serve`. */
  readonly serveArguments?: readonly string[];
  /** More environment variables for a node. */
  readonly environmentOf?: (id: number) => Record<string, string>;
}

export class SharedCluster implements AsyncDisposable {
  readonly local: LocalCluster;
  readonly admin: Client;
  readonly adminToken: string;
  readonly #hosts: readonly string[];
  readonly #secrets: string;

  private constructor(
    local: LocalCluster,
    admin: Client,
    adminToken: string,
    hosts: readonly string[],
    secrets: string,
  ) {
    this.local = local;
    this.admin = admin;
    this.adminToken = adminToken;
    this.#hosts = hosts;
    this.#secrets = secrets;
  }

  /** Needs Linux, for its loopback addresses and `/proc`. */
  static async start(
    memoryLimit: string,
    options: SharedClusterOptions = {},
  ): Promise<SharedCluster> {
    const { nodes = 3, threads = 1, shards = threads } = options;
    const secrets = await Deno.makeTempDir({ prefix: "flowmq-tenants-" });
    const token = `fmq_${crypto.randomUUID()}`;
    await Deno.writeTextFile(`${secrets}/admin`, token, { mode: 0o600 });
    await Deno.writeTextFile(`${secrets}/peer`, crypto.randomUUID(), { mode: 0o600 });
    const addresses = allocateAddresses(nodes);
    const local = await LocalCluster.start({
      ...addresses,
      nodes,
      program: options.program ?? program,
      serveArguments: [
        `--memory-limit=${memoryLimit}`,
        `--threads=${threads}`,
        `--shards=${shards}`,
        `--admin-token-file=${secrets}/admin`,
        `--peer-secret-file=${secrets}/peer`,
        ...options.serveArguments ?? [],
      ],
      adapt(settings) {
        const host = addresses.hosts[settings.id - 1];
        const ports = [`--http=${host}:${HTTP_PORT}`, `--amqp=${host}:${AMQP_PORT}`];
        const environment = options.environmentOf?.(settings.id) ?? {};
        return { ...settings, serveArguments: [...settings.serveArguments, ...ports], environment };
      },
    });
    const admin = await connect(local.servers, { token, requestTimeoutMs: 120_000 });
    return new SharedCluster(local, admin, token, addresses.hosts, secrets);
  }

  async addTenant(name: string): Promise<Tenant> {
    const allow = ["publish", "consume", "manage"]
      .flatMap((verb) => [`${verb}=${name}*`, `${verb}=topic:${name}*`]);
    const { token } = await this.admin.users.add(name, allow);
    const key = await this.admin.users.addToken(name, { sqs: true });
    // The other nodes learn of the user.
    await sleep(500);
    return {
      name,
      servers: this.local.servers,
      httpUrls: this.#hosts.map((host) => `http://${host}:${HTTP_PORT}`),
      amqpUrls: this.#hosts.map((host) => `amqp://${name}:${token}@${host}:${AMQP_PORT}`),
      token,
      sqsKey: { accessKeyId: key.accessKeyId!, secretAccessKey: key.token },
    };
  }

  /** A field of each node's `/proc/PID/status`, in MiB. `VmHWM` is the peak of `VmRSS`. */
  memoryMiB(field: "VmRSS" | "VmHWM"): number[] {
    return this.local.nodes.map(({ pid, id, running }) => {
      if (!running) throw new Error(`Node ${id} has exited: see its log in ${this.local.keep()}`);
      const status = Deno.readTextFileSync(`/proc/${pid}/status`);
      return Math.round(Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)![1]) / 1_024);
    });
  }

  /** Restarts the measurement of `VmHWM` (proc_pid_clear_refs(5)). */
  resetPeaks(): void {
    for (const { pid } of this.local.nodes) Deno.writeTextFileSync(`/proc/${pid}/clear_refs`, "5");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.admin.close();
    await this.local.stop();
    await Deno.remove(this.#secrets, { recursive: true });
  }
}
