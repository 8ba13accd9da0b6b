/**
 * Loads a certificate from files, and reloads it when it is renewed.
 *
 * A node starts with any certificate that a server can load, and warns if clients or peers would
 * reject it. A running node replaces a valid certificate only with another valid one.
 *
 * @module
 */

import type { Logger } from "../../server/broker/common/logger.ts";
import {
  certificateForKey,
  certificateRejectionReason,
} from "../../lib/runtime/platforms/deno_certificate_check.ts";
import { firstToExpire, overdueAtMs, type Validity } from "../../lib/health/expiry.ts";
import { certificatesIn } from "../../lib/runtime/pem.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import type { ServerTls } from "../../lib/runtime/runtime.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { UsageError } from "../terminal/failures.ts";
import { hostMismatch, hostsOf } from "./certificates.ts";
import { readCertificates, readKey } from "./pem_files.ts";

const dayMs = 86_400_000;

/** How long before expiry to start warning. Short-lived certificates use a shorter period. */
const warningMs = 14 * dayMs;

/** The paths of a certificate, and how clients and peers verify it. */
interface Source {
  readonly cert: string;
  readonly key: string;
  /** The CA file: for a peer certificate, its issuer; otherwise the CA for client certificates. */
  readonly ca: string | undefined;
  /** Whether the certificate is verified against that CA. */
  readonly isSignedByCa: boolean;
  /** The hosts that clients and peers dial, as far as this node knows. */
  readonly hosts: readonly string[];
}

/** The contents of the files. */
interface PemContents {
  readonly certs: readonly string[];
  readonly key: string;
  readonly cas: readonly string[];
}

/** A certificate and key that a server can load. */
interface Identity extends ServerTls {
  readonly cas: readonly string[];
  readonly startsAtMs: number;
  readonly expiry: Expiry;
}

/** The times of the certificate that expires first: the node's own, or a CA that it depends on. */
interface Expiry extends Required<Pick<ServerTls, "endsAtMs" | "overdueAtMs" | "isCaExpiry">> {
  /** When to start warning about the expiry. */
  readonly warnAtMs: number;
}

/** A certificate that is reloaded when its files change. */
export class CertificateFiles<T extends ServerTls> {
  readonly current: Renewable<T>;
  readonly #source: Source;
  readonly #log: Logger;
  readonly #use: (identity: Identity) => T;
  #identity: Identity;
  /** The file contents in use. */
  #used: string;
  /** The file contents that were last rejected. */
  #rejected: string | undefined;
  #isReported = false;
  /** When to log the next expiry warning. */
  #warnAtMs: number;

  private constructor(
    source: Source,
    log: Logger,
    use: (identity: Identity) => T,
    used: string,
    first: Identity,
  ) {
    this.#source = source;
    this.#log = log;
    this.#use = use;
    this.#used = used;
    this.#identity = first;
    this.#warnAtMs = first.expiry.warnAtMs;
    this.current = new Renewable(use(first));
  }

  /**
   * Loads a certificate.
   *
   * @param use Converts it to the form that the node needs.
   * @throws {UsageError} If a server cannot load it.
   */
  static async open<T extends ServerTls>(
    source: Source,
    log: Logger,
    use: (identity: Identity) => T,
  ): Promise<CertificateFiles<T>> {
    const texts = read(source);
    const first = await identityOf(texts, source);
    const files = new CertificateFiles(source, log, use, JSON.stringify(texts), first);
    files.#warnIfExpiring();
    if (first.endsAtMs < Date.now()) return files;
    // A failure of the check itself must not prevent the node from starting.
    files.#warnIfInvalid(await certificateProblem(first, source).catch(() => undefined));
    return files;
  }

  /**
   * Reloads changed files. A valid certificate is never replaced by an invalid one.
   *
   * @param isExplicit Set for an explicit reload, which reports errors immediately. Otherwise the
   *   files may be in the middle of being copied, so an error is reported only if they are
   *   unchanged at the next check.
   */
  async reload(isExplicit = false): Promise<void> {
    let found = "";
    try {
      const texts = read(this.#source);
      found = JSON.stringify(texts);
      if (found !== this.#used) await this.#install(found, await identityOf(texts, this.#source));
      this.#rejected = undefined;
      this.#isReported = false;
    } catch (error) {
      const isUnchanged = this.#rejected === found;
      this.#rejected = found;
      if (isExplicit || isUnchanged && !this.#isReported) {
        this.#isReported = true;
        this.#log.error("Certificate reload failed: keeping the old certificate", {
          reason: messageOf(error),
        });
      }
    }
    this.#warnIfExpiring();
  }

  async #install(texts: string, next: Identity): Promise<void> {
    const { cert: file } = this.#source;
    // A standalone node does not know which host clients dial, so require the new certificate to
    // cover the first host of the current one.
    const source = this.#source.hosts.length > 0
      ? this.#source
      : { ...this.#source, hosts: await firstHostOf(this.#identity.cert) };
    const fault = await certificateProblem(next, source);
    if (fault !== undefined && await certificateProblem(this.#identity, source) === undefined) {
      throw new UsageError(
        `clients or peers would reject the new certificate in ${file}: ${fault}`,
      );
    }
    this.#used = texts;
    this.#identity = next;
    this.#warnAtMs = next.expiry.warnAtMs;
    this.current.renew(this.#use(next));
    const until = new Date(next.endsAtMs).toISOString();
    this.#log.info("Loaded a new certificate", { file, until });
    this.#warnIfInvalid(fault);
  }

  #warnIfInvalid(reason: string | undefined): void {
    if (reason === undefined) return;
    const { cert: file } = this.#source;
    this.#log.warn("Clients or peers will reject this node's certificate", { file, reason });
  }

  #warnIfExpiring(): void {
    if (Date.now() < this.#warnAtMs) return;
    this.#warnAtMs = Date.now() + dayMs;
    const { endsAtMs, isCaExpiry } = this.#identity.expiry;
    const subject = isCaExpiry ? "A CA certificate" : "A certificate";
    const fields = { file: this.#source.cert, until: new Date(endsAtMs).toISOString() };
    this.#log.warn(`${subject} expires soon or has expired: replace it`, fields);
  }
}

function read({ cert, key, ca }: Source): PemContents {
  const cas = ca === undefined ? [] : readCertificates(ca);
  return { certs: readCertificates(cert), key: readKey(key), cas };
}

/** @throws {UsageError} If a server cannot load this certificate with this key. */
async function identityOf({ certs, key, cas }: PemContents, source: Source): Promise<Identity> {
  try {
    const own = certificateForKey(key, certs);
    const cert = [own, ...certs.filter((one) => one !== own)].join("");
    // Imported lazily: it is slow to load, and only nodes with a certificate need it.
    const { X509Certificate } = await import("node:crypto");
    const parse = (pem: string): Validity[] => {
      try {
        const { subject, issuer, validFrom, validTo } = new X509Certificate(pem);
        const [startsAtMs, endsAtMs] = [Date.parse(validFrom), Date.parse(validTo)];
        return [{ subject, issuer, startsAtMs, endsAtMs }];
      } catch (error) {
        // A CA that only this parser rejects must not keep the node from starting.
        if (pem === own) throw error;
        return [];
      }
    };
    const leaf = parse(own)[0]!;
    const intermediates = certs.filter((one) => one !== own).flatMap(parse);
    const first = source.isSignedByCa
      ? firstToExpire(leaf, intermediates, cas.flatMap(parse), [])
      : firstToExpire(leaf, intermediates, [], cas.flatMap(parse));
    const expiry = expiryOf(first, first !== leaf);
    return { cert, key, cas, startsAtMs: leaf.startsAtMs, endsAtMs: leaf.endsAtMs, expiry };
  } catch (error) {
    throw new UsageError(
      `cannot use the certificate ${source.cert} with ${source.key}: ${messageOf(error)}`,
    );
  }
}

function expiryOf({ startsAtMs, endsAtMs }: Validity, isCaExpiry: boolean): Expiry {
  const warnAtMs = endsAtMs - Math.min(warningMs, (endsAtMs - startsAtMs) / 4);
  return { endsAtMs, warnAtMs, overdueAtMs: overdueAtMs(startsAtMs, endsAtMs), isCaExpiry };
}

/**
 * The first host that a certificate names, if any. A wildcard is replaced by a name that it
 * matches.
 */
async function firstHostOf(cert: string): Promise<string[]> {
  const [host] = await hostsOf(certificatesIn(cert)[0]!);
  return host === undefined ? [] : [host.replace("*", "any")];
}

/**
 * Returns why clients or peers would currently reject a certificate, or `undefined` if it is valid.
 */
async function certificateProblem(identity: Identity, source: Source): Promise<string | undefined> {
  const { cert, cas, startsAtMs, endsAtMs } = identity;
  const nowMs = Date.now();
  if (endsAtMs < nowMs) return `it expired on ${new Date(endsAtMs).toISOString()}`;
  if (startsAtMs > nowMs) return `it is not valid until ${new Date(startsAtMs).toISOString()}`;
  const { X509Certificate } = await import("node:crypto");
  const hasExpired = (ca: string) => Date.parse(new X509Certificate(ca).validTo) < nowMs;
  if (cas.length > 0 && cas.every(hasExpired)) {
    return `the CA certificate in ${source.ca} has expired`;
  }
  for (const host of source.hosts) {
    const fault = source.isSignedByCa
      ? await certificateRejectionReason(identity, host, cas)
      : await hostMismatch(cert, host);
    if (fault !== undefined) return fault;
  }
  return undefined;
}
