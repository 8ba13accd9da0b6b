#!/usr/bin/env node
/**
 * The `flowmq` launcher for Node. The program needs Deno: the one on the PATH if it is new enough,
 * and otherwise the official npm package. That package is 100 MB, so it is fetched on first use:
 * most users only need the client.
 *
 * @module
 */

import { spawn, spawnSync } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";

/** The program rejects an older Deno. A test keeps the version equal to `.dvmrc`. */
const npmPackage = "deno@2.9.11";
const versionMin = npmPackage.split("@")[1];

/**
 * Prints the path of the Deno binary, because wrapper scripts such as npm's do not forward signals.
 */
const printPath = ["eval", "--print", "Deno.execPath()"];

const folder = fileURLToPath(new URL(".", import.meta.url));

/** Returns a program's stdout, or `undefined` if it fails. */
function outputOf(program, args, stderr = "ignore") {
  const { status, stdout } = spawnSync(program, args, {
    // npx searches `node_modules` in the working directory and its parents, which may be untrusted.
    cwd: folder,
    encoding: "utf8",
    stdio: ["ignore", "pipe", stderr],
    // On Windows, npx is a batch file.
    shell: process.platform === "win32" && program === "npx",
  });
  return status === 0 ? stdout.trim() : undefined;
}

function findDeno() {
  const installed = /^deno (\d+\.\d+\.\d+)/.exec(outputOf("deno", ["--version"]))?.[1];
  const isNewEnough = installed?.localeCompare(versionMin, "en", { numeric: true }) >= 0;
  if (isNewEnough) return outputOf("deno", printPath);
  const fetched = outputOf("npx", ["--no", npmPackage, ...printPath]);
  if (fetched !== undefined) return fetched;
  const found = installed === undefined ? "" : `, but the PATH has Deno ${installed}`;
  console.error(
    `flowmq requires Deno ${versionMin} or later${found}. Downloading it from npm (first run only).`,
  );
  return outputOf("npx", ["--yes", npmPackage, ...printPath], "inherit");
}

const deno = findDeno();
if (deno === undefined) {
  console.error("Cannot download Deno from npm. Install it (https://deno.com) and try again.");
  process.exit(1);
}
const args = [
  "run",
  "--quiet",
  "--allow-all",
  "--no-config",
  "--v8-flags=--expose-gc,--max-old-space-size=1000000",
  `${folder}flowmq.js`,
  ...process.argv.slice(2),
];
const child = spawn(deno, args, { stdio: "inherit" });
const parent = process.ppid;
// npx and `npm run` start this through a shell, which exits on a signal without forwarding it.
const watch = process.env.npm_command === undefined ? undefined : setInterval(() => {
  if (process.ppid !== parent) stop("SIGTERM");
}, 200);

/** Forwards a signal. A second one would exit the program immediately. */
function stop(signal) {
  clearInterval(watch);
  child.kill(signal);
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.on(signal, () => {
    // The terminal already sends Ctrl-C to both processes.
    if (signal === "SIGINT" && process.stdin.isTTY) clearInterval(watch);
    else stop(signal);
  });
}
child.on("exit", (code, signal) => {
  if (signal === null) process.exit(code);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
});
