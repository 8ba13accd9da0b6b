import { assertEquals } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { removeUnpackedCopies } from "../process/unpacked_copies.ts";

Deno.test("only the unpacked copies of the given build are removed, for every user", () =>
  withDirectory(async (directory) => {
    for (const name of ["app-0-ab12", "app-1000-ab12", "app-0-cd34"]) {
      await Deno.mkdir(`${directory}/${name}/files`, { recursive: true });
    }
    await Deno.writeTextFile(`${directory}/script`, `#!/bin/bash\nd=${directory}/app-$EUID-ab12\n`);
    for (const path of [`${directory}/script`, `${directory}/missing`, Deno.execPath()]) {
      removeUnpackedCopies(path);
    }
    const left = Array.from(Deno.readDirSync(directory), ({ name }) => name);
    assertEquals(left.toSorted(), ["app-0-cd34", "script"]);
  }));
