import { assert, assertEquals, assertMatch } from "@std/assert";
import { type Client, connect } from "../../mod.ts";
import { until } from "../../tests/waiting.ts";
import { type Call, flowmq, withDirectory, withNode } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

/** More than the outbox takes for one partition, so that the rest wait in their source. */
const COUNT = 1_200;
const bodies = Array.from({ length: COUNT }, (_, at) => `${at}`);

type Kind = "topic" | "feeds";

/** A topic or a queue with `feeds`, and its full target. */
class Fixture {
  readonly source: string;
  readonly target: string;
  readonly #call: Call;
  readonly #client: Client;
  readonly #path: string;

  constructor(call: Call, client: Client, directory: string, kind: Kind, name: string) {
    this.source = kind === "topic" ? `topic:${name}` : `hub-${name}`;
    this.target = `${kind}-${name}`;
    this.#call = call;
    this.#client = client;
    this.#path = `${directory}/${this.target}`;
  }

  async create(): Promise<this> {
    const { source, target } = this;
    await this.#client.createQueue(target, { maxMessages: 1 });
    if (source.startsWith("topic:")) {
      await this.#client.topics.create(source.slice(6));
      await this.#client.topic(source.slice(6)).subscribe(target);
    } else await this.#client.createQueue(source, { feeds: [{ queue: target }], feedsOnly: true });
    await this.#client.queue(target).publish("first");
    return this;
  }

  async fill(): Promise<this> {
    await this.#client.queue(this.source).publishBatch(bodies.map((body) => ({ body })));
    return this;
  }

  async backup(...queues: string[]) {
    await Deno.remove(this.#path).catch(() => {});
    const selection = queues.flatMap((queue) => ["--queue", queue]);
    return JSON.parse((await this.#call(["backup", this.#path, ...selection, "--json"])).stdout);
  }

  get path(): string {
    return this.#path;
  }

  async restore(flags: string) {
    const { code, stdout, stderr } = await this.#call(`restore ${this.#path} ${flags} --json`);
    return { code, ...(code === 0 && JSON.parse(stdout)), notes: stderr.join("\n") };
  }

  /** Lifts the limit of a queue, and returns its bodies once none is in transit. */
  async arrived(queue = this.target): Promise<string[]> {
    await this.#client.editQueue(queue, { maxMessages: 0 });
    const handle = this.#client.queue(queue);
    await until("all copies arrive", async () => (await handle.incoming({ limit: 0 })).count === 0);
    return await Array.fromAsync(handle.peek(), (one) => one.text());
  }
}

Deno.test("backups and restores account for messages in transit", (t) =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await using client = await connect(server);
      const all = ["first", ...bodies];
      const fixture = (kind: Kind, name: string) =>
        new Fixture(call, client, directory, kind, name).create();
      const forBothKinds = (name: string, id: string, test: (f: Fixture) => Promise<void>) =>
        t.step(name, async () => {
          const kinds = ["topic", "feeds"] as const;
          for (const kind of kinds) await test(await fixture(kind, id));
        });

      await forBothKinds("a queue is restored with the copies that wait for it", "a", async (f) => {
        await f.fill();
        for (const [at, selection] of [[f.source, f.target], [f.target]].entries()) {
          const { messages, inTransit } = await f.backup(...selection);
          assertEquals([messages, inTransit], [1, COUNT]);
          const { stdout } = await flowmq(["backup", "check", f.path, "--json"]);
          assertEquals(JSON.parse(stdout).onTheirWay, COUNT);
          const copy = `${f.target}-${at}`;
          assertEquals((await f.restore(`--queue ${f.target} --as ${copy}`)).messages, all.length);
          const restored = await Array.fromAsync(client.queue(copy).peek());
          assertEquals(restored.map((one) => one.text()), all);
          const topic = f.source === "topic:a" ? "a" : undefined;
          assertEquals(restored.at(-1)!.headers["flowmq-topic"], topic);
        }
      });

      await forBothKinds("replacing a source reports discarded copies", "b", async (f) => {
        await (await f.fill()).backup();
        const flags = `--queue ${f.source} --replace`;
        const force = " --force";
        for (const more of ["", " --dry-run"]) {
          const { code, notes } = await f.restore(flags + more);
          assertEquals(code, ExitCode.refused);
          assertMatch(notes, /would discard \d+ confirmed messages .* for queue ".*-b".*--force/);
        }
        const both = await f.restore(`${flags} --queue ${f.target} --dry-run`);
        assertEquals([both.messages, both.skippedMessages], [all.length, undefined]);
        const planned = await f.restore(`${flags}${force} --dry-run`);
        const done = await f.restore(flags + force);
        for (const { skippedMessages, discardedMessages, notes } of [planned, done]) {
          assertEquals([skippedMessages, discardedMessages], [COUNT, done.discardedMessages]);
          assertMatch(
            notes,
            /skipped 1,200 messages in transit[^]*--force discards \d+ confirmed/,
          );
        }
        assertMatch(
          done.notes,
          /^topic/.test(f.source) ? /1 existing topic$/m : /1 existing queue/,
        );
        assert(done.discardedMessages > 0);
        assertEquals(await f.arrived(), all.slice(0, -done.discardedMessages));
      });

      await forBothKinds("a replaced queue gets the copies in transit to it", "c", async (f) => {
        await f.backup(f.target);
        const { notes } = await (await f.fill()).restore("--replace");
        assertMatch(notes, /also gets 1,200 pending messages/);
        assertEquals(await f.arrived(), all);
      });

      await t.step("copies for a partition that the backup lacks are reported", async () => {
        const f = await fixture("topic", "d");
        await f.backup(f.target);
        await client.editQueue(f.target, { partitions: 2 });
        assertEquals((await (await f.fill()).restore("--replace")).code, ExitCode.refused);
        const { discardedMessages, notes } = await f.restore("--replace --force");
        assert(discardedMessages > 0);
        assertMatch(notes, /\d+ confirmed messages in transit to partitions that the backup lacks/);
      });

      await t.step("a queue at a byte limit is restored with the copies in transit", async () => {
        for (const limit of ["maxBytes", "maxReadyBytes"]) {
          const f = await fixture("feeds", limit);
          await client.editQueue(f.target, { maxMessages: 0, [limit]: 1 });
          await client.queue(f.source).publish("in transit");
          await f.backup(f.target);
          const copy = client.queue(`${f.target}-copy`);
          assertEquals((await f.restore(`--queue ${f.target} --as ${copy.name}`)).messages, 2);
          const bodies = await Array.fromAsync(copy.peek(), (one) => one.text());
          assertEquals(bodies, ["first", "in transit"]);
        }
      });

      await t.step("pendingCopies includes the copies in the outbox", async () => {
        const f = await fixture("topic", "e");
        await client.topic("e").publishBatch([{ body: "0" }, { body: "1" }, { body: "2" }]);
        assertEquals((await client.topic("e").info()).pendingCopies, 3);
        await f.arrived();
        assertEquals((await client.topic("e").info()).pendingCopies, 0);
      });

      await t.step("a topic restored with --as delivers to no saved target", async () => {
        const f = await (await fixture("topic", "f")).fill();
        await client.topics.ensure("f", { fallback: f.target });
        await client.topics.create("live");
        await client.createQueue("own");
        await client.topic("live").subscribe("own", { routingKey: "own" });
        const { topics, inTransit } = await f.backup(f.source);
        assertEquals([topics, inTransit], [1, COUNT]);
        for (const flags of ["copy --dry-run", "copy", "live --replace"]) {
          const { skippedMessages, notes } = await f.restore(`--as topic:${flags}`);
          assertEquals(skippedMessages, COUNT);
          // The backup has the topic alone, and so none of its subscriptions.
          assertEquals(notes.includes("skipped the saved subscribers"), false);
          assertMatch(notes, /skipped the fallback of "topic:\w+", .*: "topic-f"/);
          assertEquals(notes.includes("keeps its current subscriptions"), flags.includes("live"));
        }
        for (const [name, targets] of [["copy", []], ["live", ["own"]]] as const) {
          const topic = client.topic(name);
          assertEquals((await topic.subscriptions()).map(({ target }) => target), [...targets]);
          await topic.publish("stray");
        }
        assertEquals(await f.arrived(), all);
      });

      await t.step("a restore names a dead-letter topic that it does not restore", async () => {
        const f = await fixture("feeds", "g");
        await client.editQueue(f.target, { deadLetterTopic: "g" });
        await f.backup(f.target);
        const notes = async () => (await f.restore("--replace --dry-run")).notes;
        assertMatch(await notes(), /sends dead letters to topic "g", which is not part/);
      });

      await t.step("backup --queue selects topics by pattern", async () => {
        const f = await fixture("topic", "selected");
        assertEquals((await f.backup("topic:sel*")).queues, 0);
        assertEquals((await f.restore("--replace --dry-run")).topics, ["selected"]);
      });
    })
  ));
