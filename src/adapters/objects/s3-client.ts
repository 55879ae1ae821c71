/** Signs and sends requests to one S3 bucket, and retries transient failures. */
import { createHash, getFips } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import { fieldIn } from "../../core/model/primitives/xml.ts";
import type { ArchiveBucket } from "../../core/model/topology.ts";
import { signForAws } from "../../host/network/aws-signature.ts";
import { outboundRouteTo } from "../../host/network/outbound.ts";
import { request } from "../../host/network/undici.ts";
import { type AwsCredentials, awsCredentials } from "./aws-credentials.ts";
import { attemptTimeout, type OutagePolicy, Retries, responseWithinMs } from "./retries.ts";

export interface S3Request {
  /** For messages: `store NAME`. */
  readonly what: string;
  readonly method: "GET" | "PUT" | "DELETE";
  /** Omitted for requests about the bucket itself. */
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly content?: Buffer;
}

export interface S3Response {
  readonly status: number;
  /** S3's error code, such as `NoSuchKey`, or an empty string. */
  readonly code: string;
  readonly body: Buffer;
}

/** Errors with a status below 500 that a new attempt can cure. Source: Amazon S3, "List of error codes". */
const transientCodes =
  /^(RequestTimeout|RequestTimeTooSkewed|IncompleteBody|BadDigest|XAmzContentSHA256Mismatch|SlowDown)$/;
const expiredCodes = /^(ExpiredToken|TokenRefreshRequired)$/;

const isNotImplemented = ({ status, code }: S3Response) => status === 501 || code === "NotImplemented";

function isTransient(response: S3Response): boolean {
  const { status, code } = response;
  if (isNotImplemented(response)) return false;
  return (
    500 <= status || [408, 409, 429].includes(status) || transientCodes.test(code) || expiredCodes.test(code)
  );
}

export class S3Client {
  readonly title: string;
  readonly #bucket: ArchiveBucket;
  readonly #credentials: AwsCredentials;
  readonly #retries: Retries;

  constructor(bucket: ArchiveBucket, outage?: OutagePolicy) {
    this.#bucket = bucket;
    this.#credentials = awsCredentials(bucket.credentialsFile, bucket.region);
    this.title = `bucket ${bucket.bucket} at ${new URL(bucket.endpoint).host}`;
    this.#retries = new Retries(this.title, outage);
  }

  /** Resolves with a response that another attempt would not change. Rejects with HOLDFAST_ARCHIVE_PLACE if none arrives. */
  async send(s3Request: S3Request, signal: AbortSignal): Promise<S3Response> {
    const digests = await digestsOf(s3Request.content);
    return this.#retries.run(
      () => this.#attempt(s3Request, digests, signal),
      (response) => (isTransient(response) ? this.refusal(s3Request, response) : null),
      signal,
      ({ status }) => status === 429,
    );
  }

  refusal({ what }: Pick<S3Request, "what">, { status, code, body }: S3Response): HoldfastError {
    const because = [code, fieldIn(body.toString("utf8"), "Message")].filter(Boolean).join(": ");
    return new HoldfastError(
      "HOLDFAST_ARCHIVE_PLACE",
      `${this.title} does not ${what}: ${status}${because && ` (${because})`}${this.#adviceFor(code)}`,
    );
  }

  async #attempt(s3Request: S3Request, digests: Digests, signal: AbortSignal): Promise<S3Response> {
    const { region } = this.#bucket;
    const { method, key, query = {}, content } = s3Request;
    const { url: target, dispatcher } = outboundRouteTo(urlOf(this.#bucket, key));
    const url = new URL(target);
    for (const [field, value] of Object.entries(query)) url.searchParams.set(field, value);
    const headers = { ...s3Request.headers, ...digests };
    const payload = digests["x-amz-content-sha256"];
    const credentials = await this.#credentials.get();
    const response = await request(url, {
      method,
      dispatcher,
      signal: AbortSignal.any([signal, attemptTimeout(content)]),
      // An unresponsive store times out sooner than a slow one.
      ...(content ? { body: content } : { headersTimeout: responseWithinMs, bodyTimeout: responseWithinMs }),
      headers: signForAws(
        { method, url, headers, payload, region, service: "s3", at: new Date() },
        credentials,
      ),
    });
    const body = Buffer.from(await response.body.arrayBuffer());
    // undici reuses a connection only from the next turn on. Before, the next request would open another.
    await nextTurn();
    const declared = Number(response.headers["content-length"] ?? body.length);
    if (declared !== body.length) throw new Error(`only ${body.length} of ${declared} bytes arrived`);
    const status = response.statusCode;
    const code = status < 300 ? "" : fieldIn(body.toString("utf8"), "Code");
    if (expiredCodes.test(code)) this.#credentials.invalidate();
    return { status, code, body };
  }

  /** Source: Amazon S3, "List of error codes". */
  #adviceFor(code: string): string {
    const { title } = this.#credentials;
    if (/^(SignatureDoesNotMatch|InvalidAccessKeyId|ExpiredToken|InvalidToken)$/.test(code))
      return `; correct ${title}`;
    if (code === "AccessDenied") return `; allow it for ${title}`;
    if (code === "NoSuchBucket") return "; create the bucket, or correct its name in the topology";
    if (code === "SecondLevelDomainForbidden") return "; set addressing: virtual-hosted in the topology";
    // In a listing, this means that the store mistook the bucket's name for an object key.
    if (code === "NoSuchKey") return "; remove the name of the bucket from the endpoint";
    if (code === "InvalidObjectState")
      return "; a lifecycle rule has moved the object to cold storage: restore it there, and remove the rule";
    if (/^(AuthorizationHeaderMalformed|PermanentRedirect)$/.test(code))
      return `; the topology has the region ${this.#bucket.region}: set it to the bucket's region`;
    return code === "RequestTimeTooSkewed" ? "; set the clock of this host" : "";
  }
}

function urlOf({ endpoint, bucket, addressing }: ArchiveBucket, key: string | undefined): URL {
  const url = new URL(endpoint);
  const isInHost = addressing === "virtual-hosted";
  if (isInHost) url.hostname = `${bucket}.${url.hostname}`;
  const below = [...(isInHost ? [] : [bucket]), ...(key === undefined ? [] : [key])];
  url.pathname = [url.pathname.replace(/\/$/, ""), ...below].join("/");
  return url;
}

type Digests = Readonly<Record<string, string> & { "x-amz-content-sha256": string }>;

/**
 * Object Lock requires a checksum header. Every store accepts `Content-MD5`, while some refuse `x-amz-checksum-*`, so that one is sent only
 * where MD5 is disabled. Neither digest blocks the event loop for long: the agent that calls holds a lease.
 */
async function digestsOf(content: Buffer | undefined): Promise<Digests> {
  if (content === undefined) return { "x-amz-content-sha256": createHash("sha256").digest("hex") };
  const sha256 = Buffer.from(await crypto.subtle.digest("SHA-256", new Uint8Array(content)));
  const signed = { "x-amz-content-sha256": sha256.toString("hex") };
  if (getFips()) return { ...signed, "x-amz-checksum-sha256": sha256.toString("base64") };
  const md5 = createHash("md5");
  for (let at = 0; at < content.length; at += 2 ** 20) {
    if (0 < at) await nextTurn();
    md5.update(content.subarray(at, at + 2 ** 20));
  }
  return { ...signed, "content-md5": md5.digest("base64") };
}
