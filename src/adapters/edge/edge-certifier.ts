/** Delivers a certificate to an edge. The private key never leaves the edge. */
import { createHash, X509Certificate } from "node:crypto";
import { isRenewalDue } from "../../core/model/primitives/clocks.ts";
import type { SignedTrust } from "../../core/model/secrets.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import { AdminClient, type EdgeClientOptions } from "./admin-client.ts";

const requestTimeoutMs: SpanMs = 2000;
/** The delay before repeating a request that the edge refused. */
const retryAfterMs: SpanMs = 60_000;

interface CertifyResult {
  readonly because: string;
  readonly endsAt: WallMs | null;
}

export interface EdgeTrustBundle {
  /** The number of the last change of the shared secrets. An edge rejects older bundles. */
  readonly number: number;
  readonly authorities: string;
  readonly revoked: string;
  readonly isRequired: boolean;
}

interface CertificateState {
  readonly publicKey: string;
  readonly beganAt: WallMs | null;
  readonly endsAt: WallMs | null;
  readonly trust: string | null;
  readonly isRequired: boolean;
}

export class EdgeCertifier {
  readonly #client: AdminClient;
  /** Cached because issuing a certificate takes 250 ms of CPU time. */
  #lastRefusal: { readonly wanted: string; readonly until: number; readonly answer: CertifyResult } | null =
    null;

  constructor(options: EdgeClientOptions) {
    this.#client = new AdminClient(options);
  }

  /**
   * Renews the edge's certificate and trust bundle if needed. The result's `because` is empty on success.
   * `issue` returns a PEM certificate for a public key, and is null if operators provide the certificates.
   */
  async certify(
    bundle: EdgeTrustBundle,
    issue: ((publicKey: string) => Promise<string>) | null,
    sign: (text: string) => SignedTrust,
  ): Promise<CertifyResult> {
    const current = await this.#fetchState();
    const { authorities, revoked, isRequired } = bundle;
    const digest = createHash("sha256").update(`${authorities}\n${revoked}`).digest("hex");
    if (
      current.trust === digest &&
      current.isRequired === isRequired &&
      (issue === null || !needsRenewal(current, Date.now()))
    )
      return { because: "", endsAt: current.endsAt };
    if (issue === null && current.endsAt === null)
      return { because: "it has no certificate: start it with one in its trust directory", endsAt: null };
    const wanted = JSON.stringify([bundle, current]);
    const refused = this.#lastRefusal;
    if (refused?.wanted === wanted && performance.now() < refused.until) return refused.answer;
    let answer = await this.#install(current, bundle, issue, sign);
    // The edge generates a new key if its key was revoked.
    const next = answer.because === "" ? null : await this.#fetchState();
    if (next !== null && next.publicKey !== current.publicKey)
      answer = await this.#install(next, bundle, issue, sign);
    this.#lastRefusal =
      answer.because === "" ? null : { wanted, until: performance.now() + retryAfterMs, answer };
    return answer;
  }

  /** Returns null if the edge is too old to support certificates. */
  async #fetchState(): Promise<CertificateState> {
    const signal = AbortSignal.timeout(requestTimeoutMs);
    const { body } = await this.#client.call("GET", "/v1/certificate", undefined, signal);
    return body as CertificateState;
  }

  async #install(
    current: CertificateState,
    bundle: EdgeTrustBundle,
    issue: ((publicKey: string) => Promise<string>) | null,
    sign: (text: string) => SignedTrust,
  ): Promise<CertifyResult> {
    const certificate = issue === null ? "" : await issue(current.publicKey);
    const { number, authorities, revoked, isRequired } = bundle;
    const notice = sign(JSON.stringify({ number, certificate, authorities, revoked, isRequired }));
    const answer = await this.#client.call(
      "PUT",
      "/v1/certificate",
      notice,
      AbortSignal.timeout(requestTimeoutMs),
    );
    const { because = `the edge answered with status ${answer.status}` } = answer.body as {
      readonly because?: string;
    };
    const isNew = because === "" && certificate !== "";
    return { because, endsAt: isNew ? Date.parse(new X509Certificate(certificate).validTo) : current.endsAt };
  }

  close(): Promise<void> {
    return this.#client.close();
  }
}

function needsRenewal({ beganAt, endsAt }: CertificateState, at: WallMs): boolean {
  return beganAt === null || endsAt === null || isRenewalDue(beganAt, endsAt, at);
}
