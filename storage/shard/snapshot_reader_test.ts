import { assertEquals, assertThrows } from "@std/assert";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { EMPTY_CONFIGURATION as configuration } from "../../raft/mod.ts";
import { crc32c } from "../files/crc32c.ts";
import { CorruptFileError } from "../files/errors.ts";
import { SnapshotFileReader } from "./snapshot_file.ts";

Deno.test("a state that becomes corrupt after its snapshot was verified is not loaded", () => {
  const path = Deno.makeTempFileSync();
  const state = Uint8Array.of(1, 2, 3);
  const stored = { index: 1, term: 1, neededIndex: 1, configuration, bytes: 3, crc: crc32c(state) };
  const read = () => new SnapshotFileReader(denoNodeRuntime().files, path, stored).pieces();
  try {
    Deno.writeFileSync(path, state);
    assertEquals([...read()], [state]);
    Deno.writeFileSync(path, state.with(1, 0));
    assertThrows(() => read().next(), CorruptFileError, "wrong checksum");
  } finally {
    Deno.removeSync(path);
  }
});
