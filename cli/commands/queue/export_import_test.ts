import { assert, assertEquals, assertMatch } from "@std/assert";
import { connect } from "../../../mod.ts";
import { withDirectory, withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { MemoryTerminal } from "../../terminal/_memory_terminal.ts";

const HOUR = 3_600_000;

Deno.test("a value keeps its type through flowmq export and flowmq import", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    const values = ["42", 42, "{}", {}, Uint8Array.of(49), Uint8Array.of(255), "\ufeffnull"];
    await client.queue("old").publishBatch(values.map((body) => ({ body })));
    await call("import new", (await call("export old")).stdout);
    assertEquals(await Array.fromAsync(client.queue("new").peek(), ({ value }) => value), values);
  }));

Deno.test("flowmq export exits with 1 if its reader closes the pipe", () =>
  withNode(async (call) => {
    await call("pub jobs x");
    const terminal = new MemoryTerminal();
    terminal.stdout.isClosed = true;
    const { code, stderr } = await call("export jobs", terminal);
    assertEquals(code, ExitCode.failed);
    assertEquals(stderr, ["flowmq: the export is incomplete: the reader closed the pipe"]);
  }));

Deno.test("flowmq export writes all publish options, and flowmq import reads them", () =>
  withNode(async (call, server, cluster) => {
    await using client = await connect(server);
    const old = client.queue("old");
    const bytes = Uint8Array.of(255, 0, 10);
    const at = Date.now() + 2 * HOUR;
    await old.publish("größer\n\u2028", { key: "k", headers: { a: "ü\n" }, priority: 9 });
    await old.publish(bytes, { unique: "u", ttlMs: HOUR });
    await old.publish("later", { delayMs: HOUR, ttlMs: 2 * HOUR });
    await old.publish("dated", { at });
    await old.publish("never", { at, ttlMs: HOUR });
    await old.publish("gone", { ttlMs: 1 });
    await cluster.advance(2);
    const consumer = old.consume({ prefetch: 1 });
    await consumer.next();

    const { stdout, code } = await call("export old");
    assertEquals(code, ExitCode.ok);
    const records = stdout.trimEnd().split("\n").map((line) => JSON.parse(line));
    const left = (record: typeof records[number], name: "delayMs" | "ttlMs") => {
      const ms = record.options[name];
      assert(ms > HOUR - 60_000 && ms <= 2 * HOUR, `${name} is ${ms}`);
      delete record.options[name];
    };
    left(records[1], "ttlMs");
    left(records[2], "ttlMs");
    left(records[2], "delayMs");
    left(records[4], "ttlMs");
    assertEquals(records, [
      { key: "k", headers: { a: "ü\n" }, options: { priority: 9 }, body: "größer\n\u2028" },
      { options: { unique: "u" }, bodyBase64: "/wAK" },
      { options: {}, body: "later" },
      { options: { atMs: at }, body: "dated" },
      { options: { atMs: at }, body: "never" },
    ]);

    // The queue's default delay must not apply to imported messages, which have already waited.
    await client.createQueue("new", { delayMs: HOUR });
    const taken = await call("import new --json", stdout);
    assertEquals(JSON.parse(taken.stdout), { queue: "new", messages: 5, known: 0 });
    const seen = await Array.fromAsync(client.queue("new").peek(), (one) => [
      one.state,
      one.key,
      one.headers,
      one.body,
      one.options.priority,
      one.options.unique,
    ]);
    const text = (text: string) => new TextEncoder().encode(text);
    assertEquals(seen, [
      ["ready", "k", { a: "ü\n" }, text("größer\n\u2028"), 9, undefined],
      ["ready", undefined, {}, bytes, undefined, "u"],
      ["delayed", undefined, {}, text("later"), undefined, undefined],
      ["delayed", undefined, {}, text("dated"), undefined, undefined],
      ["delayed", undefined, {}, text("never"), undefined, undefined],
    ]);
    assertEquals((await call("pub newer --from-json", stdout)).code, ExitCode.ok);
  }));

Deno.test("flowmq export creates an owner-only file, and none on failure", () =>
  withNode(async (call) =>
    await withDirectory(async (directory) => {
      const path = `${directory}/q.jsonl`;
      assertEquals((await call(["export", "q", path])).code, ExitCode.notFound);
      await call("pub q", "a\nb\n");
      assertMatch((await call(["export", "q", path])).stdout, /^2 messages of queue q in /);
      if (Deno.build.os !== "windows") assertEquals(Deno.statSync(path).mode! & 0o777, 0o600);
      assertMatch((await call(["export", "q", path])).stderr[0]!, /q\.jsonl already exists: /);
      assertMatch(
        (await call(["export", "q", `${directory}/missing/q.jsonl`])).stderr[0]!,
        /^flowmq: directory .*missing does not exist: create it/,
      );
      assertMatch((await call(["import", "copy", path])).stdout, /^2 messages confirmed /);
      assertEquals((await call("sub copy --no-wait")).stdout, "a\nb\n");
      assertMatch(
        (await call(["import", "copy", `${directory}/x`])).stderr[0]!,
        /^flowmq: cannot open .*x: no such file/,
      );
    })
  ));

Deno.test("flowmq import names the line that cannot be stored", () =>
  withNode(async (call) => {
    const importError = async (lines: string) => {
      const { code, stderr } = await call("import q", lines);
      assertEquals(code === ExitCode.ok, false);
      return stderr[0]!;
    };
    assertMatch(
      await importError('{"body":"a"}\n\n{"key":"b"}\n'),
      /1 message confirmed; .* line 3 is no/,
    );
    const late = '{"body":"a"}\n\n{"body":"b","options":{"priority":16}}\n';
    assertMatch(await importError(late), /line 3 was not confirmed: .* priority /);
    assertMatch((await call("import none --no-create", "")).stderr[0]!, /queue "none" not found/);
  }));

Deno.test("flowmq import --producer resumes an interrupted import in each partition", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    await client.createQueue("q", { partitions: 3 });
    const lines = Array.from(
      { length: 2_000 },
      (_, at) =>
        JSON.stringify(at % 3 === 0 ? { body: `${at}` } : { body: `${at}`, key: `k${at % 7}` }),
    );
    const part = lines.slice(0, 700).join("\n");
    assertEquals((await call("import q --producer july", part)).code, ExitCode.ok);
    const rest = await call("import q --producer july --json", lines.join("\n"));
    assertEquals(JSON.parse(rest.stdout), { queue: "q", messages: 2_000, known: 700 });
    const bodies = new Map<string | undefined, number[]>();
    for await (const { key, body } of client.queue("q").peek({ pageSize: 1_000 })) {
      const number = Number(new TextDecoder().decode(body));
      bodies.set(key, [...bodies.get(key) ?? [], number]);
    }
    const all = [...bodies.values()].flat().sort((a, b) => a - b);
    assertEquals(all, lines.map((_, at) => at));
    for (const [key, own] of bodies) {
      if (key !== undefined) assertEquals(own, own.toSorted((a, b) => a - b), key);
    }
  }));

Deno.test("messages that share a deduplication key are all imported, and the window is preserved", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    const jobs = client.queue("jobs");
    await jobs.publish("first", { unique: "job", uniqueUntil: "delivery" });
    const consumer = jobs.consume({ prefetch: 1 });
    await consumer.next();
    await jobs.publish("second", { unique: "job", uniqueUntil: "delivery" });
    await jobs.publish("timed", { unique: "hour", uniqueForMs: HOUR, uniqueDigest: "d" });
    const { stdout } = await call("export jobs");
    const options = stdout.trimEnd().split("\n").map((line) => JSON.parse(line).options);
    const { uniqueForMs, ...timed } = options[2];
    assert(uniqueForMs > HOUR - 60_000 && uniqueForMs <= HOUR);
    assertEquals(
      [options[0], options[1], timed],
      [
        undefined,
        { unique: "job", uniqueUntil: "delivery" },
        { unique: "hour", uniqueDigest: "d" },
      ],
    );
    for (const flags of ["", " --producer p"]) {
      const target = `copy${flags.length}`;
      const taken = await call(`import ${target}${flags} --json`, stdout);
      assertEquals(JSON.parse(taken.stdout), { queue: target, messages: 3, known: 0 });
    }
    const again = { unique: "hour", uniqueForMs: HOUR, uniqueDigest: "d" };
    assert((await client.queue("copy0").publish("again", again)).duplicate);
    await consumer.close();
  }));

Deno.test("flowmq export writes to stdout if the file is a dash", () =>
  withNode(async (call) => {
    await call("pub jobs a");
    assertEquals(JSON.parse((await call("export jobs -")).stdout).body, "a");
  }));
