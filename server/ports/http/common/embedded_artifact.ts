/**
 * Build artifacts that `packaging/compile.ts` embeds in the executable.
 *
 * @module
 */

import type { Logger } from "../../../broker/mod.ts";

/**
 * An embedded artifact, stored as Brotli-compressed JSON. A node that runs from source builds it on
 * demand, which takes a few seconds.
 */
export class EmbeddedArtifact<T> {
  readonly #packed: string;
  readonly #script: string;
  #loaded: Promise<T> | undefined;

  /**
   * @param packed A placeholder between dollar signs, which the build replaces with the artifact.
   * @param script The script in `packaging/` that prints the JSON.
   */
  constructor(packed: string, script: string) {
    this.#packed = packed;
    this.#script = script;
  }

  /**
   * Returns the artifact, unpacking it on first use.
   *
   * @throws {Error} If it cannot be built.
   */
  async get(log: Logger): Promise<T> {
    this.#loaded ??= this.#load(log);
    try {
      return await this.#loaded;
    } catch (error) {
      this.#loaded = undefined;
      throw error;
    }
  }

  async #load(log: Logger): Promise<T> {
    if (this.#packed.startsWith("$")) {
      log.info(
        "Building web files from source. The first request waits for this, up to a minute on a " +
          "busy machine. An executable from `deno task compile` includes them",
        { script: `packaging/${this.#script}` },
      );
      return JSON.parse(await buildFromSource(this.#script));
    }
    const { brotliDecompressSync } = await import("node:zlib");
    const bytes = Uint8Array.fromBase64(this.#packed);
    return JSON.parse(new TextDecoder().decode(brotliDecompressSync(bytes)));
  }
}

async function buildFromSource(name: string): Promise<string> {
  const script = new URL(`../../../../packaging/${name}`, import.meta.url);
  if (script.protocol !== "file:") throw new Error("the source files are not available locally");
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-all", "--no-lock", script.href],
    env: { NO_COLOR: "1" },
  }).output();
  const output = new TextDecoder().decode(success ? stdout : stderr);
  if (success) return output;
  throw new Error(output.trim());
}
