import { assertEquals, assertThrows } from "@std/assert";
import { runInNewContext } from "node:vm";
import { encodeBody } from "./message_body.ts";

class Invoice {
  #cents = 450;
  get cents(): number {
    return this.#cents;
  }
}

Deno.test("a value that would not arrive as it is throws an error with its path and the fix", () => {
  const circular: Record<string, unknown> = {};
  circular.self = circular;
  const lost: [unknown, string][] = [
    [undefined, "body is of type undefined"],
    [{ user: { ids: new Set([1]) } }, "body.user.ids is of type Set"],
    [{ rows: [1, new Map([[1, 2]])] }, "body.rows[1] is of type Map"],
    [{ "ada@example.com": Promise.resolve(1) }, "body[…] is of type Promise"],
    [{ error: Object.assign(new Error("no"), { code: 1 }) }, "Use its message"],
    [{ file: Uint8Array.of(1) }, "Encode it as Base64"],
    [new Uint16Array(2), "pass a Uint8Array"],
    [new ArrayBuffer(2), "pass a Uint8Array"],
    [{ price: NaN }, "body.price is NaN"],
    [-Infinity, "body is -Infinity"],
    [{ id: 5n }, "body.id is of type bigint"],
    [{ at: new Date(0) }, "Convert it with toISOString()"],
    [new Invoice(), "body is of type Invoice"],
    [new (class Rows extends Array {})(), "body is of type Rows"],
    [{ toJSON: () => 1 }, "body.toJSON is of type function"],
    [Object.defineProperty({}, "toJSON", { value: () => 1 }), "toJSON()"],
    [[1, undefined], "body[1] is of type undefined"],
    [new Array(1), "body[0] is of type undefined"],
    [/a/.exec("a"), "named properties"],
    [{ kind: Symbol() }, "body.kind is of type symbol"],
    [{ [Symbol()]: 1 }, "symbol key"],
    [circular, "circular"],
    ["\ud800", "lone surrogate"],
    [`${"x".repeat(300_000)}\udc00`, "lone surrogate"],
    [{ text: "x".repeat(300_000), last: /a/ }, "body.last is of type RegExp"],
  ];
  for (const [value, text] of lost) assertThrows(() => encodeBody(value), TypeError, text);
});

Deno.test("plain data is encoded as JSON, whatever its realm", () => {
  const cases: [unknown, string][] = [
    [{ a: [1, null, true], skipped: undefined }, '{"a":[1,null,true]}'],
    [Object.assign(Object.create(null), { a: 1 }), '{"a":1}'],
    [runInNewContext("({ a: [1] })"), '{"a":[1]}'],
    [[0, -0], "[0,-0]"],
    [["\ud800"], '["\\ud800"]'],
  ];
  for (const [value, json] of cases) assertEquals(encodeBody(value), json);
});
