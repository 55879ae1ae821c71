/** Translates errors of etcd, TLS and the network into failures that operators and callers can act on. */
import { Code, ConnectError, type Interceptor } from "@connectrpc/connect";
import type { StoreErrorCode } from "../../ports/store.ts";

export interface Failure {
  readonly code: StoreErrorCode;
  readonly retryable: boolean;
  readonly problem: string;
  readonly advice: string;
  /** This attempt has certainly written nothing, and never will. */
  readonly certain: boolean;
  /**
   * - `elsewhere`: another endpoint may succeed.
   * - `authenticate`: the token is no longer valid, and a new one is needed.
   * - `give-up`: every endpoint would give the same response.
   */
  readonly next: "elsewhere" | "authenticate" | "give-up";
}

export class EtcdFailure extends Error {
  readonly failure: Failure;

  constructor(failure: Failure, cause?: unknown) {
    super(`${failure.problem}; ${failure.advice}`, { cause });
    this.failure = failure;
  }
}

export const compactedText = "required revision has been compacted";
const deniedMaintenance = "permission denied for a maintenance call";

/** etcd refuses a key and a maintenance call with the same text, but they need different roles. */
export const nameDeniedMaintenance: Interceptor = (next) => (request) =>
  next(request).catch((error: unknown) => {
    const isDenied = error instanceof ConnectError && error.rawMessage.includes("permission denied");
    throw isDenied ? new ConnectError(deniedMaintenance, error.code) : error;
  });

// Texts of etcd's errors: https://github.com/etcd-io/etcd, api/v3rpc/rpctypes/error.go. The gRPC code alone does not
// distinguish a refusal from an uncertain result.
const failuresByText: readonly (readonly [text: string, failure: Omit<Failure, "problem">])[] = [
  // An interceptor sends this because of `hasleader`, before etcd processes the request.
  [
    "no leader",
    unreachable("check that a majority of its members runs, and that they reach each other", true),
  ],
  // A learner has no vote, and serves neither writes nor linearizable reads. An interceptor refuses them.
  [
    "rpc not supported for learner",
    unreachable("it is still a learner: promote it (etcdctl member promote), or name another", true),
  ],
  // The members have different versions, or a downgrade is in progress. An interceptor refuses this too.
  ["not capable", unreachable("check that its members run the same version", true)],
  ["cluster version not found", unreachable("check that its members run the same version", true)],
  // Raft did not accept the proposal, because there was no leader to send it to.
  ["raft proposal dropped", unreachable("check that a majority of its members runs", true)],
  // RFC 9113, 8.7: the request was not processed.
  ["REFUSED_STREAM", unreachable("check why it refuses streams (--max-concurrent-streams)", true)],
  ["too many requests", unreachable("check the disk latency of its members: etcd is overloaded", true)],
  [
    "database space exceeded",
    {
      code: "HOLDFAST_STORE_FULL",
      retryable: true,
      advice: "compact and defragment it, then disarm the alarm (etcdctl alarm disarm)",
      // etcd also checks its quota when it applies a write, so the write may have happened.
      certain: false,
      next: "give-up",
    },
  ],
  [compactedText, { ...unreachable("read the current revision", true), next: "give-up" }],
  ["request is too large", refused("raise --max-request-bytes on its members")],
  ["received message larger than max", refused("raise --max-request-bytes on its members")],
  ["invalid auth token", authenticateAgain()],
  ["revision of auth store is old", authenticateAgain()],
  [
    "invalid user ID or password",
    denied("configure the correct user name and password (etcd-user.json in the secrets directory)"),
  ],
  // This also happens if authentication was enabled after the store found it off.
  [
    "user name is empty",
    {
      ...denied("etcd requires authentication: add a user name and password, or a client certificate"),
      next: "authenticate",
    },
  ],
  [
    deniedMaintenance,
    denied("grant the user the role root, which etcd requires to report and move its leader"),
  ],
  ["permission denied", denied("grant the user's role read and write on the prefix holdfast/TOPOLOGY/")],
  [
    "corrupt",
    {
      ...denied("replace the etcd member that reports it, using the data of a healthy member"),
      code: "HOLDFAST_STORE_CORRUPT",
    },
  ],
];

/** Whether etcd itself responded, even with a refusal. Errors such as a missing leader do not count. */
export function isEtcdResponse(error: unknown): boolean {
  return (
    error instanceof ConnectError && toFailure(error).code === "HOLDFAST_STORE_DENIED" && !isTlsError(error)
  );
}

/** `url`: the endpoint that was asked, if it is known. */
export function toFailure(error: unknown, url = ""): Failure {
  if (error instanceof EtcdFailure) return error.failure;
  const text = describe(error);
  if (isTlsError(error)) {
    const [problem, advice] = explainHandshakeError(text);
    return { ...denied(advice), next: "elsewhere", problem };
  }
  for (const [fragment, failure] of failuresByText)
    if (text.includes(fragment)) return { ...failure, problem: text };
  if (error instanceof ConnectError && error.code === Code.DeadlineExceeded)
    return {
      ...unreachable("check that the endpoint runs and is reachable", false),
      problem: "an endpoint does not respond",
    };
  // A member without TLS closes the connection, or resets it if it has not read the whole handshake.
  const isReset = url.startsWith("https:") && /ECONNRESET|EPIPE/.test(text);
  if (isReset || text.includes("before secure TLS connection was established"))
    return {
      ...unreachable("check that it runs, and use http:// if it does not serve TLS", false),
      problem: text,
    };
  // A TLS member also closes the connection when it receives plain HTTP.
  const hasHungUp = url.startsWith("http:") && /error code CANCEL|ECONNRESET|EPIPE|Protocol error/.test(text);
  const advice = `check that its members run and are reachable${hasHungUp ? ", and use https:// if they serve TLS" : ""}`;
  return { ...unreachable(advice, false), problem: text };
}

function explainHandshakeError(text: string): readonly [problem: string, advice: string] {
  const files = "etcd-cert.pem and etcd-key.pem in the secrets directory";
  const alert = /alert ([a-z ]+)/.exec(text)?.[1];
  if (alert !== undefined)
    return [`it refuses this client (${alert})`, `give a client certificate that it trusts: ${files}`];
  if (/wrong version number|packet length too long/.test(text))
    return ["it does not serve TLS", "use http://, or enable TLS on it"];
  if (text.includes("altnames"))
    return [
      "its certificate is not valid for the host in this address",
      "use a name or an address that the certificate lists (subjectAltName), or have a new one issued",
    ];
  if (/expired|not yet valid/.test(text))
    return [`its ${text}`, "renew the certificate of that member, and check the clock of this host"];
  return [
    // Remove Node's suggestion of a command-line option, which has no effect here.
    text.replace(/; if the root CA .*/s, ""),
    `give the right CA (etcd-ca.pem), client certificate and key (${files})`,
  ];
}

function unreachable(advice: string, certain: boolean): Omit<Failure, "problem"> {
  return { code: "HOLDFAST_STORE_UNREACHABLE", retryable: true, advice, certain, next: "elsewhere" };
}

function denied(advice: string): Omit<Failure, "problem"> {
  return { code: "HOLDFAST_STORE_DENIED", retryable: false, advice, certain: true, next: "give-up" };
}

function refused(advice: string): Omit<Failure, "problem"> {
  return { code: "HOLDFAST_STORE_REFUSED", retryable: false, advice, certain: true, next: "give-up" };
}

function authenticateAgain(): Omit<Failure, "problem"> {
  return { ...denied("check its clock and its members"), next: "authenticate" };
}

/** A handshake fails before a request is sent. */
export function isTlsError(error: unknown): boolean {
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    const code = "code" in cause ? cause.code : undefined;
    if (typeof code === "string" && /^(ERR_SSL_|ERR_TLS_|CERT_|UNABLE_TO_|.*SELF_SIGNED)/.test(code))
      return true;
  }
  return false;
}

function describe(error: unknown): string {
  const texts: string[] = [];
  for (let cause: unknown = error; cause instanceof Error && texts.length < 3; cause = cause.cause) {
    const text = cause instanceof ConnectError ? cause.rawMessage : cause.message;
    if (text !== "" && !texts.includes(text)) texts.push(text);
  }
  return texts.length === 0 ? String(error) : texts.join(": ");
}
