import { assertEquals, assertRejects } from "@std/assert";
import * as z from "npm:zod@4";
import { MessageSchema } from "./message_schema.ts";
import type { StandardSchema } from "./standard_schema.ts";

async function stored(schema: StandardSchema<unknown, unknown>, body: unknown): Promise<unknown> {
  return JSON.parse((await new MessageSchema("charges", schema).encode(body)).data);
}

const ISO = "2026-05-01T12:00:00.000Z";

Deno.test("a schema's defaults are stored, and the properties that it strips are not", async () => {
  let count = 0;
  const schema = z.object({
    id: z.number().default(() => ++count),
    at: z.iso.datetime().transform((text) => new Date(text)),
    items: z.array(z.object({ cents: z.number().transform(BigInt) })),
  });
  const body = { at: ISO, card: "4242", items: [{ cents: 450, card: "4242" }] };
  assertEquals(await stored(schema, body), { id: 1, at: ISO, items: [{ cents: 450 }] });
  const slow = schema.refine(() => Promise.resolve(true));
  assertEquals(await stored(slow, { ...body, id: 7 }), { id: 7, at: ISO, items: [{ cents: 450 }] });
});

Deno.test("a schema that changes the structure stores only the properties that it reads", async () => {
  class Name {
    #text: string | undefined;
    constructor(text?: string) {
      this.#text = text;
    }
    get text(): string | undefined {
      return this.#text;
    }
  }
  const input = z.object({ name: z.string().optional() });
  const body = { name: "Ada", card: "4242" };
  const renaming = input.transform(({ name }) => ({ user: name }));
  for (const schema of [renaming, input.transform(({ name }) => new Name(name))]) {
    assertEquals(await stored(schema, body), { name: "Ada" });
  }
});

Deno.test("an object that a schema passes on unread is stored whole", async () => {
  const schema = z.object({ payload: z.unknown() })
    .transform(({ payload }) => ({ read: () => payload }));
  const payload = { user: { id: 7 } };
  assertEquals(await stored(schema, { payload, card: "4242" }), { payload });
});

Deno.test("a value is refused if its schema would give each attempt another output", async () => {
  const schema = z.object({}).transform(() => ({ id: crypto.randomUUID() }));
  await assertRejects(() => stored(schema, {}), TypeError, "another value each time");
});

Deno.test("a schema accepts a date only if it restores the date", async () => {
  const body = { at: new Date(ISO) };
  assertEquals(await stored(z.object({ at: z.coerce.date() }), body), { at: ISO });
  await assertRejects(() => stored(z.any(), body), TypeError, "body.at is of type Date");
});

Deno.test("a date is refused if the schema would replace its JSON with a fallback", async () => {
  const body = { at: new Date(ISO) };
  for (const at of [z.date().catch(new Date(5)), z.date().nullable().catch(null)]) {
    await assertRejects(() => stored(z.object({ at }), body), TypeError, "does not restore");
  }
  const year = z.coerce.date().transform((date) => date.getUTCFullYear());
  for (const at of [year, z.coerce.date().catch(new Date(5))]) {
    assertEquals(await stored(z.object({ at }), body), { at: ISO });
  }
  assertEquals(await stored(z.object({}), body), {});
});
