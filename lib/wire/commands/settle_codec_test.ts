import { assertEquals, assertThrows } from "@std/assert";
import { type SettleCommand, SettleOperation } from "../../../format/commands.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { decodeFrame } from "../format/frame.ts";
import { messageTimeMsMax } from "../format/limits.ts";
import {
  checkSettleCommand,
  decodeSettle,
  encodeSettle,
  encodeSettleFrame,
} from "./settle_codec.ts";

const extend: SettleCommand = {
  kind: "settle",
  sessionId: Number.MAX_SAFE_INTEGER,
  consumerId: 0xffff_ffff,
  partitionId: 0xffff_fffe,
  operation: SettleOperation.extend,
  offsets: [0, 5, Number.MAX_SAFE_INTEGER],
  deliveryCounts: [1, 2, 0xffff_ffff],
};

Deno.test("encodeSettleFrame() makes a frame of the same command", () => {
  const frame = decodeFrame(encodeSettleFrame(21, 4, 9, extend));
  assertEquals([frame.type, frame.shard, frame.correlationId], [21, 4, 9]);
  assertEquals(frame.payload, encodeSettle(extend));
  checkSettleCommand(frame.payload);
  assertEquals(decodeSettle(frame.payload), extend);
});

Deno.test("checkSettleCommand() rejects invalid lengths, operations and counts", () => {
  const whole = encodeSettle(extend);
  for (let length = 0; length < whole.length; length++) {
    assertThrows(() => checkSettleCommand(whole.subarray(0, length)), MalformedFrameError);
  }
  const changed = (at: number, value: number) => {
    const bytes = whole.slice();
    bytes[at] = value;
    return bytes;
  };
  for (
    const [at, value] of [
      [0, 1],
      [1, 2],
      [2, 1],
      [28, 5],
      [29, 1],
      [32, 0],
      [32, 4],
      [36, 1],
      [37, 9],
      [47, 1],
    ]
  ) {
    assertThrows(() => checkSettleCommand(changed(at!, value!)), MalformedFrameError);
    assertThrows(() => decodeSettle(changed(at!, value!)), MalformedFrameError);
  }
});

Deno.test("a sessionless lease can be released, or extended by a custom duration", () => {
  const loose = { ...extend, sessionId: 0, leaseMs: 7 };
  assertEquals(decodeSettle(encodeSettle(loose)), loose);
  const back = { ...extend, sessionId: 0, operation: SettleOperation.return };
  assertEquals(decodeSettle(encodeSettle(back)), back);
  const wrong: SettleCommand[] = [
    { ...loose, sessionId: 1 },
    { ...loose, operation: SettleOperation.ack },
    { ...loose, leaseMs: 0 },
    { ...loose, leaseMs: 86_400_001 },
    { ...back, leaseMs: 5 },
  ];
  for (const command of wrong) {
    assertThrows(() => checkSettleCommand(encodeSettle(command)), MalformedFrameError);
  }
});

Deno.test("a consumer releases a message with a delay and a reason", () => {
  const back = { ...extend, operation: SettleOperation.return, delayMs: 5, reason: "busy" };
  const bytes = encodeSettle(back);
  assertEquals(decodeSettle(bytes), back);
});

Deno.test("checkSettleCommand() rejects options that do not match the operation or are out of range", () => {
  const settle = { ...extend, operation: SettleOperation.nack, delayMs: 5, reason: "r" };
  checkSettleCommand(encodeSettle(settle));
  const wrong: [Partial<SettleCommand>, string][] = [
    [{ operation: SettleOperation.ack }, "operation 0 takes no delay"],
    [{ operation: SettleOperation.reject }, "operation 3 takes no delay"],
    [{ delayMs: messageTimeMsMax + 1 }, "delayMs"],
    [{ delayMs: -1 }, "delayMs"],
    [{ reason: "ü".repeat(513) }, "1026 bytes"],
  ];
  for (const [change, message] of wrong) {
    const bytes = encodeSettle({ ...settle, ...change });
    assertThrows(() => checkSettleCommand(bytes), MalformedFrameError, message);
  }
  const withReason = encodeSettle({ ...extend, reason: "r" });
  assertThrows(
    () => checkSettleCommand(withReason),
    MalformedFrameError,
    "bytes is invalid for operation 2",
  );
  const long = encodeSettle({
    ...extend,
    operation: SettleOperation.nack,
    reason: "r".repeat(5_000),
  });
  assertThrows(() => checkSettleCommand(long), MalformedFrameError);
});
