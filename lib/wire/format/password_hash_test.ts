import { assert, assertEquals, assertThrows } from "@std/assert";
import { passwordHashProblem } from "../../../format/users.ts";
import { hashPassword, matchesPassword } from "./password_hash.ts";

/** The example in RabbitMQ's documentation. */
const TEST12 = "sha256:kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";

Deno.test("passwords are hashed and verified as in RabbitMQ", () => {
  assertEquals(hashPassword("test12", Uint8Array.of(0x90, 0x8d, 0xc6, 0x0a)), TEST12);
  assertThrows(() => hashPassword("test12", new Uint8Array(8)), RangeError, "4 bytes");
  const hashes = {
    test12: TEST12,
    simon: "md5:ytUIm8s3AnKsXQjptplKFytfVxI=",
    pässwörd:
      "sha512:kI3GCkjMdPQ+TeYtojnOU8fRlZ8IuVoFh3IkznWilYZiau3DFPHZxlMktj3KgO4DHKMLC64bOSD4MXCJRH2BYJ4y77Y=",
  };
  for (const [password, hash] of Object.entries(hashes)) {
    assertEquals(passwordHashProblem(hash), undefined);
    const guesses = [password, `${password} `, password.toUpperCase(), "", hash];
    assertEquals(guesses.filter((guess) => matchesPassword(hash, guess)), [password]);
  }
});

Deno.test("a malformed password hash is rejected without being quoted, and matches nothing", () => {
  const base64 = TEST12.slice("sha256:".length);
  const malformed = ["test12", base64, `md5:${base64}`, `sha1:${base64}`, TEST12.slice(0, -4)];
  for (const hash of [...malformed, `${TEST12}\n`, "sha256:test12=="]) {
    assertEquals(passwordHashProblem(hash)?.includes(hash), false, hash);
    assert(!matchesPassword(hash, "test12"));
  }
});
