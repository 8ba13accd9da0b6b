import { assertEquals, assertMatch } from "@std/assert";
import { connect } from "../../../mod.ts";
import { withDirectory, withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq batch creates, seals, awaits, lists and cancels batches", async () => {
  await withNode(async (call) => {
    const ticket = (await call("batch create albums album-7")).stdout.trim();
    await call(`pub photos one --join ${ticket}`);
    assertEquals((await call("pub photos one --join albums/0/0")).code, ExitCode.usage);
    assertEquals((await call(`batch seal ${ticket}`)).code, ExitCode.usage);
    assertMatch((await call(`batch seal ${ticket} --count 1`)).stdout, /albums\/0\/0 is sealed/);
    await call("sub photos --count 1");
    const done = await call(`batch wait ${ticket} --json`);
    assertEquals([done.code, JSON.parse(done.stdout).succeeded], [ExitCode.ok, 1]);
    assertEquals((await call("sub albums --count 1")).stdout, "album-7\n");
    await call("batch create albums");
    assertMatch((await call("batch cancel albums/0/1")).stdout, /is canceled/);
    assertEquals((await call("batch wait albums/0/1")).code, ExitCode.failed);
    assertMatch((await call("batch ls albums")).stdout, /0\/0 +completed[^]*0\/1 +canceled/);
    assertEquals((await call("batch get albums/0/2")).code, ExitCode.notFound);

    const create = () => call("batch create albums --unique k");
    await create();
    await call(`batch seal ${(await create()).stdout.trim()} --count 0`);
    const { code, stdout } = await create();
    assertEquals([code, stdout], [ExitCode.ok, ""]);
    assertMatch((await call("batch ls albums")).stdout, /0\/2 +replaced[^]*0\/3 +completed/);
  });
});

Deno.test("commands reject the ticket of another batch, and pub that of a finished one", async () => {
  await withNode(async (call) => {
    const ticket = (await call("batch create albums")).stdout.trim();
    const wrong = `${"0".repeat(32)}:albums/0/0`;
    for (const command of ["batch get", "batch cancel", "batch wait", "pub photos one --join"]) {
      assertEquals((await call(`${command} ${wrong}`)).code, ExitCode.notFound, command);
    }
    assertEquals(
      (await call(`pub photos one --join ${ticket.replace("albums", "x")}`)).code,
      ExitCode.notFound,
    );
    assertMatch((await call(`batch get ${ticket}`)).stdout, /is open/);
    assertMatch((await call(`batch cancel ${ticket}`)).stdout, /is canceled/);
    assertEquals((await call(`pub photos one --join ${ticket}`)).code, ExitCode.refused);
    assertEquals((await call("queue info photos")).code, ExitCode.notFound);
  });
});

Deno.test("flowmq export warns about jobs of batches", async () => {
  await withNode(async (call) => {
    await call("batch create albums");
    await call("pub albums ordinary");
    assertMatch((await call("export albums")).stderr.join(), /has 1 job of batches/);
  });
});

Deno.test("a copy of a member that is restored without its batch is an ordinary job", async () => {
  await withDirectory((directory) =>
    withNode(async (call) => {
      const ticket = (await call("batch create albums")).stdout.trim();
      await call(`pub photos one --join ${ticket}`);
      await call(["backup", `${directory}/backup`]);
      await call(["restore", `${directory}/backup`, "--queue", "photos", "--as", "copy"]);
      assertEquals(JSON.parse((await call("export copy")).stdout), { body: "one" });
    })
  );
});

Deno.test("seal and cancel fail if the batch has ended in another way, and can be repeated", async () => {
  await withNode(async (call) => {
    const create = async (flags = "") => (await call(`batch create albums${flags}`)).stdout.trim();
    const [completed, canceled, removed] = [await create(), await create(), await create()];
    const expired = await create(" --expires-in 1ms");
    await call(`batch wait ${expired}`);
    await call(`batch seal ${removed} --count 1`);
    await call("msg rm albums/0/2");
    const { ok, refused } = ExitCode;
    const steps = [
      [`seal ${completed} --count 0`, ok],
      [`seal ${completed} --count 0`, ok],
      [`cancel ${completed}`, refused],
      [`cancel ${canceled}`, ok],
      [`cancel ${canceled}`, ok],
      [`seal ${canceled} --count 0`, refused],
      [`seal ${expired} --count 0`, refused],
      [`cancel ${expired}`, refused],
    ] as const;
    for (const [command, code] of steps) {
      assertEquals((await call(`batch ${command}`)).code, code, command);
    }
    const { stderr } = await call(`batch cancel ${removed} --json`);
    assertMatch(
      stderr.join(),
      /could not cancel .*\(removed\); any unfinished members keep running/,
    );
  });
});

Deno.test("flowmq batch members lists results, also from a restored copy", async () => {
  await withDirectory((directory) =>
    withNode(async (call) => {
      await call("queue add photos --result-ttl 1h");
      const ticket = (await call("batch create albums")).stdout.trim();
      for (const body of ["one", "two"]) await call(`pub photos ${body} --join ${ticket}`);
      await call(`batch seal ${ticket} --count 2`);
      await call("sub photos --count 1");
      await call("job cancel photos/0/1");
      await call(`batch wait ${ticket}`);
      const expected = "photos/0/0\tcompleted\nphotos/0/1\tcanceled\n";
      assertEquals((await call("batch members albums/0/0")).stdout, expected);
      const page = await call("batch members albums/0/0 --after photos/0/0 --json");
      assertEquals(JSON.parse(page.stdout).state, "canceled");

      await call(["backup", `${directory}/backup`]);
      await call(["restore", `${directory}/backup`, "--queue", "albums", "--as", "copy"]);
      const alone = await call("batch members copy/0/0");
      assertEquals([alone.code, alone.stdout], [ExitCode.notFound, ""]);
      assertMatch(alone.stderr.join(), /not restored with it/);
      await call("queue rm photos --force");
      await call("queue rm albums --force");
      await call(["restore", `${directory}/backup`, "--queue", "albums", "--queue", "photos"]);
      assertEquals((await call("batch members albums/0/0")).stdout, expected);
    })
  );
});

Deno.test("job commands name the batch of a gated completion job", async () => {
  await withNode(async (call) => {
    await call("batch create albums");
    await call("pub albums ordinary --delay 1h");
    for (const command of ["job get", "explain"]) {
      const notes = async (id: string) => (await call(`${command} ${id}`)).stderr.join();
      assertMatch(await notes("albums/0/0"), /completion job of batch albums\/0\/0, which is open/);
      assertEquals(await notes("albums/0/1"), "");
    }
    assertEquals((await call("batch wait albums/0/0 --max-wait 1ms")).code, ExitCode.nothingCame);
    const { stdout } = await call("job cancel albums/0/0 albums/0/1");
    assertMatch(stdout, /members keep running.*\ncanceled albums\/0\/1, which was waiting\n$/);
  });
});

Deno.test("flowmq batch wait names a blocked key, and only a redrive by id runs the completion job", async () => {
  await withNode(async (call, server) => {
    await call("queue add photos --max-deliveries 1");
    const ticket = (await call("batch create albums album-7")).stdout.trim();
    await call(`pub photos --key k --join ${ticket}`, "one\ntwo\n");
    await call(`batch seal ${ticket} --count 2`);
    await using client = await connect(server);
    await client.queue("photos").work(() => Promise.reject(new Error("Down")), {
      maxJobs: 1,
      onFailure() {},
    });
    const blocked = await call("batch wait albums/0/0");
    assertEquals(blocked.code, ExitCode.failed);
    assertMatch(blocked.stderr.join("\n"), /flowmq queue dlq ls photos/);

    await call("batch cancel albums/0/0");
    const bulk = await call("queue dlq redrive albums");
    assertEquals(bulk.code, ExitCode.failed);
    assertMatch(bulk.stderr.join("\n"), /To run it anyway, pass its id/);
    assertEquals((await call("queue dlq redrive albums albums/0/0")).code, ExitCode.ok);
    assertEquals((await call("sub albums --count 1")).stdout, "album-7\n");
  });
});
