/**
 * Builds the container images of the Kubernetes tests, without Docker or a registry. A minimal
 * Debian 12 from `debootstrap` takes the place of `debian:12-slim`.
 *
 * @module
 */

import { exists } from "../../cli/terminal/paths.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";

export const IMAGE_REPOSITORY = "localhost/flowmq";
export const PAUSE_IMAGE = "localhost/pause:test";
export const RCLONE_IMAGE = "localhost/rclone:test";

const PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** The image of the last release does not have this script. */
const CONTAINER_SCRIPT = `${repositoryRoot}packaging/container.sh`;

interface Image {
  readonly name: string;
  /** A shell script that creates the image's own files in its working directory. */
  readonly install: string;
  /** The `config` object of the OCI image format. */
  readonly config: object;
}

/** The image of `packaging/Dockerfile`, whose settings it reads, with the given executable. */
function flowmqImage(tag: string, executable: string): Image {
  const dockerfile = Deno.readTextFileSync(`${repositoryRoot}packaging/Dockerfile`);
  const setting = (name: string): string => new RegExp(`^${name} (.*)`, "m").exec(dockerfile)![1]!;
  const [user, group = user] = setting("USER").split(":");
  return {
    name: `${IMAGE_REPOSITORY}:${tag}`,
    // A pod's root is read-only, so a self-extracting build must unpack itself into the image.
    install: `install -D ${executable} usr/bin/flowmq; mkdir data; chown ${setting("USER")} data
      ${tag === "released" ? "" : `install -D ${CONTAINER_SCRIPT} usr/local/bin/flowmq`}
      mkdir -p -m 1777 var/tmp
      unshare --mount sh -c 'mount --bind var/tmp /var/tmp &&
        setpriv --reuid=${user} --regid=${group} --clear-groups env -i HOME=/ usr/bin/flowmq version'`,
    config: {
      User: setting("USER"),
      Env: [PATH, ...setting("ENV").split(" ")],
      Volumes: { [setting("VOLUME")]: {} },
      StopSignal: setting("STOPSIGNAL"),
      Entrypoint: JSON.parse(setting("ENTRYPOINT")),
      Cmd: JSON.parse(setting("CMD")),
    },
  };
}

const SUPPORT_IMAGES: readonly Image[] = [
  { name: PAUSE_IMAGE, install: "mkdir tmp", config: { Entrypoint: ["/bin/sleep", "infinity"] } },
  // The paths are those of the image rclone/rclone.
  {
    name: RCLONE_IMAGE,
    install: `install -D "$(command -v rclone)" usr/local/bin/rclone
      install -D /etc/ssl/certs/ca-certificates.crt etc/ssl/certs/ca-certificates.crt`,
    config: { Env: [PATH], Entrypoint: ["rclone"] },
  },
];

function shell(script: string, directory: string): Promise<string> {
  return runProgram("sh", ["-ec", script], directory);
}

/** Returns the base layer, which is cached across runs. */
async function debianLayer(): Promise<string> {
  const path = `${repositoryRoot}dist/debian-12.tar`;
  if (exists(path)) return path;
  const directory = await Deno.makeTempDir({ prefix: "flowmq-debian-" });
  await shell(
    `unshare --mount debootstrap --variant=minbase bookworm root
    rm -r root/var/cache/apt root/var/lib/apt/lists root/usr/share/doc root/usr/share/locale
    tar -C root -cf layer.tar .
    mv layer.tar ${path}`,
    directory,
  );
  await Deno.remove(directory, { recursive: true });
  return path;
}

/**
 * Writes all images to one archive, in the format of `docker save`.
 *
 * @param executables The executable of each FlowMQ image, by tag.
 */
export async function buildImages(
  archive: string,
  executables: Readonly<Record<string, string>>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "flowmq-images-" });
  const digestOf = async (layer: string): Promise<string> =>
    `sha256:${(await shell(`sha256sum ${layer}`, directory)).split(" ")[0]}`;
  await Deno.symlink(await debianLayer(), `${directory}/debian.tar`);
  const debian = await digestOf("debian.tar");
  const images = [
    ...Object.entries(executables).map(([tag, path]) => flowmqImage(tag, path)),
    ...SUPPORT_IMAGES,
  ];
  const manifest = [];
  for (const [index, { name, install, config }] of images.entries()) {
    const layer = `${index}.tar`;
    await shell(
      `umask 022; mkdir root; (cd root; ${install}); tar -C root -cf ${layer} .; rm -r root`,
      directory,
    );
    await Deno.writeTextFile(
      `${directory}/${index}.json`,
      JSON.stringify({
        os: "linux",
        architecture: Deno.build.arch === "aarch64" ? "arm64" : "amd64",
        config,
        rootfs: { type: "layers", diff_ids: [debian, await digestOf(layer)] },
      }),
    );
    manifest.push({ Config: `${index}.json`, RepoTags: [name], Layers: ["debian.tar", layer] });
  }
  await Deno.writeTextFile(`${directory}/manifest.json`, JSON.stringify(manifest));
  await shell(`tar --dereference -cf ${archive} *`, directory);
  await Deno.remove(directory, { recursive: true });
}
