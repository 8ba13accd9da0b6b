import { assertEquals, assertThrows } from "@std/assert";
import { MalformedFrameError } from "../format/errors.ts";
import { decodeFrame } from "../format/frame.ts";
import {
  decodePeerHello,
  decodePeerState,
  decodePong,
  decodeReplicaFrame,
  decodeTermRegression,
  encodePeerHello,
  encodePeerState,
  encodePing,
  encodePong,
  encodeReplicaFrame,
  encodeTermRegression,
  PeerFrameType,
} from "./peer_messages.ts";

Deno.test("a peer hello round-trips", () => {
  const hello = {
    protocol: 1,
    clusterId: "c-1",
    nodeId: 3,
    clientAddress: "127.0.0.1:7400",
    shardCount: 8,
  };
  const frame = decodeFrame(encodePeerHello(hello));
  assertEquals(frame.type, PeerFrameType.hello);
  assertEquals(decodePeerHello(frame.payload), hello);
});

Deno.test("a node state round-trips with and without initial members", () => {
  const nodeState = {
    incarnation: "a1",
    isBlank: true,
    isLost: false,
    isDiskLow: false,
    level: 1,
    life: 0,
    replicas: [],
  };
  const member = {
    incarnation: "b2",
    isBlank: false,
    isLost: true,
    isDiskLow: true,
    founders: { 1: "b2", 3: "c3" },
    level: 1,
    life: 2 ** 48,
    replicas: [{ replica: 2 ** 50, term: 7 }, { replica: 1, term: 0 }],
  };
  for (const one of [nodeState, member]) {
    const frame = decodeFrame(encodePeerState(one));
    assertEquals(frame.type, PeerFrameType.standing);
    assertEquals(decodePeerState(frame.payload), one);
  }
});

Deno.test("a pong echoes the mark of its ping, and carries the time if both sides support it", () => {
  const ping = decodeFrame(encodePing(123_456)).payload;
  for (const clock of [{ clockMs: 2e12 }, { clockMs: 2e12, calendarMs: 3e12 }]) {
    assertEquals(decodePong(decodeFrame(encodePong(ping, clock)).payload), {
      mark: 123_456,
      clock,
    });
  }
  const nothing = new Uint8Array();
  for (const pong of [encodePong(nothing, { clockMs: 1 }), encodePong(ping, undefined)]) {
    const { type, payload } = decodeFrame(pong);
    assertEquals([type, payload.length, decodePong(payload)], [PeerFrameType.pong, 0, undefined]);
  }
});

Deno.test("replica frames round-trip, and malformed ones are rejected", () => {
  for (const type of ["join", "stale"] as const) {
    const frame = decodeFrame(encodeReplicaFrame(type, 2, 2 ** 50));
    assertEquals([frame.type, frame.shard], [PeerFrameType[type], 2]);
    assertEquals(decodeReplicaFrame(frame.payload), 2 ** 50);
    assertThrows(() => decodeReplicaFrame(frame.payload.subarray(1)), MalformedFrameError);
  }
  const forgot = { replica: 2 ** 50, term: 9 };
  const frame = decodeFrame(encodeTermRegression(1, forgot));
  assertEquals([frame.type, frame.shard], [PeerFrameType.forgot, 1]);
  assertEquals(decodeTermRegression(frame.payload), forgot);
  assertThrows(() => decodeTermRegression(frame.payload.subarray(1)), MalformedFrameError);
});
