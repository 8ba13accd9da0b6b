/**
 * The checks of Deno's implementations.
 *
 * @module
 */

import { denoUnrefRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import type { Dialer, Listener, ServerTls } from "../../lib/runtime/runtime.ts";
import { sleep } from "../../lib/runtime/waiting.ts";
import { type Check, checksOf, diskContract, streamContract, withConnection } from "./contract.ts";
import { type Credentials, runtimeChecks } from "./real.ts";

export function denoChecks(credentials: Credentials): Check[] {
  const runtime = denoNodeRuntime();
  const listen = (tls?: ServerTls): Listener =>
    runtime.listen({ hostname: "127.0.0.1", port: 0 }, tls && new Renewable(tls));
  const { ca, cert, key } = credentials;
  const tlsDialer = runtime.tlsDialer!({ caCerts: [ca], cert, key });
  // The mutual TLS listener binds its port only after the first `accept()`.
  const retryingDialer: Dialer = {
    async connect(address) {
      for (let attempt = 1;; attempt++) {
        try {
          return await tlsDialer.connect(address);
        } catch (error) {
          if (attempt === 1_000) throw error;
        }
        await sleep(runtime.clock, 10);
      }
    },
  };
  const accepted = (kind: string, dialer: Dialer, tls?: ServerTls): Check[] =>
    checksOf(`Deno server, accepted ${kind}`, streamContract, (check) =>
      withConnection(
        { clock: runtime.clock, dialer, listen: () => listen(tls) },
        ({ clock, near, far }) => check({ clock, near: far, far: near }),
      ));
  return [
    ...accepted("TCP", runtime.dialer),
    ...accepted("TLS", tlsDialer, credentials),
    ...accepted("mutual TLS", retryingDialer, { ...credentials, clientCa: ca }),
    ...runtimeChecks("Deno server", runtime, listen, credentials),
    ...runtimeChecks("Deno client", denoUnrefRuntime(), listen, credentials),
    ...checksOf("real disk", diskContract, (check) => {
      const path = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
      return check({ files: runtime.files, path })
        .finally(() => Deno.removeSync(path, { recursive: true }));
    }),
  ];
}
