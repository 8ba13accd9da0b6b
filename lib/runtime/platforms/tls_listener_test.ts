import { assert, assertMatch, assertRejects } from "@std/assert";
import {
  type Certificate,
  createAuthority,
  createCertificate,
} from "../../../cli/node/certificates.ts";
import "../../../tests/load_libc.ts";
import { until } from "../../../tests/waiting.ts";
import { denoNodeRuntime } from "./deno_node_runtime.ts";
import { RefusedStreamError } from "../refused_stream.ts";
import { Renewable } from "../renewable.ts";
import type { ByteStream, Listener, ServerTls, TlsSettings } from "../runtime.ts";

const { dialer, listen, tlsDialer } = denoNodeRuntime();
const endsAtMs = Infinity;
const DAY_MS = 86_400_000;

/** Responds to every read with two writes, and records why connections are rejected. */
async function answerAll(listener: Listener, rejections: string[]): Promise<void> {
  const answer = async (stream: ByteStream) => {
    while (await stream.read(new Uint8Array(9)) !== null) {
      for (let i = 0; i < 2; i++) await stream.write(new Uint8Array(1));
    }
    stream.close();
  };
  const streams: ByteStream[] = [];
  const answers: Promise<void>[] = [];
  for (;;) {
    try {
      const next = await listener.accept();
      if (next === null) break;
      streams.push(next);
      answers.push(answer(next).catch(() => {}));
    } catch (error) {
      if (!(error instanceof RefusedStreamError)) throw error;
      rejections.push(error.message);
      error.stream.close();
    }
  }
  for (const stream of streams) stream.close();
  await Promise.all(answers);
}

async function ask(stream: ByteStream): Promise<void> {
  await stream.write(new Uint8Array(1));
  for (let count = 0; count < 2;) {
    const more = await stream.read(new Uint8Array(9));
    if (more === null) throw new Error("The server has closed the connection");
    count += more;
  }
}

/** A server whose certificate is for 127.0.0.1. */
async function serve(authority: Certificate, more: Partial<ServerTls> = {}) {
  const make = async (by: Certificate) => ({
    ...await createCertificate(by, []),
    endsAtMs,
    ...more,
  });
  const tls = new Renewable<ServerTls>(await make(authority));
  const listener = listen({ hostname: "127.0.0.1", port: 0 }, tls);
  const rejections: string[] = [];
  const served = answerAll(listener, rejections);
  return {
    rejections,
    address: listener.address,
    async dial(settings: TlsSettings): Promise<ByteStream> {
      for (;;) {
        try {
          return await tlsDialer!(settings).connect(listener.address);
        } catch (error) {
          // The server briefly refuses connections while its certificate is renewed.
          const { ConnectionRefused, ConnectionReset } = Deno.errors;
          if (!(error instanceof ConnectionRefused || error instanceof ConnectionReset)) {
            throw error;
          }
        }
      }
    },
    renew: async (by: Certificate) => tls.renew(await make(by)),
    async [Symbol.asyncDispose]() {
      listener.close();
      await served;
    },
  };
}

Deno.test({
  name: "a TLS server sends consecutive writes without Nagle's delay",
  ignore: Deno.build.os !== "linux",
  async fn() {
    const authority = await createAuthority();
    await using server = await serve(authority);
    const stream = await server.dial({ caCerts: [authority.cert] });
    // The first segments of a connection are acknowledged at once, which hides the delay.
    for (let i = 0; i < 20; i++) await ask(stream);
    // With Nagle's delay, every round trip takes 40 ms, so one fast one disproves it.
    let fastestMs = Infinity;
    for (let i = 0; i < 200 && fastestMs >= 20; i++) {
      const startMs = performance.now();
      await ask(stream);
      fastestMs = Math.min(fastestMs, performance.now() - startMs);
    }
    assert(fastestMs < 20, `The fastest round trip took ${fastestMs} ms`);
    stream.close();
  },
});

for (const kind of ["any client", "clients with a certificate"]) {
  Deno.test(`a certificate is renewed for ${kind}, and connections stay`, async () => {
    const [old, next] = [await createAuthority(), await createAuthority()];
    const own = kind === "any client" ? {} : await createCertificate(old, []);
    await using server = await serve(old, "cert" in own ? { clientCa: old.cert } : {});
    const stream = await server.dial({ caCerts: [old.cert], ...own });
    await ask(stream);
    await server.renew(next);
    const later = await server.dial({ caCerts: [next.cert], ...own });
    await ask(later);
    await ask(stream);
    await assertRejects(() => server.dial({ caCerts: [old.cert], ...own }));
    stream.close();
    later.close();
  });
}

Deno.test("a server can require a client certificate and explains rejections", async () => {
  const [own, other] = [await createAuthority(), await createAuthority()];
  const certificateOf = async (authority: Certificate, aheadMs = 0) => {
    const now = Date.now;
    Date.now = () => now() + aheadMs;
    try {
      return await createCertificate(authority, []);
    } finally {
      Date.now = now;
    }
  };
  await using server = await serve(own, { clientCa: own.cert });
  const cases: [TlsSettings, RegExp][] = [
    [{}, /requires a client certificate: set --tls-cert/],
    [await certificateOf(other), /was not issued by the node's client CA/],
    [await certificateOf(own, -400 * DAY_MS), /has expired/],
    [await certificateOf(own, 30 * DAY_MS), /is not valid yet/],
  ];
  for (const [shown, reason] of cases) {
    await assertRejects(async () => {
      const stream = await server.dial({ caCerts: [own.cert], ...shown });
      await ask(stream).finally(() => stream.close());
    });
    assertMatch(server.rejections.pop() ?? "none", reason);
  }
  const stream = await server.dial({ caCerts: [own.cert], ...await certificateOf(own) });
  await ask(stream);
  stream.close();
});

Deno.test("an expired client certificate is rejected even if TLS accepts it, as on a resumed session", async () => {
  const authority = await createAuthority();
  const settings = { caCerts: [authority.cert], ...await createCertificate(authority, []) };
  await using server = await serve(authority, { clientCa: authority.cert });
  // Only `Date.now()` moves forward. The TLS library has its own clock, so it still accepts the
  // certificate.
  const now = Date.now;
  Date.now = () => now() + 400 * DAY_MS;
  try {
    const stream = await server.dial(settings);
    await assertRejects(() => ask(stream).finally(() => stream.close()));
  } finally {
    Date.now = now;
  }
  assertMatch(server.rejections.pop() ?? "none", /has expired/);
});

Deno.test("a port with optional TLS serves clients with and without it", async () => {
  const authority = await createAuthority();
  await using server = await serve(authority, { isOptional: true });
  const encrypted = await server.dial({ caCerts: [authority.cert] });
  await ask(encrypted);
  const plaintext = await dialer.connect(server.address);
  // The length of a hello of 790 bytes begins like a TLS handshake.
  await plaintext.write(new Uint8Array([0x16, 3, 0, 0]));
  assert(await plaintext.read(new Uint8Array(1)) === 1);
  for (const stream of [encrypted, plaintext]) stream.close();
});

for (const kind of ["mutual", "optional"]) {
  Deno.test(`a port with ${kind} TLS closes a silent client and a truncated handshake`, async () => {
    const authority = await createAuthority();
    const settings = { caCerts: [authority.cert], ...await createCertificate(authority, []) };
    const mode = kind === "mutual" ? { clientCa: authority.cert } : { isOptional: true };
    await using server = await serve(authority, mode);
    const deadlines: (() => void)[] = [];
    const { setTimeout } = globalThis;
    // The test runs the deadlines itself, instead of waiting for 10 seconds.
    globalThis.setTimeout = ((callback: () => void, delayMs?: number) => {
      if (delayMs === 10_000) deadlines.push(callback);
      return setTimeout(callback, delayMs);
    }) as typeof setTimeout;
    try {
      const established = await server.dial(settings);
      const silent = await dialer.connect(server.address);
      const truncated = await dialer.connect(server.address);
      await truncated.write(new Uint8Array([0x16, 3, 1, 2, 0, 1]));
      await until("each connection has a deadline", () => deadlines.length === 3);
      for (let i = 0; i < 3; i++) await ask(established);
      for (const expire of deadlines) expire();
      for (const stream of [silent, truncated]) {
        assert(await stream.read(new Uint8Array(9)).catch(() => null) === null);
      }
      await ask(established);
      for (const stream of [established, silent, truncated]) stream.close();
    } finally {
      globalThis.setTimeout = setTimeout;
    }
  });
}
