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
import { logError, logEvent } from "../telemetry/process-log.ts";

/** The file with the edge's key and its certificate from the installation's CA, which listeners can use. */
export const edgeCertificateFile = (stateDir: string) => join(stateDir, "own.pem");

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
  readonly managedFile?: string | undefined;
  readonly minVersion: SecureVersion;
  readonly reloadEveryMs: number;
}

interface LoadedCertificate extends Pick<CertificatePair, "cert" | "key" | "certificate" | "warningsAt"> {
  readonly digest: string;
  readonly context: SecureContext;
}

const cachedNamesMax = 1000;
/** Maximum number of unknown server names to log, once each. Limited, because clients can send any name. */
const loggedNamesMax = 20;
const code = "HOLDFAST_EDGE_CERTIFICATE";

export class Certificates {
  readonly #options: CertificateOptions;
  readonly #metrics: Metrics;
  readonly #files: readonly CertificateFiles[];
  /** The loaded certificates; null for an ACME certificate that has not been issued yet. */
  readonly #loaded: (LoadedCertificate | null)[];
  /** Digest of the files that could not be used. An entry is empty if the certificate on disk is in use. */
  readonly #rejectedDigests: string[];
  readonly #byName = new Map<string, SecureContext>();
  readonly #loggedNames = new Set<string>();
  readonly #timer: NodeJS.Timeout;
  /** Called when a certificate was replaced. */
  onChange: () => void = () => undefined;

  constructor(options: CertificateOptions, metrics: Metrics) {
    this.#options = options;
    this.#metrics = metrics;
    const { certificates, managedFile, minVersion } = options;
    this.#files = [
      ...certificates,
      ...(managedFile ? [{ certFile: managedFile, keyFile: managedFile }] : []),
    ];
    this.#loaded = this.#files.map(({ certFile, keyFile }) => {
      try {
        const loaded = loadCertificate(readBounded(certFile), readBounded(keyFile), minVersion);
        logWarnings(certFile, loaded);
        return loaded;
      } catch (error) {
        // The edge orders a new ACME certificate, and keeps serving plain-text clients meanwhile.
        if (certFile === managedFile) return null;
        throw new ConfigError(`cannot use ${certFile} with ${keyFile}: ${reasonOf(error)}`, {
          cause: error,
        });
      }
    });
    this.#rejectedDigests = this.#files.map(() => "");
    for (const [index, { certFile }] of certificates.entries())
      metrics.gauge("holdfast_edge_certificate_refused", { certificate: certFile }, () =>
        this.#rejectedDigests[index] === "" ? 0 : 1,
      );
    for (const index of this.#files.keys()) this.#exportExpiry(index);
    this.#timer = setInterval(() => void this.reload(), options.reloadEveryMs);
    this.#timer.unref();
  }

  /** The default certificate, as options for `tls.createServer`. Without one every handshake fails. */
  get defaultOptions(): {
    readonly cert?: string;
    readonly key?: string;
    readonly minVersion: SecureVersion;
  } {
    const [first] = this.#available;
    return { ...(first && { cert: first.cert, key: first.key }), minVersion: this.#options.minVersion };
  }

  /** Returns undefined if there is no certificate yet. */
  contextFor(name: string): SecureContext | undefined {
    const found = this.#byName.get(name);
    if (found) return found;
    const [loaded] = this.#available
      .filter(({ certificate }) => certificate.checkHost(name) !== undefined)
      .toSorted((a, b) => penaltyOf(a, name) - penaltyOf(b, name));
    if (!loaded) this.#logUnknownName(name);
    const context = (loaded ?? this.#available[0])?.context;
    if (context === undefined) return undefined;
    // The cache is limited, because the names come from clients.
    if (this.#byName.size < cachedNamesMax) this.#byName.set(name, context);
    return context;
  }

  /** Reads the files again. Does nothing if their bytes are the same. */
  async reload(): Promise<void> {
    const changed = await Promise.all(this.#files.map((files, index) => this.#reloadFiles(files, index)));
    // Clear the cache even without a change, because a certificate may have expired.
    this.#byName.clear();
    if (changed.includes(true)) this.onChange();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** The state for operators. */
  get state(): readonly unknown[] {
    return this.#files.map(({ certFile }, index) => {
      const { certificate } = this.#loaded[index] ?? {};
      return {
        certFile,
        names: certificate?.subjectAltName ?? certificate?.subject ?? null,
        notAfter: certificate?.validTo ?? null,
        isOnDisk: certificate !== undefined && this.#rejectedDigests[index] === "",
      };
    });
  }

  async #reloadFiles({ certFile, keyFile }: CertificateFiles, index: number): Promise<boolean> {
    const current = this.#loaded[index] ?? null;
    let digest = "unreadable";
    try {
      const [cert, key] = await Promise.all([loadBounded(certFile), loadBounded(keyFile)]);
      digest = digestOf(cert, key);
      const isUnchanged = digest === current?.digest;
      if (!isUnchanged) {
        const next = loadCertificate(cert, key, this.#options.minVersion);
        const { validFrom, validTo } = next.certificate;
        if (current !== null && isValid(current) && !isValid(next))
          throw new Error(
            hasExpired(next)
              ? `it has expired, on ${validTo}`
              : `the edge will load it when it becomes valid, at ${validFrom}`,
          );
        this.#loaded[index] = next;
        this.#exportExpiry(index);
        logWarnings(certFile, next);
      }
      this.#rejectedDigests[index] = "";
      if (!isUnchanged) this.#count("taken");
      return !isUnchanged;
    } catch (error) {
      if (current === null) return false;
      // CERTIFICATE-2. Reported once per content, although the files are read again and again.
      if (this.#rejectedDigests[index] !== digest) {
        this.#count("refused");
        logError(
          `${code}: cannot use ${certFile} with ${keyFile}, so the edge keeps serving the old certificate ` +
            `until ${current.certificate.validTo}: ${reasonOf(error)}`,
        );
      }
      this.#rejectedDigests[index] = digest;
      return false;
    }
  }

  /** Logs a server name without a certificate, because its clients get the default certificate and reject it. */
  #logUnknownName(name: string): void {
    if (name === "" || this.#loggedNames.has(name) || this.#loggedNames.size >= loggedNamesMax) return;
    this.#loggedNames.add(name);
    const certificates = this.#available.map(
      ({ certificate }) => certificate.subjectAltName ?? certificate.subject,
    );
    logEvent({ event: "certificate-missing", name, certificates });
  }

  #count(outcome: "taken" | "refused"): void {
    this.#metrics.count("holdfast_edge_certificates_total", { outcome });
  }

  get #available(): readonly LoadedCertificate[] {
    return this.#loaded.filter((loaded) => loaded !== null);
  }

  #exportExpiry(index: number): void {
    const loaded = this.#loaded[index];
    const labels = { certificate: this.#files[index]?.certFile ?? "" };
    if (!loaded) return;
    this.#metrics.gauge("holdfast_edge_certificate_not_after_seconds", labels, () =>
      notAfterS(this.#loaded[index] ?? loaded),
    );
  }
}

/** CERTIFICATE-1. Throws if certificate and key do not match. */
function loadCertificate(cert: Buffer, key: Buffer, minVersion: SecureVersion): LoadedCertificate {
  const pair = pairOf(cert, key);
  const context = createSecureContext({ cert: pair.cert, key: pair.key, minVersion });
  return { ...pair, digest: digestOf(cert, key), context };
}

/** Logs warnings about a certificate. The edge still uses it, because some clients accept it. */
function logWarnings(certFile: string, { warningsAt }: LoadedCertificate): void {
  for (const { message, hint } of warningsAt(Date.now()))
    logError(`${code}: ${certFile}: ${message}; ${hint}`);
}

/**
 * Ranks a certificate for a name; lower is better, and the worst drawback weighs most. RSA is preferred because Node presents
 * one certificate per name, whatever the client offers, and every client supports RSA.
 */
function penaltyOf(loaded: LoadedCertificate, name: string): number {
  const isWildcard = loaded.certificate.checkHost(name, { wildcards: false }) === undefined;
  const isRsa = loaded.certificate.publicKey.asymmetricKeyType === "rsa";
  return (isValid(loaded) ? 0 : 4) + (isWildcard ? 2 : 0) + (isRsa ? 0 : 1);
}

/** Adds a hint to EACCES, because renewal tools run as root and make keys unreadable to other users. */
function reasonOf(error: unknown): string {
  const { code, message, path } = error as NodeJS.ErrnoException;
  return code === "EACCES"
    ? `${describeUser()} may not read ${path}: configure the tool that writes the file to give that user access`
    : message;
}

function describeUser(): string {
  const uid = process.getuid?.();
  return `the edge's user, ${readAccounts().find((account) => account.uid === uid)?.name ?? uid},`;
}

function isValid(loaded: LoadedCertificate): boolean {
  return Date.parse(loaded.certificate.validFrom) <= Date.now() && !hasExpired(loaded);
}

function hasExpired({ certificate }: LoadedCertificate): boolean {
  return Date.parse(certificate.validTo) < Date.now();
}

function digestOf(cert: Buffer, key: Buffer): string {
  return createHash("sha256").update(cert).update("\0").update(key).digest("hex");
}

/** In seconds since 1970, as usual in Prometheus. */
function notAfterS({ certificate }: LoadedCertificate): number {
  return Date.parse(certificate.validTo) / 1000;
}
