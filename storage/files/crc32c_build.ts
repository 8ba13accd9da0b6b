/**
 * Assembles `crc32c.wat` into `crc32c_wasm.ts`. Run it after changing `crc32c.wat`: `deno run -A
 * --no-lock storage/files/crc32c_build.ts`. With `--check` it only verifies that the output is
 * current.
 *
 * The module is embedded in the source so that the program is one file and needs no fetch at start.
 *
 * @module
 */

/**
 * The specifier is in a variable so that type-checking the project does not download the assembler.
 * It stays out of the lock file as long as this script runs with `--no-lock`.
 */
const assembler = "npm:wabt@1.0.39";

async function assemble(source: URL): Promise<Uint8Array> {
  const { default: wabt } = await import(assembler);
  const module = (await wabt()).parseWat("crc32c.wat", await Deno.readTextFile(source));
  try {
    module.validate();
    return module.toBinary({}).buffer;
  } finally {
    module.destroy();
  }
}

function render(binary: Uint8Array): string {
  const lines = binary.toBase64().match(/.{1,96}/g) ?? [];
  return [
    "// Generated from crc32c.wat by crc32c_build.ts. Do not edit.",
    "",
    "/** The assembled `crc32c.wat`, in base64. */",
    "export const crc32cWasm: string =",
    ...lines.map((line, i) => `  "${line}"${i === lines.length - 1 ? ";" : " +"}`),
    "",
  ].join("\n");
}

const target = new URL("./crc32c_wasm.ts", import.meta.url);
const text = render(await assemble(new URL("./crc32c.wat", import.meta.url)));
if (!Deno.args.includes("--check")) {
  await Deno.writeTextFile(target, text);
} else if (await Deno.readTextFile(target) !== text) {
  console.error("crc32c_wasm.ts is out of date: run crc32c_build.ts");
  Deno.exit(1);
}
