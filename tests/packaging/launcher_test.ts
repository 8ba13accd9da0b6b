/** The npm package's `flowmq` launcher, which locates Deno. */

import { assertEquals } from "@std/assert";
import { repositoryRoot } from "../paths.ts";

Deno.test({
  name: "the launcher ignores a Deno in the working directory",
  ignore: Deno.build.os === "windows",
  async fn() {
    const directory = await Deno.makeTempDir({ prefix: "flowmq-launcher-" });
    const script = { mode: 0o755 };
    await Deno.writeTextFile(`${directory}/deno`, "#!/bin/sh\necho deno 2.0.0\n", script);
    // The stub also stands in for Deno, and prints where npx looked for it.
    await Deno.writeTextFile(
      `${directory}/npx`,
      `#!/bin/sh\nif [ "$1" = --no ]; then pwd > '${directory}/place'; echo '${directory}/npx'; fi\n`,
      script,
    );
    const { success } = await new Deno.Command("node", {
      args: [`${repositoryRoot}packaging/npm/launcher.js`, "version"],
      cwd: directory,
      env: { PATH: `${directory}:${Deno.env.get("PATH")}` },
    }).output();
    assertEquals(success, true);
    const place = await Deno.readTextFile(`${directory}/place`);
    assertEquals(place, `${repositoryRoot}packaging/npm\n`);
    await Deno.remove(directory, { recursive: true });
  },
});
