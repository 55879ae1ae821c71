/**
 * Orders one certificate from a CA through ACME (RFC 8555), with http-01 challenges.
 * Every request goes to the host of the directory, so a response cannot direct the edge elsewhere.
 */
import { createPrivateKey, type KeyObject, sign, X509Certificate } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import type { AcmeOrder } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { describeServiceError, isUnknownCaError } from "../../host/network/certificate-authorities.ts";
import { type OutboundRoute, outboundRouteTo } from "../../host/network/outbound.ts";
import { retryAfterMsIn } from "../../host/network/retry-after.ts";
import { request } from "../../host/network/undici.ts";
import { publicJwk } from "./account.ts";
import { AcmeError, hintFor } from "./acme-error.ts";
import { certificateRequest } from "./certificate-request.ts";

const responseTimeoutMs = 20_000;
/** Some CAs validate from several locations in sequence. */
const orderTimeoutMs = 90_000;
const firstPollAfterMs = 250;
const pollIntervalMaxMs = 5000;
/** A chain of four certificates has 8 KB. */
const responseMaxBytes = 256 * 1024;
/** Attempts per request, because nonces become invalid when a CA restarts. */
const attemptsMax = 3;
/** When several edges order at the same time, only one gets its certificate in each round. */
const ordersMax = 10;

const directoryHint = "compare the address in acme.directory with the one that the CA publishes";

interface OrderOptions extends AcmeOrder {
  /** Private key of the account, PEM. */
  readonly account: string;
  /** The root certificate of a private CA, in PEM. By default the public roots are trusted. */
  readonly root?: string | undefined;
}

/** Resolves with the PEM certificate chain for the private key `key`. Rejects with an `AcmeError`, or if the CA is unreachable. */
export async function orderCertificate(
  options: OrderOptions,
  key: KeyObject,
  signal: AbortSignal,
): Promise<string> {
  const outbound = outboundRouteTo(options.directory, {
    root: options.root,
    maxResponseSize: responseMaxBytes,
  });
  try {
    return await new AcmeClient({ ...options, directory: outbound.url }, outbound, signal).order(key);
  } finally {
    await outbound.dispatcher.destroy();
  }
}

interface AcmeResponse {
  readonly location: string;
  readonly retryAfterMs: number;
  readonly text: string;
}

/** Fields of orders, authorizations and challenges that matter here. */
interface Resource {
  readonly status: string;
  readonly error?: unknown;
  readonly authorizations: readonly string[];
  readonly finalize: string;
  readonly certificate: string;
  readonly identifier: { readonly value: string };
  readonly challenges: readonly {
    readonly type: string;
    readonly url: string;
    readonly status: string;
    readonly error?: unknown;
  }[];
}

class AcmeClient {
  readonly #options: OrderOptions;
  readonly #outbound: OutboundRoute;
  readonly #signal: AbortSignal;
  readonly #key: KeyObject;
  /** Deadline of the current order. */
  #deadline = 0;
  #nonce = "";
  #newNonce = "";
  /** URL of the account, once it is known. */
  #accountUrl = "";

  constructor(options: OrderOptions, outbound: OutboundRoute, signal: AbortSignal) {
    this.#options = options;
    this.#outbound = outbound;
    this.#signal = signal;
    this.#key = createPrivateKey(options.account);
  }

  async order(key: KeyObject): Promise<string> {
    const { directory, email } = this.#options;
    const names = this.#options.names.map((name) => name.toLowerCase());
    const { newNonce, newAccount, newOrder, meta } = await this.#send("GET", directory)
      .then(parseBody<Readonly<Record<string, string>>>)
      .catch((error: unknown) => {
        if (!(error instanceof AcmeError) || error.hint !== "") throw error;
        throw new AcmeError(error.message, directoryHint, error.type, error.retryAfterMs);
      });
    if (!newNonce || !newAccount || !newOrder)
      throw new AcmeError(`${directory} is not an ACME directory`, directoryHint);
    if ((meta as { externalAccountRequired?: boolean } | undefined)?.externalAccountRequired)
      throw AcmeError.from({
        type: "externalAccountRequired",
        detail: "the CA requires an external account binding",
      });
    this.#newNonce = newNonce;
    const contact = email === undefined ? {} : { contact: [`mailto:${email}`] };
    this.#accountUrl = (await this.#post(newAccount, { termsOfServiceAgreed: true, ...contact })).location;

    for (let orders = 0; orders < ordersMax; orders++) {
      const chain = await this.#orderOnce(newOrder, names, key);
      if (chain !== null) return chain;
    }
    // Not an `AcmeError`: the CA counts no failure, so the edge need not wait long.
    throw new Error(`other edges finalized ${ordersMax} orders in a row before this one`);
  }

  /**
   * Returns null if another edge has finalized the order, for its own key. All edges share one account, and Let's Encrypt
   * returns the same open order to each that asks for the same names.
   */
  async #orderOnce(newOrder: string, names: readonly string[], key: KeyObject): Promise<string | null> {
    this.#deadline = performance.now() + orderTimeoutMs;
    const created = await this.#post(newOrder, {
      identifiers: names.map((value) => ({ type: "dns", value })),
    });
    const { authorizations, finalize } = parseBody<Resource>(created);
    for (const url of authorizations) await this.#authorize(url);
    if ((await this.#pollUntil(created.location, "ready")).status === "valid") return null;
    try {
      await this.#post(finalize, { csr: certificateRequest(names, key).toString("base64url") });
    } catch (error) {
      if (!(error instanceof AcmeError) || error.retryAfterMs > 0) throw error;
      const { status } = parseBody<Resource>(await this.#post(created.location, null));
      if (status !== "processing" && status !== "valid") throw error;
      await this.#pollUntil(created.location, "valid");
      return null;
    }
    const { certificate } = await this.#pollUntil(created.location, "valid");
    const chain = (await this.#post(certificate, null)).text;
    return new X509Certificate(chain).checkPrivateKey(key) ? chain : null;
  }

  /** Starts the challenge for one name, and waits until the CA has validated it. */
  async #authorize(url: string): Promise<void> {
    const { status, challenges, identifier } = parseBody<Resource>(await this.#post(url, null));
    if (status === "valid") return;
    const challenge = challenges.find(({ type }) => type === "http-01");
    if (challenge === undefined)
      throw new AcmeError(`the CA offers no HTTP challenge for ${identifier.value}`, hintFor("unsupported"));
    try {
      await this.#post(challenge.url, {});
    } catch (error) {
      // Edges share authorizations too: another one may have started the challenge.
      if (!(error instanceof AcmeError) || error.retryAfterMs > 0) throw error;
      const current = parseBody<Resource>(await this.#post(url, null));
      const isStarted =
        current.status !== "pending" ||
        current.challenges.some((candidate) => candidate.status === "processing");
      if (!isStarted && error.type !== "conflict") throw error;
    }
    await this.#pollUntil(url, "valid");
  }

  /** Polls until the resource has the wanted status, or can no longer reach it. */
  async #pollUntil(url: string, expected: "ready" | "valid"): Promise<Resource> {
    for (let intervalMs = firstPollAfterMs; ; intervalMs = Math.min(2 * intervalMs, pollIntervalMaxMs)) {
      const response = await this.#post(url, null);
      const resource = parseBody<Resource>(response);
      if (resource.status === expected || resource.status === "valid") return resource;
      // Some CAs leave a challenge pending after a failure, so that a client can request a retry.
      const error =
        resource.error ?? resource.challenges?.find((candidate) => candidate.error !== undefined)?.error;
      if (error !== undefined) throw AcmeError.from(error, resource.identifier?.value);
      if (resource.status === "invalid")
        throw new AcmeError("the CA refused the order and gave no reason", "");
      const waitMs = Math.max(intervalMs, response.retryAfterMs);
      if (this.#deadline < performance.now() + waitMs)
        throw new AcmeError(
          `the CA has not completed the order within ${orderTimeoutMs / 1000} s`,
          hintFor("connection"),
        );
      await pause(waitMs, undefined, { signal: this.#signal });
    }
  }

  /** A null `payload` reads the resource. */
  async #post(url: string, payload: object | null, attempts = 1): Promise<AcmeResponse> {
    if (this.#nonce === "") await this.#send("HEAD", this.#newNonce);
    const keyHeader =
      this.#accountUrl === "" ? { jwk: publicJwk(this.#options.account) } : { kid: this.#accountUrl };
    const protectedHeader = base64urlJson({ alg: "ES256", nonce: this.#nonce, url, ...keyHeader });
    this.#nonce = "";
    const body = payload === null ? "" : base64urlJson(payload);
    const signature = sign("sha256", Buffer.from(`${protectedHeader}.${body}`), {
      key: this.#key,
      dsaEncoding: "ieee-p1363",
    }).toString("base64url");
    try {
      return await this.#send(
        "POST",
        url,
        JSON.stringify({ protected: protectedHeader, payload: body, signature }),
      );
    } catch (error) {
      if (!(error instanceof AcmeError && error.type === "badNonce" && attempts < attemptsMax)) throw error;
      return this.#post(url, payload, attempts + 1);
    }
  }

  async #send(method: "GET" | "HEAD" | "POST", url: string, body?: string): Promise<AcmeResponse> {
    if (!URL.canParse(url) || new URL(url).origin !== new URL(this.#options.directory).origin)
      throw new AcmeError(
        `the CA returned a URL on a different host from its directory: ${JSON.stringify(url)}`,
        "",
      );
    const response = await request(url, {
      method,
      headers: {
        "user-agent": `holdfast/${version}`,
        ...this.#outbound.headers,
        ...(body !== undefined && { "content-type": "application/jose+json" }),
      },
      ...(body !== undefined && { body }),
      dispatcher: this.#outbound.dispatcher,
      signal: AbortSignal.any([this.#signal, AbortSignal.timeout(responseTimeoutMs)]),
    }).catch((error: Error) => {
      const hint = isUnknownCaError(error)
        ? "; for a private CA, name its root certificate with authorityFile"
        : "";
      const because =
        hint && this.#options.root !== undefined
          ? "its certificate lacks its chain, or is not from the root certificate in authorityFile"
          : `${describeServiceError(error, responseTimeoutMs)}${hint}`;
      throw new Error(`the CA is unreachable${this.#outbound.by}: ${because}`, { cause: error });
    });
    const field = (name: string) => String(response.headers[name] ?? "");
    const text = await response.body.text();
    this.#nonce = field("replay-nonce");
    const retryAfterMs = retryAfterMsIn(field("retry-after"), Date.now());
    if (response.statusCode < 200 || 299 < response.statusCode)
      throw AcmeError.from(parseProblem(text, response.statusCode), undefined, retryAfterMs);
    return { location: field("location"), retryAfterMs, text };
  }
}

function base64urlJson(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString("base64url");
}

function parseBody<T>({ text }: AcmeResponse): T {
  try {
    return JSON.parse(text) as T;
  } catch {
    throw new AcmeError("the response is not JSON: the directory may be that of another service", "");
  }
}

function parseProblem(text: string, status: number): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return { detail: `the CA responded with status ${status}` };
  }
}
