import { assertEquals } from "@std/assert";

const program = `
  import { raiseOpenFilesMax } from ${JSON.stringify(import.meta.resolve("./open_files.ts"))};
  const libc = Deno.dlopen("libc.so.6", {
    setrlimit: { parameters: ["i32", "buffer"], result: "i32" },
  });
  libc.symbols.setrlimit(7, new BigUint64Array([100n, 300n]));
  raiseOpenFilesMax();
  console.log(Deno.readTextFileSync("/proc/self/limits").match(/open files +(\\d+)/)[1]);
`;

Deno.test({
  name: "a node raises the soft limit on open files up to the hard limit",
  ignore: Deno.build.os !== "linux",
  async fn() {
    // Runs in a subprocess, because a lowered hard limit cannot be raised again.
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", "--no-check", "--no-config", program],
    }).output();
    assertEquals(new TextDecoder().decode(stdout), "300\n", new TextDecoder().decode(stderr));
  },
});
