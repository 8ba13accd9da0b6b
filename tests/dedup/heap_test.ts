import { assert } from "@std/assert";
import { repositoryRoot } from "../paths.ts";

Deno.test("the memory that is charged for deduplication keys matches the heap", async () => {
  const args = ["run", "--v8-flags=--expose-gc", `${repositoryRoot}tests/dedup/heap.ts`];
  const { stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output();
  const text = new TextDecoder().decode(stdout);
  const cases: Record<string, { measured: number; onHeap: number; estimated: number }> = JSON.parse(
    text,
  );
  for (const [name, { measured, estimated }] of Object.entries(cases)) {
    assert(estimated > 0.9 * measured && estimated < 1.4 * measured, `${name} in ${text}`);
  }
  for (const { onHeap, measured } of [cases.liveKeys!, cases.longLiveKeys!, cases.wideLiveKeys!]) {
    assert(onHeap < measured / 5, `Keys are on V8's heap in ${text}`);
  }
  assert(cases.batches!.estimated < 30 && cases.singles!.estimated < 32, text);
});
