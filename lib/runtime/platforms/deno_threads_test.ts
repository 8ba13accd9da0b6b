import { assertEquals } from "@std/assert";

const threads = new URL("./deno_threads.ts", import.meta.url).href;

/** Runs a program whose worker performs `action`, and returns the program's output. */
async function endOf(action: string): Promise<{ stdout: string; stderr: string }> {
  const thread = `import { portToParent } from "${threads}";
    const port = portToParent();
    port.listen(() => { setTimeout(() => port.post("still there"), 50); ${action}; });
    port.post("here");`;
  const program = `import { startThread } from "${threads}";
    const port = startThread("data:text/javascript," + encodeURIComponent(${
      JSON.stringify(thread)
    }));
    port.listen((message) => { console.log(message); port.post("go"); }, (error) => {
      console.log(error.message, error.stack.includes("data:text"));
      setTimeout(() => port.close(), 200);
    });`;
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--quiet", program],
    env: { NO_COLOR: "1" },
  }).output();
  const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  return { stdout: out!, stderr: err! };
}

Deno.test("an uncaught error ends its thread and is reported only to the main thread", async () => {
  for (const action of ["throw new Error('oh')", "Promise.reject(new Error('oh'))"]) {
    assertEquals(await endOf(action), { stdout: "here\noh true\n", stderr: "" });
  }
});
