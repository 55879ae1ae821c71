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
import type { AcmeOrder } from "../../core/model/topology.ts";
import { type CertificatePair, pairOf } from "../../host/certificate-pair.ts";
import { loadBounded } from "../../host/files/bounded-file.ts";
import { ownPairFile } from "../clients/certificates.ts";
import type { EdgeConfig } from "../config.ts";
import { writeWhole } from "../table/kept-tables.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { announce, complain } from "../telemetry/own-log.ts";
import type { Refusal } from "./refusal.ts";

const code = "HOLDFAST_EDGE_CERTIFICATE";
const lookEveryMs = 10_000;
/** Let's Encrypt allows five failures per name and hour, for all edges together. */
const refusedPauseMs = 20 * 60_000;
const silentPauseMs = 60_000;
const longestPauseMs = 6 * 3_600_000;
const afterStartPauseMs = 60_000;

type Listeners = Pick<EdgeConfig, "stateDir" | "tls" | "tcpTls">;

/**
 * The certificate file that this edge writes for a listener; undefined: none. Listeners with the same order share one. A SQL listener
 * without any certificate gets the edge's own.
 */
export function orderedFile(
  { stateDir, tls, tcpTls }: Listeners,
  listener: "tls" | "tcpTls",
): string | undefined {
  const [https, sql] = [tls?.acme, tcpTls?.acme];
  if (listener === "tcpTls" && sql === undefined && tcpTls?.certificates.length === 0)
    return ownPairFile(stateDir);
  if ((listener === "tls" ? https : sql) === undefined) return undefined;
  const isShared = listener === "tls" || JSON.stringify(https) === JSON.stringify(sql);
  return join(stateDir, isShared ? "acme-https.pem" : "acme-sql.pem");
}

interface Dated {
  readonly certificate: Pick<CertificatePair["certificate"], "serialNumber" | "validTo">;
}

/** When to renew (ACME-4). `takenAt`: when the edge got it. */
export function renewalAt({ certificate }: Dated, takenAt: number): number {
  const chance = Number.parseInt(certificate.serialNumber.slice(-8), 16) / 2 ** 32;
  return takenAt + (Date.parse(certificate.validTo) - takenAt) * (0.6 + chance / 15);
}

interface Order {
  readonly wish: AcmeOrder;
  readonly file: string;
  /** Wall-clock time of the next attempt, like the dates of certificates; 0: at once. */
  nextAt: number;
  failures: number;
}

export class CertificateOrders {
  readonly #orders: readonly Order[];
  readonly #account: string | undefined;
  readonly #onTaken: () => Promise<unknown>;
  readonly #ending = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #looking: Promise<void> | null = null;

  /** `onTaken` is called when a new certificate is on disk. */
  constructor(
    config: Listeners & Pick<EdgeConfig, "acmeAccount">,
    metrics: Metrics,
    onTaken: () => Promise<unknown>,
  ) {
    const byFile = new Map<string, Order>();
    for (const listener of ["tls", "tcpTls"] as const) {
      const [file, wish] = [orderedFile(config, listener), config[listener]?.acme];
      if (file && wish) byFile.set(file, { wish, file, nextAt: 0, failures: 0 });
    }
    this.#orders = [...byFile.values()];
    this.#account = config.acmeAccount;
    this.#onTaken = onTaken;
    for (const order of this.#orders)
      metrics.gauge("holdfast_edge_certificate_refused", { certificate: order.file }, () =>
        order.failures === 0 ? 0 : 1,
      );
  }

  /** Call this once the edge listens, because the CA connects to it. Resolves after the first attempts. */
  async start(): Promise<void> {
    if (this.#orders.length === 0) return;
    this.#timer = setInterval(() => void this.#look(), lookEveryMs).unref();
    for (const order of this.#orders) {
      const tried = await stat(markOf(order)).catch(() => null);
      order.nextAt = tried === null ? 0 : Math.min(tried.mtimeMs, Date.now()) + afterStartPauseMs;
    }
    // Import now, not at renewal weeks later: an upgrade may have replaced this edge's files by then.
    await import("./authority.ts").catch(() => undefined);
    await this.#look();
  }

  /** Retries failed orders at once. */
  retry(): void {
    for (const order of this.#orders) order.nextAt = 0;
    void this.#look();
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.#ending.abort();
    await this.#looking;
  }

  #look(): Promise<void> {
    this.#looking ??= this.#orderAll().finally(() => {
      this.#looking = null;
    });
    return this.#looking;
  }

  async #orderAll(): Promise<void> {
    for (const order of this.#orders) {
      if (Date.now() < order.nextAt || this.#ending.signal.aborted) continue;
      const kept = await keptIn(order);
      order.nextAt = kept?.renewAt ?? 0;
      if (Date.now() < order.nextAt) order.failures = 0;
      else await this.#order(order, kept?.pair ?? null);
    }
  }

  async #order(order: Order, kept: CertificatePair | null): Promise<void> {
    const { directory, names } = order.wish;
    try {
      // The marker is larger than a certificate, so that a full disk is noticed before one is issued.
      await writeWhole(dirname(order.file), basename(markOf(order)), new Uint8Array(16 * 1024));
      const pair = await this.#obtain(order);
      order.nextAt = renewalAt(pair, Date.now());
      order.failures = 0;
      const notAfter = new Date(pair.certificate.validTo).toISOString();
      announce({ event: "certificate-issued", names, directory, notAfter });
      await this.#onTaken();
    } catch (error) {
      if (this.#ending.signal.aborted) return;
      const { message, mend = "", retryAfterMs } = error as Error & Partial<Refusal>;
      const firstMs = retryAfterMs === undefined ? silentPauseMs : refusedPauseMs;
      const pauseMs = Math.min(firstMs * 2 ** order.failures, longestPauseMs);
      order.failures++;
      order.nextAt = Date.now() + Math.max(pauseMs, retryAfterMs ?? 0);
      const meanwhile =
        kept === null
          ? "Until then TLS works only with certificates from files, if there are any"
          : `Clients get the old certificate, which ends on ${kept.certificate.validTo}`;
      complain(
        `${code}: ${directory} issued no certificate for ${names.join(", ")}: ${message}${mend && `; ${mend}`}. ` +
          `The edge tries again at ${new Date(order.nextAt).toISOString()}, or when it is reloaded (SIGHUP). ${meanwhile}.`,
      );
    }
  }

  /** Resolves when the certificate is on disk, with its key. */
  async #obtain({ wish, file }: Order): Promise<CertificatePair> {
    const account = this.#account;
    if (account === undefined)
      throw new Error(
        "the secrets folder of this host has no acme.key: copy it from a host with an agent, and start the edge again",
      );
    const root =
      wish.authorityFile === undefined ? undefined : (await loadBounded(wish.authorityFile)).toString();
    // Imported only by edges that use ACME, because it loads an HTTP client.
    const { orderCertificate } = await import("./authority.ts");
    const { privateKey } = generateKeyPairSync("ec", {
      namedCurve: "P-256",
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
    });
    const chain = await orderCertificate(
      { ...wish, account, root },
      createPrivateKey(privateKey),
      this.#ending.signal,
    );
    const bytes = Buffer.from(`${headOf(wish)}${privateKey}${chain}`);
    const pair = pairOf(bytes, bytes);
    if (!fits(pair, wish) || Date.parse(pair.certificate.validTo) < Date.now())
      throw new Error(
        `it issued one for ${pair.certificate.subjectAltName} until ${pair.certificate.validTo}`,
      );
    await writeWhole(dirname(file), basename(file), bytes);
    return pair;
  }
}

/** The marker file that each attempt writes (ACME-5). */
const markOf = ({ file }: Order) => `${file}.tried`;

interface Kept {
  readonly pair: CertificatePair;
  /** 0 if the certificate was ordered with other settings. It stays in use until the new one is issued. */
  readonly renewAt: number;
}

async function keptIn({ file, wish }: Order): Promise<Kept | null> {
  try {
    const [bytes, { mtimeMs }] = await Promise.all([readFile(file), stat(file)]);
    const pair = pairOf(bytes, bytes);
    const isOfThis = bytes.toString("latin1").startsWith(headOf(wish)) && fits(pair, wish);
    return { pair, renewAt: isOfThis ? renewalAt(pair, Math.min(mtimeMs, Date.now())) : 0 };
  } catch {
    return null;
  }
}

/** The first line of the file, which PEM parsers skip. */
const headOf = ({ directory }: AcmeOrder) => `Ordered from ${directory}\n`;

function fits({ certificate }: CertificatePair, { names }: AcmeOrder): boolean {
  return names.every((name) => certificate.checkHost(name) !== undefined);
}
