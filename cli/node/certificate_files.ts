/**
 * A certificate in files, which are read again when somebody has renewed it.
 *
 * A node starts with any certificate that a server can have, and warns of one that others refuse. While it runs, it
 * gives up a good one only for another good one.
 *
 * @module
 */

import type { Logger } from "../../broker/common/logger.ts";
import {
  certificateOf,
  refusalOf,
  wrongNames,
} from "../../runtime/platforms/deno_certificate_check.ts";
import { certificatesIn } from "../../runtime/pem.ts";
import { Renewable } from "../../runtime/renewable.ts";
import type { ServerTls } from "../../runtime/runtime.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { UsageError } from "../terminal/failures.ts";
import { hostsOf } from "./certificates.ts";
import { readCertificates, readKey } from "./pem_files.ts";

const dayMs = 86_400_000;

/** How long before the end of a certificate the log tells of it, unless it counts for a short time anyway. */
const warningMs = 14 * dayMs;

/** Where a certificate is, and what others make of it. */
interface Source {
  readonly cert: string;
  readonly key: string;
  /** A CA that goes with it. */
  readonly ca: string | undefined;
  /** Whether others know the certificate by that CA. */
  readonly isSignedByCa: boolean;
  /** The hosts that others dial, as far as that is known here. */
  readonly hosts: readonly string[];
}

/** What is in the files. */
interface Texts {
  readonly certs: readonly string[];
  readonly key: string;
  readonly cas: readonly string[];
}

/** A certificate that a server can have. */
interface Identity extends ServerTls {
  readonly cas: readonly string[];
  readonly startsAtMs: number;
  /** From when on the log tells that the certificate ends. */
  readonly warnAtMs: number;
}

/** Certificates that are taken as soon as they are in their files. */
export class CertificateFiles<T extends ServerTls> {
  readonly current: Renewable<T>;
  readonly #source: Source;
  readonly #log: Logger;
  readonly #use: (identity: Identity) => T;
  #identity: Identity;
  /** The texts that are in use. */
  #used: string;
  /** Other texts, which cannot be used. */
  #refused: string | undefined;
  #isTold = false;
  /** When the log tells next that the certificate ends. */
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
    this.#warnAtMs = first.warnAtMs;
    this.current = new Renewable(use(first));
  }

  /**
   * Reads a certificate.
   *
   * @param use Makes what the node needs of it.
   * @throws {UsageError} If no server can have it.
   */
  static async open<T extends ServerTls>(
    source: Source,
    log: Logger,
    use: (identity: Identity) => T,
  ): Promise<CertificateFiles<T>> {
    const texts = read(source);
    const first = await identityOf(texts, source);
    const files = new CertificateFiles(source, log, use, JSON.stringify(texts), first);
    files.#warnOfEnd();
    if (first.endsAtMs < Date.now()) return files;
    // What cannot be found out does not keep a node from starting.
    files.#warnOfFault(await faultOf(first, source).catch(() => undefined));
    return files;
  }

  /**
   * Takes what is in the files, if that is new and as good as the certificate in use. Otherwise that one stays.
   *
   * @param isAsked Whether somebody waits for an answer. If not, the files may be on their way, one after the other:
   * what is wrong with them counts only when they are still the same at the next look.
   */
  async look(isAsked = false): Promise<void> {
    let found = "";
    try {
      const texts = read(this.#source);
      found = JSON.stringify(texts);
      if (found !== this.#used) await this.#take(found, await identityOf(texts, this.#source));
      this.#refused = undefined;
      this.#isTold = false;
    } catch (error) {
      const isOld = this.#refused === found;
      this.#refused = found;
      if (isAsked || isOld && !this.#isTold) {
        this.#isTold = true;
        this.#log.error("Goes on with the old certificate", { reason: messageOf(error) });
      }
    }
    this.#warnOfEnd();
  }

  async #take(texts: string, next: Identity): Promise<void> {
    const { cert: file } = this.#source;
    // A single node does not know how it is dialed, but its current certificate does.
    const source = this.#source.hosts.length > 0
      ? this.#source
      : { ...this.#source, hosts: await firstHostOf(this.#identity.cert) };
    const fault = await faultOf(next, source);
    if (fault !== undefined && await faultOf(this.#identity, source) === undefined) {
      throw new UsageError(`others would refuse the new one in ${file}: ${fault}`);
    }
    this.#used = texts;
    this.#identity = next;
    this.#warnAtMs = next.warnAtMs;
    this.current.renew(this.#use(next));
    const until = new Date(next.endsAtMs).toISOString();
    this.#log.info("Took a new certificate", { file, until });
    this.#warnOfFault(fault);
  }

  #warnOfFault(reason: string | undefined): void {
    if (reason === undefined) return;
    const { cert: file } = this.#source;
    this.#log.warn("Others will refuse the certificate of this node", { file, reason });
  }

  #warnOfEnd(): void {
    if (Date.now() < this.#warnAtMs) return;
    this.#warnAtMs = Date.now() + dayMs;
    const until = new Date(this.#identity.endsAtMs).toISOString();
    const file = this.#source.cert;
    this.#log.warn("A certificate ends soon, or has ended: put a new one in its place", {
      file,
      until,
    });
  }
}

function read({ cert, key, ca }: Source): Texts {
  const cas = ca === undefined ? [] : readCertificates(ca);
  return { certs: readCertificates(cert), key: readKey(key), cas };
}

/** @throws {UsageError} If no server can have this certificate with this key. */
async function identityOf({ certs, key, cas }: Texts, source: Source): Promise<Identity> {
  try {
    const own = certificateOf(key, certs);
    const cert = [own, ...certs.filter((one) => one !== own)].join("");
    // Loaded only by nodes that have a certificate, as it takes a while.
    const { X509Certificate } = await import("node:crypto");
    const { validFrom, validTo } = new X509Certificate(own);
    const [startsAtMs, endsAtMs] = [Date.parse(validFrom), Date.parse(validTo)];
    const warnAtMs = endsAtMs - Math.min(warningMs, (endsAtMs - startsAtMs) / 4);
    return { cert, key, cas, startsAtMs, endsAtMs, warnAtMs };
  } catch (error) {
    throw new UsageError(
      `cannot use the certificate ${source.cert} with ${source.key}: ${messageOf(error)}`,
    );
  }
}

/** The first host that a certificate names, if any. A wildcard is replaced by a name that it matches. */
async function firstHostOf(cert: string): Promise<string[]> {
  // Not by `node:crypto`, which has no alternative names in older versions of Deno.
  const [host] = await hostsOf(certificatesIn(cert)[0]!);
  return host === undefined ? [] : [host.replace("*", "any")];
}

/** Says why others would refuse a certificate at this moment; `undefined` if they would not. */
async function faultOf(identity: Identity, source: Source): Promise<string | undefined> {
  const { cert, cas, startsAtMs, endsAtMs } = identity;
  const nowMs = Date.now();
  if (endsAtMs < nowMs) return `it has ended on ${new Date(endsAtMs).toISOString()}`;
  if (startsAtMs > nowMs) return `it is only valid from ${new Date(startsAtMs).toISOString()} on`;
  const { X509Certificate } = await import("node:crypto");
  const hasEnded = (ca: string) => Date.parse(new X509Certificate(ca).validTo) < nowMs;
  if (cas.length > 0 && cas.every(hasEnded)) return `the CA in ${source.ca} has ended`;
  for (const host of source.hosts) {
    const fault = source.isSignedByCa
      ? await refusalOf(identity, host, cas)
      : await wrongNames(cert, host);
    if (fault !== undefined) return fault;
  }
  return undefined;
}
