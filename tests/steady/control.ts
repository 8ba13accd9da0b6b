/**
 * Calls from the test to its child processes, over a Unix socket per process.
 *
 * @module
 */

/** The environment variable with the path of a process's socket. */
export const SOCKET_VARIABLE = "STEADY_STATE_SOCKET";

type Commands = Record<string, (...args: never[]) => unknown>;

/** Runs each call in this process. The socket does not keep the process alive. */
export async function serveCommands(path: string, commands: Commands): Promise<void> {
  const listener = Deno.listen({ transport: "unix", path });
  listener.unref();
  for await (const socket of listener) {
    const bytes = new Uint8Array(4_096);
    const text = new TextDecoder().decode(bytes.subarray(0, await socket.read(bytes) ?? 0));
    const [name, ...args] = JSON.parse(text) as [string, ...never[]];
    const reply = await Promise.try(commands[name]!, ...args).then(
      (value) => ({ value }),
      (error) => ({ error: Deno.inspect(error) }),
    );
    await new Blob([JSON.stringify(reply)]).stream().pipeTo(socket.writable);
  }
}

export class Remote<All extends Commands> {
  constructor(readonly path: string) {}

  async call<Name extends keyof All & string>(
    name: Name,
    ...args: Parameters<All[Name]>
  ): Promise<Awaited<ReturnType<All[Name]>>> {
    const socket = await Deno.connect({ transport: "unix", path: this.path });
    await socket.write(new TextEncoder().encode(JSON.stringify([name, ...args])));
    const text = await new Response(socket.readable).text();
    if (text === "") throw new Error(`The process of ${this.path} exited during ${name}()`);
    const { value, error } = JSON.parse(text);
    if (error !== undefined) throw new Error(`${name}() failed: ${error}`);
    return value;
  }
}
