import { assertEquals, assertRejects } from "@std/assert";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { DirectReader } from "./node_stream.ts";

/** A socket that delivers bytes as Node's `onread` option does. */
class FakeSocket extends EventEmitter {
  readonly reader = new DirectReader();
  isPaused = false;

  constructor() {
    super();
    this.reader.attach(this as unknown as Socket);
  }

  resume(): void {
    this.isPaused = false;
  }

  receive(...bytes: number[]): void {
    this.reader.buffer.set(bytes);
    this.isPaused = !this.reader.callback(bytes.length);
    // Another socket reads into the same buffer.
    this.reader.buffer.fill(0, 0, bytes.length);
  }

  async read(length: number): Promise<number[] | null> {
    const target = new Uint8Array(length);
    const count = await this.reader.read(target);
    return count === null ? null : [...target.subarray(0, count)];
  }
}

Deno.test("DirectReader pauses its socket until the bytes that did not fit are read", async () => {
  const socket = new FakeSocket();
  socket.receive(1);
  assertEquals([socket.isPaused, await socket.read(2), socket.isPaused], [true, [1], false]);
  const reading = socket.read(2);
  socket.receive(2, 3, 4, 5, 6);
  assertEquals([await reading, await socket.read(2), socket.isPaused], [[2, 3], [4, 5], true]);
  assertEquals([await socket.read(2), socket.isPaused], [[6], false]);
});

Deno.test("DirectReader returns the remaining bytes before the end of the stream", async () => {
  const socket = new FakeSocket();
  socket.receive(1);
  socket.emit("end");
  socket.emit("close");
  assertEquals([await socket.read(2), await socket.read(2)], [[1], null]);
});

Deno.test("DirectReader rejects pending and later reads after an error or a local close", async () => {
  for (const [event, text] of [["error", "reset"], ["close", "closed"]] as const) {
    const socket = new FakeSocket();
    const reading = socket.read(1);
    socket.emit(event, new Error("reset"));
    socket.emit("close");
    await assertRejects(() => reading, Error, text);
    await assertRejects(() => socket.read(1), Error, text);
  }
});
