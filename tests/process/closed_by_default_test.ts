import { fromFileUrl } from "../paths.ts";
import { succeeds } from "./client_programs.ts";
import { lockMounts } from "./file_lock.ts";
import { processTest } from "./process_test_case.ts";

/** Its network has no route out, and all its processes end with it. */
const SANDBOX = "unshare --net --mount --pid --kill-child --mount-proc";

const script = fromFileUrl(new URL("./closed_by_default.ts", import.meta.url));

processTest(
  "no default deployment gives anything to a client or a node without credentials",
  { nodes: 0, ignore: !succeeds(`command -v ip ss && ${SANDBOX} true`) },
  async ({ shell }) => {
    using _mounts = await lockMounts();
    const run = `'${Deno.execPath()}' run -A --no-check '${script}'`;
    console.log(await shell.output(`${SANDBOX} ${run}`, 300));
  },
);
