import { assertEquals, assertThrows } from "@std/assert";
import { MalformedFrameError } from "./errors.ts";
import {
  amount,
  boolean,
  bytes,
  integer,
  orNull,
  pair,
  readerOf,
  text,
  type TypeOf,
  u32,
  uint,
  uintOr0,
  word,
} from "./readers.ts";

const message = {
  name: text,
  "born?": uint,
  friends: [{ name: text, since: orNull(uint) }],
  visits: uintOr0,
} as const;
const readMessage = readerOf(message);

Deno.test("a declared message is read field by field, and its type follows from it", () => {
  const short: TypeOf<typeof message> = { name: "Ada", friends: [], visits: 0 };
  const long: TypeOf<typeof message> = {
    name: "Ada",
    born: 1815,
    friends: [{ name: "Charles", since: 1833 }, { name: "Mary", since: null }],
    visits: 3,
  };
  assertEquals(readMessage(short, "message"), short);
  assertEquals(readMessage(long, "message"), long);
});

Deno.test("absent and undeclared fields are omitted from a decoded message", () => {
  const given = { name: "Ada", born: undefined, friends: [], later: true };
  assertEquals(Object.keys(readMessage(given, "message")), ["name", "friends", "visits"]);
});

Deno.test("a reader's error names the invalid field and the expected type", () => {
  const good = { name: "Ada", friends: [], visits: 0 };
  const cases: [() => unknown, string][] = [
    [() => readMessage([], "message"), "message: expected a map, found object"],
    [() => readMessage({ ...good, name: 7 }, "message"), "name: expected a string, found 7"],
    [() => readMessage({ ...good, born: null }, "message"), "born: expected an integer"],
    [() => readMessage({ ...good, friends: {} }, "message"), "friends: expected an array"],
    [
      () => readMessage({ ...good, friends: [1] }, "message"),
      "friends: expected a map, found 1",
    ],
    [() => readMessage({ ...good, friends: [{ name: "B" }] }, "message"), "field since"],
    [() => u32(2 ** 32, "id"), "id: expected an integer from 0 to 4294967295"],
    [() => integer(1.5, "ahead"), "ahead: expected an integer, found 1.5"],
    [() => amount(-1, "rate"), "rate: expected a non-negative number"],
    [() => boolean(1, "paused"), "paused: expected true or false"],
    [() => bytes("x", "body"), "body: expected bytes"],
    [() => pair(uint, uint)([1, 2, 3], "held"), "held: expected a pair"],
    [() => word("ready", "leased")("lost", "state"), "state: expected one of ready, leased"],
  ];
  for (const [run, text] of cases) assertThrows(run, MalformedFrameError, text);
});
