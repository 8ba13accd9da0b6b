/**
 * The flags of `sub --post`, and the validated endpoint that they describe.
 *
 * @module
 */

import type { ExplicitValue } from "../flags/arguments.ts";
import { choiceFlag, type FlagValues, pathFlag, textFlag, textsFlag } from "../flags/flags.ts";
import { parseHeader } from "../flags/flag_values.ts";
import { variableName, withVariables } from "../flags/variables.ts";
import { readCertificates } from "../node/pem_files.ts";
import { readSecretLines } from "../node/secret_file.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { parseSigningKeys } from "./webhook_signature.ts";

/**
 * The credentials and CA of the connection to the endpoint. They are parsed only with `--post`, so
 * that their variables cannot fail a command that does not use them.
 */
const connectionFlags = withVariables({
  postSecret: textFlag({
    valueName: "SECRET",
    help: "With --post, sign requests with this whsec_… secret, or several separated by commas.",
    isSecret: true,
  }),
  postSecretFile: pathFlag({
    help: "With --post, sign requests with the secrets in this file, one per line.",
    insteadOf: "postSecret",
  }),
  postHeader: textsFlag({
    valueName: "NAME:VALUE",
    help: "With --post, add this header to every request.",
    isSecret: true,
  }),
  postHeaderFile: pathFlag({
    help: "With --post, add the headers in this file, one NAME:VALUE per line.",
  }),
  postCa: pathFlag({ help: "With --post, also trust the CA certificates in this file." }),
});

/** The flags that need `--post`. */
export const endpointFlags = {
  ...connectionFlags,
  cooldown: choiceFlag(["key", "queue"], {
    help:
      "With --post, a 429, or a 503 with Retry-After, pauses the message's key or the queue for all workers.",
  }),
};

export interface Endpoint {
  readonly url: URL;
  /** Headers for every request, with lowercase names. */
  readonly headers: ReadonlyMap<string, string>;
  readonly signingKeys: readonly Uint8Array[];
  /** Additional trusted CA certificates, in PEM. */
  readonly caCerts: string[];
  /** What a response pauses if it asks the sender to wait. */
  readonly cooldown?: "key" | "queue" | undefined;
}

/** Headers that the HTTP client or the worker sets. */
const reservedHeader =
  /^(host|content-length|transfer-encoding|connection|upgrade|webhook-.*|flowmq-.*)$/;

/** The "bad ports" of the Fetch Standard, to which `fetch()` sends no request. */
// deno-fmt-ignore
export const BLOCKED_PORTS: readonly number[] = [
  0, 1, 7, 9, 11, 13, 15, 17, 19, 20, 21, 22, 23, 25, 37, 42, 43, 53, 69, 77, 79, 87, 95, 101, 102,
  103, 104, 109, 110, 111, 113, 115, 117, 119, 123, 135, 137, 139, 143, 161, 179, 389, 427, 465,
  512, 513, 514, 515, 526, 530, 531, 532, 540, 548, 554, 556, 563, 587, 601, 636, 989, 990, 993,
  995, 1719, 1720, 1723, 2049, 3659, 4045, 4190, 5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668,
  6669, 6679, 6697, 10080,
];

/**
 * Validates the flags, and reads the files that they name. Errors quote neither the URL nor a
 * header value, because both may contain credentials.
 *
 * @throws {CommandError} If a value is invalid, or Deno denies access to the host.
 */
export function endpointOf(
  address: string,
  values: FlagValues<typeof endpointFlags>,
  given: ReadonlyMap<string, ExplicitValue>,
  terminal: Pick<Terminal, "environment">,
): Endpoint {
  const { postSecret, postSecretFile, postHeader, postHeaderFile, postCa } = values;
  const url = parseUrl(address);
  const secrets = postSecretFile === undefined ? postSecret : readSecretLines(postSecretFile);
  if (secrets === undefined) rejectEmptySecretVariables(terminal);
  const fileLines = postHeaderFile === undefined
    ? []
    : readSecretLines(postHeaderFile).split(/\n+/);
  return {
    url,
    headers: new Map([
      ...fileLines.map((line) => parseFixedHeader(line, postHeaderFile!)),
      ...postHeader.map((line) => parseFixedHeader(line, given.get("postHeader")!.place)),
    ]),
    signingKeys: secrets === undefined
      ? []
      : parseSigningKeys(secrets, postSecretFile ?? given.get("postSecret")!.place),
    caCerts: postCa === undefined ? [] : readCertificates(postCa),
    cooldown: values.cooldown,
  };
}

/**
 * An empty variable usually counts as unset, but here it is more likely a secret that failed to
 * load.
 */
function rejectEmptySecretVariables(terminal: Pick<Terminal, "environment">): void {
  for (const variable of ["postSecret", "postSecretFile"].map(variableName)) {
    if (terminal.environment(variable) !== "") continue;
    throw new UsageError(`${variable} is empty: set it, or unset it to send unsigned requests`);
  }
}

function parseUrl(address: string): URL {
  const url = URL.parse(address);
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw new UsageError("--post needs an HTTP or HTTPS URL, such as https://example.com/jobs");
  }
  if (url.username !== "" || url.password !== "") {
    throw new UsageError(
      "the URL of --post cannot contain credentials: put the line authorization:Basic … in a " +
        "file, and pass --post-header-file",
    );
  }
  // Without these checks, every job would fail.
  if (url.port !== "" && BLOCKED_PORTS.includes(Number(url.port))) {
    throw new UsageError(
      `--post cannot use port ${url.port}, which the Fetch Standard blocks: ` +
        "serve the endpoint on another port",
    );
  }
  const host = `${url.hostname}:${url.port || (url.protocol === "https:" ? 443 : 80)}`;
  if (Deno.permissions.requestSync({ name: "net", host }).state !== "granted") {
    throw new CommandError(`no Deno permission to connect to ${host}: use deno run --allow-net`);
  }
  return url;
}

function parseFixedHeader(line: string, place: string): [name: string, value: string] {
  if (!/^[\w!#$%&'*+.^`|~-]+:[\t -~]*$/.test(line.trim())) {
    throw new UsageError(`${place} has an invalid header: expected NAME:VALUE in printable ASCII`);
  }
  const [written, value] = parseHeader(line.trim());
  const name = written.toLowerCase();
  if (reservedHeader.test(name)) {
    throw new UsageError(`${place} cannot set the header ${name}, which is set automatically`);
  }
  return [name, value];
}

/** Fixed headers whose values are not credentials. */
const publicHeader = /^(accept|accept-encoding|content-type|user-agent)$/;

/** Replacing shorter strings would garble ordinary words. */
const secretLengthMin = 8;

/** Shorter segments of a URL's path are usually names, which make an error readable. */
const pathTokenLengthMin = 16;

/**
 * Returns a function that hides an endpoint's credentials in text. An endpoint may echo them in an
 * error, and failure reasons are logged and stored with the message.
 */
export function redactor({ url, headers, signingKeys }: Endpoint): (text: string) => string {
  const secrets = [
    ...signingKeys.map((key) => key.toBase64({ omitPadding: true })),
    ...[...headers].flatMap(([name, value]) => publicHeader.test(name) ? [] : value.split(/\s+/)),
    ...url.pathname.split("/").filter(({ length }) => length >= pathTokenLengthMin),
    ...url.search.split("&").map((parameter) => parameter.replace(/^[^=]*=|^\?/, "")),
    ...url.searchParams.values(),
  ].filter(({ length }) => length >= secretLengthMin).sort((a, b) => b.length - a.length);
  return (text) => secrets.reduce((rest, secret) => rest.replaceAll(secret, "(hidden)"), text);
}
