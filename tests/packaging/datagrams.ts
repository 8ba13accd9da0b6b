/**
 * Prints each datagram received on a UNIX socket as a line of JSON. It is a separate process,
 * because Deno needs a flag for such sockets.
 *
 * @module
 */

const socket = Deno.listenDatagram({ transport: "unixpacket", path: Deno.args[0]! });
console.log(JSON.stringify("listening"));
for await (const [bytes] of socket) console.log(JSON.stringify(new TextDecoder().decode(bytes)));
