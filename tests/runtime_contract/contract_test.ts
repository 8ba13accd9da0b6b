/**
 * Runs the contract on the real, the simulated and the in-memory implementations.
 * `tests/process/runtime_contract_test.ts` runs it on other runtimes.
 *
 * @module
 */

import "../load_libc.ts";
import { localStreams } from "../../lib/runtime/local_streams.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { type MessageSocket, MessageStream } from "../../lib/runtime/message_stream.ts";
import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { TestClock } from "../../testing/test_clock.ts";
import { Network } from "../simulation/world/network.ts";
import { Machine, World } from "../simulation/world/world.ts";
import { within } from "../waiting.ts";
import * as contract from "./contract.ts";
import { createCredentials } from "./credentials.ts";
import { denoChecks } from "./on_deno.ts";

type Run<Subject> = (subject: Subject) => Promise<void>;

async function simulated(check: Run<contract.Host & { random: () => number }>): Promise<void> {
  const world = new World(1);
  const network = new Network(world, world.random.fork());
  const machine = new Machine(world, "here");
  network.add(machine);
  const process = machine.spawn("test", world.random.fork());
  const checking = check({
    clock: process.clock,
    dialer: network.dialer(process),
    listen: () => network.listen(process, { hostname: "here", port: 0 }),
    random: () => process.random.next(),
    races: 30,
  });
  await Promise.all([checking, world.timeline.run(() => false)]);
}

function simulatedConnection(check: Run<contract.Connection>): Promise<void> {
  return simulated((host) => contract.withConnection(host, check));
}

function simulatedDisk(check: Run<{ files: SimulatedDisk; path: string }>): Promise<void> {
  return simulated((host) => {
    const files = new SimulatedDisk({ ...host, shortWriteChance: 0.5 });
    files.makeDirectory("/data");
    return check({ files, path: "/data" });
  });
}

function inProcess(check: Run<contract.Connection>): Promise<void> {
  const clock = new TestClock(0);
  const [near, far] = localStreams("test");
  return check({ clock: clock.forNode, near, far }).finally(() => clock.close());
}

function overMessages(check: Run<contract.Connection>): Promise<void> {
  const to = (peer: () => MessageStream): MessageSocket => ({
    send: (message) => void Promise.resolve(message.slice()).then((copy) => peer().received(copy)),
    close: () => queueMicrotask(() => peer().ended()),
  });
  const near: MessageStream = new MessageStream(to(() => far), "far");
  const far: MessageStream = new MessageStream(to(() => near), "near");
  return check({ clock: denoClock, near, far });
}

const { checksOf, clockContract, streamContract } = contract;
const checks = [
  ...denoChecks(await createCredentials()),
  ...checksOf("simulator", { ...clockContract, ...streamContract }, simulatedConnection),
  ...checksOf("simulator", contract.networkContract, simulated),
  ...checksOf("simulator", contract.randomContract, simulated),
  ...checksOf("simulated disk", contract.diskContract, simulatedDisk),
  ...checksOf("in-process", { ...clockContract, ...streamContract }, inProcess),
  ...checksOf("MessageStream", streamContract, overMessages),
];

for (const [name, run] of checks) Deno.test(name, () => within("the check ended", run()));
