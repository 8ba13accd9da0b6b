import { assertEquals } from "@std/assert";
import { permittedDialer } from "./deno_permissions.ts";
import { parseAddress } from "../address.ts";
import type { ByteStream } from "../runtime.ts";

/** Returns which addresses are dialed, given the configured and the permitted ones. */
async function dialled(
  named: readonly string[],
  permitted: readonly string[],
  addresses: readonly string[],
): Promise<string[]> {
  const { connect } = permittedDialer(
    { connect: () => Promise.resolve({} as ByteStream) },
    named.map(parseAddress),
    ({ hostname }) => permitted.includes(`${hostname}:7400`) ? "granted" : "prompt",
  );
  const answers = await Promise.all(
    addresses.map((address) => connect(parseAddress(address)).then(() => address, () => "")),
  );
  return answers.filter((address) => address !== "");
}

Deno.test("permitted addresses are dialed, and others trigger no prompt", async () => {
  const all = ["a:7400", "b:7400", "c:7400"];
  assertEquals(await dialled(["a:7400"], ["a:7400"], all), ["a:7400"]);
  assertEquals(await dialled(["a:7400", "b:7400"], ["b:7400"], all), ["b:7400"]);
  assertEquals(await dialled(["a:7400"], all, all), all);
});

Deno.test("without any permission, Deno prompts only for the configured addresses", async () => {
  assertEquals(await dialled(["b:7400"], [], ["a:7400", "b:7400"]), ["b:7400"]);
});
