import { assertEquals } from "@std/assert";
import { ListenError } from "../../server/broker/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { listenFailure } from "./listen_failure.ts";

Deno.test("listenFailure() names the flag of an address that is in use", () => {
  const address = { hostname: "10.0.0.1", port: 7400 };
  const told = (cause: Error) => {
    const { message, exitCode } = listenFailure(new ListenError(address, cause), [
      { kind: "client", name: "--listen", address },
    ]);
    return [message, exitCode];
  };
  assertEquals(told(new Deno.errors.AddrInUse("Address already in use (os error 98)")), [
    "cannot listen on 10.0.0.1:7400 because it is in use by another program: choose another " +
    "address with --listen",
    ExitCode.addressInUse,
  ]);
});
