// A NestJS microservice and its client on different nodes: requests by direct reply-to, and events.
import "reflect-metadata";
import assert from "node:assert/strict";
import { Controller, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { ClientProxyFactory, EventPattern, MessagePattern, Transport } from "@nestjs/microservices";
import { firstValueFrom, from, ReplaySubject, toArray } from "rxjs";

const notes = new ReplaySubject();

class Calculator {
  sum(numbers) {
    return numbers.reduce((sum, number) => sum + number);
  }
  stream(numbers) {
    return from(numbers);
  }
  note(text) {
    notes.next(text);
  }
}
class Application {}

// Node.js has no decorator syntax.
const decorators = { sum: MessagePattern, stream: MessagePattern, note: EventPattern };
for (const [name, decorator] of Object.entries(decorators)) {
  const { prototype } = Calculator;
  decorator(name)(prototype, name, Object.getOwnPropertyDescriptor(prototype, name));
}
Controller()(Calculator);
Module({ controllers: [Calculator] })(Application);

const urls = process.env.AMQP_URLS.split(" ");
const on = (url) => ({ transport: Transport.RMQ, options: { urls: [url], queue: "nest" } });
const service = await NestFactory.createMicroservice(Application, on(urls[0]));
await service.listen();
const client = ClientProxyFactory.create(on(urls.at(-1)));

const numbers = Array.from({ length: 200 }, (_, at) => at);
const sums = await Promise.all(numbers.map((at) => firstValueFrom(client.send("sum", [at, 1]))));
assert.deepEqual(sums, numbers.map((at) => at + 1));
assert.deepEqual(await firstValueFrom(client.send("stream", [1, 2, 3]).pipe(toArray())), [1, 2, 3]);
client.emit("note", "hello");
assert.equal(await firstValueFrom(notes), "hello");

await client.close();
await service.close();
console.log("done");
