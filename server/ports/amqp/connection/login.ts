/**
 * Authenticates a connection, and gives it a client of the cluster. The password is the user's
 * own, or a token with any user name. An open cluster accepts any credentials.
 *
 * @module
 */

import { coreOf } from "../../../../client/internal.ts";
import { type Client, connect, type ConnectOptions } from "../../../../client/mod.ts";
import { COMMAND_BOUNDS } from "../../../../format/limits.ts";
import { localDialer } from "../../../../lib/runtime/local_streams.ts";
import type { ByteStream } from "../../../../lib/runtime/runtime.ts";
import { AmqpError, ByteWriter, decodeTable, lossyUtf8Of, type MethodOf } from "../codec/mod.ts";
import type { VirtualHost } from "../common/virtual_host.ts";
import type { ConnectionHost } from "./host.ts";
import { PasswordRules } from "./password_rules.ts";

export const MECHANISMS = "PLAIN AMQPLAIN";

/** How long the cluster keeps the unacked messages and exclusive queues of a node that has died. */
const SESSION_TIMEOUT_MS = 10_000;

/** RabbitMQ's wording comes first, because clients match it. */
function refused(reason: string): AmqpError {
  return new AmqpError("ACCESS_REFUSED", `Login was refused: ${reason}`, "connection");
}

/** Returns the user name and the password. */
function credentialsOf({ mechanism, response }: MethodOf<"connection.start-ok">): [string, string] {
  if (mechanism === "PLAIN") {
    const [, name = "", password = ""] = lossyUtf8Of(response).split("\0");
    return [name, password];
  }
  if (mechanism !== "AMQPLAIN") {
    throw refused(`unsupported mechanism '${mechanism}'. Use PLAIN`);
  }
  // The response is a field table without its length.
  const writer = new ByteWriter();
  writer.longstr(response);
  const table = decodeTable(writer.written());
  const [name, password] = [table.get("LOGIN"), table.get("PASSWORD")];
  return [typeof name === "string" ? name : "", typeof password === "string" ? password : ""];
}

export class Login {
  /** The token's user; `undefined` in an open cluster. */
  user: string | undefined;
  /** The user name that the client sent. */
  claimedName = "";
  /** Set once a login with a password has entered its virtual host. */
  rules: PasswordRules | undefined;
  readonly #host: ConnectionHost;
  readonly #remoteAddress: string;
  #token: string | undefined;
  #tokenHash: string | undefined;
  #isPassword = false;
  /** The node's end of the client's current connection. */
  #stream: ByteStream | undefined;

  constructor(host: ConnectionHost, remoteAddress: string) {
    this.#host = host;
    this.#remoteAddress = remoteAddress;
  }

  get tokenHash(): string | undefined {
    return this.#tokenHash;
  }

  /** Returns an error if the login has expired or was revoked, or if one is now required. */
  check(): AmqpError | undefined {
    const isAccepted = this.#host.node.logins.accepts(this.#tokenHash);
    return isAccepted ? this.rules?.loginError() : this.revocation();
  }

  /**
   * Returns the virtual host as this login may use it.
   *
   * @throws {AmqpError} If it may not.
   */
  enter(virtualHost: VirtualHost): VirtualHost {
    const { logins } = this.#host.node;
    if (!this.#isPassword) return virtualHost;
    const permissions = () => logins.passwordPermissions(this.#tokenHash) ?? [];
    this.rules = new PasswordRules(this.user!, virtualHost.name, permissions);
    const error = this.check();
    if (error !== undefined) throw error;
    return this.rules.virtualHost;
  }

  /** The error for a login that is no longer valid. */
  revocation(): AmqpError {
    const reason = this.user === undefined
      ? "the cluster now requires authentication: connect with a token as the password"
      : `the password or token of user '${this.user}' has expired or was revoked`;
    return new AmqpError("CONNECTION_FORCED", reason);
  }

  /** @throws {AmqpError} If the credentials are rejected. */
  async start(method: MethodOf<"connection.start-ok">): Promise<void> {
    const [name, password] = credentialsOf(method);
    this.claimedName = name;
    [this.#token, this.#tokenHash] = await this.#verify(name, password);
    const { logins } = this.#host.node;
    this.user = logins.userOf(this.#tokenHash);
    this.#isPassword = logins.passwordPermissions(this.#tokenHash) !== undefined;
  }

  /** Replaces the token or password with another one of the same user and kind. */
  async update(secret: Uint8Array, client: Client): Promise<void> {
    const [token, tokenHash] = await this.#verify(this.user ?? "", lossyUtf8Of(secret));
    const { logins } = this.#host.node;
    if (logins.userOf(tokenHash) !== this.user) {
      throw new AmqpError("NOT_ALLOWED", "the new secret belongs to another user");
    }
    if (this.#isPassword !== (logins.passwordPermissions(tokenHash) !== undefined)) {
      throw new AmqpError("NOT_ALLOWED", "cannot switch between a password and a token: reconnect");
    }
    [this.#token, this.#tokenHash] = [token, tokenHash];
    coreOf(client).settings.token = token;
    // The client reconnects with the new token, and keeps its sessions.
    this.#stream?.close();
  }

  /** @param label The name that the application gave its connection, or else its library. */
  connect(label: string | undefined, options: ConnectOptions): Promise<Client> {
    const { node, runtime: { clock, random, secureRandom }, timeouts } = this.#host;
    const address = `amqp ${this.#remoteAddress}`;
    const name = label === undefined ? address : `${address} (${label})`;
    const dialer = localDialer(address, (stream) => void node.serveClient(this.#stream = stream));
    return connect("127.0.0.1:7400", {
      ...options,
      name: name.replace(/\p{Cc}/gu, " ").slice(0, COMMAND_BOUNDS.clientNameLengthMax)
        .toWellFormed(),
      token: this.#token,
      connectTimeoutMs: timeouts.handshakeMs,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      runtime: { clock, random, secureRandom, dialer },
    });
  }

  /** Returns the token and its hash. */
  async #verify(name: string, password: string): Promise<[string | undefined, string | undefined]> {
    const { logins } = this.#host.node;
    const login = await logins.authenticate(name, password, this.#remoteAddress);
    if ("token" in login) return [login.token, login.token && logins.hashOf(login.token)];
    if (login.name === "noLeader") throw new AmqpError("CONNECTION_FORCED", login.message);
    throw refused(login.message);
  }
}
