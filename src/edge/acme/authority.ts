/**
 * Orders one certificate from a CA through ACME (RFC 8555), with http-01 challenges.
 * Every request goes to the host of the directory, so a response cannot direct the edge elsewhere.
 */
import { createPrivateKey, type KeyObject, sign, X509Certificate } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import type { AcmeOrder } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { isOfUnknownAuthority, sayWhyOfService } from "../../host/network/certificate-authorities.ts";
import { type WayOut, wayOutTo } from "../../host/network/outbound.ts";
import { retryAfterMsIn } from "../../host/network/retry-after.ts";
import { request } from "../../host/network/undici.ts";
import { publicJwk } from "./account.ts";
import { certificateRequest } from "./certificate-request.ts";
import { mendFor, Refusal } from "./refusal.ts";

const answersWithinMs = 20_000;
/** Some CAs validate from several locations in sequence. */
const decidesWithinMs = 90_000;
const firstLookAfterMs = 250;
const longestPauseMs = 5000;
/** A chain of four certificates has 8 KB. */
const answerMaxBytes = 256 * 1024;
/** Attempts per request, because nonces become invalid when a CA restarts. */
const triesMax = 3;
/** When several edges order at the same time, only one gets its certificate in each round. */
const ordersMax = 10;

const checkDirectory = "compare the address in acme.directory with the one that the authority publishes";

interface Wish extends AcmeOrder {
  /** Private key of the account, PEM. */
  readonly account: string;
  /** The root certificate of a private CA, in PEM. Absent: the public roots. */
  readonly root?: string | undefined;
}

/** Resolves with the PEM certificate chain for the private key `key`. Rejects with a `Refusal`, or if the CA is unreachable. */
export async function orderCertificate(wish: Wish, key: KeyObject, ending: AbortSignal): Promise<string> {
  const way = wayOutTo(wish.directory, { root: wish.root, maxResponseSize: answerMaxBytes });
  try {
    return await new Conversation({ ...wish, directory: way.url }, way, ending).order(key);
  } finally {
    await way.dispatcher.destroy();
  }
}

interface Answer {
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

class Conversation {
  readonly #wish: Wish;
  readonly #way: WayOut;
  readonly #ending: AbortSignal;
  readonly #key: KeyObject;
  /** Deadline of the current order. */
  #until = 0;
  #nonce = "";
  #newNonce = "";
  /** URL of the account, once it is known. */
  #account = "";

  constructor(wish: Wish, way: WayOut, ending: AbortSignal) {
    this.#wish = wish;
    this.#way = way;
    this.#ending = ending;
    this.#key = createPrivateKey(wish.account);
  }

  async order(key: KeyObject): Promise<string> {
    const { directory, email } = this.#wish;
    const names = this.#wish.names.map((name) => name.toLowerCase());
    const { newNonce, newAccount, newOrder, meta } = await this.#send("GET", directory)
      .then(parsed<Readonly<Record<string, string>>>)
      .catch((error: unknown) => {
        if (!(error instanceof Refusal) || error.mend !== "") throw error;
        throw new Refusal(error.message, checkDirectory, error.type, error.retryAfterMs);
      });
    if (!newNonce || !newAccount || !newOrder)
      throw new Refusal(`${directory} is no ACME directory`, checkDirectory);
    if ((meta as { externalAccountRequired?: boolean } | undefined)?.externalAccountRequired)
      throw Refusal.from({ type: "externalAccountRequired", detail: "it serves only accounts of its own" });
    this.#newNonce = newNonce;
    const contact = email === undefined ? {} : { contact: [`mailto:${email}`] };
    this.#account = (await this.#post(newAccount, { termsOfServiceAgreed: true, ...contact })).location;

    for (let orders = 0; orders < ordersMax; orders++) {
      const chain = await this.#orderOnce(newOrder, names, key);
      if (chain !== null) return chain;
    }
    // Not a `Refusal`: the CA counts no failure, so the edge need not wait long.
    throw new Error(`other edges finalized ${ordersMax} orders in a row before this one`);
  }

  /**
   * null: another edge has finalized the order, for its own key. All edges share one account, and Let's Encrypt returns the same open order
   * to each that asks for the same names.
   */
  async #orderOnce(newOrder: string, names: readonly string[], key: KeyObject): Promise<string | null> {
    this.#until = performance.now() + decidesWithinMs;
    const placed = await this.#post(newOrder, {
      identifiers: names.map((value) => ({ type: "dns", value })),
    });
    const { authorizations, finalize } = parsed<Resource>(placed);
    for (const url of authorizations) await this.#confirm(url);
    if ((await this.#settled(placed.location, "ready")).status === "valid") return null;
    try {
      await this.#post(finalize, { csr: certificateRequest(names, key).toString("base64url") });
    } catch (error) {
      if (!(error instanceof Refusal) || error.retryAfterMs > 0) throw error;
      const { status } = parsed<Resource>(await this.#post(placed.location, null));
      if (status !== "processing" && status !== "valid") throw error;
      await this.#settled(placed.location, "valid");
      return null;
    }
    const { certificate } = await this.#settled(placed.location, "valid");
    const chain = (await this.#post(certificate, null)).text;
    return new X509Certificate(chain).checkPrivateKey(key) ? chain : null;
  }

  /** Starts the challenge for one name, and waits until the CA has validated it. */
  async #confirm(url: string): Promise<void> {
    const { status, challenges, identifier } = parsed<Resource>(await this.#post(url, null));
    if (status === "valid") return;
    const challenge = challenges.find(({ type }) => type === "http-01");
    if (challenge === undefined)
      throw new Refusal(`it offers no challenge by HTTP for ${identifier.value}`, mendFor("unsupported"));
    try {
      await this.#post(challenge.url, {});
    } catch (error) {
      // Edges share authorizations too: another one may have started the challenge.
      if (!(error instanceof Refusal) || error.retryAfterMs > 0) throw error;
      const now = parsed<Resource>(await this.#post(url, null));
      const isStarted = now.status !== "pending" || now.challenges.some((one) => one.status === "processing");
      if (!isStarted && error.type !== "conflict") throw error;
    }
    await this.#settled(url, "valid");
  }

  /** Polls until the resource has the wanted status, or can no longer reach it. */
  async #settled(url: string, wanted: "ready" | "valid"): Promise<Resource> {
    for (let pauseMs = firstLookAfterMs; ; pauseMs = Math.min(2 * pauseMs, longestPauseMs)) {
      const answer = await this.#post(url, null);
      const resource = parsed<Resource>(answer);
      if (resource.status === wanted || resource.status === "valid") return resource;
      // Some CAs leave a challenge pending after a failure, so that a client can request a retry.
      const error = resource.error ?? resource.challenges?.find((one) => one.error !== undefined)?.error;
      if (error !== undefined) throw Refusal.from(error, resource.identifier?.value);
      if (resource.status === "invalid") throw new Refusal("it refused the order and gave no reason", "");
      const waitMs = Math.max(pauseMs, answer.retryAfterMs);
      if (this.#until < performance.now() + waitMs)
        throw new Refusal(`it has not decided within ${decidesWithinMs / 1000} s`, mendFor("connection"));
      await pause(waitMs, undefined, { signal: this.#ending });
    }
  }

  /** `payload`: null to read a resource. */
  async #post(url: string, payload: object | null, tries = 1): Promise<Answer> {
    if (this.#nonce === "") await this.#send("HEAD", this.#newNonce);
    const who = this.#account === "" ? { jwk: publicJwk(this.#wish.account) } : { kid: this.#account };
    const head = encoded({ alg: "ES256", nonce: this.#nonce, url, ...who });
    this.#nonce = "";
    const body = payload === null ? "" : encoded(payload);
    const signature = sign("sha256", Buffer.from(`${head}.${body}`), {
      key: this.#key,
      dsaEncoding: "ieee-p1363",
    }).toString("base64url");
    try {
      return await this.#send("POST", url, JSON.stringify({ protected: head, payload: body, signature }));
    } catch (error) {
      if (!(error instanceof Refusal && error.type === "badNonce" && tries < triesMax)) throw error;
      return this.#post(url, payload, tries + 1);
    }
  }

  async #send(method: "GET" | "HEAD" | "POST", url: string, body?: string): Promise<Answer> {
    if (!URL.canParse(url) || new URL(url).origin !== new URL(this.#wish.directory).origin)
      throw new Refusal(`it points to another host than that of its directory: ${JSON.stringify(url)}`, "");
    const answer = await request(url, {
      method,
      headers: {
        "user-agent": `holdfast/${version}`,
        ...this.#way.headers,
        ...(body !== undefined && { "content-type": "application/jose+json" }),
      },
      ...(body !== undefined && { body }),
      dispatcher: this.#way.dispatcher,
      signal: AbortSignal.any([this.#ending, AbortSignal.timeout(answersWithinMs)]),
    }).catch((error: Error) => {
      const mend = isOfUnknownAuthority(error)
        ? "; for a private authority, name its root certificate with authorityFile"
        : "";
      const because =
        mend && this.#wish.root !== undefined
          ? "its certificate lacks its chain, or is not from the root certificate in authorityFile"
          : `${sayWhyOfService(error, answersWithinMs)}${mend}`;
      throw new Error(`it was not reached${this.#way.by}: ${because}`, { cause: error });
    });
    const field = (name: string) => String(answer.headers[name] ?? "");
    const text = await answer.body.text();
    this.#nonce = field("replay-nonce");
    const retryAfterMs = retryAfterMsIn(field("retry-after"), Date.now());
    if (answer.statusCode < 200 || 299 < answer.statusCode)
      throw Refusal.from(problemIn(text, answer.statusCode), undefined, retryAfterMs);
    return { location: field("location"), retryAfterMs, text };
  }
}

function encoded(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString("base64url");
}

function parsed<T>({ text }: Answer): T {
  try {
    return JSON.parse(text) as T;
  } catch {
    throw new Refusal("its answer is no JSON: the directory may be that of another service", "");
  }
}

function problemIn(text: string, status: number): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return { detail: `it answered with status ${status}` };
  }
}
