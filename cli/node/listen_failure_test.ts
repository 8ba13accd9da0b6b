import { assertEquals } from "@std/assert";
import { ListenError } from "../../server/broker/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { listenFailure } from "./listen_failure.ts";

Deno.test("listenFailure() suggests another address only if that would help", () => {
  const address = { hostname: "10.0.0.1", port: 7400 };
  const told = (cause: Error) => {
    const { message, exitCode } = listenFailure(new ListenError(address, cause), [
      { flag: "--listen", address },
    ]);
    return [message, exitCode];
  };
  assertEquals(told(new Deno.errors.AddrInUse("Address already in use (os error 98)")), [
    "cannot listen on 10.0.0.1:7400 because it is in use by another program: choose another " +
    "address with --listen",
    ExitCode.addressInUse,
  ]);
  const reason = "--tls-client-ca requires Deno 2.9.6 or later, but this is Deno 2.9.5";
  assertEquals(told(new Deno.errors.NotSupported(reason)), [reason, ExitCode.usage]);
});
