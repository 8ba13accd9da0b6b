/**
 * Installs the programs of the AMQP rows. An installation takes longer than a measurement, so it
 * lasts until the process exits.
 *
 * @module
 */

import { AmqpPrograms } from "../amqp/programs.ts";

let amqplib: Promise<AmqpPrograms> | undefined;

export async function installUntilExit(conda: readonly string[]): Promise<AmqpPrograms> {
  const programs = await AmqpPrograms.install({ conda });
  addEventListener("unload", () => programs[Symbol.dispose]());
  return programs;
}

export function sharedAmqplib(): Promise<AmqpPrograms> {
  return amqplib ??= installUntilExit([]);
}
