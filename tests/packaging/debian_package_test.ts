/** Checks the contents of the Debian package. The release workflow tests its installation. */

import { assertEquals, assertMatch } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { makeDebianPackage } from "../../packaging/debian_package.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { isInstalled } from "../is_installed.ts";

Deno.test({
  name: "the Debian package contains a service, its settings and shell completions",
  ignore: !await isInstalled("dpkg-deb"),
  async fn() {
    const folder = await Deno.makeTempDir({ prefix: "flowmq-package-" });
    try {
      const executable = `${folder}/program`;
      await Deno.writeTextFile(executable, "#!/bin/sh\n");
      const path = `${folder}/flowmq.deb`;
      await makeDebianPackage({
        executable,
        version: "1.2.3-rc.1",
        architecture: "amd64",
        maintainer: "a test <test@localhost>",
        compression: "none",
      }, path);

      const files = (await runProgram("dpkg-deb", ["--contents", path])).trim().split("\n")
        .map((line) => line.split(/\s+/))
        .filter(([mode]) => !mode!.startsWith("d"))
        .map(([mode, owner, , , , name]) => `${mode} ${owner} ${name!.slice(1)}`);
      assertEquals(files.toSorted(), [
        "-rw-r--r-- root/root /etc/flowmq/flowmq.toml",
        "-rw-r--r-- root/root /usr/lib/systemd/system/flowmq.service",
        "-rw-r--r-- root/root /usr/share/bash-completion/completions/flowmq",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/DEPLOYMENT.md",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/INSTALL.md",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/PACKAGES.md",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/SECURITY.md",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/UPGRADES.md",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/changelog.Debian.gz",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/changelog.gz",
        "-rw-r--r-- root/root /usr/share/doc/flowmq/copyright",
        "-rw-r--r-- root/root /usr/share/fish/vendor_completions.d/flowmq.fish",
        "-rw-r--r-- root/root /usr/share/zsh/vendor-completions/_flowmq",
        "-rwxr-xr-x root/root /usr/bin/flowmq",
        "-rwxr-xr-x root/root /usr/share/flowmq/container.sh",
      ]);
      assertEquals(
        await runProgram("dpkg-deb", ["--info", path, "conffiles"]),
        "/etc/flowmq/flowmq.toml\n",
      );
      // Debian sorts this before 1.2.3-1.
      assertMatch(await runProgram("dpkg-deb", ["--field", path, "Version"]), /^1\.2\.3~rc\.1-1$/m);
      for (const script of ["postinst", "prerm", "postrm"]) {
        const text = await runProgram("dpkg-deb", ["--info", path, script]);
        await runProgram("sh", ["-n", "-c", text]);
      }
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

Deno.test({
  name: "the Debian package creates the user and the data directory for the first certificates",
  ignore: Deno.build.os === "windows",
  async fn() {
    const folder = await Deno.makeTempDir({ prefix: "flowmq-postinst-" });
    // Stubs that record their arguments replace the programs that would modify this machine.
    const programs = [
      "adduser",
      "install",
      "deb-systemd-helper",
      "deb-systemd-invoke",
      "systemctl",
    ];
    for (const name of programs) {
      const script = `#!/bin/sh\necho ${name} "$@" >> '${folder}/told'\n`;
      await Deno.writeTextFile(`${folder}/${name}`, script, { mode: 0o755 });
    }
    const script = new URL("../../packaging/debian/postinst", import.meta.url).pathname;
    const { success } = await new Deno.Command("sh", {
      args: [script, "configure"],
      env: { PATH: `${folder}:${Deno.env.get("PATH")}` },
    }).output();
    assertEquals(success, true);
    const [user, directory] = (await Deno.readTextFile(`${folder}/told`)).split("\n");
    assertMatch(user!, /^adduser --system .*flowmq$/);
    assertEquals(directory, "install -d -m 700 -o flowmq -g flowmq /var/lib/flowmq");
    await Deno.remove(folder, { recursive: true });
  },
});

Deno.test({
  name: "systemd accepts the unit",
  ignore: !await isInstalled("systemd-analyze"),
  async fn() {
    const folder = await Deno.makeTempDir({ prefix: "flowmq-unit-" });
    try {
      const unit = await Deno.readTextFile(
        new URL("../../packaging/flowmq.service", import.meta.url),
      );
      // `systemd-analyze` requires the executable to exist, so point the unit at Deno.
      const path = `${folder}/flowmq.service`;
      await Deno.writeTextFile(path, unit.replaceAll("/usr/bin/flowmq", Deno.execPath()));
      const { success, stderr } = await new Deno.Command("systemd-analyze", {
        args: ["verify", path],
      }).output();
      const complaints = new TextDecoder().decode(stderr).split("\n")
        .filter((line) => line.includes("flowmq"));
      assertEquals([success, complaints], [true, []]);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

Deno.test("a node accepts the service's settings, including those for a cluster", async () => {
  const settings = await Deno.readTextFile(
    new URL("../../packaging/flowmq.toml", import.meta.url),
  );
  const ofCluster = settings.replace(/^listen = .*$/m, "").replaceAll(/^# (?=\w+ = )/gm, "");
  assertMatch(ofCluster, /^cluster = /m);
  const path = await Deno.makeTempFile({ prefix: "flowmq-settings-" });
  try {
    // A member of a cluster has its folder from `flowmq secure init`.
    for (const text of [settings, `${ofCluster}secure-dir = "secure"\n`]) {
      await Deno.writeTextFile(path, text);
      const { stdout, stderr } = await flowmq(["config", "check", path]);
      assertEquals(stderr, []);
      assertMatch(stdout, /no errors/);
    }
  } finally {
    await Deno.remove(path);
  }
});
