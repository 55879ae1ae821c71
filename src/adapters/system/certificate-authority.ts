/** Holdfast's own CA, whose certificates bind each process to its region and role. */
import { Worker } from "node:worker_threads";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import { programFile } from "../../host/program-file.ts";
import { describe, type Identity, uriOf } from "../../host/trust/identity.ts";

const dayMs = 24 * 3_600_000;
/** The CA is rotated long before it expires. */
const caValidityMs: SpanMs = 10 * 365 * dayMs;
/** A shorter validity limits the use of a stolen key. A longer one tolerates a longer outage of the CA. */
export const leafValidityMs: SpanMs = 30 * dayMs;

/** PEM. */
export interface CertificateAuthority {
  readonly certificate: string;
  readonly key: string;
}

export interface LeafRequest {
  readonly identity: Identity;
  /** The subject alternative names, which PostgreSQL clients verify. */
  readonly hosts: readonly string[];
  /** The PEM public key of a process that has its own private key. If omitted, a key pair is generated. */
  readonly publicKey?: string;
  readonly forMs?: SpanMs;
}

/** PEM. `key` is empty if the process has its own. */
export interface Leaf {
  readonly certificate: string;
  readonly key: string;
}

/** A request to `issuing-thread.ts`. */
export type IssuingOrder =
  | {
      readonly kind: "authority";
      readonly commonName: string;
      readonly uri: string;
      readonly at: WallMs;
      readonly forMs: SpanMs;
    }
  | {
      readonly kind: "leaf";
      readonly authority: CertificateAuthority;
      readonly commonName: string;
      readonly uri: string;
      readonly hosts: readonly string[];
      readonly publicKey: string | null;
      readonly at: WallMs;
      readonly forMs: SpanMs;
    }
  | {
      readonly kind: "extension";
      readonly authority: CertificateAuthority;
      readonly certificate: string;
      readonly at: WallMs;
      readonly forMs: SpanMs;
    }
  | {
      readonly kind: "revocation";
      readonly authority: CertificateAuthority;
      /** Hexadecimal. */
      readonly serials: readonly string[];
      readonly at: WallMs;
      readonly forMs: SpanMs;
    };

export async function createCa(topology: string, at: WallMs = Date.now()): Promise<CertificateAuthority> {
  const commonName = `Holdfast authority of ${topology}`.slice(0, 64);
  // The SPIFFE trust domain.
  const uri = `spiffe://${encodeURIComponent(topology)}`;
  const [certificate = "", key = ""] = await runInThread({
    kind: "authority",
    commonName,
    uri,
    at,
    forMs: caValidityMs,
  });
  return { certificate, key };
}

export async function issueLeaf(
  authority: CertificateAuthority,
  request: LeafRequest,
  at: WallMs = Date.now(),
): Promise<Leaf> {
  const { identity, hosts, publicKey = null, forMs = leafValidityMs } = request;
  // PostgreSQL compares this name with the role that logs in.
  const commonName = identity.role === "member" ? "replicator" : describe(identity).slice(0, 64);
  const uri = uriOf(identity);
  const [certificate = "", key = ""] = await runInThread({
    kind: "leaf",
    authority,
    commonName,
    uri,
    hosts,
    publicKey,
    at,
    forMs,
  });
  return { certificate, key };
}

/** PEM: the same certificate, valid until `at + forMs`. */
export async function extendCertificate(
  authority: CertificateAuthority,
  certificate: string,
  at: WallMs,
  forMs: SpanMs,
): Promise<string> {
  const [extended = ""] = await runInThread({ kind: "extension", authority, certificate, at, forMs });
  return extended;
}

/** Returns a PEM certificate revocation list (CRL) with these serial numbers. */
export async function revocationList(
  authority: CertificateAuthority,
  serials: readonly string[],
  at: WallMs = Date.now(),
): Promise<string> {
  const [list = ""] = await runInThread({ kind: "revocation", authority, serials, at, forMs: caValidityMs });
  return list;
}

function runInThread(request: IssuingOrder): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    const fail = (error: unknown) => {
      reject(
        new HoldfastError("HOLDFAST_SECRET_INVALID", `cannot make a certificate: ${String(error)}`, error),
      );
    };
    const thread = new Worker(programFile("src/adapters/system/issuing-thread.ts"), { workerData: request });
    thread
      .once("message", resolve)
      .once("error", fail)
      .once("exit", () => fail("its worker thread exited"));
  });
}
