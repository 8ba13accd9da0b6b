import { assertEquals, assertMatch } from "@std/assert";
import { silentLogger } from "../../server/broker/common/logger.ts";
import { hashToken } from "../../lib/wire/format/token_hash.ts";
import { flowmq, withDirectory, withNode } from "../_testing.ts";
import { adminRequestPath, findAdminRequest, writeAdminRequest } from "../node/admin_file.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { exists } from "../terminal/paths.ts";
import { ADMIN_CHECK_MS } from "../../server/broker/node/admins.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { DataDirectory } from "../../storage/mod.ts";
import { until } from "../../tests/waiting.ts";

Deno.test("the owner of a node's machine regains admin access after all tokens are lost", () =>
  withDirectory(async (parent) => {
    const dataDirectory = `${parent}/data`;
    const config = {
      adminTokenHash: hashToken("lost"),
      adminRequest: () => findAdminRequest(dataDirectory, silentLogger),
    };
    const admin = (...more: string[]) =>
      flowmq(["secure", "admin", "--data", dataDirectory, ...more]);
    assertEquals((await admin()).code, ExitCode.dataDirectory);

    // The node's disk is in memory, so that its clock can advance to its next check for a request.
    const { files, random } = denoNodeRuntime();
    (await DataDirectory.open(files, dataDirectory, { nodeId: 1, random })).close();
    await withNode(async (call, _server, cluster) => {
      const pickedUp = () =>
        until("the node picks up the token", async () => {
          await cluster.advance(ADMIN_CHECK_MS);
          return !exists(adminRequestPath(dataDirectory));
        });
      const [{ code, stdout }] = await Promise.all([admin("--timeout", "1h"), pickedUp()]);
      assertEquals(code, ExitCode.ok);
      const token = stdout.trim();
      const users = await call(`user ls FLOWMQ_TOKEN=${token}`);
      assertMatch(users.stdout, /^admin +admin +2$/m);
      assertEquals((await call(`token rm admin lost FLOWMQ_TOKEN=${token}`)).code, ExitCode.ok);
      assertEquals((await call("user ls FLOWMQ_TOKEN=lost")).code, ExitCode.refused);

      await cluster.stopNode(1);
      const early = await admin("--json", "--timeout", "1ms");
      assertEquals(early.code, ExitCode.unreachable);
      assertMatch(early.stderr.join(), /has not picked up this token yet/);
      await cluster.startNode(1);
      await pickedUp();
      const later = await call(`user ls FLOWMQ_TOKEN=${JSON.parse(early.stdout).token}`);
      assertEquals(later.code, ExitCode.ok);
    }, config);
  }));

Deno.test("a node ignores admin requests from other users who can write to its data directory", () =>
  withDirectory((directory) => {
    const find = () => findAdminRequest(directory, silentLogger)?.tokenHash;
    const hash = hashToken("new");
    writeAdminRequest(directory, hash);
    assertEquals([find(), find()], [hash, hash]);

    // A symlink could trick root into writing elsewhere.
    Deno.writeTextFileSync(`${directory}/other`, "kept");
    Deno.symlinkSync(`${directory}/other`, `${adminRequestPath(directory)}.new`);
    writeAdminRequest(directory, hash);
    assertEquals([Deno.readTextFileSync(`${directory}/other`), find()], ["kept", hash]);
    Deno.removeSync(`${directory}/other`);

    writeAdminRequest(directory, "somebody");
    assertEquals([find(), [...Deno.readDirSync(directory)]], [undefined, []]);
    if (Deno.uid() === 0) {
      writeAdminRequest(directory, hash);
      Deno.chownSync(adminRequestPath(directory), 1_000, null);
      assertEquals([find(), [...Deno.readDirSync(directory)]], [undefined, []]);
    }
    return Promise.resolve();
  }));
