/**
 * Moves a real RabbitMQ to three secured nodes with the commands of docs/MIGRATING.md, while Celery
 * and amqplib programs run and a node crashes, and then rolls back. Fails if a confirmed message is lost.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { freePort } from "../../cli/local_cluster/ports.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { startRabbitMqNodes } from "../amqp/brokers.ts";
import { amqplib } from "../amqp/programs.ts";
import { installClients, installFromConda } from "../process/client_programs.ts";
import { program } from "../process/program.ts";
import { longSeconds, Shell, type ShellCommand } from "../process/shell.ts";
import { until } from "../waiting.ts";
import { commandsUnder } from "./manual.ts";
import { MAIL_LENGTH_MAX, OLD_INSTALLATION, urlOf, type User } from "./old_installation.ts";

const usage = `Usage: deno task test:migration [options]

  --messages N     The size of the backlog. Default: 100000.
  --rabbitmq DIR   The directory with rabbitmq-server and Erlang. Default: install from conda-forge.`;

const flags = parseArgs(Deno.args, {
  string: ["messages", "rabbitmq"],
  boolean: ["help"],
  default: { messages: "100000" },
});
if (flags.help) {
  console.log(usage);
  Deno.exit();
}
const messages = Number(flags.messages);

/** How long the test waits for missing messages while none arrives. */
const STALL_SECONDS = 60;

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
if (flags.rabbitmq === undefined) {
  await installFromConda(Shell.withoutProgram(directory, {}), "rabbitmq", [
    "rabbitmq-server=4.2.5",
  ]);
}
const bin = flags.rabbitmq ?? `${directory}/rabbitmq/bin`;
// One scheduler that does not spin leaves the CPU to the three nodes.
const erlangFlags = "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none";
const rabbitMq = stack.use(await startRabbitMqNodes(bin, 1, erlangFlags)).nodes[0]!;
const oldAddress = `127.0.0.1:${rabbitMq.port}`;

const ports = [1, 2, 3].map(() => ({ tls: freePort(), plaintext: freePort() }));
const cluster = stack.use(
  await LocalCluster.start({
    program,
    secure: true,
    directory: `${directory}/cluster`,
    adapt(settings) {
      const { tls, plaintext } = ports[settings.id - 1]!;
      const amqp = [`--amqp=127.0.0.1:${tls}`, `--amqp-plaintext=127.0.0.1:${plaintext}`];
      return { ...settings, serveArguments: [...settings.serveArguments, ...amqp] };
    },
  }),
);
const newAddresses = ports.map(({ plaintext }) => `127.0.0.1:${plaintext}`);

const denoInfo = `"${Deno.execPath()}" info --json`;
// This writes the script `bin/flowmq`.
await Shell.open(directory, program, []);
const operator = Shell.withoutProgram(directory, {
  ...rabbitMq.environment,
  // RabbitMQ's tools need its HOME, and a program that runs from source needs Deno's cache.
  DENO_DIR: JSON.parse(await Shell.withoutProgram(directory, {}).output(denoInfo)).denoDir,
  PATH: `${directory}/bin:${rabbitMq.environment.PATH}`,
  FLOWMQ_SERVER: cluster.servers.join(","),
  FLOWMQ_SECURE_DIR: cluster.secureDir!,
  nodes: ports.map(({ tls }) => `localhost:${tls}`).join(" "),
  ca: `${cluster.secureDir}/ca.pem`,
});

/** Runs one block of commands of the manual, and returns its output. */
function follow(heading: string, block = 0): Promise<string> {
  return withFunctions(commandsUnder(heading)[block]!);
}

function withFunctions(commands: string): Promise<string> {
  const functions = commandsUnder("Cutover from RabbitMQ")[1]!;
  return operator.output(`${functions}\n${commands}`, longSeconds);
}

function edgeCases(address: string, command: string): Promise<void> {
  return finish([start("shovel", address, `node edge_cases.mjs ${command}`)]);
}

function start(user: User, address: string, line: string): ShellCommand {
  const shell = Shell.withoutProgram(directory, { AMQP_URL: urlOf(user, address) });
  return stack.use(shell.start(`exec ${line}`));
}

async function finish(programs: readonly ShellCommand[], signal?: Deno.Signal): Promise<void> {
  await Promise.all(programs.map(async (one) => {
    assert(
      signal === undefined || !one.hasEnded,
      `A program has exited: ${one.stderr || one.stdout}`,
    );
    if (signal !== undefined) one.signal(signal);
    const { code, stdout, stderr } = await one.result(longSeconds);
    assertEquals(code, 0, stderr || stdout);
  }));
}

async function startConsumers(shop: string, billing: string): Promise<ShellCommand[]> {
  const consumers = [
    start("shop", shop, "node orders.mjs consume orders orders.failed"),
    start(
      "billing",
      billing,
      "conda/bin/celery -A tasks worker -c 1 -l info --without-mingle 2>&1",
    ),
  ];
  await Promise.all(consumers.map((one) => one.printed(/consuming| ready\./, longSeconds)));
  return consumers;
}

/** Without counts, they publish until they are stopped. */
function startPublishers(shop: string, billing: string, orders = "", tasks = ""): ShellCommand[] {
  return [
    start("shop", shop, `node orders.mjs publish orders ${orders}`),
    start("billing", billing, `conda/bin/python tasks.py ${tasks}`),
  ];
}

function fillMail(): Promise<void> {
  return finish([start("mailer", oldAddress, `node orders.mjs publish mail ${MAIL_LENGTH_MAX}`)]);
}

async function depths(vhost: string): Promise<Record<string, number>> {
  const listing = `rabbitmqctl -q list_queues -p ${vhost} name messages --formatter json`;
  const queues: { name: string; messages: number }[] = JSON.parse(await operator.output(listing));
  return Object.fromEntries(queues.map(({ name, messages }) => [name, messages]));
}

function idsIn(log: string): string[] {
  return Deno.readTextFileSync(`${directory}/${log}.log`).split("\n").slice(0, -1);
}

/** Waits until at most `missingMax` confirmed messages are not received, or no more arrive. */
async function account(
  missingMax = 0,
): Promise<{ confirmed: number; lost: number; duplicated: number }> {
  const confirmed = new Set(idsIn("confirmed"));
  for (let stalled = 0, before = Infinity;; await sleep(1_000)) {
    const received = idsIn("received");
    const distinct = new Set(received);
    const lost = confirmed.difference(distinct).size;
    stalled = lost < before ? 0 : stalled + 1;
    before = lost;
    if (lost > missingMax && stalled < STALL_SECONDS) continue;
    return { confirmed: confirmed.size, lost, duplicated: received.length - distinct.size };
  }
}

let stepStart = performance.now();
function report(step: string): void {
  console.log(`${step} (${((performance.now() - stepStart) / 1_000).toFixed(1)} s)`);
  stepStart = performance.now();
}

await Deno.writeTextFile(`${directory}/old.json`, JSON.stringify(OLD_INSTALLATION));
await operator.output("rabbitmqctl import_definitions $PWD/old.json && touch slow received.log");
const tasks = Math.ceil(messages / 50);
await finish(startPublishers(oldAddress, oldAddress, `${messages - tasks}`, `${tasks}`));
await fillMail();
await edgeCases(oldAddress, "fill");
const oldPublishers = startPublishers(oldAddress, oldAddress);
const oldConsumers = await startConsumers(oldAddress, oldAddress);
report("RabbitMQ is filled, and its programs run");

const cutoverStart = performance.now();
for (let run = 0; run < 2; run++) await follow("1. Import");
assertEquals(await follow("1. Import", 1), "Keeps its limits in RabbitMQ: limited\n");
await operator.output("flowmq queue rm deleted");
report("1. Import");

const consumers = await startConsumers(newAddresses[0]!, newAddresses[1]!);
await finish(oldConsumers, "SIGTERM");
await Deno.remove(`${directory}/slow`);
const backlog = (await depths("shop")).orders! + (await depths("billing")).celery!;
assert(backlog >= messages, `The backlog has only ${backlog} messages`);
report("2. Switch the consumers");

const unreachable = `nodes=localhost:${freePort()}; sleep() { :; }`;
await assertRejects(
  () => withFunctions(`${unreachable}\n${commandsUnder("3. Move the backlog")[0]}`),
  Error,
  "Shovel to-flowmq.orders of shop is not running",
);
await follow("3. Move the backlog");
// The messages of a deleted queue wait in RabbitMQ, until it exists and the step is repeated.
await operator.output("flowmq queue add deleted");
await follow("3. Move the backlog");
// Before the crash below, which would restart some shovels too.
await until("deleted has moved", async () => (await depths("/")).deleted === 0, longSeconds);
assertMatch(
  await operator.output("rabbitmqctl -q list_queues -p shop name effective_policy_definition"),
  /^orders\s(?=.*dead-letter-exchange).*delivery-limit\D*-1/m,
);
// No application uses this node yet, but the shovels and some shards do.
await cluster.node(3).kill();
await cluster.node(3).start();
// FlowMQ's queue `mail` is now full and has no consumer, so the next messages must wait.
await until("mail has moved", async () => (await depths("/")).mail === 0, longSeconds);
await fillMail();
// A shovel that waits must not block its own removal.
await follow("3. Move the backlog");
await account(2 * MAIL_LENGTH_MAX);
report(`3. Move the backlog of ${backlog} messages`);

const publishers = startPublishers(newAddresses[2]!, newAddresses[0]!);
await Promise.all(publishers.map((one) => one.printed(/publishing/, longSeconds)));
await finish(oldPublishers, "SIGTERM");
report("4. Switch the publishers");

const mailer = start("mailer", newAddresses[1]!, "node orders.mjs consume mail");
await edgeCases(newAddresses[0]!, "check");
await edgeCases(oldAddress, "drop");
const remains = async (): Promise<string> =>
  (await follow("5. Verify and clean up")).trim().split("\n").sort().join("; ");
const expected = /^1 in shop\/orders of \/; 2 in rejected of \/; RabbitMQ dropped messages: [^;]*$/;
await until("only the edge cases remain", async () => expected.test(await remains()), longSeconds);
await operator.output("rabbitmqctl -q clear_parameter shovel to-flowmq.rejected");
await edgeCases(oldAddress, "requeue");
await withFunctions("dropped > dropped.count");

const isEmpty = async (): Promise<boolean> => await follow("5. Verify and clean up") === "";
await until("RabbitMQ is empty", async () => await isEmpty() && await isEmpty(), longSeconds);
for (let run = 0; run < 2; run++) await follow("5. Verify and clean up", 1);
assertEquals(
  await withFunctions("(list list_parameters; list list_policies) | sed -n /flowmq/p"),
  "",
);
await edgeCases(newAddresses[0]!, "connect");
await finish(publishers, "SIGTERM");
const { stdout: mail } = await operator.run("flowmq queue info mail --json");
assertMatch(mail, new RegExp(`"maxReady":${MAIL_LENGTH_MAX}\\b`));
const moved = await account();
const cutoverSeconds = (performance.now() - cutoverStart) / 1_000;
report("5. Verify and clean up");
console.log(
  `Cutover: ${moved.confirmed} confirmed, ${moved.lost} lost, ${moved.duplicated} duplicated, ` +
    `${cutoverSeconds.toFixed(0)} s`,
);
assertEquals(moved.lost, 0);

await finish([...consumers, mailer], "SIGTERM");
await finish(startPublishers(newAddresses[0]!, newAddresses[1]!, "1000", "100"));
// As if it had expired.
await operator.output("rabbitmqctl -q delete_queue -p billing celery");
await follow("Rollback");
assertMatch(
  await operator.output("rabbitmqctl -q list_bindings -p billing source_name destination_name"),
  /^celery\s+celery$/m,
);
const returned = await startConsumers(oldAddress, oldAddress);
await follow("Rollback");
await operator.output("flowmq queue rm deleted");
// As in a rollback before step 3.
await operator.output("rabbitmq-plugins disable rabbitmq_shovel");
for (let run = 0; run < 2; run++) await follow("Rollback", 1);
const all = await account();
await until("FlowMQ is empty", async () => await follow("Rollback", 2) === "", longSeconds);
await follow("Rollback", 3);
await finish(returned, "SIGTERM");
console.log(
  `Rollback: ${all.confirmed - moved.confirmed} confirmed, ${all.lost} lost, ` +
    `${all.duplicated - moved.duplicated} duplicated`,
);
assertEquals(all.lost, 0);
hasPassed = true;
