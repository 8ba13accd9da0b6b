/**
 * Derives the files that a suite's result depends on from its command line and the module graph.
 *
 * The graph has an edge wherever a string in a module is the path of a file or folder. That covers
 * imports, and also workers, scripts, and the documents whose examples a test runs. A test must
 * therefore spell out the path of a file that it reads, or at least its folder.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { posix } from "node:path";
import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";
import { isTestFile } from "../runner/test_files.ts";

/** Deno reads these for every program. */
const CONFIGURATION: readonly string[] = ["deno.json", "deno.lock", "package.json"];

/** Comments and type imports have no effect when a module runs. */
const NOT_EXECUTED = /^\s*\/\*[^]*?\*\/|^\s*\/\/.*|^(import|export) type [^;=]* from "[^"]*";/gm;

/** A path at the start of a string or after an interpolation, and the interpolation after it. */
const PATH = /(?<=["`}])([\w./@-]+)(\$\{)?/g;

/** The paths that a module names, relative to the checkout. */
interface References {
  readonly files: readonly string[];
  readonly folders: readonly string[];
  /** The files whose paths are relative to the module. */
  readonly imports: readonly string[];
}

/** The files of a checkout, with their contents at one point in time. */
export class Sources {
  readonly #files: ReadonlyMap<string, Uint8Array>;
  /** The files in each folder, at any depth. */
  readonly #folders = new Map<string, string[]>();
  readonly #references = new Map<string, References>();
  readonly #fingerprints = new Map<string, string>();

  /** @param files Contents by their paths, which are relative to the checkout. */
  constructor(files: ReadonlyMap<string, Uint8Array>) {
    this.#files = files;
    for (const path of files.keys()) {
      for (let folder = posix.dirname(path); folder !== "."; folder = posix.dirname(folder)) {
        if (!this.#folders.has(folder)) this.#folders.set(folder, []);
        this.#folders.get(folder)!.push(path);
      }
    }
  }

  /** Reads every file that Git does not ignore, committed or not. */
  static async read(): Promise<Sources> {
    const list = async (...flags: string[]): Promise<Set<string>> =>
      new Set((await runProgram("git", ["ls-files", "-z", ...flags])).split("\0").slice(0, -1));
    const paths = (await list("--cached", "--others", "--exclude-standard"))
      .difference(await list("--deleted"));
    const read = (path: string): [string, Uint8Array] => [
      path,
      Deno.readFileSync(repositoryRoot + path),
    ];
    return new Sources(new Map(Array.from(paths, read)));
  }

  /**
   * The sorted inputs of a command line: the files and the folders of tests in it, and everything
   * that those refer to. A command without a path, such as `deno lint`, depends on every file. So
   * does a task.
   */
  inputsOf(command: string): string[] {
    const inputs = new Set(
      command.split(/[ =]/).flatMap((word) =>
        this.#files.has(word) ? [word] : this.#filesIn(word).filter(isTestFile)
      ),
    );
    if (inputs.size === 0 || / task /.test(command)) return [...this.#files.keys()].sort();
    const follow = (kind: keyof References): void => {
      // A set also iterates over the members that the loop adds.
      for (const input of inputs) this.#referencesOf(input)[kind].forEach((one) => inputs.add(one));
    };
    follow("files");
    // A module that names a folder copies, builds or watches it, but does not run every tool in it.
    // Only the imports of those files count, and not the documents that they name.
    for (const input of [...inputs]) {
      const files = this.#referencesOf(input).folders.flatMap((folder) => this.#filesIn(folder));
      for (const file of files) if (!isTestFile(file)) inputs.add(file);
    }
    follow("imports");
    return [...inputs.union(new Set(CONFIGURATION).intersection(this.#files))].sort();
  }

  /** Changes with the inputs of a command line, and with the version of Deno. */
  fingerprintOf(command: string): string {
    if (!this.#fingerprints.has(command)) this.#fingerprints.set(command, this.#hash(command));
    return this.#fingerprints.get(command)!;
  }

  #hash(command: string): string {
    const hash = createHash("sha256").update(Deno.version.deno);
    for (const path of this.inputsOf(command)) {
      const content = this.#files.get(path)!;
      hash.update(`\0${path}\0${content.length}\0`).update(content);
    }
    return hash.digest("hex").slice(0, 12);
  }

  #filesIn(folder: string): readonly string[] {
    return this.#folders.get(folder.replace(/\/$/, "")) ?? [];
  }

  #referencesOf(path: string): References {
    if (!this.#references.has(path)) this.#references.set(path, this.#scan(path));
    return this.#references.get(path)!;
  }

  #scan(module: string): References {
    const text = /\.[cm]?[jt]sx?$/.test(module)
      ? new TextDecoder().decode(this.#files.get(module))
      : "";
    const code = text.replaceAll(NOT_EXECUTED, "");
    const paths = Array.from(
      code.matchAll(PATH),
      // A computed name can be any file in its folder.
      ([, path, interpolation]) => interpolation ? path!.replace(/[^/]*$/, "") : path!,
    ).filter((path) => canNameFile(module, code, path));
    const beside = (path: string): string => posix.join(posix.dirname(module), path);
    const targets = [...paths.map(beside), ...paths];
    const isFile = (path: string): boolean => this.#files.has(path);
    return {
      files: targets.filter(isFile),
      folders: targets.filter((path) => !isFile(path)),
      imports: paths.filter((path) => path.startsWith(".")).map(beside).filter(isFile),
    };
  }
}

function canNameFile(module: string, code: string, path: string): boolean {
  if (!/\w/.test(path)) return false;
  // The product finds files only relative to its modules, though its messages name documents.
  if (!/^(tests|packaging)\//.test(module) && !isTestFile(module)) return path.startsWith(".");
  // Without the root of the checkout, a single word such as "client" is not a folder.
  return /[./]/.test(path) || code.includes("repositoryRoot");
}
