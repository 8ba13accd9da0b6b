/**
 * Collects the licenses of the third-party code in a bundle.
 *
 * @module
 */

import { repositoryRoot } from "../tests/paths.ts";
import { runProgram } from "./run_program.ts";

/** The output of `deno info --json`. */
interface Info {
  readonly modules: readonly { readonly npmPackage?: string }[];
  readonly npmPackages: Readonly<Record<string, Package>>;
}

interface Package {
  readonly name: string;
  readonly version: string;
  readonly dependencies: readonly string[];
  readonly localPath: string;
}

/** A platform-specific addon that `cbor-x` loads if present. It is never bundled. */
const native = /^cbor-extract@/;

/** Returns our license, followed by those of all direct and transitive dependencies. */
export async function licenses(): Promise<string> {
  const packages = new Map<string, Package>();
  for (const program of ["main.ts", "server/ports/dashboard/main.tsx"]) {
    const { modules, npmPackages }: Info = JSON.parse(
      await runProgram(Deno.execPath(), ["info", "--json", program]),
    );
    const add = (id: string): void => {
      if (packages.has(id) || native.test(id)) return;
      const found = npmPackages[id]!;
      packages.set(id, found);
      found.dependencies.forEach(add);
    };
    for (const { npmPackage } of modules) if (npmPackage !== undefined) add(npmPackage);
  }
  const texts = [await Deno.readTextFile(`${repositoryRoot}LICENSE`)];
  for (const one of packages.values()) texts.push(await licenseOf(one));
  texts.push(await amqpNotice());
  return texts.join(`\n${"-".repeat(80)}\n\n`);
}

/** The license of the specification from which the AMQP codec is generated. */
async function amqpNotice(): Promise<string> {
  const source = await Deno.readTextFile(`${repositoryRoot}server/ports/amqp/codec/methods.ts`);
  const [, notice] = /this notice:\n(.*?) \* @module/s.exec(source)!;
  return `The AMQP 0-9-1 specification\n${notice!.replaceAll(/^ \* ?/gm, "").trimEnd()}\n`;
}

async function licenseOf({ name, version, localPath: folder }: Package): Promise<string> {
  const title = `${name}@${version}`;
  for await (const { name: file } of Deno.readDir(folder)) {
    if (!/^LICEN[CS]E(\.\w+)?$/i.test(file)) continue;
    return `${title}\n\n${await Deno.readTextFile(`${folder}/${file}`)}`;
  }
  const { license, author, homepage } = JSON.parse(
    await Deno.readTextFile(`${folder}/package.json`),
  );
  return `${title}\n\nLicense: ${license}. By ${
    author?.name ?? author ?? homepage ?? "its authors"
  }.\n`;
}
