/**
 * Moves equal backlogs of 1 KiB messages with `flowmq migrate` and with RabbitMQ's shovel.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { sleep } from "../../cli/terminal/waiting.ts";
import { longSeconds } from "../process/shell.ts";
import { until } from "../waiting.ts";
import { OPERATOR } from "./old_installation.ts";
import { finish, type Site } from "./site.ts";

export interface Speeds {
  /** From the start of the command to its exit. */
  readonly commandSeconds: number;
  readonly commandPeakMiB: number;
  /** From the creation of the shovel until its last message is stored. */
  readonly shovelSeconds: number;
}

export async function compareSpeed(site: Site, messages: number): Promise<Speeds> {
  const { client, operator, oldAddress, newAddresses, rabbitMq } = site;
  async function timed(queue: string, move: () => Promise<void>): Promise<number> {
    await finish([
      site.start("admin", oldAddress, `node edge_cases.mjs load ${queue} ${messages}`),
    ]);
    await client.createQueue(queue);
    const start = performance.now();
    await move();
    const seconds = (performance.now() - start) / 1_000;
    assertEquals((await client.queue(queue).info()).ready, messages);
    await client.deleteQueue(queue);
    return seconds;
  }

  let commandPeakMiB = 0;
  const commandSeconds = await timed("moved", async () => {
    await using command = operator.start(
      `exec flowmq migrate "$old" amqp://${newAddresses[0]} --queue moved`,
    );
    for (; !command.hasEnded; await sleep(20)) {
      const status = await Deno.readTextFile(`/proc/${command.pid}/status`).catch(() => "");
      commandPeakMiB = Math.max(
        commandPeakMiB,
        Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0) / 1024,
      );
    }
    await finish([command]);
  });

  const { token } = await client.users.add("mover", ["publish"]);
  const shovelSeconds = await timed("shoveled", async () => {
    const value = {
      "src-uri": "amqp://",
      "src-queue": "shoveled",
      "dest-uri": `amqp://flowmq-shovel%2Fshoveled:${token}@${newAddresses[0]}`,
      "ack-mode": "on-confirm",
    };
    const url = `http://127.0.0.1:${rabbitMq.managementPort}/api/parameters/shovel/%2F/speed`;
    const authorization = `Basic ${btoa(`${OPERATOR.name}:${OPERATOR.password}`)}`;
    const body = JSON.stringify({ value });
    const response = await fetch(url, { method: "PUT", headers: { authorization }, body });
    assertEquals([await response.text(), response.ok], ["", true]);
    const hasMoved = async (): Promise<boolean> => {
      await sleep(20);
      return (await client.queue("shoveled").info()).ready >= messages;
    };
    await until("the shovel has moved all messages", hasMoved, longSeconds);
  });
  return { commandSeconds, commandPeakMiB, shovelSeconds };
}
