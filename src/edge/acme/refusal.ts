/** Why an authority issued no certificate, in its own words, and what people can do about it. */

/** The kinds of errors of RFC 8555, 6.7, that people can mend. */
const mends: Readonly<Record<string, string>> = {
  caa: "allow this authority in the CAA records of the name",
  connection:
    "route port 80 of the name to the plain listener of edges of this topology, in each region, and open it in firewalls",
  dns: "point the DNS record at your edges",
  externalAccountRequired:
    "use another authority, or an ACME client that knows such accounts, and name its files under certificates",
  rateLimited: "wait, and see the authority's limits",
  // `step-ca` and Caddy say so too where another server has answered.
  rejectedIdentifier:
    "route port 80 of the name to edges of this topology, and see for which names the authority issues certificates",
  unsupported: "use an ACME client that confirms names by DNS, and name its files under certificates",
};
/** They mean the same to people: what answered was no edge of this topology. */
const alike: Readonly<Record<string, string>> = {
  incorrectResponse: "connection",
  unauthorized: "connection",
};

export function mendFor(type: string): string {
  return mends[alike[type] ?? type] ?? "";
}

export class Refusal extends Error {
  /** Empty: unknown. */
  readonly mend: string;
  /** The last part of the problem's type, such as `rateLimited`. */
  readonly type: string;
  /** How long the authority wants to hear nothing. */
  readonly retryAfterMs: number;

  constructor(because: string, mend: string, type = "", retryAfterMs = 0) {
    super(because);
    this.mend = mend;
    this.type = type;
    this.retryAfterMs = retryAfterMs;
  }

  /** `problem`: as the authority sent it (RFC 9457), perhaps with one for each name. */
  static from(problem: unknown, name?: string, retryAfterMs = 0): Refusal {
    const { type, detail, subproblems, identifier } = (problem ?? {}) as Readonly<Record<string, unknown>>;
    const [first] = Array.isArray(subproblems) ? subproblems : [];
    if (first) return Refusal.from(first, undefined, retryAfterMs);
    const kind = textOf(type).replace(/^.*:/, "");
    const whose = name ?? (identifier as { value?: string } | undefined)?.value;
    const said = printable(textOf(detail) || kind || "it gave no reason");
    return new Refusal(
      whose === undefined ? said : `${printable(whose)}: ${said}`,
      mendFor(kind),
      kind,
      retryAfterMs,
    );
  }
}

const textOf = (value: unknown) => (typeof value === "string" ? value : "");

/** For a log line. */
function printable(text: string): string {
  return text.replace(/\p{Cc}+/gu, " ").slice(0, 500);
}
