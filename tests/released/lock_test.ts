import { assertEquals } from "@std/assert";
import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";
import { latestRelease } from "./released_version.ts";

Deno.test("deno.lock has the libraries of the latest release, so that no test changes it", async () => {
  const { specifiers } = JSON.parse(await Deno.readTextFile(`${repositoryRoot}deno.lock`));
  const pattern = '(from |import\\()"npm:@?[^@]+@[0-9.]+';
  const omitted = ["*_test.ts", "*_build.ts"].map((name) => `--exclude=${name}`);
  const folders = ["tests", "examples", "packaging"].map((name) => `--exclude-dir=${name}`);
  const args = ["-rhoE", "--include=*.ts", ...omitted, ...folders, pattern];
  const imports = (await runProgram("grep", [...args, "."], latestRelease.root)).match(/npm:.*/g)!;
  assertEquals(imports.filter((one) => !(one in specifiers)), []);
});
