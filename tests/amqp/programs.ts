/**
 * Unmodified AMQP clients from npm and conda-forge, and the nodes that they connect to.
 *
 * @module
 */

import type { LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import { installClients } from "../process/client_programs.ts";
import { Shell } from "../process/shell.ts";

export const amqplib = "amqplib@2.4.6";
const nestPackages = [
  "@nestjs/common@12.9.0",
  "@nestjs/core@12.9.0",
  "@nestjs/microservices@12.9.0",
  "amqp-connection-manager@5.0.1",
  "reflect-metadata@0.2.2",
  "rxjs@7.8.2",
];

/** The AMQP address of a node that has a loopback address to itself. */
function amqpAddressOf(clientAddress: string): string {
  return clientAddress.replace(/\d+$/, "5672");
}

/** The URL with which programs connect to a node, with RabbitMQ's default credentials. */
export function amqpUrlOf(clientAddress: string): string {
  return `amqp://guest:guest@${amqpAddressOf(clientAddress)}`;
}

/** Adds `--amqp` to a node; for the option `adapt` of a cluster. */
export function withAmqp(settings: LocalNodeSettings): LocalNodeSettings {
  const flag = `--amqp=${amqpAddressOf(settings.clientAddress)}`;
  return { ...settings, serveArguments: [...settings.serveArguments, flag] };
}

/** A directory with the programs of `clients/`. */
export class AmqpPrograms implements Disposable {
  readonly directory: string;

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Installs amqplib, and optionally NestJS and packages from conda-forge. */
  static async install(
    { nest = false, conda = [] }: { nest?: boolean; conda?: readonly string[] } = {},
  ): Promise<AmqpPrograms> {
    const npm = nest ? [amqplib, ...nestPackages] : [amqplib];
    return new AmqpPrograms(await installClients("tests/amqp/clients", { npm, conda }));
  }

  /** A shell in which programs find one node in `AMQP_URL`, and all of them in `AMQP_URLS`. */
  shell(urls: readonly string[], node = 0): Shell {
    const environment = { AMQP_URL: urls[node % urls.length]!, AMQP_URLS: urls.join(" ") };
    return Shell.withoutProgram(this.directory, environment);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.directory, { recursive: true });
  }
}
