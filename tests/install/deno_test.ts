/** Installing and running the program with Deno, from a checkout and from a file server. */

import { assertStringIncludes } from "@std/assert";
import { version } from "../../format/release/version.ts";
import { serveCheckout } from "../cluster/checkout_server.ts";
import { repositoryRoot } from "../paths.ts";
import { longSeconds } from "../process/shell.ts";
import { documented, newUserTest, sendMessage } from "./new_user.ts";

newUserTest("deno install from a path", async (shell) => {
  const install = documented(/^deno install .* \.\/main\.ts/);
  await shell.output(`cd ${repositoryRoot} && ${install}`, longSeconds);
  await sendMessage(shell, "flowmq");
});

newUserTest("the alias that runs the sources with npx", async (shell) => {
  const lines = ["shopt -s expand_aliases", `cd ${repositoryRoot}`, documented(/^alias /), "cd"];
  const output = await shell.output([...lines, "flowmq version"].join("\n"), longSeconds);
  assertStringIncludes(output, `flowmq ${version} `);
});

newUserTest("deno install from a URL", async (shell) => {
  await using checkout = serveCheckout();
  await shell.output(`deno install -g -A -n flowmq ${checkout.url}/main.ts`, longSeconds);
  await sendMessage(shell, "flowmq");
});

newUserTest("deno run of a URL, which starts clusters as well", async (shell) => {
  await using checkout = serveCheckout();
  const program = `deno run -A ${checkout.url}/main.ts`;
  await sendMessage(shell, program);
  const output = await shell.output(`${program} demo --lines=200 --rate=100`, longSeconds);
  assertStringIncludes(output, "Nothing lost");
  await using cluster = shell.start(`exec ${program} dev --base-port=27400`);
  await cluster.printed(/flowmq cluster status/, longSeconds);
  cluster.signal("SIGINT");
  await cluster.result();
});
