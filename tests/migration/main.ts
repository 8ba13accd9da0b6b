/**
 * Moves real RabbitMQs to three secured nodes and back, with the commands of
 * docs/clients/migrating-from-rabbitmq.md. Fails if a confirmed message is lost, or if RabbitMQ's
 * shovel is faster.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { amqplib } from "../amqp/programs.ts";
import { installClients, installFromConda } from "../process/client_programs.ts";
import { Shell } from "../process/shell.ts";
import { Cutover } from "./cutover.ts";
import { openSite } from "./site.ts";
import { compareSpeed } from "./speed.ts";

const usage = `Usage: deno task gate run migration [options]

  --messages N        The size of the backlog. Default: 100000.
  --rabbitmq LIST     The brokers, separated by commas: a version on conda-forge, or a directory with
                      rabbitmq-server. Default: Debian's 3.10, 3.13.7 and 4.2.5.`;

const flags = parseArgs(Deno.args, {
  string: ["messages", "rabbitmq"],
  boolean: ["help"],
  default: { messages: "100000", rabbitmq: "/usr/lib/rabbitmq/bin,3.13.7,4.2.5" },
});
if (flags.help) {
  console.log(usage);
  Deno.exit();
}
const messages = Number(flags.messages);

/** Below this, the start of a process decides the comparison. */
const COMPARED_MESSAGES_MIN = 100_000;

const PEAK_MIB_MAX = 300;

await using stack = new AsyncDisposableStack();
const packages = { npm: [amqplib], conda: ["python", "celery=5.6.3"] };
const directory = await installClients("tests/migration/clients", packages);
// The programs have process groups of their own, so Ctrl-C would leave them running.
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  Deno.addSignalListener(signal, () => stack.disposeAsync().finally(() => Deno.exit(1)));
}
let hasPassed = false;
stack.defer(async () => {
  if (hasPassed) await Deno.remove(directory, { recursive: true });
  else console.error(`The logs are in ${directory}`);
});

for (const broker of flags.rabbitmq.split(",")) {
  const isVersion = /^[\d.]+$/.test(broker);
  if (isVersion) {
    await installFromConda(Shell.withoutProgram(directory, {}), broker, [
      `rabbitmq-server=${broker}`,
    ]);
  }
  await using own = stack.use(new AsyncDisposableStack());
  const site = await openSite(own, directory, isVersion ? `${directory}/${broker}/bin` : broker);
  const name = `RabbitMQ ${(await site.operator.output("rabbitmqctl -q version")).trim()}`;
  const cutover = new Cutover(site, messages);
  const moved = await cutover.forward();
  console.log(
    `${name}, cutover: ${moved.confirmed} confirmed, ${moved.lost} lost, ${moved.duplicated} duplicated`,
  );
  assertEquals(moved.lost, 0);
  const all = await cutover.back();
  console.log(
    `${name}, rollback: ${all.confirmed - moved.confirmed} confirmed, ${all.lost} lost, ` +
      `${all.duplicated - moved.duplicated} duplicated`,
  );
  assertEquals(all.lost, 0);
  const { commandSeconds, commandPeakMiB, shovelSeconds } = await compareSpeed(site, messages);
  console.log(
    `${name}, ${messages} messages of 1 KiB: ${commandSeconds.toFixed(1)} s in ` +
      `${commandPeakMiB.toFixed(0)} MiB; the shovel took ${shovelSeconds.toFixed(1)} s`,
  );
  assert(commandPeakMiB < PEAK_MIB_MAX);
  assert(messages < COMPARED_MESSAGES_MIN || commandSeconds <= shovelSeconds);
}
hasPassed = true;
