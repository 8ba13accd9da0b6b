import { assertEquals, assertThrows } from "@std/assert";
import { InvalidTextError } from "../../lib/text/decode_text.ts";
import { withDirectory } from "../_testing.ts";
import { UsageError } from "../terminal/failures.ts";
import { readSecret, writeSecret } from "./secret_file.ts";

/** Stubs `Deno` functions until the result is disposed. */
function replace<K extends keyof typeof Deno>(others: Pick<typeof Deno, K>): Disposable {
  const own = Object.fromEntries(Object.keys(others).map((key) => [key, Deno[key as K]]));
  Object.assign(Deno, others);
  return { [Symbol.dispose]: () => void Object.assign(Deno, own) };
}

/** Overrides the file info and the mount table that the OS reports. */
function seen(as: Partial<Deno.FileInfo>, mounts = ""): Disposable {
  const { statSync, readTextFileSync } = Deno;
  return replace({
    statSync: (path) => ({ ...statSync(path), ...as }),
    readTextFileSync: (path) => path === "/proc/self/mountinfo" ? mounts : readTextFileSync(path),
  });
}

Deno.test("a secret that is not UTF-8 is rejected instead of changed", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/password`;
    await Deno.writeFile(path, Uint8Array.of(0x47, 0x72, 0xfc, 0xdf, 0x65), { mode: 0o600 });
    assertThrows(() => readSecret(path), InvalidTextError, `${path} is not valid UTF-8`);
  }));

Deno.test("a file with more than the secret is rejected, and the error omits its text", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/token`;
    const causes = {
      '"private" \r\n': "has quotes around its text",
      "'private'": "has quotes around its text",
      "FLOWMQ_TOKEN=private": "starts with NAME=",
      'export SHOP_PASSWORD="private"': "starts with NAME=",
      "# of the shop\nprivate\n": "has a comment",
      "# private": "has a comment",
      "private\nprivate\n": "has more than one line",
      "private\rprivate": "has more than one line",
      "private\x1a": "has a control or replacement character",
      "priv\uFFFDte": "has a control or replacement character",
    };
    for (const [text, cause] of Object.entries(causes)) {
      await Deno.writeTextFile(path, text, { mode: 0o600 });
      assertEquals(
        assertThrows(() => readSecret(path), UsageError).message,
        `${path} ${cause}: it must contain only the secret, on one line`,
      );
    }
    await Deno.writeTextFile(path, "a\0b\0");
    assertThrows(() => readSecret(path), InvalidTextError, `${path} has NUL bytes`);
    await Deno.truncate(path, 2 ** 30);
    assertThrows(() => readSecret(path), Error, `${path} is larger than`);
  }));

Deno.test("a BOM and CRLF do not change a secret, and neither does its punctuation", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/password`;
    for (const secret of ["Grüße 1", "#a1", 'a"b"', "QUJD==", "a=b"]) {
      const marked = `\uFEFF${secret}\r\n`;
      const utf16 = Uint16Array.from(marked, (character) => character.charCodeAt(0));
      for (const bytes of [new TextEncoder().encode(marked), new Uint8Array(utf16.buffer)]) {
        await Deno.writeFile(path, bytes, { mode: 0o600 });
        assertEquals(readSecret(path), secret);
      }
    }
  }));

Deno.test("a token that is given in place of its file is not repeated", () => {
  const { message } = assertThrows(() => readSecret(`fmq_${"x".repeat(43)}`), UsageError);
  assertEquals(message.includes("fmq_"), false);
});

Deno.test("secrets are accepted with the file modes of containers, Windows and system users", () =>
  withDirectory(async (directory) => {
    const folder = await Deno.realPath(directory);
    const path = `${folder}/token`;
    await Deno.writeTextFile(path, "fmq_x\n");
    const own = Deno.uid()!;
    const root = "1 0 8:1 / / rw - ext4 /dev/a rw\n";
    const secrets = (options: string) => `${root}2 1 0:52 / ${folder} ${options} - tmpfs tmpfs rw`;
    const taken: Parameters<typeof seen>[] = [
      [{ mode: 0o100400, uid: own }],
      // Shared with the node's group: Kubernetes with fsGroup, and systemd credentials.
      [{ mode: 0o100440, uid: own + 1 }, root],
      // Kubernetes, Docker Swarm, Podman.
      [{ mode: 0o100644, uid: own + 1 }, secrets("ro,relatime")],
      [{ mode: 0o100444, uid: own }, secrets("ro")],
      // Docker Compose.
      [
        { mode: 0o100644, uid: own + 1 },
        `${root}2 1 8:1 /home/me/token ${path} ro - ext4 /dev/a rw`,
      ],
      // Windows.
      [{ mode: 0o100666, uid: null, gid: null }],
    ];
    for (const how of taken) {
      using _ = seen(...how);
      assertEquals(readSecret(path), "fmq_x");
    }
    const refused: [...Parameters<typeof seen>, advice: string][] = [
      [{ mode: 0o100640, uid: own }, root, `: run chmod 600 ${path}`],
      [{ mode: 0o100644, uid: own }, secrets("rw"), `: run chmod 600 ${path}`],
      [{ mode: 0o100644, uid: own + 1 }, root, `: run chown ${own} ${path}, and chmod 600 ${path}`],
      // A read-only root, as in a hardened systemd unit, does not make the file a container secret.
      [{ mode: 0o100644, uid: own }, "1 0 8:1 / / ro - ext4 /dev/a rw", `: run chmod 600 ${path}`],
    ];
    for (const [as, mounts, advice] of refused) {
      using _ = seen(as, mounts);
      assertThrows(
        () => readSecret(path),
        UsageError,
        `other users can read the secret in ${path}${advice}`,
      );
    }
  }));

Deno.test("a new secret is durable once it is renamed into place", () =>
  withDirectory(async (folder) => {
    const calls: string[] = [];
    const { renameSync } = Deno;
    const { syncSync } = Deno.FsFile.prototype;
    Deno.FsFile.prototype.syncSync = function () {
      calls.push(
        this.statSync().isDirectory ? "sync the folder" : `sync ${this.statSync().size} bytes`,
      );
      syncSync.call(this);
    };
    try {
      using _ = replace({
        renameSync(from, to) {
          calls.push("rename");
          renameSync(from, to);
        },
      });
      writeSecret(`${folder}/ca.key`, "secret");
    } finally {
      Deno.FsFile.prototype.syncSync = syncSync;
    }
    assertEquals(calls, ["sync 6 bytes", "rename", "sync the folder"]);
    assertEquals(await Deno.readTextFile(`${folder}/ca.key`), "secret");
  }));
