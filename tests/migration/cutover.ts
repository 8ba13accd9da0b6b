/**
 * The cutover and the rollback of docs/clients/migrating-from-rabbitmq.md, while Celery and amqplib
 * programs run, and the command and a leader are killed.
 *
 * @module
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Nemesis } from "../process/nemesis.ts";
import { longSeconds, type ShellCommand } from "../process/shell.ts";
import { until } from "../waiting.ts";
import { commandsUnder } from "./manual.ts";
import { MAIL_LENGTH_MAX, OPERATOR } from "./old_installation.ts";
import { finish, type Site, type Tally, tally } from "./site.ts";

/** The manual's commands, with the flags that it names for such an installation. */
function manual(heading: string, line = 0): string {
  const command = commandsUnder(heading).at(-1)!.trim().split("\n").at(line)!;
  return `exec ${command} ${
    command.includes(" migrate ") ? "--delay-queue '*.delay'" : "--with-user admin"
  }`;
}

export class Cutover {
  readonly #site: Site;
  readonly #messages: number;
  /** The number of messages in each of the queues whose order is checked. */
  readonly #ordered: number;
  #stepStart = performance.now();

  constructor(site: Site, messages: number) {
    this.#site = site;
    this.#messages = messages;
    this.#ordered = Math.ceil(messages / 5);
  }

  async forward(): Promise<Tally> {
    const site = this.#site;
    const { operator, client, oldAddress, newAddresses, directory } = site;
    await Deno.writeTextFile(`${directory}/slow`, "");
    await this.#fill(oldAddress, oldAddress, this.#messages);
    await this.#edgeCases(oldAddress, "obstruct");
    const oldPublishers = this.#startPublishers(oldAddress, oldAddress);
    const oldConsumers = await this.#startConsumers(oldAddress, oldAddress);
    this.#report("RabbitMQ is filled, and its programs run");

    for (let run = 0; run < 2; run++) await operator.output(manual("Import and check", -2));
    const policies = await operator.output("rabbitmqctl -q list_queues name policy");
    const { maxReady } = (await client.queue("located").info()).settings;
    assertEquals(maxReady, /^located\s+located$/m.test(policies) ? 7 : -1);
    await this.#passObstacles();
    await this.#waitForUnacked();
    await operator.output(manual("Import and check", -1));
    this.#report("Import and check");

    // The applications do not reconnect, so they avoid the node that will be killed.
    const leader = await this.#leaderOf("shop/orders");
    const [first, second] = newAddresses.filter((_, at) => at + 1 !== leader) as [string, string];
    const consumers = await this.#startConsumers(first, second);
    await finish(oldConsumers, "SIGTERM");
    await Deno.remove(`${directory}/slow`);
    await this.#moveCopies('"$old" "$new"');
    const published = async () => (await client.queue("shop/orders").info()).published;
    const moving = await this.#interruptedMove(manual("Switch and move"), leader, published);
    const publishers = this.#startPublishers(second, first);
    await Promise.all(publishers.map((one) => one.printed(/publishing/, longSeconds)));
    await finish(oldPublishers, "SIGTERM");
    moving.signal("SIGINT");
    assertMatch((await moving.result()).stdout, /^queue +taken +stored +left +dropped$/m);
    await operator.output(manual("Finish"), longSeconds);
    this.#report("Switch, move and finish");

    await finish(publishers, "SIGTERM");
    const result = await this.#verify(first);
    await finish(consumers, "SIGTERM");
    return result;
  }

  /** The counts include those of the cutover. */
  async back(): Promise<Tally> {
    const site = this.#site;
    const { operator, client, oldAddress, newAddresses } = site;
    const leader = await this.#leaderOf("shop/orders");
    const [first, second] = newAddresses.filter((_, at) => at + 1 !== leader) as [string, string];
    await this.#fill(first, second, Math.ceil(this.#messages / 5));
    await operator.output(`rabbitmqctl set_user_tags ${OPERATOR.name} administrator impersonator`);
    const consumers = await this.#startConsumers(oldAddress, oldAddress);
    await this.#moveCopies('"$new" "$old"');
    // RabbitMQ does not report the use of a byte limit. After an interruption, this queue would
    // therefore wait for consumers, and it has none.
    await operator.output('flowmq migrate "$new" "$old" --definitions "$api" --queue bytes');
    const acked = async () => (await client.queue("shop/orders").info()).acked;
    const moving = await this.#interruptedMove(`${manual("Rollback")} --follow`, leader, acked);
    moving.signal("SIGINT");
    await moving.result();
    await operator.output(manual("Rollback"), longSeconds);
    this.#report("Rollback");
    const result = await this.#verify(oldAddress);
    await finish(consumers, "SIGTERM");
    return result;
  }

  /** What cannot move is reported, and stays in RabbitMQ. */
  async #passObstacles(): Promise<void> {
    const { operator, oldAddress } = this.#site;
    const blocked = await operator.run(manual("Finish"));
    assertEquals(blocked.code, 5, blocked.stderr);
    assertMatch(blocked.stderr, /^cannot move: \/:shop\/orders: it is not imported/m);
    const large = await operator.run('flowmq migrate "$old" "$new" --queue large --json');
    const { problem, ...counts } = JSON.parse(large.stdout);
    assertEquals([large.code, counts.stored, counts.left], [1, 1, 2]);
    assertMatch(problem, /raise --message-bytes-max/);
    const denied = await operator.run(
      "FLOWMQ_RABBITMQ_PASSWORD_FILE= FLOWMQ_RABBITMQ_PASSWORD=shop-secret " +
        `flowmq migrate amqp://shop@${oldAddress}/billing "$new" --queue celery --dry-run`,
    );
    assertEquals([denied.code, denied.stderr.includes("shop-secret")], [5, false], denied.stderr);
    await this.#edgeCases(oldAddress, "clear");
    await operator.output("flowmq queue purge large");
  }

  /** A client that is not a consumer can still hold messages, and return them to the front. */
  async #waitForUnacked(): Promise<void> {
    const { operator, oldAddress } = this.#site;
    const holder = this.#site.start("admin", oldAddress, "node edge_cases.mjs hold");
    await holder.printed(/holding/, longSeconds);
    const line = 'flowmq migrate "$old" "$new" --definitions "$api" --queue held --json';
    const held = await operator.run(`${line} --timeout 2s`);
    const { stored, left, problem } = JSON.parse(held.stdout);
    assertEquals([held.code, stored, left], [1, 0, 2]);
    assertMatch(problem, /holds 1 unacked message/);
    await finish([holder], "SIGTERM");
    assertEquals(JSON.parse(await operator.output(line)).stored, 2);
  }

  /** Without an interruption, so that a second copy of the message with `CC` is an error. */
  async #moveCopies(ends: string): Promise<void> {
    await this.#site.operator.output(
      `flowmq migrate ${ends} --definitions "$api" --queue audit --queue '*é*'`,
    );
  }

  /** Kills the command in the middle, and then a leader. Returns the second run. */
  async #interruptedMove(
    line: string,
    leader: number,
    progress: () => Promise<number>,
  ): Promise<ShellCommand> {
    const { operator, cluster, newAddresses } = this.#site;
    const advance = async (run: ShellCommand): Promise<void> => {
      const goal = await progress() + this.#messages / 100;
      await until(
        "messages move",
        async () => run.hasEnded || await progress() > goal,
        longSeconds,
      );
      assert(!run.hasEnded, run.stderr);
    };
    // The command starts with the node that will be killed.
    const addresses = [newAddresses[leader - 1], ...newAddresses];
    await using killed = operator.start(line);
    await advance(killed);
    killed.signal("SIGKILL");
    await killed.result();
    const second = operator.start(`new=amqp://${addresses}; ${line}`);
    await advance(second);
    await cluster.node(leader).kill();
    await cluster.node(leader).start();
    return second;
  }

  async #leaderOf(queue: string): Promise<number> {
    const { client, cluster } = this.#site;
    const { shard } = (await client.queue(queue).info()).partitions[0]!;
    return (await new Nemesis(cluster, client).leader(undefined, shard)).nodeId;
  }

  async #fill(shop: string, billing: string, messages: number): Promise<void> {
    const tasks = Math.ceil(messages / 50);
    await finish([
      ...this.#startPublishers(shop, billing, `${messages - tasks}`, `${tasks}`),
      this.#site.start("mailer", shop, `node orders.mjs publish mail ${MAIL_LENGTH_MAX}`),
    ]);
    await this.#edgeCases(shop, `fill ${this.#ordered}`);
  }

  async #verify(address: string): Promise<Tally> {
    const duplicates = await this.#edgeCases(address, `check ${this.#ordered}`);
    console.log(
      `The ordered queues are complete and in order, with ${Number(duplicates)} duplicates`,
    );
    return await tally(this.#site);
  }

  #edgeCases(address: string, command: string): Promise<string> {
    return finish([this.#site.start("admin", address, `node edge_cases.mjs ${command}`)]);
  }

  async #startConsumers(shop: string, billing: string): Promise<ShellCommand[]> {
    const worker = "conda/bin/celery -A tasks worker -c 1 -l info --without-mingle 2>&1";
    const consumers = [
      this.#site.start("shop", shop, "node orders.mjs consume orders orders.failed"),
      this.#site.start("billing", billing, worker),
      this.#site.start("mailer", shop, "node orders.mjs consume mail"),
    ];
    await Promise.all(consumers.map((one) => one.printed(/consuming| ready\./, longSeconds)));
    return consumers;
  }

  /** Without counts, they publish until they are stopped. */
  #startPublishers(shop: string, billing: string, orders = "", tasks = ""): ShellCommand[] {
    return [
      this.#site.start("shop", shop, `node orders.mjs publish orders ${orders}`),
      this.#site.start("billing", billing, `conda/bin/python tasks.py ${tasks}`),
    ];
  }

  #report(step: string): void {
    console.log(`${step} (${((performance.now() - this.#stepStart) / 1_000).toFixed(1)} s)`);
    this.#stepStart = performance.now();
  }
}
