/**
 * The copy of the sources that mutants are applied to.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";
import { type Mutant, mutate } from "./mutant.ts";

/** The top-level entries that are not copied: hidden files, build output and broker data. */
const SKIPPED = /^(\..*|dist|coverage|node_modules|flowmq-.*)$/;

/** A copy of the sources in a temporary directory, which is deleted on disposal. */
export class Workspace implements Disposable {
  /** The directory, with a trailing slash. */
  readonly root: string;
  readonly #originals = new Map<string, string>();

  constructor() {
    this.root = `${Deno.makeTempDirSync({ prefix: "flowmq-mutants-" })}/`;
    for (const { name } of Deno.readDirSync(repositoryRoot)) {
      if (!SKIPPED.test(name)) copy(repositoryRoot + name, this.root + name);
    }
  }

  /**
   * Applies a mutant in place of the previous one.
   *
   * @throws {StaleMutantError} when an edit does not apply exactly once.
   */
  plant(mutant: Mutant): string[] {
    this.restore();
    const read = (file: string) => Deno.readTextFileSync(this.root + file);
    const changed = mutate(mutant, read);
    for (const [file, text] of changed) {
      this.#originals.set(file, read(file));
      Deno.writeTextFileSync(this.root + file, text);
    }
    return [...changed.keys()];
  }

  /** Reverts the mutant. */
  restore(): void {
    for (const [file, text] of this.#originals) Deno.writeTextFileSync(this.root + file, text);
    this.#originals.clear();
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.root, { recursive: true });
  }
}

function copy(from: string, to: string): void {
  if (Deno.statSync(from).isFile) {
    Deno.mkdirSync(to.slice(0, to.lastIndexOf("/")), { recursive: true });
    Deno.copyFileSync(from, to);
    return;
  }
  for (const { name } of Deno.readDirSync(from)) copy(`${from}/${name}`, `${to}/${name}`);
}
