import { assert, assertEquals, assertThrows } from "@std/assert";
import { parseSize, writeSize } from "../../lib/text/sizes.ts";
import { flowmq, withDirectory } from "../_testing.ts";
import {
  findUnexpandedVariable,
  parseExpiry,
  parseInteger,
  parseNodeHosts,
} from "./flag_values.ts";

Deno.test("parseSize() accepts binary and decimal units in any spelling", () => {
  assertEquals(parseSize("0"), 0);
  assertEquals(parseSize("1.5KiB"), 1_536);
  assertEquals(parseSize("10MB"), 10_000_000);
  for (const text of ["64KB", "64kB", "64kb", "64 KB", "64000", "64_000", "64000 bytes"]) {
    assertEquals(parseSize(text), 64_000, text);
  }
  for (const text of ["64KiB", "64kib", "64Ki", "64 KiB"]) assertEquals(parseSize(text), 65_536);
  for (const wrong of ["", "x", "-1", "1e30GiB", "1 2", "64bits"]) {
    assertThrows(() => parseSize(wrong), SyntaxError, "such as 4096, 64KiB or 1MiB");
  }
});

Deno.test("parseSize() rejects an ambiguous unit, and suggests both meanings", () => {
  assertThrows(() => parseSize("64k"), SyntaxError, "use 64KiB (powers of 1,024) or 64kB (");
  assertThrows(() => parseSize("1G"), SyntaxError, "use 1GiB (powers of 1,024) or 1GB (");
});

Deno.test("writeSize() uses the unit that was typed, if possible", () => {
  assertEquals(writeSize(0), "0B");
  assertEquals(writeSize(1_048_576), "1MiB");
  assertEquals(writeSize(1_048_576, "2000 KiB"), "1024KiB");
  assertEquals(writeSize(1_048_576, "2MB"), "1MiB");
  assertEquals(writeSize(1_000), "1000B");
});

Deno.test("parseInteger() accepts grouped digits and enforces its bounds", () => {
  assertEquals(parseInteger("100_000", { minimum: 1 }), 100_000);
  assertEquals(parseInteger("1,000,000", { minimum: 1 }), 1_000_000);
  for (const wrong of ["", "1.5", "1e3", "0x10", "-1", "11", "1,0", "99999999999999999999"]) {
    assertThrows(() => parseInteger(wrong, { minimum: 0, maximum: 10 }), SyntaxError);
  }
});

Deno.test("parseNodeHosts() accepts hostnames and addresses, but no ports", () => {
  assertEquals(parseNodeHosts("a.example+10.0.0.1, ::1"), [["a.example", "10.0.0.1"], ["::1"]]);
  assertEquals(parseNodeHosts("[::1],a.example.,my_host"), [["::1"], ["a.example"], ["my_host"]]);
  const wrong = ["a.example:7400", "10.0.0.1:7400", "[::1]:7400", "", ".", "a b", "../a", "a..b"];
  for (const text of [...wrong, "10.0.0.300", "10.1", "1", "010.0.0.1", "fe80::1%eth0", "$HOST"]) {
    assertThrows(() => parseNodeHosts(text), SyntaxError, "is not a valid host");
  }
  assertThrows(() => parseNodeHosts("bücher.example"), SyntaxError, "xn--bcher-kva.example");
});

Deno.test("an unexpanded variable in a path or an address is used literally, with a warning", () =>
  withDirectory(async (directory) => {
    const paths = {
      "$HOME/data": "$HOME",
      "/srv/${HOSTNAME}/queue": "${HOSTNAME}",
      "/srv/queue-$HOSTNAME": "$HOSTNAME",
      "/data/$(POD_NAME)": "$(POD_NAME)",
      "C:\\%APPDATA%\\flowmq": "%APPDATA%",
      "~/data": "~",
      "~ann/data": "~ann",
      "/etc/flowmq/~/data": "~",
    };
    for (const [path, variable] of Object.entries(paths)) {
      assertEquals(findUnexpandedVariable(path), variable);
    }
    for (const path of ["/srv/a", "a~", "C:\\PROGRA~1\\x", "/srv/50%/a%20b", "/srv/a$1", "$"]) {
      assertEquals(findUnexpandedVariable(path), undefined);
    }
    // A node can have its data under such a literal name, so an existing one causes no warning.
    await Deno.mkdir(`${directory}/$HOSTNAME`);
    const known = `${directory}/$HOSTNAME/data`;
    assertEquals(findUnexpandedVariable(known), undefined);

    const { code, stderr } = await flowmq(["config", "print", "--advertise=${POD_IP}:7400"]);
    assertEquals(
      [code, stderr],
      [0, [
        "flowmq: ${POD_IP} in --advertise is not expanded and is used literally: write its value",
      ]],
    );
  }));

Deno.test("parseExpiry() accepts a future date or a duration from now", () => {
  assertEquals(parseExpiry("2100-01-31T00:00Z"), new Date("2100-01-31"));
  assert(Math.abs(parseExpiry("90d").getTime() - Date.now() - 90 * 86_400_000) < 60_000);
  assertThrows(() => parseExpiry("2020-01-31T00:00Z"), SyntaxError, "a future time");
});
