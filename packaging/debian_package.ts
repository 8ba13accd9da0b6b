/**
 * Builds the Debian package: the executable as a service, with shell completions. Requires
 * `dpkg-deb`.
 *
 * @module
 */

import { gzipSync } from "node:zlib";
import { completionScript } from "../cli/flags/completion.ts";
import { commands } from "../cli/commands/mod.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { licenses } from "./licenses.ts";
import { runProgram } from "./run_program.ts";

/** The pages of the manual that the package installs, by their released names. */
const PAGES: Readonly<Record<string, string>> = {
  "DEPLOYMENT.md": "docs/operations/deployment.md",
  "INSTALL.md": "docs/guide/install.md",
  "PACKAGES.md": "docs/operations/packages.md",
  "SECURITY.md": "docs/operations/security.md",
  "UPGRADES.md": "docs/operations/upgrades.md",
};

export interface DebianPackage {
  readonly executable: string;
  readonly version: string;
  /** The Debian architecture name. */
  readonly architecture: "amd64" | "arm64";
  /** A name and an email address. */
  readonly maintainer: string;
  readonly homepage?: string | undefined;
  /** The `dpkg-deb` compression. Not every version can read zstd. @default {"xz"} */
  readonly compression?: "xz" | "none";
}

export async function makeDebianPackage(contents: DebianPackage, output: string): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-debian-" });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  await fill(folder, contents);
  const compression = `-Z${contents.compression ?? "xz"}`;
  await runProgram("dpkg-deb", ["--root-owner-group", compression, "--build", folder, output]);
}

async function fill(folder: string, contents: DebianPackage): Promise<void> {
  /**
   * Sets the mode explicitly, so that installed files are world-readable regardless of the umask.
   */
  async function put(path: string, bytes: Uint8Array | string, mode = 0o644): Promise<void> {
    const whole = `${folder}/${path}`;
    await Deno.mkdir(whole.replace(/[^/]*$/, ""), { recursive: true, mode: 0o755 });
    await Deno.writeFile(
      whole,
      typeof bytes === "string" ? new TextEncoder().encode(bytes) : bytes,
    );
    await Deno.chmod(whole, mode);
  }
  const packed = (contents: Uint8Array | string) => gzipSync(contents, { level: 9 });
  const own = (path: string) => Deno.readFile(repositoryRoot + path);

  await Deno.chmod(folder, 0o755);
  await put("usr/bin/flowmq", await Deno.readFile(contents.executable), 0o755);
  await put("usr/lib/systemd/system/flowmq.service", await own("packaging/flowmq.service"));
  // The image is built from this package.
  await put("usr/share/flowmq/container.sh", await own("packaging/container.sh"), 0o755);
  await put("etc/flowmq/flowmq.toml", await own("packaging/flowmq.toml"));
  await put(
    "usr/share/bash-completion/completions/flowmq",
    completionScript("bash", commands),
  );
  await put("usr/share/zsh/vendor-completions/_flowmq", completionScript("zsh", commands));
  await put(
    "usr/share/fish/vendor_completions.d/flowmq.fish",
    completionScript("fish", commands),
  );

  const documents = "usr/share/doc/flowmq";
  for (const [name, page] of Object.entries(PAGES)) {
    await put(`${documents}/${name}`, await own(page));
  }
  await put(
    `${documents}/copyright`,
    copyright + await licenses(),
  );
  await put(`${documents}/changelog.gz`, packed(await own("CHANGELOG.md")));
  await put(`${documents}/changelog.Debian.gz`, packed(changelog(contents)));

  await put("DEBIAN/control", control(contents, await bytesIn(folder)));
  await put("DEBIAN/conffiles", "/etc/flowmq/flowmq.toml\n");
  for (const script of ["postinst", "prerm", "postrm"]) {
    await put(`DEBIAN/${script}`, await own(`packaging/debian/${script}`), 0o755);
  }
}

/** `-1` is the Debian revision. A tilde makes a prerelease sort before its release. */
function debianVersion({ version }: DebianPackage): string {
  return `${version.replace("-", "~")}-1`;
}

function control(contents: DebianPackage, bytes: number): string {
  const { architecture, maintainer, homepage } = contents;
  return `\
Package: flowmq
Version: ${debianVersion(contents)}
Architecture: ${architecture}
Maintainer: ${maintainer}
Installed-Size: ${Math.ceil(bytes / 1024)}
Depends: adduser, libc6 (>= 2.27), libgcc-s1
Section: net
Priority: optional
${homepage === undefined ? "" : `Homepage: ${homepage}\n`}Description: replicated message queue
 Publishers send messages to named queues; consumers share them and ack what
 they have finished. A confirmed message is on the disks of a majority of the
 nodes, and is delivered until a consumer acks it.
`;
}

function changelog(contents: DebianPackage): string {
  const date = new Date().toUTCString().replace("GMT", "+0000");
  return `\
flowmq (${debianVersion(contents)}) stable; urgency=medium

  * Version ${contents.version}: see changelog.gz for the changes.

 -- ${contents.maintainer}  ${date}
`;
}

const copyright = `\
FlowMQ is under the license below. The executable also contains the Deno runtime (MIT license, the
Deno authors) with V8 (BSD license, the V8 project authors), and the packages named below.

`;

async function bytesIn(folder: string): Promise<number> {
  let bytes = 0;
  for await (const { name, isDirectory } of Deno.readDir(folder)) {
    const path = `${folder}/${name}`;
    bytes += isDirectory ? await bytesIn(path) : (await Deno.stat(path)).size;
  }
  return bytes;
}
