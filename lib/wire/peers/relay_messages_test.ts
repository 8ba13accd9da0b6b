import { assertEquals, assertThrows } from "@std/assert";
import { concatBytes } from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { decodeFrame, encodeFrame } from "../format/frame.ts";
import { frameBytesMax, peerFrameBytesMax } from "../format/limits.ts";
import { PeerFrameType } from "./peer_messages.ts";
import {
  decodeRelayAddress,
  encodeRelayClose,
  encodeRelayHead,
  encodeRelayLogin,
  relayedFrame,
  relayedLogin,
} from "./relay_messages.ts";

Deno.test("relay frames carry a whole client frame in either direction", () => {
  const clientFrame = encodeFrame(20, 3, 77, new Uint8Array([1, 2, 3]));
  for (const toLeader of [true, false]) {
    const relay = {
      connectionId: 2 ** 40,
      toLeader,
      isNode: toLeader,
    };
    const frame = decodeFrame(
      concatBytes([encodeRelayHead(relay, clientFrame.length), clientFrame]),
    );
    assertEquals(frame.type, PeerFrameType.relayFrame);
    assertEquals(decodeRelayAddress(frame.payload), relay);
    const inner = decodeFrame(relayedFrame(frame.payload));
    assertEquals([inner.type, inner.shard, inner.correlationId], [20, 3, 77]);
    assertEquals(inner.payload, new Uint8Array([1, 2, 3]));
    const close = decodeFrame(encodeRelayClose(relay));
    assertEquals(
      [close.type, decodeRelayAddress(close.payload)],
      [PeerFrameType.relayClose, relay],
    );
  }
});

Deno.test("a relay login carries the token hash", () => {
  const { type, payload } = decodeFrame(encodeRelayLogin(7, "5d".repeat(32)));
  assertEquals(type, PeerFrameType.relayLogin);
  assertEquals(decodeRelayAddress(payload), {
    connectionId: 7,
    toLeader: true,
    isNode: false,
  });
  assertEquals(relayedLogin(payload), "5d".repeat(32));
});

Deno.test("decodeRelayAddress() rejects truncated input", () => {
  const { payload } = decodeFrame(encodeRelayClose({ connectionId: 1, toLeader: true }));
  for (let length = 0; length < payload.length; length++) {
    assertThrows(() => decodeRelayAddress(payload.subarray(0, length)), MalformedFrameError);
  }
});

Deno.test("the largest client frame fits into a relay frame", () => {
  const head = encodeRelayHead({ connectionId: 1, toLeader: true }, 4 + frameBytesMax);
  assertEquals(head.length - 4 + 4 + frameBytesMax <= peerFrameBytesMax, true);
});
