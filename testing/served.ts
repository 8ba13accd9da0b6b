/**
 * The test broker that a node serves as `/testing.js`. Its import fails unless the program has
 * exactly one copy of the client, of the same version. Otherwise `instanceof` would silently be
 * false for the errors that the broker's clients throw.
 *
 * @module
 */

import { clientCopies } from "../lib/runtime/client_copies.ts";
import { version } from "../format/release/version.ts";
// The build replaces this import with `./client.js`.
import { connect } from "../mod.ts";

export * from "./mod.ts";

function checkClientCopies(): void {
  const clientUrl = new URL("client.js", import.meta.url).href;
  const linked = clientCopies.loaded.get(connect);
  if (linked?.version !== version) {
    const fix = clientUrl.startsWith("file:")
      ? "Take client.js and testing.js from the same release"
      : `Remove the entries for ${new URL(clientUrl).origin} from deno.lock, if you have one, ` +
        "and run the command again with --reload";
    throw new Error(
      `The test broker has version ${version}, but ${clientUrl} has ` +
        `${linked === undefined ? "another version" : `version ${linked.version}`}. ${fix}`,
    );
  }
  const other = [...clientCopies.loaded.values()].find((copy) => copy !== linked);
  if (other === undefined) return;
  throw new Error(
    `The test broker uses the client ${linked.url}, but the program also imports ${other.url}, ` +
      `whose classes differ. Import the client from ${clientUrl}, or run the tests with this ` +
      `import map: ${JSON.stringify({ imports: { [other.url]: clientUrl } })}`,
  );
}

checkClientCopies();
// The application may be imported after this module.
clientCopies.onLoad = checkClientCopies;
