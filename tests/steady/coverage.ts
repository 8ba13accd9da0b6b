/**
 * Finds the operations and features that the workload has not used. The lists come from the
 * product, and the evidence from the bytes on the sockets and from a node's log.
 *
 * @module
 */

import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
import { decodeRequest, readFrames, ReplyType } from "../../lib/wire/mod.ts";
import { REQUESTS } from "../../server/broker/dispatch/request_table.ts";
import { LogReplay } from "../../server/broker/snapshots/log_replay.ts";
import { METHOD_IDS } from "../../server/ports/amqp/codec/methods.ts";
import {
  FrameParser,
  FrameType,
  PROTOCOL_HEADER,
  readMethod,
} from "../../server/ports/amqp/codec/mod.ts";
import { ACTIONS } from "../../server/ports/http/sqs/protocol/shapes.ts";
import { PARTITION_FEATURES } from "../../server/queue/partition/features.ts";
import { HTTP_SAMPLES } from "../tenants/repeat/http_samples.ts";
import { SHARDS, type Stage } from "./stage.ts";

/** The requests and features that the workload omits, by reason. */
const EXCLUDED: Readonly<Record<string, readonly string[]>> = {
  "It changes the cluster itself, which happens a few times in its life": [
    ...["joinCluster", "removeNode", "drainNode", "editCluster", "finishUpgrade"],
    ...["PATCH /v1/cluster", "PATCH /v1/nodes/{node}", "DELETE /v1/nodes/{node}"],
  ],
  "It repairs a failure": ["liftQuarantine"],
  "It reports a refusal, which fails this test": ["connection.blocked", "connection.unblocked"],
  "The port does not implement it": [
    ...["connection.secure", "tx.select", "tx.commit", "tx.rollback"]
      .flatMap((method) => [method, `${method}-ok`]),
  ],
};

/** The compiler and `samples_test.ts` check that these are all routes. */
const ROUTES = Object.keys(HTTP_SAMPLES).map((route) => ({
  route,
  pattern: new RegExp(`^${route.replaceAll(/\{\w+\}/g, "[^/:]+")}$`),
}));

const FEATURES = new Map(PARTITION_FEATURES.map((feature, row) => [
  feature,
  `partition feature ${row + 1} (${Object.keys(feature.parts).join(", ")})`,
]));

/** A copy of the bytes that went through a socket. */
interface Recording {
  readonly written: Uint8Array[];
  readonly read: Uint8Array[];
}

export class Coverage {
  readonly #used = new Set<string>();

  /** Observes the TCP connections and HTTP requests of this process during an action. */
  async observe(action: () => Promise<void>): Promise<void> {
    const [{ connect }, { fetch }] = [Deno, globalThis];
    const recordings: Recording[] = [];
    Object.assign(Deno, {
      async connect(options: Deno.ConnectOptions): Promise<Deno.Conn> {
        const socket = await connect(options);
        if ("port" in options) recordings.push(record(socket));
        return socket;
      },
    });
    globalThis.fetch = async (url, init: RequestInit = {}) => {
      const response = await fetch(url, init);
      if (!response.ok) return response;
      const target = new Headers(init.headers).get("x-amz-target");
      const action = /^(?:AmazonSQS\.|Action=)(\w+)/.exec(target ?? String(init.body))?.[1];
      if (action === undefined) {
        this.#noteRoute(`${init.method ?? "GET"} ${new URL(String(url)).pathname}`);
      } else this.#used.add(action);
      return response;
    };
    try {
      await action();
    } finally {
      Object.assign(Deno, { connect });
      globalThis.fetch = fetch;
    }
    for (const recording of recordings) await this.#noteFrames(recording);
  }

  /** Replays the log of a node, which must not have taken a snapshot yet. */
  replay({ nodes }: Stage): void {
    for (const shard of SHARDS) {
      const directory = `${nodes[0]!.settings.dataDirectory}/shard-${shard}`;
      const replay = new LogReplay(denoFileSystem(), directory, shard);
      if (replay.snapshot !== undefined) throw new Error("The log to replay has been compacted");
      const ids = new Set<number>();
      for (const { command } of replay.entries()) {
        if (command !== undefined && "partitionId" in command) ids.add(command.partitionId!);
        for (const id of ids) {
          const features = replay.machine.partition(id)?.features;
          if (features === undefined) ids.delete(id);
          for (const [feature, name] of FEATURES) if (features?.get(feature)) this.#used.add(name);
        }
      }
    }
  }

  problems(): string[] {
    const all = [REQUESTS, HTTP_SAMPLES, ACTIONS, METHOD_IDS].flatMap((one) => Object.keys(one))
      .concat([...FEATURES.values()]);
    const excluded = Object.values(EXCLUDED).flat();
    return [
      ...all.filter((name) => !this.#used.has(name) && !excluded.includes(name))
        .map((name) => `The workload does not use ${name}. Add it in tests/steady/`),
      ...excluded.filter((name) => !all.includes(name))
        .map((name) => `${name} is excluded in tests/steady/coverage.ts, but does not exist`),
    ];
  }

  #noteRoute(line: string): void {
    for (const { route, pattern } of ROUTES) if (pattern.test(line)) this.#used.add(route);
  }

  /** A native request counts if it has succeeded, and an AMQP method in either direction. */
  async #noteFrames(recording: Recording): Promise<void> {
    const [written, read] = await Promise.all(
      [recording.written, recording.read].map((chunks) => new Blob(chunks as BlobPart[]).bytes()),
    );
    if (PROTOCOL_HEADER.every((byte, at) => written![at] === byte)) {
      for (const bytes of [written!.subarray(PROTOCOL_HEADER.length), read!]) {
        for (const kind of amqpMethodsIn(bytes)) this.#used.add(kind);
      }
      return;
    }
    const [request, status] = [written!, read!].map((bytes) =>
      new TextDecoder().decode(bytes.subarray(0, 100))
    );
    // The client implements WebSocket on a TCP socket.
    if (status!.startsWith("HTTP/1.1 101")) return this.#noteRoute(request!.split(" HTTP/")[0]!);
    const kinds = new Map<number, string>();
    await readFrames(readerOf(written!), ({ correlationId, type, payload }) => {
      kinds.set(correlationId, decodeRequest(type, payload)!.kind);
    });
    // The recording can end within a frame.
    await readFrames(readerOf(read!), ({ correlationId, type }) => {
      if (type !== ReplyType.error && correlationId > 0) this.#used.add(kinds.get(correlationId)!);
    }).catch(() => {});
  }
}

function record(socket: Deno.Conn): Recording {
  const recording: Recording = { written: [], read: [] };
  const [write, read] = [socket.write.bind(socket), socket.read.bind(socket)];
  socket.write = async (bytes) => {
    const count = await write(bytes);
    recording.written.push(bytes.slice(0, count));
    return count;
  };
  socket.read = async (bytes) => {
    const count = await read(bytes);
    recording.read.push(bytes.slice(0, count ?? 0));
    return count;
  };
  return recording;
}

function readerOf(bytes: Uint8Array): { read(into: Uint8Array): Promise<number | null> } {
  return {
    read(into) {
      const count = Math.min(into.length, bytes.length);
      into.set(bytes.subarray(0, count));
      bytes = bytes.subarray(count);
      return Promise.resolve(count > 0 ? count : null);
    },
  };
}

function* amqpMethodsIn(bytes: Uint8Array): Generator<string> {
  const parser = new FrameParser();
  parser.frameMax = 1 << 20;
  while (bytes.length > 0) {
    const space = parser.space();
    const count = Math.min(space.length, bytes.length);
    space.set(bytes.subarray(0, count));
    parser.filled(count);
    bytes = bytes.subarray(count);
    while (parser.next()) {
      if (parser.type === FrameType.method) yield readMethod(parser.payload).kind;
    }
  }
}
