/**
 * Certificate, key, CA, user name and password for etcd. They may change while an agent runs.
 *
 * - The files are read for each new connection and each login. Open connections continue, because etcd checks a
 *     certificate only at the handshake.
 * ETCDACCESS-2. The files are used together or not at all. While one is half written, missing or wrong, the last good set stays
 *     in use, and `problem` says so.
 */
import { X509Certificate } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";

/** PEM texts; for `https` endpoints. */
export interface Tls {
  readonly ca?: string;
  readonly certificate?: string;
  readonly key?: string;
}

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

export interface Access {
  readonly tls?: Tls;
  /**
   * Tried in this order, because etcd may still have the previous password during a change. If omitted, there
   * is no login.
   */
  readonly credentials?: readonly Credentials[];
  /** Why etcd may refuse the credentials in use, as a sentence for operators. */
  readonly problem?: string;
}

export type AccessSource = () => Promise<Access>;

export interface ResolvedAccess {
  readonly tls?: Tls;
  readonly credentials?: Credentials;
}

/** How long a result is reused: connections to a lost store are tried some 20 times a second. */
const CACHE_TTL_MS = 500;
/** The longest wait for the files, so that a disk that hangs does not delay a connection. */
const READ_TIMEOUT_MS = 100;
/** The pause before the files are read again: they are replaced one after the other. */
const REREAD_DELAY_MS = 20;
const READS_MAX = 10;

/**
 * `read` loads the files, and rejects if one is unusable. If the initial load fails, this call rejects too.
 * Later failures follow ETCDACCESS-2.
 */
export async function openAccess(read: () => Promise<ResolvedAccess>): Promise<AccessSource> {
  let files = await readUntilStable(read, null);
  let current = accessOf(files, {});
  let loadedAt = performance.now();
  let pendingReload: Promise<Access> | null = null;
  const reload = async (): Promise<Access> => {
    try {
      files = await readUntilStable(read, files);
      current = accessOf(files, current);
    } catch (error) {
      current = { ...current, problem: `${(error as Error).message}; the old content stays in use` };
    }
    loadedAt = performance.now();
    pendingReload = null;
    return current;
  };
  return () => {
    if (performance.now() < loadedAt + CACHE_TTL_MS) return Promise.resolve(current);
    pendingReload ??= reload();
    return Promise.race([pendingReload, pause(READ_TIMEOUT_MS, current, { ref: false })]);
  };
}

/**
 * Rereads the files until they stop changing: one renewal's CA with the next one's certificate and key looks
 * consistent, but cannot connect. `previous` is the last result.
 */
async function readUntilStable(
  read: () => Promise<ResolvedAccess>,
  previous: ResolvedAccess | null,
): Promise<ResolvedAccess> {
  let previousText = JSON.stringify(previous);
  for (let reads = 0; reads < READS_MAX; reads++) {
    const files = await read().catch(() => pause(REREAD_DELAY_MS).then(read));
    const text = JSON.stringify(files);
    if (text === previousText) return files;
    previousText = text;
    await pause(REREAD_DELAY_MS);
  }
  throw new Error("the etcd credential files keep changing while they are read");
}

function accessOf({ tls, credentials }: ResolvedAccess, previous: Access): Access {
  if ((previous.tls && !tls) || (previous.credentials && !credentials))
    throw new Error(`the files for ${previous.tls && !tls ? "TLS" : "the login"} are gone`);
  const expired = tls?.certificate === undefined ? null : expiredAt(tls.certificate);
  return {
    ...(tls && { tls }),
    ...(credentials && { credentials: withPreviousCredentials(credentials, previous.credentials ?? []) }),
    ...(expired !== null && { problem: `the client certificate expired at ${expired}` }),
  };
}

function withPreviousCredentials(
  next: Credentials,
  previous: readonly Credentials[],
): readonly Credentials[] {
  const isSame = previous[0]?.user === next.user && previous[0].password === next.password;
  return isSame ? previous : [next, ...previous.slice(0, 1)];
}

function expiredAt(certificate: string): string | null {
  const until = Date.parse(new X509Certificate(certificate).validTo);
  return until < Date.now() ? new Date(until).toISOString() : null;
}
