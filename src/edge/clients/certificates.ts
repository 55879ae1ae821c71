/**
 * The certificates for clients: chosen by server name, and reloaded when their files change.
 *
 * - CERTIFICATE-1. A certificate and its key are loaded together, and only if they match.
 * - CERTIFICATE-2. If files cannot be used, the edge reports it on standard error and in a metric, and keeps the old certificate.
 * - Open connections are not affected, because a certificate matters only in the handshake.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { createSecureContext, type SecureContext, type SecureVersion } from "node:tls";
import { readAccounts } from "../../host/accounts.ts";
import { type CertificatePair, pairOf } from "../../host/certificate-pair.ts";
import { loadBounded, readBounded } from "../../host/files/bounded-file.ts";
import { ConfigError } from "../config-error.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { announce, complain } from "../telemetry/own-log.ts";

/** Key and certificate that the edge has from the installation's CA, for listeners. */
export const ownPairFile = (stateDir: string) => join(stateDir, "own.pem");

export interface CertificateFiles {
  /** PEM: the certificate and its intermediate CAs, in any order. */
  readonly certFile: string;
  /** PEM, without a passphrase. */
  readonly keyFile: string;
}

export interface CertificateOptions {
  /** The first is the default for clients that send no server name, or one that no certificate has. */
  readonly certificates: readonly CertificateFiles[];
  /** The file with the certificate and key obtained through ACME. It may not exist yet. */
  readonly ordered?: string | undefined;
  readonly minVersion: SecureVersion;
  readonly reloadEveryMs: number;
}

interface Shown extends Pick<CertificatePair, "cert" | "key" | "certificate" | "doubts"> {
  readonly digest: string;
  readonly context: SecureContext;
}

const namesKeptMax = 1000;
/** Maximum number of unknown server names to log, once each. Limited, because clients can send any name. */
const namesToldMax = 20;
const code = "HOLDFAST_EDGE_CERTIFICATE";

export class Certificates {
  readonly #options: CertificateOptions;
  readonly #metrics: Metrics;
  readonly #files: readonly CertificateFiles[];
  /** The loaded certificates; null for an ACME certificate that has not been issued yet. */
  readonly #shown: (Shown | null)[];
  /** Digest of the files that could not be used; empty: the certificate on disk is in use. */
  readonly #refused: string[];
  readonly #byName = new Map<string, SecureContext>();
  readonly #told = new Set<string>();
  readonly #timer: NodeJS.Timeout;
  /** Called when a certificate was replaced. */
  onChange: () => void = () => undefined;

  constructor(options: CertificateOptions, metrics: Metrics) {
    this.#options = options;
    this.#metrics = metrics;
    const { certificates, ordered, minVersion } = options;
    this.#files = [...certificates, ...(ordered ? [{ certFile: ordered, keyFile: ordered }] : [])];
    this.#shown = this.#files.map(({ certFile, keyFile }) => {
      try {
        const shown = take(readBounded(certFile), readBounded(keyFile), minVersion);
        tellDoubts(certFile, shown);
        return shown;
      } catch (error) {
        // The edge orders a new ACME certificate, and keeps serving plain-text clients meanwhile.
        if (certFile === ordered) return null;
        throw new ConfigError(`cannot use ${certFile} with ${keyFile}: ${reasonOf(error)}`, {
          cause: error,
        });
      }
    });
    this.#refused = this.#files.map(() => "");
    for (const [at, { certFile }] of certificates.entries())
      metrics.gauge("holdfast_edge_certificate_refused", { certificate: certFile }, () =>
        this.#refused[at] === "" ? 0 : 1,
      );
    for (const at of this.#files.keys()) this.#measure(at);
    this.#timer = setInterval(() => void this.reload(), options.reloadEveryMs);
    this.#timer.unref();
  }

  /** The default certificate, as options for `tls.createServer`. Without one every handshake fails. */
  get first(): { readonly cert?: string; readonly key?: string; readonly minVersion: SecureVersion } {
    const [first] = this.#there;
    return { ...(first && { cert: first.cert, key: first.key }), minVersion: this.#options.minVersion };
  }

  /** undefined: there is no certificate yet. */
  contextFor(name: string): SecureContext | undefined {
    const found = this.#byName.get(name);
    if (found) return found;
    const [shown] = this.#there
      .filter(({ certificate }) => certificate.checkHost(name) !== undefined)
      .toSorted((a, b) => drawbacksOf(a, name) - drawbacksOf(b, name));
    if (!shown) this.#tellUnknown(name);
    const context = (shown ?? this.#there[0])?.context;
    if (context === undefined) return undefined;
    // Limited, because the names come from clients.
    if (this.#byName.size < namesKeptMax) this.#byName.set(name, context);
    return context;
  }

  /** Reads the files again. Does nothing if their bytes are the same. */
  async reload(): Promise<void> {
    const changed = await Promise.all(this.#files.map((files, at) => this.#look(files, at)));
    // Clear the cache even without a change, because a certificate may have expired.
    this.#byName.clear();
    if (changed.includes(true)) this.onChange();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** The state for operators. */
  get state(): readonly unknown[] {
    return this.#files.map(({ certFile }, at) => {
      const { certificate } = this.#shown[at] ?? {};
      return {
        certFile,
        names: certificate?.subjectAltName ?? certificate?.subject ?? null,
        notAfter: certificate?.validTo ?? null,
        isOnDisk: certificate !== undefined && this.#refused[at] === "",
      };
    });
  }

  async #look({ certFile, keyFile }: CertificateFiles, at: number): Promise<boolean> {
    const before = this.#shown[at] ?? null;
    let digest = "unreadable";
    try {
      const [cert, key] = await Promise.all([loadBounded(certFile), loadBounded(keyFile)]);
      digest = digestOf(cert, key);
      const isShown = digest === before?.digest;
      if (!isShown) {
        const next = take(cert, key, this.#options.minVersion);
        const { validFrom, validTo } = next.certificate;
        if (before !== null && isValid(before) && !isValid(next))
          throw new Error(
            hasExpired(next)
              ? `it has expired, on ${validTo}`
              : `it is taken when it is valid, from ${validFrom} on`,
          );
        this.#shown[at] = next;
        this.#measure(at);
        tellDoubts(certFile, next);
      }
      this.#refused[at] = "";
      if (!isShown) this.#count("taken");
      return !isShown;
    } catch (error) {
      if (before === null) return false;
      // CERTIFICATE-2. Reported once per content, although the files are read again and again.
      if (this.#refused[at] !== digest) {
        this.#count("refused");
        complain(
          `${code}: cannot use ${certFile} with ${keyFile}, so the edge keeps serving the old certificate ` +
            `until ${before.certificate.validTo}: ${reasonOf(error)}`,
        );
      }
      this.#refused[at] = digest;
      return false;
    }
  }

  /** Logs a server name without a certificate, because its clients get the default certificate and reject it. */
  #tellUnknown(name: string): void {
    if (name === "" || this.#told.has(name) || this.#told.size >= namesToldMax) return;
    this.#told.add(name);
    const certificates = this.#there.map(
      ({ certificate }) => certificate.subjectAltName ?? certificate.subject,
    );
    announce({ event: "certificate-missing", name, certificates });
  }

  #count(outcome: "taken" | "refused"): void {
    this.#metrics.count("holdfast_edge_certificates_total", { outcome });
  }

  get #there(): readonly Shown[] {
    return this.#shown.filter((shown) => shown !== null);
  }

  #measure(at: number): void {
    const shown = this.#shown[at];
    const labels = { certificate: this.#files[at]?.certFile ?? "" };
    if (!shown) return;
    this.#metrics.gauge("holdfast_edge_certificate_not_after_seconds", labels, () =>
      notAfterS(this.#shown[at] ?? shown),
    );
  }
}

/** CERTIFICATE-1. Throws if certificate and key do not match. */
function take(cert: Buffer, key: Buffer, minVersion: SecureVersion): Shown {
  const pair = pairOf(cert, key);
  const context = createSecureContext({ cert: pair.cert, key: pair.key, minVersion });
  return { ...pair, digest: digestOf(cert, key), context };
}

/** Logs warnings about a certificate. The edge still uses it, because some clients accept it. */
function tellDoubts(certFile: string, { doubts }: Shown): void {
  for (const { message, hint } of doubts(Date.now())) complain(`${code}: ${certFile}: ${message}; ${hint}`);
}

/**
 * Ranks a certificate for a name; lower is better, and the worst drawback weighs most. RSA is preferred because Node presents
 * one certificate per name, whatever the client offers, and every client supports RSA.
 */
function drawbacksOf(shown: Shown, name: string): number {
  const isWildcard = shown.certificate.checkHost(name, { wildcards: false }) === undefined;
  const isRsa = shown.certificate.publicKey.asymmetricKeyType === "rsa";
  return (isValid(shown) ? 0 : 4) + (isWildcard ? 2 : 0) + (isRsa ? 0 : 1);
}

/** Adds a hint to EACCES, because renewal tools run as root and make keys unreadable to other users. */
function reasonOf(error: unknown): string {
  const { code, message, path } = error as NodeJS.ErrnoException;
  return code === "EACCES"
    ? `${whoRuns()} may not read ${path}: let the tool that writes it give it to that user`
    : message;
}

function whoRuns(): string {
  const uid = process.getuid?.();
  return `the edge's user, ${readAccounts().find((one) => one.uid === uid)?.name ?? uid},`;
}

function isValid(shown: Shown): boolean {
  return Date.parse(shown.certificate.validFrom) <= Date.now() && !hasExpired(shown);
}

function hasExpired({ certificate }: Shown): boolean {
  return Date.parse(certificate.validTo) < Date.now();
}

function digestOf(cert: Buffer, key: Buffer): string {
  return createHash("sha256").update(cert).update("\0").update(key).digest("hex");
}

/** In seconds since 1970, as usual in Prometheus. */
function notAfterS({ certificate }: Shown): number {
  return Date.parse(certificate.validTo) / 1000;
}
