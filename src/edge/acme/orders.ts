/**
 * Orders and renews the configured ACME certificates.
 * - Each edge has its own certificates and keys, on its own disk. The last good certificate is used until the next one is
 *   issued.
 * - ACME-4. A certificate is renewed between 60 % and two thirds of its lifetime, with jitter from its serial number. So
 *   edges that started together do not order together.
 * - ACME-5. After a failure an edge backs off exponentially, and never for less than the CA's Retry-After. An edge in a
 *   restart loop orders at most once a minute.
 */
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { readFile, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { isInFuture } from "../../core/model/primitives/clocks.ts";
import type { AcmeOrder } from "../../core/model/topology.ts";
import { type CertificatePair, pairOf } from "../../host/certificate-pair.ts";
import { loadBounded } from "../../host/files/bounded-file.ts";
import { edgeCertificateFile } from "../clients/certificates.ts";
import type { EdgeConfig } from "../config.ts";
import { writeAtomically } from "../table/table-store.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { logError, logEvent } from "../telemetry/process-log.ts";
import type { AcmeError } from "./acme-error.ts";

const code = "HOLDFAST_EDGE_CERTIFICATE";
const checkEveryMs = 10_000;
/** Let's Encrypt allows five failures per name and hour, for all edges together. */
const refusedBackoffMs = 20 * 60_000;
const unreachableBackoffMs = 60_000;
const backoffMaxMs = 6 * 3_600_000;
const restartBackoffMs = 60_000;

type Listeners = Pick<EdgeConfig, "stateDir" | "tls" | "tcpTls">;

/**
 * The certificate file that this edge writes for a listener, or undefined if it writes none. Listeners with the same order
 * share one. A SQL listener without any certificate gets the edge's own.
 */
export function managedCertificateFile(
  { stateDir, tls, tcpTls }: Listeners,
  listener: "tls" | "tcpTls",
): string | undefined {
  const [https, sql] = [tls?.acme, tcpTls?.acme];
  if (listener === "tcpTls" && sql === undefined && tcpTls?.certificates.length === 0)
    return edgeCertificateFile(stateDir);
  if ((listener === "tls" ? https : sql) === undefined) return undefined;
  const isShared = listener === "tls" || JSON.stringify(https) === JSON.stringify(sql);
  return join(stateDir, isShared ? "acme-https.pem" : "acme-sql.pem");
}

interface CertificateValidity {
  readonly certificate: Pick<CertificatePair["certificate"], "serialNumber" | "validTo">;
}

/** When to renew (ACME-4). `issuedAt`: when the edge got it. */
export function renewalAt({ certificate }: CertificateValidity, issuedAt: number): number {
  const jitter = Number.parseInt(certificate.serialNumber.slice(-8), 16) / 2 ** 32;
  return issuedAt + (Date.parse(certificate.validTo) - issuedAt) * (0.6 + jitter / 15);
}

interface Order {
  readonly settings: AcmeOrder;
  readonly file: string;
  /** Wall-clock time of the next attempt, like the dates of certificates. A value of 0 means immediately. */
  nextAt: number;
  /** Set by a reload, and overrides `nextAt` once. It is separate because a running check overwrites `nextAt`. */
  isRetryPending: boolean;
  failures: number;
}

export class CertificateOrders {
  readonly #orders: readonly Order[];
  readonly #accountKey: string | undefined;
  readonly #onIssued: () => Promise<unknown>;
  readonly #abortController = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #checkedAt = 0;
  #checking: Promise<void> | null = null;

  /** `onIssued` is called when a new certificate is on disk. */
  constructor(
    config: Listeners & Pick<EdgeConfig, "acmeAccount">,
    metrics: Metrics,
    onIssued: () => Promise<unknown>,
  ) {
    const byFile = new Map<string, Order>();
    for (const listener of ["tls", "tcpTls"] as const) {
      const [file, settings] = [managedCertificateFile(config, listener), config[listener]?.acme];
      if (file && settings)
        byFile.set(file, { settings, file, nextAt: 0, isRetryPending: false, failures: 0 });
    }
    this.#orders = [...byFile.values()];
    this.#accountKey = config.acmeAccount;
    this.#onIssued = onIssued;
    for (const order of this.#orders)
      metrics.gauge("holdfast_edge_certificate_refused", { certificate: order.file }, () =>
        order.failures === 0 ? 0 : 1,
      );
  }

  /** Call this once the edge listens, because the CA connects to it. Resolves after the first attempts. */
  async start(): Promise<void> {
    if (this.#orders.length === 0) return;
    this.#timer = setInterval(() => void this.#check(), checkEveryMs).unref();
    for (const order of this.#orders) {
      const marker = await stat(attemptMarkerOf(order)).catch(() => null);
      order.nextAt = marker === null ? 0 : Math.min(marker.mtimeMs, Date.now()) + restartBackoffMs;
    }
    // Import now, not at renewal weeks later: an upgrade may have replaced this edge's files by then.
    await import("./acme-client.ts").catch(() => undefined);
    await this.#check();
  }

  /** Retries failed orders at once, or right after the check that is running. */
  retry(): void {
    for (const order of this.#orders) order.isRetryPending = true;
    void this.#check();
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.#abortController.abort();
    await this.#checking;
  }

  #check(): Promise<void> {
    this.#checking ??= this.#orderAll().finally(() => {
      this.#checking = null;
      if (this.#orders.some(({ isRetryPending }) => isRetryPending)) void this.#check();
    });
    return this.#checking;
  }

  async #orderAll(): Promise<void> {
    // WALL-4
    const wasClockSetBack = isInFuture(this.#checkedAt, Date.now());
    this.#checkedAt = Date.now();
    for (const order of this.#orders) {
      const isDue = wasClockSetBack || order.isRetryPending || order.nextAt <= Date.now();
      order.isRetryPending = false;
      if (!isDue || this.#abortController.signal.aborted) continue;
      const stored = await readStored(order);
      order.nextAt = stored?.renewAt ?? 0;
      if (Date.now() < order.nextAt) order.failures = 0;
      else await this.#order(order, stored?.pair ?? null);
    }
  }

  async #order(order: Order, stored: CertificatePair | null): Promise<void> {
    const { directory, names } = order.settings;
    try {
      // The marker is larger than a certificate, so that a full disk is noticed before one is issued.
      await writeAtomically(dirname(order.file), basename(attemptMarkerOf(order)), new Uint8Array(16 * 1024));
      const pair = await this.#obtain(order);
      order.nextAt = renewalAt(pair, Date.now());
      order.failures = 0;
      const notAfter = new Date(pair.certificate.validTo).toISOString();
      logEvent({ event: "certificate-issued", names, directory, notAfter });
      await this.#onIssued();
    } catch (error) {
      if (this.#abortController.signal.aborted) return;
      const { message, hint = "", retryAfterMs } = error as Error & Partial<AcmeError>;
      const initialBackoffMs = retryAfterMs === undefined ? unreachableBackoffMs : refusedBackoffMs;
      const backoffMs = Math.min(initialBackoffMs * 2 ** order.failures, backoffMaxMs);
      order.failures++;
      order.nextAt = Date.now() + Math.max(backoffMs, retryAfterMs ?? 0);
      const impact =
        stored === null
          ? "Until then TLS works only with certificates from files, if there are any"
          : `Clients get the old certificate, which expires on ${stored.certificate.validTo}`;
      logError(
        `${code}: ${directory} issued no certificate for ${names.join(", ")}: ${message}${hint && `; ${hint}`}. ` +
          `The edge tries again at ${new Date(order.nextAt).toISOString()}, or when it is reloaded (SIGHUP). ${impact}.`,
      );
    }
  }

  /** Resolves when the certificate is on disk, with its key. */
  async #obtain({ settings, file }: Order): Promise<CertificatePair> {
    const account = this.#accountKey;
    if (account === undefined)
      throw new Error(
        "the secrets directory of this host has no acme.key: copy it from a host with an agent, and start the edge again",
      );
    const root =
      settings.authorityFile === undefined
        ? undefined
        : (await loadBounded(settings.authorityFile)).toString();
    // Imported only by edges that use ACME, because it loads an HTTP client.
    const { orderCertificate } = await import("./acme-client.ts");
    const { privateKey } = generateKeyPairSync("ec", {
      namedCurve: "P-256",
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
    });
    const chain = await orderCertificate(
      { ...settings, account, root },
      createPrivateKey(privateKey),
      this.#abortController.signal,
    );
    const bytes = Buffer.from(`${fileHeaderOf(settings)}${privateKey}${chain}`);
    const pair = pairOf(bytes, bytes);
    if (!coversNames(pair, settings) || Date.parse(pair.certificate.validTo) < Date.now())
      throw new Error(
        `the CA issued a certificate for ${pair.certificate.subjectAltName}, valid until ${pair.certificate.validTo}`,
      );
    await writeAtomically(dirname(file), basename(file), bytes);
    return pair;
  }
}

/** The marker file that each attempt writes (ACME-5). */
const attemptMarkerOf = ({ file }: Order) => `${file}.tried`;

interface StoredCertificate {
  readonly pair: CertificatePair;
  /** 0 if the certificate was ordered with other settings. It stays in use until the new one is issued. */
  readonly renewAt: number;
}

async function readStored({ file, settings }: Order): Promise<StoredCertificate | null> {
  try {
    const [bytes, { mtimeMs }] = await Promise.all([readFile(file), stat(file)]);
    const pair = pairOf(bytes, bytes);
    const matchesSettings =
      bytes.toString("latin1").startsWith(fileHeaderOf(settings)) && coversNames(pair, settings);
    return { pair, renewAt: matchesSettings ? renewalAt(pair, Math.min(mtimeMs, Date.now())) : 0 };
  } catch {
    return null;
  }
}

/** The first line of the file, which PEM parsers skip. */
const fileHeaderOf = ({ directory }: AcmeOrder) => `Ordered from ${directory}\n`;

function coversNames({ certificate }: CertificatePair, { names }: AcmeOrder): boolean {
  return names.every((name) => certificate.checkHost(name) !== undefined);
}
