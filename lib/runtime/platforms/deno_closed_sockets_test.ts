import "../../../tests/load_libc.ts";
import { createAuthority, createCertificate } from "../../../cli/node/certificates.ts";
import { until } from "../../../tests/waiting.ts";
import { Renewable } from "../renewable.ts";
import { socketsOf } from "./deno_libc.ts";
import { denoListen } from "./deno_listener.ts";

Deno.test({
  name: "closing TLS connections whose clients stay silent frees their descriptors",
  ignore: Deno.build.os !== "linux",
}, async () => {
  const { cert, key } = await createCertificate(await createAuthority(), ["127.0.0.1"]);
  const tls = new Renewable({ cert, key, endsAtMs: Infinity });
  const listener = denoListen({ hostname: "127.0.0.1", port: 0 }, tls, { uncountedMax: 4 });
  using all = new DisposableStack();
  all.defer(() => listener.close());
  for (let i = 0; i < 20; i++) {
    all.use(await Deno.connect(listener.address));
    const stream = (await listener.accept())!;
    stream.write(new Uint8Array(1)).catch(() => {});
    stream.close();
  }
  await until("few sockets are left", () => socketsOf(listener.address.port).length < 4);
});
