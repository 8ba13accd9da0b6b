/**
 * AWS Signature Version 4, as described under "Create a signed AWS API request" in the IAM
 * documentation.
 *
 * @module
 */

import type { HttpRequest } from "../../common/host.ts";
import { Buffer } from "node:buffer";
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { forwarded, pathPrefixOf } from "../../common/public_url.ts";

/** The parsed signature of a request. */
export interface Signature {
  readonly accessKeyId: string;
  /** Date, region and service, as in `20261224/us-east-1/sqs/aws4_request`. */
  readonly scope: string;
  readonly region: string;
  /** The AWS service that it is scoped to, such as `sqs`. */
  readonly service: string;
  /** The signing time, as in `20261224T203000Z`. */
  readonly time: string;
  /** How long the signature is valid. */
  readonly lifeMs: number;
  /** The names of the signed headers, as in `host;x-amz-date`. */
  readonly headers: string;
  readonly hex: string;
}

const ALGORITHM = "AWS4-HMAC-SHA256";

/** The tolerated clock skew, and the lifetime of a signature without `X-Amz-Expires`. */
const CLOCK_SKEW_MS = 15 * 60_000;

/** The longest `X-Amz-Expires` that Signature Version 4 allows. */
export const EXPIRES_MS_MAX = 7 * 24 * 60 * 60_000;

/** The parts of the header `Authorization`. */
const PARTS = {
  credential: /[ ,]Credential=([^ ,]+)/,
  headers: /[ ,]SignedHeaders=([^ ,]+)/,
  signature: /[ ,]Signature=([^ ,]+)/,
};

/** The region and the service are limited, because the cache of signing keys keeps them. */
const CREDENTIAL = /^([^/]+)\/(\d{8}\/([^/]{1,255})\/([\w-]{1,255})\/aws4_request)$/;

/** Header names (tokens of RFC 9110), separated by semicolons. */
const HEADER_NAMES = /^[\w!#$%&'*+.^`|~-]+(;[\w!#$%&'*+.^`|~-]+)*$/;

/**
 * Reads the signature of a request, from `Authorization` or from the query; `undefined` where none
 * can be read.
 */
export function signatureOf({ headers, url }: HttpRequest): Signature | undefined {
  const authorization = headers.get("authorization");
  if (authorization !== null) {
    if (!authorization.startsWith(ALGORITHM)) return undefined;
    const part = (name: keyof typeof PARTS) => PARTS[name].exec(authorization)?.[1];
    const time = headers.get("x-amz-date") ?? isoOf(headers.get("date"));
    return parseSignature(
      part("credential"),
      time,
      part("headers"),
      part("signature"),
      CLOCK_SKEW_MS,
    );
  }
  if (!url.includes("X-Amz-Signature=")) return undefined;
  const { searchParams } = new URL(url);
  const part = (name: string) => searchParams.get(`X-Amz-${name}`) ?? undefined;
  const expires = part("Expires");
  if (expires !== undefined && !/^\d+$/.test(expires)) return undefined;
  const lifeMs = expires === undefined ? CLOCK_SKEW_MS : Number(expires) * 1_000;
  return parseSignature(
    part("Credential"),
    part("Date"),
    part("SignedHeaders"),
    part("Signature"),
    lifeMs,
  );
}

function parseSignature(
  credential = "",
  time = "",
  headers = "",
  hex = "",
  lifeMs: number,
): Signature | undefined {
  const [, accessKeyId, scope, region, service] = CREDENTIAL.exec(credential) ?? [];
  if (!scope?.startsWith(time.slice(0, 8)) || !/^\d{8}T\d{6}Z$/.test(time)) return undefined;
  if (!HEADER_NAMES.test(headers)) return undefined;
  return {
    accessKeyId: accessKeyId!,
    scope,
    region: region!,
    service: service!,
    time,
    lifeMs,
    headers,
    hex,
  };
}

/** Converts a `Date` header to the time format of signatures. */
function isoOf(date: string | null): string | undefined {
  const ms = date === null ? NaN : Date.parse(date);
  return Number.isNaN(ms) ? undefined : compact(ms);
}

function compact(ms: number): string {
  return new Date(ms).toISOString().replace(/[-:]|\.\d+/g, "");
}

/** Returns why a signature is not valid at `nowMs`, or `undefined` if it is. */
export function timeProblem({ time, lifeMs }: Signature, nowMs: number): string | undefined {
  const signedAtMs = Date.parse(time.replace(/(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:"));
  const now = `the node's clock reads ${compact(nowMs)}`;
  if (!(nowMs <= signedAtMs + lifeMs)) {
    return `Signature expired: it was created at ${time}, and ${now}`;
  }
  if (nowMs >= signedAtMs - CLOCK_SKEW_MS) return undefined;
  return `Signature not yet current: it was created at ${time}, and ${now}`;
}

/** Whether a request is signed with this secret. */
export function isSignedWith(
  secret: string,
  signature: Signature,
  request: HttpRequest,
  body: Uint8Array,
): boolean {
  const names = signature.headers.split(";");
  // Each repetition of a name would copy its header into the canonical request again.
  if (new Set(names.map((name) => name.toLowerCase())).size < names.length) return false;
  // In the JSON protocol this header selects the action, so it must be signed.
  if (request.headers.has("x-amz-target") && !names.includes("x-amz-target")) return false;
  const key = signingKey(secret, signature.scope);
  const hex = Buffer.from(signature.hex);
  const bodyHash = createHash("sha256").update(body).digest("hex");
  for (const form of canonicalRequestsOf(request, names)) {
    const hash = createHash("sha256").update(`${form}\n${signature.headers}\n${bodyHash}`);
    const text = `${ALGORITHM}\n${signature.time}\n${signature.scope}\n${hash.digest("hex")}`;
    const found = Buffer.from(createHmac("sha256", key).update(text).digest("hex"));
    if (found.length === hex.length && timingSafeEqual(found, hex)) return true;
  }
  return false;
}

/** The canonical requests that a client may have signed, most common first. */
function* canonicalRequestsOf(request: HttpRequest, names: readonly string[]): Generator<string> {
  const { headers, method, url } = request;
  const start = url.indexOf("/", url.indexOf("//") + 2);
  const end = url.includes("?") ? url.indexOf("?") : url.length;
  const path = url.slice(start, end);
  // The client may have signed a path prefix that a proxy removed, with or without a trailing
  // slash.
  const prefix = pathPrefixOf(headers);
  const sent = [prefix + path, path, ...(path === "/" && prefix !== "" ? [prefix] : [])];
  // Most SDKs escape the path a second time, but some do not.
  const paths = new Set(sent.flatMap((one) => [escape(one).replaceAll("%2F", "/"), one]));
  const order = canonicalQuery(url.slice(end + 1));
  for (const host of hostsOf(request)) {
    let lines = "";
    for (const name of names) {
      const value = name === "host" ? host : headers.get(name.toLowerCase()) ?? "";
      lines += `${name}:${value.trim().replace(/ {2,}/g, " ")}\n`;
    }
    // Most SDKs treat a tab as a space, and some sign it unchanged.
    const texts = lines.includes("\t") ? [lines.replace(/[ \t]+/g, " "), lines] : [lines];
    for (const text of texts) {
      for (const one of paths) yield `${method}\n${one}\n${order}\n${text}`;
    }
  }
}

/**
 * The host values that a client may have signed. Some clients omit the port, and a proxy may
 * substitute its own name.
 */
function* hostsOf({ headers, url }: HttpRequest): Generator<string> {
  // HTTP/2 has no `Host` header, so fall back to the URL.
  const host = headers.get("host") ?? url.split("/", 3)[2]!;
  const port = forwarded(headers, "port");
  for (const name of new Set([host, forwarded(headers, "host") ?? host])) {
    const bare = name.replace(/:\d+$/, "");
    yield name;
    yield bare;
    if (port !== undefined) yield `${bare}:${port}`;
  }
}

function canonicalQuery(query: string): string {
  if (query === "") return "";
  return [...new URLSearchParams(query)]
    .filter(([name]) => name !== "X-Amz-Signature")
    .map(([name, value]) => [escape(name), escape(value)] as const)
    .sort(([a, x], [b, y]) => a < b || a === b && x < y ? -1 : 1)
    .map((pair) => pair.join("="))
    .join("&");
}

/** Percent-encodes everything except the unreserved characters of RFC 3986. */
function escape(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (letter) => `%${letter.charCodeAt(0).toString(16).toUpperCase()}`);
}

/**
 * Caches signing keys. A key is valid for a day, and deriving it costs four times as much as a
 * signature.
 */
const signingKeys = new Map<string, Buffer>();

const KEYS_MAX = 1_000;

function signingKey(secret: string, scope: string): Buffer {
  const name = `${secret}/${scope}`;
  const known = signingKeys.get(name);
  if (known !== undefined) return known;
  let key: Buffer = Buffer.from(`AWS4${secret}`);
  for (const part of scope.split("/")) key = createHmac("sha256", key).update(part).digest();
  if (signingKeys.size >= KEYS_MAX) signingKeys.clear();
  signingKeys.set(name, key);
  return key;
}
