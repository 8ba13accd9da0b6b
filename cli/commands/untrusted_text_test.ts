/**
 * Checks that user-controlled text is escaped in all human-readable output.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { backupOf, createQueue, ShardOfOne } from "../../server/broker/backup/_testing.ts";
import { JOB_LIST_STATES } from "../../format/job_status.ts";
import { connect, UnrecoverableError } from "../../mod.ts";
import { flowmq, SMALL_FILES, withDirectory, withNode } from "../_testing.ts";
import { commands } from "./mod.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { type LogFormat, StderrLogger } from "../node/stderr_logger.ts";

/** Invisible characters, and a long run of combining marks. */
const unseen = "\u2028\u2029\u202e\u2066\u200b\ufeff\u3164\u{e0041}a" + "\u0301".repeat(12);
/** Starts a new line, moves the cursor, and changes colors and the window title. */
const nasty = `x\nforged\r\b\t\x1b[35m\x1b]0;title\x07\x1b[2J\u009b8m${unseen}`;
/**
 * The hostile text for bodies. It has no newlines or tabs, which are printed unescaped in a body.
 */
const body = nasty.replaceAll(/[\n\t]/g, "");
/** The hostile text for queue names, which cannot contain control characters. */
const queue = `q${unseen}`;

/**
 * Commands that this test skips: they print only their own input, and no text from a cluster. The
 * test of `migrate`, which needs two clusters, has its own check.
 */
const withoutUsersText =
  /^(serve|dev|demo|bench|simulate|completion|version|migrate|config check|cluster (add|replace)|secure .*)$/;

/** The color codes that the program itself emits. */
// deno-lint-ignore no-control-regex
const ownColors = /\x1b\[(1|2|22|31|32|33|36|39)m/g;

function assertHarmless(what: string, output: string): void {
  const unsafe = /[^\P{C}\n]|\p{Zl}|\p{Zp}|\u3164|\p{M}{7}|^forged/mu.exec(
    output.replaceAll(ownColors, ""),
  );
  if (unsafe !== null) {
    const around = output.slice(Math.max(0, unsafe.index - 100), unsafe.index + 40);
    throw new Error(`${what} prints ${JSON.stringify(unsafe[0])} in ${JSON.stringify(around)}`);
  }
}

Deno.test("every command escapes user-controlled text", async () => {
  await withDirectory(async (parent) => {
    const dataDirectory = `${parent}/${nasty}`;
    const variables: Record<string, string> = {};
    const printed = new Set<string>();

    await withNode(async (call, server) => {
      /** Runs a command on a terminal, and checks its output. */
      async function tell(name: string, ...rest: string[]): Promise<string> {
        printed.add(name);
        const terminal = new MemoryTerminal({ variables, isTerminal: true });
        const run = /^(log |config |cluster (recover|fork)|backup check)/.test(name)
          ? flowmq
          : call;
        const { stdout, stderr } = await run([...name.split(" "), ...rest], terminal);
        const all = stdout + stderr.join("\n");
        assert(
          !all.includes("(see flowmq"),
          `this test calls flowmq ${name} in a wrong way: ${all}`,
        );
        const what = `flowmq ${name} ${rest.filter((word) => word.startsWith("-")).join(" ")}`;
        assertHarmless(what, all);
        return stdout;
      }
      /** Checks both the text and the JSON output. */
      async function tellBoth(name: string, ...rest: string[]): Promise<void> {
        await tell(name, ...rest);
        for (const line of (await tell(name, ...rest, "--json")).trim().split("\n")) {
          if (line !== "") JSON.parse(line);
        }
      }
      await using client = await connect(server, { name: nasty });
      const settings = ["--history", "1h", "--max-deliveries", "1", "--order", "fifo"];
      await tellBoth("queue add", queue, ...settings);
      await tellBoth("queue edit", queue, "--lease", "1m", "--tag", `${nasty}=${nasty}`);
      const properties = ["--key", nasty, "--header", `${nasty}: ${nasty}`, "--unique"];
      for (const unique of ["a", "b", "c", "d", "e"]) {
        await tellBoth("pub", queue, body, ...properties, nasty + unique);
      }
      await tell("pub", queue, body, "--producer", nasty, "--sequence", "1");
      await tellBoth("sub", queue, "--count", "1", "--reject", nasty);
      await tell("sub", queue, "--count", "1", "--nack", nasty);
      await tell("sub", queue, "--count", "1");
      const over = new AbortController();
      const worker = client.queue(`asked ${queue}`).work((request) => {
        if (request.key === undefined) return body;
        throw new UnrecoverableError(nasty);
      }, { signal: over.signal });
      await tellBoth("request", `asked ${queue}`, body);
      await tell("request", `asked ${queue}`, body, "--key", nasty);
      over.abort();
      await worker;

      const jobs = `jobs ${queue}`;
      await client.createQueue(jobs, { resultTtlMs: 60_000, maxDeliveries: 1 });
      await client.queue(jobs).publishBatch(["text", "json", "error"].map((body) => ({ body })));
      await client.queue(jobs).work((job) => {
        job.progress({ [nasty]: nasty });
        if (job.text() === "error") throw new Error(nasty);
        return job.text() === "text" ? body : { [nasty]: nasty };
      }, { maxJobs: 3, onFailure: () => {} });
      for (const id of [0, 1, 2].map((offset) => `${jobs}/0/${offset}`)) {
        for (const name of ["get", "wait", "cancel"]) await tellBoth(`job ${name}`, id);
      }
      await tellBoth("batch create", jobs, body);
      const { ticket } = await client.batches.create({ completion: { queue: jobs, body } });
      await tellBoth("batch seal", ticket, "--count", "1");
      await tellBoth("batch ls", jobs);
      for (const name of ["get", "cancel", "wait", "members"]) {
        await tellBoth(`batch ${name}`, ticket);
      }

      const topic = `events ${queue}`;
      const filter = ["--routing-key", nasty, "--header", `${nasty}: ${nasty}`];
      await tellBoth("topic add", topic, "--tag", `${nasty}=${nasty}`);
      await tellBoth("topic edit", topic, "--fallback", `missing ${queue}`);
      await tellBoth("topic subscribe", topic, queue, ...filter, "--name", nasty);
      await tellBoth("topic subscribe", topic, jobs, "--pattern", nasty);
      await tellBoth("topic route", topic, ...filter);
      assertEquals((await client.topic(topic).subscriptions()).length, 2);
      await tellBoth("topic ls");
      await tellBoth("topic info", topic);
      await tell("queue info", jobs);
      await tellBoth("topic unsubscribe", topic, jobs, "--pattern", nasty);
      await tellBoth("topic rm", topic);
      for (const name of ["add", "info", "route", "rm"]) await tell(`topic ${name}`, nasty);

      const policy = ["--pattern", `${queue}*`, "--limit", "max-messages=1000"];
      await tellBoth("policy set", "tenant", ...policy);
      await tellBoth("policy ls");
      await tellBoth("policy ls", "--queue", queue);
      assert((await tell("policy info", "tenant")).includes("above a limit"));
      await tellBoth("policy info", "tenant");
      await tell("policy set", "other", "--pattern", nasty);
      await tell("policy set", nasty, ...policy);
      await tell("queue edit", queue, "--max-messages", "2000");
      for (const name of ["tenant", nasty]) await tellBoth("policy rm", name);
      await tellBoth("policy info", nasty);

      await tellBoth("definitions export");
      const definitions = `${parent}/${unseen}.json`;
      const declared = { name: `${queue}.declared`, tags: { [unseen]: nasty } };
      for (const content of [{ [nasty]: [] }, { queues: [declared] }]) {
        await Deno.writeTextFile(definitions, JSON.stringify(content));
        await tellBoth("definitions diff", definitions, "--prune");
        await tellBoth("definitions apply", definitions);
      }

      // Keep one message leased.
      const deliveries = client.queue(queue).consume({ prefetch: 1 })[Symbol.asyncIterator]();
      const { offset } = (await deliveries.next()).value!;

      await tellBoth("export", queue);
      await tellBoth("import", queue);
      const backup = `${parent}/all.backup`;
      const shard = new ShardOfOne(0);
      createQueue([shard], `saved ${queue}`);
      Deno.writeFileSync(backup, await backupOf([shard]));
      await tellBoth("restore", backup);
      await tell("restore", backup, "--queue", nasty);
      await tellBoth("queue ls");
      await tellBoth("queue info", queue);
      await tellBoth("queue peek", queue);
      for (const state of JOB_LIST_STATES) await tellBoth("job ls", queue, "--state", state);
      await tell("queue peek", queue, "--long");
      for (let at = 0; at <= offset; at++) {
        await tellBoth("msg get", `${queue}/0/${at}`);
        await tellBoth("msg history", `${queue}/0/${at}`);
        await tellBoth("explain", `${queue}/0/${at}`);
      }
      await tellBoth("explain", queue);
      await tellBoth("top");
      await tellBoth("queue dlq ls", queue);
      await tellBoth("queue dlq redrive", queue, "0", nasty);
      await tellBoth("queue dlq redrive", queue);
      await tellBoth("queue dlq redrive", queue, "--background", "--rate", "1");
      await tell("queue dlq redrives", queue);
      await tellBoth("queue dlq cancel", queue);
      await tellBoth("queue replay", queue, "--since", "1h");
      await tellBoth("cluster status");
      await tellBoth("connection ls");
      await tellBoth("connection close", nasty);
      await tellBoth("producer rm", "--user", nasty);
      await tellBoth("quarantine lift", "--shard", "0");
      await tellBoth("quarantine drop", "--shard", "0", "--partition-id", "1");
      await tellBoth("cluster upgrade check");
      await tellBoth("cluster upgrade finish");
      await tellBoth("ping");
      await tellBoth("cluster edit", "--shards", "12");
      await tellBoth("cluster remove", "9");
      await tellBoth("cluster drain", "1", "--end");
      await tellBoth("verify");
      const file = `${parent}/${nasty}.backup`;
      await tell("backup", file);
      await tell("backup", `${file}2`, "--json");
      await tellBoth("backup check", file);
      await tellBoth("backup record-success");

      const schedule = ["--body", body, "--key", nasty, "--header", `${nasty}: ${nasty}`];
      await tellBoth("queue schedule add", queue, "--id", unseen, "--every", "1h", ...schedule);
      await tellBoth("queue schedule ls", queue);
      for (const change of ["pause", "resume", "rm"]) {
        await tellBoth(`queue schedule ${change}`, queue, unseen);
        await tell(`queue schedule ${change}`, queue, nasty);
      }

      await tellBoth("cluster recover", dataDirectory);
      await tellBoth("cluster fork", dataDirectory, "--name", nasty);
      await tellBoth("log inspect", dataDirectory);
      await tellBoth("log dump", dataDirectory);
      await tellBoth("log verify", dataDirectory);
      const entry = ["--shard", "0", "--index", "3", "--term", "1"];
      await tellBoth("log skip", dataDirectory, ...entry, "--force", "--dry-run");
      await tellBoth("config print", "--data", dataDirectory);

      await tellBoth("user add", nasty, "--allow", "admin");
      variables["FLOWMQ_TOKEN"] =
        (await tell("user add", "ann", "--allow", "admin", "--label", nasty)).trim();
      await tellBoth("user add", "shop", "--allow", `publish=${queue}*`, "--label", unseen);
      await tellBoth("user edit", "shop", "--allow", `consume=${queue}*`);
      await tellBoth("token add", "shop", "--label", unseen);
      await tellBoth("token ls", "shop");
      await tellBoth("token rm", "shop", nasty);
      await tellBoth("user ls");
      await tellBoth("user rm", "shop");

      await tellBoth("msg promote", `${queue}/0/${offset}`, nasty);
      await tellBoth("msg rm", `${queue}/0/${offset}`, nasty);
      await tell("queue edit", queue, "--fair-keys");
      await tellBoth("queue cooldown", queue, "--key", nasty, "--for", "1h");
      for (const change of ["cooldown", "pause", "resume", "move", "purge", "dlq purge", "rm"]) {
        await tellBoth(`queue ${change}`, queue);
        await tellBoth(`queue ${change}`, nasty);
      }
    }, { dataDirectory, storage: SMALL_FILES });

    const names = commands.filter(({ hidden }) => hidden !== true).map(({ name }) => name);
    const left = names.filter((name) => !printed.has(name) && !withoutUsersText.test(name));
    assertEquals(left, [], "commands that this test has to run, too");
  });
});

for (const format of ["text", "json"] as const satisfies readonly LogFormat[]) {
  Deno.test(`a log line in ${format} stays one line with any user-controlled text`, () => {
    const { stderr } = new MemoryTerminal();
    const log = new StderrLogger({
      format,
      level: "info",
      write: (line) => stderr.line(line),
      now: () => 0,
    });
    const error = new Error(nasty, { cause: new Error(nasty) });
    log.info("client connected", { client: nasty, queue, error, list: [nasty], [nasty]: 1 });
    assertEquals(stderr.lines.length, 1);
    assertHarmless(`the log in ${format}`, stderr.all);
    if (format === "json") assertEquals(JSON.parse(stderr.all).client, nasty);
  });
}
