import { assert, assertEquals } from "@std/assert";

Deno.test("the estimate of a shard's memory is close to the measured heap", async () => {
  const script = new URL("./measure_state.ts", import.meta.url).pathname;
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", "--v8-flags=--expose-gc", script],
  }).output();
  assert(success, new TextDecoder().decode(stderr));
  const loads: { estimate: number; measured: number }[] = JSON.parse(
    new TextDecoder().decode(stdout),
  );
  assert(loads.length > 10);
  // Compiled code adds up to a megabyte or two to a measurement.
  const isClose = ({ estimate, measured }: typeof loads[number]) =>
    estimate > 0.75 * measured - 1e6 && estimate < 2 * measured + 1e6;
  assertEquals(loads.filter((load) => !isClose(load)), []);
});
