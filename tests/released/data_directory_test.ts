import { assertEquals } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import * as storage from "../../storage/mod.ts";
import { latestRelease } from "./released_version.ts";

Deno.test("the released version opens a directory with a closed peer port, and keeps the record", () =>
  withDirectory(async (path) => {
    const { files, random } = denoNodeRuntime();
    const options = { nodeId: 1, pid: Deno.pid, random };
    const current = await storage.DataDirectory.open(files, path, options);
    await current.setOrigin({ peerPort: "closed", isPeerTlsRequired: true });
    current.close();
    const released: typeof storage = await import(`file://${latestRelease.root}storage/mod.ts`);
    const rolledBack = await released.DataDirectory.open(files, path, options);
    await rolledBack.setOrigin({ stoppedProcess: 7 });
    rolledBack.close();
    assertEquals(storage.readMeta(files, path), { ...current.meta, stoppedProcess: 7 });
  }));
