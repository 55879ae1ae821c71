/** Delivers a certificate to an edge. The private key never leaves the edge. */
import { createHash, X509Certificate } from "node:crypto";
import type { SignedTrust } from "../../core/model/secrets.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import { AdminClient, type EdgeClientOptions } from "./admin-client.ts";

const withinMs: SpanMs = 2000;
/** The delay before repeating a request that the edge refused. */
const againAfterMs: SpanMs = 60_000;

interface Certified {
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

interface Held {
  readonly publicKey: string;
  readonly beganAt: WallMs | null;
  readonly endsAt: WallMs | null;
  readonly trust: string | null;
  readonly isRequired: boolean;
}

export class EdgeCertifier {
  readonly #client: AdminClient;
  /** Cached because issuing a certificate takes 250 ms of CPU time. */
  #refused: { readonly wanted: string; readonly until: number; readonly answer: Certified } | null = null;

  constructor(options: EdgeClientOptions) {
    this.#client = new AdminClient(options);
  }

  /**
   * Renews the edge's certificate and trust bundle if needed. The result's `because` is empty on success.
   * `issue` returns a PEM certificate for a public key, and is null if operators provide the certificates.
   */
  async certify(
    trusts: EdgeTrustBundle,
    issue: ((publicKey: string) => Promise<string>) | null,
    sign: (text: string) => SignedTrust,
  ): Promise<Certified> {
    const held = await this.#held();
    if (held === null) return { because: "the edge has an older version: update it", endsAt: null };
    const { authorities, revoked, isRequired } = trusts;
    const digest = createHash("sha256").update(`${authorities}\n${revoked}`).digest("hex");
    if (
      held.trust === digest &&
      held.isRequired === isRequired &&
      (issue === null || !isDue(held, Date.now()))
    )
      return { because: "", endsAt: held.endsAt };
    if (issue === null && held.endsAt === null)
      return { because: "it has no certificate: start it with one in its trust directory", endsAt: null };
    const wanted = JSON.stringify([trusts, held]);
    const refused = this.#refused;
    if (refused?.wanted === wanted && performance.now() < refused.until) return refused.answer;
    let answer = await this.#bring(held, trusts, issue, sign);
    // The edge generates a new key if its key was revoked.
    const next = answer.because === "" ? null : await this.#held();
    if (next !== null && next.publicKey !== held.publicKey)
      answer = await this.#bring(next, trusts, issue, sign);
    this.#refused =
      answer.because === "" ? null : { wanted, until: performance.now() + againAfterMs, answer };
    return answer;
  }

  /** Returns null if the edge is too old to support certificates. */
  async #held(): Promise<Held | null> {
    const signal = AbortSignal.timeout(withinMs);
    const { status, body } = await this.#client.call("GET", "/v1/certificate", undefined, signal);
    return status === 404 ? null : (body as Held);
  }

  async #bring(
    held: Held,
    trusts: EdgeTrustBundle,
    issue: ((publicKey: string) => Promise<string>) | null,
    sign: (text: string) => SignedTrust,
  ): Promise<Certified> {
    const certificate = issue === null ? "" : await issue(held.publicKey);
    const { number, authorities, revoked, isRequired } = trusts;
    const notice = sign(JSON.stringify({ number, certificate, authorities, revoked, isRequired }));
    const answer = await this.#client.call("PUT", "/v1/certificate", notice, AbortSignal.timeout(withinMs));
    const { because = `the edge answered with status ${answer.status}` } = answer.body as {
      readonly because?: string;
    };
    const isNew = because === "" && certificate !== "";
    return { because, endsAt: isNew ? Date.parse(new X509Certificate(certificate).validTo) : held.endsAt };
  }

  close(): Promise<void> {
    return this.#client.close();
  }
}

/** True after two thirds of the certificate's lifetime. */
function isDue({ beganAt, endsAt }: Held, at: WallMs): boolean {
  return beganAt === null || endsAt === null || beganAt + ((endsAt - beganAt) * 2) / 3 <= at;
}
