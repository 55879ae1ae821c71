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
const KEPT_MS = 500;
/** The longest wait for the files, so that a disk that hangs does not delay a connection. */
const READ_WITHIN_MS = 100;
/** The pause before the files are read again: they are replaced one after the other. */
const HALF_WRITTEN_MS = 20;
const READS_MAX = 10;

/**
 * `read`: reads the files, and rejects if one is unusable. The first failure rejects this call too; later ones follow
 * ETCDACCESS-2.
 */
export async function openAccess(read: () => Promise<ResolvedAccess>): Promise<AccessSource> {
  let found = await readWhole(read, null);
  let taken = accessOf(found, {});
  let lookedAt = performance.now();
  let looking: Promise<Access> | null = null;
  const look = async (): Promise<Access> => {
    try {
      found = await readWhole(read, found);
      taken = accessOf(found, taken);
    } catch (error) {
      taken = { ...taken, problem: `${(error as Error).message}; the old content stays in use` };
    }
    lookedAt = performance.now();
    looking = null;
    return taken;
  };
  return () => {
    if (performance.now() < lookedAt + KEPT_MS) return Promise.resolve(taken);
    looking ??= look();
    return Promise.race([looking, pause(READ_WITHIN_MS, taken, { ref: false })]);
  };
}

/**
 * Rereads the files until they stop changing: one renewal's CA with the next one's certificate and key looks
 * consistent, but cannot connect. `known` is the previous result.
 */
async function readWhole(
  read: () => Promise<ResolvedAccess>,
  known: ResolvedAccess | null,
): Promise<ResolvedAccess> {
  let before = JSON.stringify(known);
  for (let reads = 0; reads < READS_MAX; reads++) {
    const found = await read().catch(() => pause(HALF_WRITTEN_MS).then(read));
    const text = JSON.stringify(found);
    if (text === before) return found;
    before = text;
    await pause(HALF_WRITTEN_MS);
  }
  throw new Error("the etcd credential files keep changing while they are read");
}

function accessOf({ tls, credentials }: ResolvedAccess, before: Access): Access {
  if ((before.tls && !tls) || (before.credentials && !credentials))
    throw new Error(`the files for ${before.tls && !tls ? "TLS" : "the login"} are gone`);
  const expired = tls?.certificate === undefined ? null : expiredAt(tls.certificate);
  return {
    ...(tls && { tls }),
    ...(credentials && { credentials: withBefore(credentials, before.credentials ?? []) }),
    ...(expired !== null && { problem: `the client certificate expired at ${expired}` }),
  };
}

function withBefore(next: Credentials, known: readonly Credentials[]): readonly Credentials[] {
  const isSame = known[0]?.user === next.user && known[0].password === next.password;
  return isSame ? known : [next, ...known.slice(0, 1)];
}

function expiredAt(certificate: string): string | null {
  const until = Date.parse(new X509Certificate(certificate).validTo);
  return until < Date.now() ? new Date(until).toISOString() : null;
}
