import { assertEquals, assertRejects } from "@std/assert";
import { startClient } from "../_testing.ts";
import type * as api from "../mod.ts";

/** The optional keys of `T`. */
type LeftOut<T> = { [Name in keyof T]-?: object extends Pick<T, Name> ? Name : never }[keyof T];

/** `T`, if all its optional keys accept `undefined`. */
type TakesUndefined<T> = { readonly [Name in LeftOut<T>]: undefined } extends Pick<T, LeftOut<T>>
  ? T
  : never;

/** All option types. This compiles only if each accepts `undefined`. */
interface OptionTypes {
  AckOptions: TakesUndefined<api.AckOptions>;
  CloseOptions: TakesUndefined<api.CloseOptions>;
  ConnectOptions: TakesUndefined<api.ConnectOptions>;
  ConsumeOptions: TakesUndefined<api.ConsumeOptions>;
  CreateQueueOptions: TakesUndefined<api.CreateQueueOptions>;
  DeadLettersOptions: TakesUndefined<api.DeadLettersOptions>;
  EditClusterOptions: TakesUndefined<api.EditClusterOptions>;
  EditQueueOptions: TakesUndefined<api.EditQueueOptions>;
  EnsureQueueOptions: TakesUndefined<api.EnsureQueueOptions>;
  IncomingOptions: TakesUndefined<api.IncomingOptions>;
  MoveOptions: TakesUndefined<api.MoveOptions>;
  NackOptions: TakesUndefined<api.NackOptions>;
  PeekOptions: TakesUndefined<api.PeekOptions>;
  ProducerOptions: TakesUndefined<api.ProducerOptions>;
  PublishMessageOptions: TakesUndefined<api.PublishMessageOptions>;
  PublishOptions: TakesUndefined<api.PublishOptions>;
  RedriveOptions: TakesUndefined<api.RedriveOptions>;
  ReplayOptions: TakesUndefined<api.ReplayOptions>;
  ScheduleOptions: TakesUndefined<api.ScheduleOptions>;
  TokenOptions: TakesUndefined<api.TokenOptions>;
  WaitOptions: TakesUndefined<api.WaitOptions>;
  MessageToQueue: TakesUndefined<api.MessageToQueue>;
  NumberedProperties: TakesUndefined<api.NumberedProperties>;
  OutgoingMessage: TakesUndefined<api.OutgoingMessage>;
  TlsSettings: TakesUndefined<api.TlsSettings>;
}

type HasNever<T> = { [Name in keyof T]: [T[Name]] extends [never] ? Name : never }[keyof T];

Deno.test("an undefined option is treated as omitted", async () => {
  // Every option must accept `undefined`, or functions could not forward their own options under
  // `exactOptionalPropertyTypes`, which this project uses.
  const missing: HasNever<OptionTypes>[] = [];
  assertEquals(missing, []);
  const { server, client, queue } = await startClient({ token: undefined, signal: undefined });
  const none = { key: undefined, headers: undefined, delayMs: undefined, at: undefined };
  const nothing = { ttlMs: undefined, priority: undefined, unique: undefined, signal: undefined };
  await queue.publish("x", { ...none, ...nothing, timeoutMs: undefined, create: undefined });
  await queue.publishBatch([{ body: "x", ...none }], { signal: undefined });
  assertEquals(server.publishes.flatMap(({ messages }) => messages.map(({ options }) => options)), [
    {},
    {},
  ]);
  await client.createQueue("jobs", { leaseMs: undefined, maxDeliveries: 3, signal: undefined });
  assertEquals(server.requestsOf("createQueue").at(-1)!.settings, { maxDeliveries: 3 });
  await queue.consume({ prefetch: undefined, leaseMs: undefined, signal: undefined }).close();
  await client.close({ timeoutMs: undefined });
});

Deno.test("a signal may be null, as in fetch(), and any other non-signal is reported", async () => {
  const { client, queue } = await startClient();
  const signal = null as unknown as AbortSignal;
  await queue.publish("x", { signal });
  await client.queues({ signal });
  await queue.consume({ signal }).close();
  const controller = new AbortController() as unknown as AbortSignal;
  for (
    const call of [
      () => queue.publish("x", { signal: controller }),
      () => client.queues({ signal: controller }),
      () => queue.consume({ signal: controller }).next(),
    ]
  ) await assertRejects(async () => await call(), TypeError, "pass its `signal`");
  await client.close();
});

Deno.test("fractions of a millisecond are rounded up", async () => {
  const { server, client, queue } = await startClient({ requestTimeoutMs: 1_000.4 });
  await queue.publish("x", { delayMs: 1_500.5, ttlMs: 2_000.1, timeoutMs: 0.3 + 100 });
  assertEquals(server.publishes[0]!.messages[0]!.options, { delayMs: 1_501, ttlMs: 2_001 });
  await client.queues({ timeoutMs: 99.9 });
  await queue.consume({ leaseMs: 5_000.2, extendForMs: 1_000.7 }).close();
  await client.close();
});
