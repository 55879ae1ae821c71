/** Brings an edge its certificate, for the key that the edge keeps to itself. */
import { createHash, X509Certificate } from "node:crypto";
import type { SignedTrust } from "../../core/model/secrets.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import { AdminClient, type EdgeClientOptions } from "./admin-client.ts";

const withinMs: SpanMs = 2000;
/** To ask an edge again that has refused the same before. */
const againAfterMs: SpanMs = 60_000;

interface Certified {
  readonly because: string;
  readonly endsAt: WallMs | null;
}

export interface EdgeTrustBundle {
  /** Of the last change of the shared secrets: an edge takes no older one. */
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
  /** What the edge refused last. To issue a certificate takes a quarter of a second of a core. */
  #refused: { readonly wanted: string; readonly until: number; readonly answer: Certified } | null = null;

  constructor(options: EdgeClientOptions) {
    this.#client = new AdminClient(options);
  }

  /** `because`: why the edge has no current certificate; empty: it has. `issue`: PEM, for a public key; null: people put certificates beside their edges. */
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
    // Its key was revoked, and it has made another one.
    const next = answer.because === "" ? null : await this.#held();
    if (next !== null && next.publicKey !== held.publicKey)
      answer = await this.#bring(next, trusts, issue, sign);
    this.#refused =
      answer.because === "" ? null : { wanted, until: performance.now() + againAfterMs, answer };
    return answer;
  }

  /** null: an older version. */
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

/** Two thirds of its time are over. */
function isDue({ beganAt, endsAt }: Held, at: WallMs): boolean {
  return beganAt === null || endsAt === null || beganAt + ((endsAt - beganAt) * 2) / 3 <= at;
}
