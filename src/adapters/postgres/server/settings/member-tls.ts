/**
 * TLS for replication: the member's certificate as files that PostgreSQL reads, and the parameters with which a standby
 * connects. The files are stored next to the data directory, so that base backups do not include them.
 */

import { X509Certificate } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../../../core/model/time.ts";
import { certificatesIn, type TrustTexts } from "../../../../host/trust/credentials.ts";
import type { LiveTrust } from "../../../../host/trust/live-trust.ts";
import type { RevocationList } from "../../../../host/trust/revocation-list.ts";
import { listsIn, readLists } from "../../../../host/trust/revocations.ts";
import { until } from "../../until.ts";
import type { OsUser } from "../os-user.ts";
import type { Session } from "../session.ts";
import { writeDurable } from "../storage/durable-file.ts";

export interface MemberTls {
  /** Key and certificate in one file. */
  readonly leafFile: string;
  /** The trusted CA certificates. */
  readonly caFile: string;
  /** Certificate revocation lists (CRLs). */
  readonly crlFile: string;
  /** Retired CAs, kept while connections that they authenticated may still be open. The file is usually absent. */
  readonly retiredCaFile: string;
  readonly isAnyRevoked: boolean;
  /** Whether the certificate's CN is the replication role. Holdfast's CA issues such certificates only to members. */
  readonly hasReplicatorCn: boolean;
  /**
   * True once every process supports TLS: standbys then replicate only over TLS. False for a cluster that was adopted with
   * its own certificates: members before 0.3 keep using those, and neither present nor trust Holdfast's.
   */
  readonly isRequired: boolean;
}

/** Writes the certificate files. Returns null if there is no certificate, or the user has configured TLS (`ssl`). */
export async function writeMemberTls(
  trust: LiveTrust | undefined,
  options: {
    readonly stateDir: string;
    readonly account: OsUser;
    readonly isUserManaged: boolean;
    readonly hadTls?: boolean | undefined;
  },
): Promise<MemberTls | null> {
  const credentials = trust?.credentials;
  if (!credentials || options.isUserManaged) return null;
  const { stateDir, account } = options;
  const files = {
    leafFile: join(stateDir, "tls.pem"),
    caFile: join(stateDir, "authorities.pem"),
    crlFile: join(stateDir, "revoked.pem"),
    retiredCaFile: join(stateDir, "retired.pem"),
  };
  const { authorities, leaf, revoked } = credentials.texts;
  const read = (file: string) => readFile(file, "utf8").catch(() => "");
  const trusted = certificatesIn(authorities);
  const retired = certificatesIn(await read(files.caFile)).filter((entry) => !trusted.includes(entry));
  if (retired.length > 0)
    await writeDurable(files.retiredCaFile, (await read(files.retiredCaFile)) + retired.join(""), account);
  await writeDurable(files.leafFile, leaf, account);
  await writeDurable(files.caFile, authorities, account);
  await writeDurable(files.crlFile, revoked, account);
  return {
    ...files,
    isAnyRevoked: listsIn(revoked).length > 0,
    hasReplicatorCn: /^CN=replicator$/m.test(credentials.certificate.subject),
    isRequired: trust.isRequired && !options.hadTls,
  };
}

export function serverTls(tls: MemberTls): Readonly<Record<string, string>> {
  const { leafFile, caFile, crlFile, isAnyRevoked } = tls;
  return {
    ssl: "on",
    ssl_cert_file: leafFile,
    ssl_key_file: leafFile,
    ssl_ca_file: caFile,
    // PostgreSQL does not start with an empty CRL file. The CRLs of an adopted cluster do not cover Holdfast's CA.
    ssl_crl_file: isAnyRevoked ? crlFile : "",
    ssl_crl_dir: "",
  };
}

/**
 * The connection type and authentication method of a pg_hba.conf rule for `replicator`. Once TLS is required, the client
 * needs a member's certificate. Set `isOtherRole` for a role that is not the certificate's CN.
 */
export function replicatorAccess(
  tls: MemberTls | null | undefined,
  isOtherRole = false,
): readonly [type: string, method: string] {
  if (!tls?.isRequired) return ["host", "scram-sha-256"];
  return [
    "hostssl",
    `scram-sha-256 clientcert=${tls.hasReplicatorCn && !isOtherRole ? "verify-full" : "verify-ca"}`,
  ];
}

/** The libpq TLS parameters. */
export function clientTls({
  leafFile,
  caFile,
  crlFile,
  isRequired,
}: MemberTls): Readonly<Record<string, string>> {
  return {
    sslmode: isRequired ? "verify-ca" : "prefer",
    sslcert: leafFile,
    sslkey: leafFile,
    sslrootcert: caFile,
    // libpq ignores an empty CRL file.
    sslcrl: crlFile,
  };
}

/** A connection string without its parameters of TLS. */
export function withoutTls(conninfo: string): string {
  return conninfo.replace(/ ?\bssl(mode|cert|key|rootcert|crl)='(?:[^'\\]|\\.)*'/g, "").trim();
}

/** PostgreSQL reads its files again within milliseconds after a signal. */
const reloadedAfterMs: SpanMs = 300;
/** A standby reconnects within half a second, or later on a busy host. One that is down must not block the others. */
const reconnectTimeoutMs: SpanMs = 5000;
const statementTimeoutMs: SpanMs = 2000;

/**
 * Terminates connections whose certificate is revoked or from a retired CA, because PostgreSQL verifies certificates only at
 * connection time. For a retired CA, each standby is disconnected only after the previous one streams again. Call this after
 * writing the certificate files and signalling PostgreSQL to reload.
 */
export async function terminateUntrusted(
  session: Session,
  { retiredCaFile }: MemberTls,
  { authorities, leaf, revoked }: TrustTexts,
): Promise<void> {
  const crls = readLists(revoked).filter(({ serials }) => serials.size > 0);
  const retired = namesIn(await readFile(retiredCaFile, "utf8").catch(() => ""));
  if (crls.length === 0 && retired.length === 0) return;
  const query = <R extends object>(text: string, values: readonly unknown[] = []) =>
    session.query<R & Record<string, unknown>>(text, values, statementTimeoutMs);
  // A process that connects again must find the new files in force.
  await sleep(reloadedAfterMs);
  if (crls.length > 0)
    await query(
      `select pg_terminate_backend(pid) from pg_stat_ssl where ${crls.map(revokedCondition).join(" or ")}`,
    );
  if (retired.length === 0) return;
  // The leaf certificate is followed by its intermediate CAs. Successive CAs may have the same name.
  const trusted = namesIn(authorities + certificatesIn(leaf).slice(1).join("")).filter(
    (name) => !retired.includes(name),
  );
  const untrusted = await query<{ pid: number; serial: string; standby: string | null }>(
    `select pid, client_serial::text as serial, case when state = 'streaming' then application_name end as standby
     from pg_stat_ssl left join pg_stat_replication using (pid)
     where client_serial is not null and issuer_dn <> all ($1) order by standby nulls first`,
    [trusted],
  );
  for (const { pid, serial, standby } of untrusted) {
    await query(
      "select pg_terminate_backend(pid) from pg_stat_ssl where pid = $1 and client_serial = $2::numeric",
      [pid, serial],
    );
    if (standby === null) continue;
    const streamingQuery =
      "select from pg_stat_replication where application_name = $1 and pid <> $2 and state = $3";
    const hasReconnected = async () =>
      (await query(streamingQuery, [standby, pid, "streaming"])).length > 0 || undefined;
    await until(hasReconnected, 50, AbortSignal.timeout(reconnectTimeoutMs)).catch(() => undefined);
  }
  await rm(retiredCaFile, { force: true });
}

/** CA names as PostgreSQL shows them: on one line, truncated to 63 bytes. */
function namesIn(pem: string): readonly string[] {
  return certificatesIn(pem).map((entry) => {
    const name = `/${new X509Certificate(entry).subject.replaceAll("\n", "/")}`;
    return Buffer.from(name).subarray(0, 63).toString();
  });
}

/**
 * An SQL condition that matches revoked certificates. If PostgreSQL truncates the CA's name (63 bytes) or escapes characters
 * in it, only the serial number is compared.
 */
function revokedCondition({ authority, serials }: RevocationList): string {
  const numbers = [...serials].map((entry) => BigInt(`0x${entry}`)).join();
  const isPlain = /^[\w.:@()-]+( [\w.:@()-]+)*$/.test(authority);
  const issuerMatches = `(octet_length(issuer_dn) >= 63 or position(lower('${authority}') in lower(issuer_dn)) > 0)`;
  return `(client_serial = any('{${numbers}}'::numeric[])${isPlain ? ` and ${issuerMatches}` : ""})`;
}
