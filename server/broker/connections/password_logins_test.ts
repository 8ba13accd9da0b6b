import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { AccessTable } from "../../queue/tables/access.ts";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { hashPassword } from "../../../lib/wire/format/password_hash.ts";
import { hashToken } from "../../../lib/wire/mod.ts";
import { GUESS_LIMITS } from "./guess_limiter.ts";
import { PasswordLogins } from "./password_logins.ts";

const { perHost, perUser, windowMs } = GUESS_LIMITS;

/** A node whose users `ann` and `bob` have the password `right`. */
function node() {
  const clock = new ManualClock();
  const users = new AccessTable();
  const passwordHash = hashPassword("right", new Uint8Array(4));
  for (const name of ["ann", "bob"]) {
    const tokens = [{ hash: name[0]!.repeat(64), createdAtMs: 0, passwordHash }];
    users.put({ name, allow: [], tokens });
  }
  const logins = new PasswordLogins(clock, (size) => crypto.getRandomValues(new Uint8Array(size)));
  const ticketOf = (host: string, password = "right", name = "ann") =>
    logins.verify(users, name, password, host);
  const accepts = (host: string, name = "ann") => ticketOf(host, "right", name) !== undefined;
  const guess = (host: string, count: number, name = "ann") => {
    for (let i = 0; i < count; i++) assertEquals(ticketOf(host, `wrong ${i}`, name), undefined);
  };
  return { clock, logins, ticketOf, accepts, guess };
}

Deno.test("a ticket stands for its password only on the node that issued it", () => {
  const [here, there] = [node(), node()];
  const ticket = here.ticketOf("app")!;
  assertEquals([here.logins.hashOf(ticket), here.ticketOf("other")], ["a".repeat(64), ticket]);
  assertNotEquals(there.ticketOf("app"), ticket);
  assertEquals(there.logins.hashOf(ticket), hashToken(ticket));
  const ofBob = ticket.replace("a".repeat(64), "b".repeat(64));
  assertEquals(here.logins.hashOf(ofBob), hashToken(ofBob));
});

Deno.test("beyond a host's limit, the right password fails too, until the minute ends", async () => {
  const { clock, logins, accepts, guess } = node();
  guess("guesser", perHost - 1);
  assert(accepts("guesser"));
  guess("guesser", perHost);
  assertEquals([accepts("guesser"), logins.limited], [false, 1]);
  assertEquals([accepts("app"), accepts("guesser", "bob")], [true, true]);
  await clock.advance(windowMs);
  assert(accepts("guesser"));
});

Deno.test("an application that repeats a wrong password does not lock out its host", () => {
  const { logins, ticketOf, accepts } = node();
  for (let i = 0; i < 2 * perUser; i++) assertEquals(ticketOf("proxy", "outdated"), undefined);
  assertEquals([accepts("proxy"), logins.limited], [true, 0]);
});

Deno.test("many hosts share one limit, which spares those that have logged in", () => {
  const { logins, accepts, guess } = node();
  assert(accepts("app"));
  for (let host = 0; host < perUser + 5; host++) guess(`guesser ${host}`, 1);
  assertEquals([logins.limited, accepts("new"), accepts("app")], [5, false, true]);
});

Deno.test("guesses at unknown users affect no one", () => {
  const { logins, accepts, guess } = node();
  guess("proxy", 2 * perUser, "nobody");
  assertEquals([accepts("proxy", "nobody"), accepts("proxy"), logins.limited], [false, true, 0]);
});
