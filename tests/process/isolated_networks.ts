/**
 * Gives each node its own network interface on one bridge, so that it can be partitioned. Packets
 * are then dropped silently, as when a switch fails.
 *
 * Needs Linux, root, and the programs `ip` and `nsenter`.
 *
 * @module
 */

import type { LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import type { NodePorts } from "../../cli/local_cluster/ports.ts";

/** Networks on one bridge, which exist until disposal. */
export class IsolatedNetworks implements AsyncDisposable {
  /** Where each node listens. */
  readonly hosts: readonly string[];
  readonly ports: readonly NodePorts[];
  readonly #name: string;

  private constructor(name: string, subnet: string, count: number) {
    this.#name = name;
    this.hosts = Array.from({ length: count }, (_, i) => `${subnet}.${i + 1}`);
    this.ports = this.hosts.map(() => ({ client: 17400, peer: 17402 }));
  }

  /** Creates the networks, if this machine supports them. */
  static async make(count: number): Promise<IsolatedNetworks> {
    const tag = Math.floor(Math.random() * 0x10000);
    const subnet = `10.${100 + (tag >> 8) % 100}.${tag & 0xff}`;
    const networks = new IsolatedNetworks(`fmq${tag.toString(16)}`, subnet, count);
    try {
      await networks.#build(subnet);
    } catch (error) {
      await networks[Symbol.asyncDispose]();
      throw error;
    }
    return networks;
  }

  /** Why this machine does not support the networks, or `undefined` if it does. */
  static async reasonWhyNot(): Promise<string | undefined> {
    try {
      await using _networks = await IsolatedNetworks.make(1);
      return undefined;
    } catch (error) {
      return (error as Error).message;
    }
  }

  async #build(subnet: string): Promise<void> {
    const bridge = this.#name;
    await ip(`link add ${bridge} type bridge`);
    await ip(`addr add ${subnet}.254/24 dev ${bridge}`);
    await ip(`link set ${bridge} up`);
    for (const [i, host] of this.hosts.entries()) {
      const inside = this.#space(i + 1);
      const cable = this.#cable(i + 1);
      await ip(`netns add ${inside}`);
      await ip(`link add ${cable} type veth peer name eth0 netns ${inside}`);
      await ip(`link set ${cable} master ${bridge} up`);
      await ip(`-n ${inside} addr add ${host}/24 dev eth0`);
      await ip(`-n ${inside} link set eth0 up`);
      await ip(`-n ${inside} link set lo up`);
    }
  }

  /** Runs a node in its network. Pass this to `LocalCluster.start()`. */
  readonly adapt = (settings: LocalNodeSettings): LocalNodeSettings => {
    const { path, args } = settings.program;
    const [first, ...others] = this.inside(settings.id);
    const program = { path: first!, args: [...others, path, ...args] };
    return { ...settings, program, serveArguments: [...settings.serveArguments, "--insecure"] };
  };

  /**
   * The prefix that runs a command in a node's network. `ip netns exec` would also create a mount
   * namespace, which keeps the disks of concurrent tests mounted.
   */
  inside(node: number): string[] {
    return ["nsenter", `--net=/var/run/netns/${this.#space(node)}`];
  }

  /** Disconnects a node. */
  cut(node: number): Promise<void> {
    return ip(`link set ${this.#cable(node)} nomaster`);
  }

  /** Reconnects a node. */
  repair(node: number): Promise<void> {
    return ip(`link set ${this.#cable(node)} master ${this.#name}`);
  }

  #space(node: number): string {
    return `${this.#name}-${node}`;
  }

  #cable(node: number): string {
    return `${this.#name}c${node}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const i of this.hosts.keys()) await ip(`netns del ${this.#space(i + 1)}`).catch(() => {});
    await ip(`link del ${this.#name}`).catch(() => {});
  }
}

async function ip(command: string): Promise<void> {
  const { success, stderr } = await new Deno.Command("ip", { args: command.split(" ") }).output();
  if (!success) throw new Error(`ip ${command}: ${new TextDecoder().decode(stderr).trim()}`);
}
