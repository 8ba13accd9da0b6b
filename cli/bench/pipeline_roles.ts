/**
 * The processes of the bare pipeline, a baseline for the cost of a replicated, synced write without
 * a queue, consensus or protocol.
 *
 * The leader appends each client frame to its file and concurrently sends it to two followers,
 * which append it to theirs. Frames that arrive during a sync share the next sync. A frame is
 * confirmed once two of the three files hold it.
 *
 * A frame is a little-endian `u32` length and a payload, whose first 12 bytes are echoed as the
 * confirmation. A follower responds with the `u32` number of frames on its disk. No code is shared
 * with the broker, so that slow broker code cannot also slow down the baseline.
 *
 * @module
 */

import { concat } from "../terminal/std.ts";

/** Number of leading payload bytes that are echoed as the confirmation. */
export const confirmationBytes = 12;

const loopback = "127.0.0.1";

/** A connection that carries frames. */
export class FramedConnection {
  readonly #connection: Deno.TcpConn;
  #outgoing: Uint8Array[] = [];
  #writing = false;

  constructor(connection: Deno.TcpConn) {
    connection.setNoDelay(true);
    this.#connection = connection;
  }

  /** Connects to a role on a loopback port. */
  static async open(port: number): Promise<FramedConnection> {
    return new FramedConnection(await Deno.connect({ hostname: loopback, port }));
  }

  /**
   * Queues a frame, which must not be modified until it is written. Frames queued during a write
   * are combined into the next one.
   */
  send(frame: Uint8Array): void {
    this.#outgoing.push(encodeUint32(frame.length), frame);
    if (!this.#writing) void this.#write();
  }

  /** Reads until the peer closes. `onFrame` may retain its argument. */
  async read(onFrame: (frame: Uint8Array) => void): Promise<void> {
    let buffer = new Uint8Array(1 << 20);
    let partial = 0; // bytes of an incomplete frame at the start of the buffer
    for (;;) {
      const count = await this.#connection.read(buffer.subarray(partial)).catch(() => null);
      if (count === null) return;
      const end = partial + count;
      const view = new DataView(buffer.buffer);
      let start = 0;
      let needed = 4;
      while (end - start >= 4) {
        needed = 4 + view.getUint32(start, true);
        if (end - start < needed) break;
        onFrame(buffer.slice(start + 4, start + needed));
        start += needed;
        needed = 4;
      }
      partial = end - start;
      if (needed > buffer.length) {
        const larger = new Uint8Array(needed * 2);
        larger.set(buffer.subarray(start, end));
        buffer = larger;
      } else if (start > 0) {
        buffer.copyWithin(0, start, end);
      }
    }
  }

  close(): void {
    this.#connection.close();
  }

  async #write(): Promise<void> {
    this.#writing = true;
    try {
      while (this.#outgoing.length > 0) {
        const bytes = concat(this.#outgoing);
        this.#outgoing = [];
        for (let done = 0; done < bytes.length;) {
          done += await this.#connection.write(bytes.subarray(done));
        }
      }
    } catch {
      // The peer has exited, and this process is about to be killed too.
    }
    this.#writing = false;
  }
}

/** An append-only file with group commit. */
class SyncedFile {
  readonly #file: Deno.FsFile;
  #waiting: Uint8Array[] = [];
  #appended = 0;
  #syncing = false;
  readonly #onSynced: (appends: number) => void;

  /** Creates an empty file. `onSynced` receives the number of durable appends. */
  constructor(path: string, onSynced: (appends: number) => void) {
    this.#file = Deno.openSync(path, { write: true, create: true, truncate: true });
    this.#onSynced = onSynced;
  }

  append(bytes: Uint8Array): void {
    this.#waiting.push(bytes);
    this.#appended++;
    if (!this.#syncing) void this.#sync();
  }

  async #sync(): Promise<void> {
    this.#syncing = true;
    while (this.#waiting.length > 0) {
      const appends = this.#appended;
      const bytes = concat(this.#waiting);
      this.#waiting = [];
      for (let done = 0; done < bytes.length;) {
        done += this.#file.writeSync(bytes.subarray(done));
      }
      await this.#file.syncData();
      this.#onSynced(appends);
    }
    this.#syncing = false;
  }
}

function encodeUint32(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value, true);
  return bytes;
}

async function serve(
  onPort: (port: number) => void,
  onConnection: (connection: FramedConnection) => void,
): Promise<never> {
  const listener = Deno.listen({ hostname: loopback, port: 0 });
  onPort(listener.addr.port);
  for (;;) onConnection(new FramedConnection(await listener.accept()));
}

/** Runs a follower until the process exits. `onPort` receives the listening port. */
export async function runFollower(path: string, onPort: (port: number) => void): Promise<never> {
  let leader: FramedConnection | undefined;
  const file = new SyncedFile(path, (appends) => leader?.send(encodeUint32(appends)));
  return await serve(onPort, (connection) => {
    leader = connection;
    void connection.read((frame) => file.append(frame));
  });
}

/** Runs the leader of two followers until the process exits. */
export async function runLeader(
  path: string,
  followerPorts: readonly number[],
  onPort: (port: number) => void,
): Promise<never> {
  const onDisk = [0, 0, 0];
  let waiting: { readonly client: FramedConnection; readonly confirmation: Uint8Array }[] = [];
  let first = 0; // index in `waiting` of the oldest unconfirmed frame
  let confirmed = 0;

  function confirm(place: number, frames: number): void {
    onDisk[place] = frames;
    const majority = onDisk.toSorted((a, b) => a - b)[1]!;
    for (; confirmed < majority; confirmed++) {
      const { client, confirmation } = waiting[first++]!;
      client.send(confirmation);
    }
    if (first > 16_384) {
      waiting = waiting.slice(first);
      first = 0;
    }
  }

  const file = new SyncedFile(path, (appends) => confirm(0, appends));
  const followers = await Promise.all(followerPorts.map(async (port, i) => {
    const follower = await FramedConnection.open(port);
    void follower.read((response) => {
      const view = new DataView(response.buffer, response.byteOffset);
      confirm(i + 1, view.getUint32(0, true));
    });
    return follower;
  }));
  return await serve(onPort, (client) => {
    void client.read((frame) => {
      waiting.push({ client, confirmation: frame.slice(0, confirmationBytes) });
      for (const follower of followers) follower.send(frame);
      file.append(frame);
    });
  });
}
