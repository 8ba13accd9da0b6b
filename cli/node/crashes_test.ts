import { assertEquals, assertMatch } from "@std/assert";

Deno.test("an uncaught error is logged as one line", async () => {
  const program = `
    import { logCrashes } from "${import.meta.resolve("./crashes.ts")}";
    import { StderrLogger } from "${import.meta.resolve("./stderr_logger.ts")}";
    const write = (line) => console.log(line);
    logCrashes(new StderrLogger({ format: "text", level: "info", write, now: () => 0 }));
    const fail = () => { throw new Error("no queue\\nforged"); };
    if (Deno.args[0] === "late") setTimeout(fail); else Promise.try(fail);`;
  for (const when of ["late", "rejected"]) {
    const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", "--no-check", program, when],
    }).output();
    assertMatch(new TextDecoder().decode(stdout), /^1970\S+ ERROR .*no queue\\nforged\\n.*\n$/);
    assertEquals([code, new TextDecoder().decode(stderr)], [1, ""]);
  }
});
