/**
 * Authenticates SQS requests by their signature.
 *
 * An access key is a user token that doubles as the secret. A valid signature authenticates as that
 * token, and the usual permissions apply.
 *
 * @module
 */

import type { AccessKey } from "../../../../../format/users.ts";
import { type Client, ErrorCode, FlowMQError } from "../../../../../client/mod.ts";
import type { HttpHost, HttpRequest, Sender } from "../../common/host.ts";
import { SqsError } from "./errors.ts";
import { type ActionName, serviceOf } from "./shapes.ts";
import {
  EXPIRES_MS_MAX,
  isSignedWith,
  type Signature,
  signatureOf,
  timeProblem,
} from "./signature.ts";

/** The authenticated sender of a request. */
export interface Caller {
  /** A shared client with the caller's permissions. Do not close it. */
  readonly client: Client;
  /** The secret of the access key, if the request is signed. */
  readonly token?: string;
  /** The region that the caller is configured with. */
  readonly region: string;
}

const REGION = "us-east-1";

/**
 * The ports that have warned about a presigned URL that is valid for longer than AWS allows.
 */
const warnedHosts = new WeakSet<HttpHost>();

/** The claimed signer of a request, not yet verified. */
export interface Signer {
  readonly signature?: Signature | undefined;
  /** `undefined` where no signature is needed. */
  readonly key?: AccessKey | undefined;
}

/**
 * Finds the access key of a request. A request without a valid key is rejected before its body is
 * read.
 *
 * @throws {SqsError | FlowMQError} If a key is required and this one is unknown.
 */
export async function signerOf(
  request: HttpRequest,
  host: HttpHost,
  { remoteAddress }: Sender,
): Promise<Signer> {
  const { headers, method } = request;
  if (/^bearer /i.test(headers.get("authorization") ?? "")) return {};
  const signature = signatureOf(request);
  const key = await host.node.logins.findKey(signature?.accessKeyId, remoteAddress);
  if (key !== undefined && "message" in key) {
    throw new FlowMQError(key.message, { code: ErrorCode[key.name] });
  }
  // Prevents cross-site request forgery: a page can make a browser GET any URL, but cannot add an
  // `Authorization` header.
  if (key === undefined && method !== "POST" && !headers.has("authorization")) {
    throw new SqsError(
      "AccessDenied",
      `A ${method} request requires an Authorization header, with any access key. Add one, or use POST.`,
      403,
    );
  }
  return { signature, key };
}

/**
 * Authenticates a request.
 *
 * @throws {SqsError | FlowMQError} If the signature does not match, or the cluster rejects the
 *   caller.
 */
export async function callerOf(
  { signature, key }: Signer,
  action: ActionName,
  request: HttpRequest,
  body: Uint8Array,
  host: HttpHost,
  from: Sender,
): Promise<Caller> {
  const region = signature?.region ?? REGION;
  if (signature === undefined || key === undefined) {
    return { client: await host.clientFor(request), region };
  }
  const service = serviceOf(action);
  if (signature.service !== service) {
    throw mismatch(
      `The request is signed for the service "${signature.service}". Sign ${action} for "${service}".`,
    );
  }
  if (request.headers.get("x-amz-content-sha256")?.includes("UNSIGNED-PAYLOAD")) {
    throw mismatch("SQS does not support UNSIGNED-PAYLOAD. Enable payload signing in the client.");
  }
  const late = timeProblem(signature, Date.now());
  if (late !== undefined) throw mismatch(late);
  if (!isSignedWith(key.secret, signature, request, body)) {
    await host.node.logins.rejectSignature(from.remoteAddress);
    throw mismatch(
      "The request signature we calculated does not match the signature you provided. Check your secret access key. " +
        "A proxy must pass Host unchanged, with its port, or send X-Forwarded-Host.",
    );
  }
  if (signature.lifeMs > EXPIRES_MS_MAX && !warnedHosts.has(host)) {
    warnedHosts.add(host);
    host.log.warn(
      "A presigned SQS URL is valid for more than the 7 days that AWS allows. Lower X-Amz-Expires",
      { accessKeyId: signature.accessKeyId, expires: signature.lifeMs / 1_000 },
    );
  }
  return { client: await host.clientOf(key.secret, request), token: key.secret, region };
}

function mismatch(message: string): SqsError {
  return new SqsError("SignatureDoesNotMatch", message, 403);
}
