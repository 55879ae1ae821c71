/** ACME errors: the CA's reason for issuing no certificate, and how an operator can fix it. */

/** Suggested fixes for the error types of RFC 8555, 6.7. */
const hints: Readonly<Record<string, string>> = {
  caa: "allow this CA in the CAA records of the name",
  connection:
    "route port 80 of the name to the plain listener of edges of this topology, in each region, and open it in firewalls",
  dns: "point the DNS record at your edges",
  externalAccountRequired:
    "use another CA, or an ACME client that supports external account binding, and name its files under certificates",
  rateLimited: "wait, and check the CA's rate limits",
  // `step-ca` and Caddy also return this type when another server responded to the challenge.
  rejectedIdentifier:
    "route port 80 of the name to edges of this topology, and see for which names the CA issues certificates",
  unsupported: "use an ACME client that validates names by DNS, and name its files under certificates",
};
/** Error types with the same fix: the server that responded was not an edge of this topology. */
const equivalentTypes: Readonly<Record<string, string>> = {
  incorrectResponse: "connection",
  unauthorized: "connection",
};

export function hintFor(type: string): string {
  return hints[equivalentTypes[type] ?? type] ?? "";
}

export class AcmeError extends Error {
  /** The suggested fix; empty if none is known. */
  readonly hint: string;
  /** The last part of the problem's type, such as `rateLimited`. */
  readonly type: string;
  /** The CA's Retry-After. */
  readonly retryAfterMs: number;

  constructor(because: string, hint: string, type = "", retryAfterMs = 0) {
    super(because);
    this.hint = hint;
    this.type = type;
    this.retryAfterMs = retryAfterMs;
  }

  /** `problem`: the CA's problem details (RFC 9457), possibly with one subproblem per name. */
  static from(problem: unknown, name?: string, retryAfterMs = 0): AcmeError {
    const { type, detail, subproblems, identifier } = (problem ?? {}) as Readonly<Record<string, unknown>>;
    const [first] = Array.isArray(subproblems) ? subproblems : [];
    if (first) return AcmeError.from(first, undefined, retryAfterMs);
    const kind = textOf(type).replace(/^.*:/, "");
    const domain = name ?? (identifier as { value?: string } | undefined)?.value;
    const message = printable(textOf(detail) || kind || "the CA gave no reason");
    return new AcmeError(
      domain === undefined ? message : `${printable(domain)}: ${message}`,
      hintFor(kind),
      kind,
      retryAfterMs,
    );
  }
}

const textOf = (value: unknown) => (typeof value === "string" ? value : "");

/** Makes the text safe for a log line. */
function printable(text: string): string {
  return text.replace(/\p{Cc}+/gu, " ").slice(0, 500);
}
