/**
 * `deno task release`: builds all release artifacts in `dist/release`.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { version } from "../format/release/version.ts";
import { completionScript, shells } from "../cli/flags/completion.ts";
import { commands } from "../cli/commands/mod.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { toolFlags } from "../tests/tool_flags.ts";
import { bundle, compile, runScript } from "./compile.ts";
import { compileCommand, exitOnCompileError } from "./compile_command.ts";
import { licenses } from "./licenses.ts";
import { makeDebianPackage } from "./debian_package.ts";
import { runProgram } from "./run_program.ts";

interface Platform {
  /** The Deno target. */
  readonly target: string;
  /** The Debian architecture, if the platform has a Debian package. */
  readonly debian?: "amd64" | "arm64";
}

const platforms: Readonly<Record<string, Platform>> = {
  "linux-x64": { target: "x86_64-unknown-linux-gnu", debian: "amd64" },
  "linux-arm64": { target: "aarch64-unknown-linux-gnu", debian: "arm64" },
  "macos-x64": { target: "x86_64-apple-darwin" },
  "macos-arm64": { target: "aarch64-apple-darwin" },
  "windows-x64": { target: "x86_64-pc-windows-msvc" },
};

const usage = `\
deno task release [flags]

  --platforms NAME,…    executables to build: ${Object.keys(platforms).join(", ")} (default: all)
  --repository URL      the project's repository; install.sh downloads from its releases
  --maintainer TEXT     name and email address of the Debian package maintainer

FLOWMQ_COMPILE_COMMAND names a program to run instead of deno compile, with the same arguments.`;

interface Settings {
  readonly names: readonly string[];
  readonly repository: string | undefined;
  readonly maintainer: string;
}

function readSettings(args: readonly string[]): Settings {
  const flags = parseArgs([...args], {
    string: ["platforms", "repository", "maintainer"],
    boolean: ["help"],
    unknown(word: string): never {
      throw new TypeError(`unknown argument: ${word}\n\n${usage}`);
    },
  }) as {
    platforms?: string;
    repository?: string;
    maintainer?: string;
    help: boolean;
  };
  if (flags.help) {
    console.log(usage);
    Deno.exit();
  }
  const names = flags.platforms?.split(",") ?? Object.keys(platforms);
  const unknown = names.find((name) => !(name in platforms));
  if (unknown !== undefined) throw new TypeError(`unknown platform: ${unknown}\n\n${usage}`);
  return {
    names,
    repository: flags.repository,
    maintainer: flags.maintainer ?? "the FlowMQ authors <flowmq@localhost>",
  };
}

const release = `${repositoryRoot}dist/release`;

/** Builds a platform's archive, and its Debian package if it has one. */
async function pack(name: string, modules: string, settings: Settings): Promise<void> {
  const { target, debian } = platforms[name]!;
  const folder = await Deno.makeTempDir({ prefix: `flowmq-${name}-` });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const executable = name.startsWith("windows") ? "flowmq.exe" : "flowmq";
  await compile(compileCommand(), modules, `${folder}/${executable}`, target);
  await Deno.writeTextFile(`${folder}/LICENSE`, await licenses());
  if (name.startsWith("windows")) {
    await runProgram("zip", ["-qr", `${release}/flowmq-${name}.zip`, "."], folder);
  } else {
    await Deno.mkdir(`${folder}/completions`);
    for (const shell of shells) {
      const script = completionScript(shell, commands);
      await Deno.writeTextFile(`${folder}/completions/flowmq.${shell}`, script);
    }
    if (name.startsWith("linux")) {
      for (const file of ["flowmq.service", "flowmq.toml"]) {
        await Deno.copyFile(`${repositoryRoot}packaging/${file}`, `${folder}/${file}`);
      }
    }
    const files = (await Array.fromAsync(Deno.readDir(folder))).map((entry) => entry.name);
    const owner = ["--owner=0", "--group=0"];
    const archive = `${release}/flowmq-${name}.tar.gz`;
    await runProgram("tar", ["-czf", archive, ...owner, ...files.toSorted()], folder);
  }
  if (debian !== undefined) {
    await makeDebianPackage({
      executable: `${folder}/${executable}`,
      version,
      architecture: debian,
      maintainer: settings.maintainer,
      homepage: settings.repository,
    }, `${release}/flowmq_${debian}.deb`);
  }
}

async function packPlatforms(settings: Settings): Promise<void> {
  console.error(`Compiling with ${compileCommand().description}`);
  console.error("Bundling the sources");
  const modules = await bundle();
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(modules, { recursive: true }));
  for (const [at, name] of settings.names.entries()) {
    console.error(`Building ${name} (${at + 1} of ${settings.names.length})`);
    await pack(name, modules, settings);
  }
}

/** Writes `install.sh` with this version's download URL filled in. */
async function writeInstallScript({ repository }: Settings): Promise<void> {
  const text = await Deno.readTextFile(`${repositoryRoot}packaging/install.sh`);
  const released = repository === undefined ? "" : `${repository}/releases/download/v${version}`;
  await Deno.writeTextFile(
    `${release}/install.sh`,
    text.replace(/^released=$/m, `released=${released}`)
      .replace("RELEASES", `${repository ?? "…"}/releases`),
    { mode: 0o755 },
  );
}

/** Builds the npm package, and adds the single-file program that Deno can run from a URL. */
async function packForNpm(): Promise<void> {
  await runProgram(Deno.execPath(), ["run", "-A", "--no-lock", "packaging/npm/build.ts"]);
  await runProgram("npm", ["pack", "./dist/npm", `--pack-destination=${release}`]);
  await Deno.copyFile(`${repositoryRoot}dist/npm/flowmq.js`, `${release}/flowmq.js`);
}

/** Each file has its own checksum file, because separate jobs publish them. */
async function writeSums(): Promise<void> {
  for (const name of Array.from(Deno.readDirSync(release), ({ name }) => name).toSorted()) {
    const sum = await runProgram("sha256sum", [name], release);
    await Deno.writeTextFile(`${release}/${name}.sha256`, sum);
    console.log(sum.trimEnd());
  }
}

if (import.meta.main) {
  const settings = toolFlags(readSettings);
  await Deno.remove(release, { recursive: true }).catch(() => {});
  await Deno.mkdir(release, { recursive: true });
  await packPlatforms(settings).catch(exitOnCompileError);
  console.error("Building the npm package");
  await packForNpm();
  console.error("Building the client and the test broker for Deno");
  await runScript("packaging/testing_module.ts", release);
  await writeInstallScript(settings);
  await writeSums();
}
