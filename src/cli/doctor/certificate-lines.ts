/** Doctor's checks for expired, expiring or missing certificates and revocation lists. */

import { checkCertificates, readTrust, trustDirectoryOf } from "../../adapters/adapters.ts";
import { revocationListsIn } from "../../agent/process/revocation-lists.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { Topology } from "../../core/model/topology.ts";
import { describeRevocationList, revocationListAdvice } from "../../core/review/conditions/access.ts";
import { measurement } from "../output/measurement.ts";
import { certificateEndpoints, describeCertificate, isCertificateHealthy } from "../process-certificates.ts";

/** Returns no results if no process uses TLS, because enabling it is the operator's choice. */
export async function certificateLines(topology: Topology): Promise<readonly Diagnostic[]> {
  const found = (await checkCertificates(certificateEndpoints(topology))).filter(
    ({ state }) => state !== "silent",
  );
  if (found.every(({ shows }) => shows === null)) return [];
  const unhealthy = found.filter((one) => !isCertificateHealthy(one));
  const hasExpired = unhealthy.some(({ shows }) => shows !== null && shows.endsAt < Date.now());
  return [
    measurement(
      "certificates",
      "certificates",
      unhealthy.map((one) => `${one.name} ${describeCertificate(one)}`).join("; ") ||
        `${found.length} processes have a valid certificate`,
      {
        fit: hasExpired ? "problem" : unhealthy.length > 0 ? "warning" : "ok",
        fits: "each process has a certificate, and renews it ten days before it expires",
        advice: unhealthy.length > 0 ? 'see the log of its agent, and "holdfast security tls"' : "",
      },
      { processes: found.length, ill: unhealthy.length },
    ),
  ];
}

/** Checks this host's revocation lists. Returns no results if none has an expiry date. */
export function revocationLines(secretsDir: string, now: number): readonly Diagnostic[] {
  const subject = "revoked certificates";
  const fits = "each CA's next revocation list is installed well before the current one expires";
  try {
    const lists = revocationListsIn(readTrust(trustDirectoryOf(secretsDir)).revoked, now);
    if (lists.length === 0) return [];
    const overdue = lists.flatMap(({ authority, lateMs }) =>
      lateMs === undefined ? [] : [{ authority, lateMs }],
    );
    return [
      measurement(
        "revocation-lists",
        subject,
        overdue.map(({ authority, lateMs }) => describeRevocationList(authority, lateMs)).join("; ") ||
          `${lists.length === 1 ? "the revocation list is valid" : `${lists.length} revocation lists are valid`} for another ${describeSpan(Math.min(...lists.map(({ endsAt }) => endsAt)) - now)}`,
        {
          fit: overdue.some(({ lateMs }) => lateMs <= 0) ? "problem" : overdue.length > 0 ? "warning" : "ok",
          fits,
          advice: overdue.length > 0 ? revocationListAdvice : "",
        },
        { lists: lists.length, late: overdue.length },
      ),
    ];
  } catch (error) {
    // The user may lack permission to read the directory. Agents report the same findings in their status.
    if (/EACCES|EPERM|permission/.test(String(error))) return [];
    const measured = (error as Error).message;
    return [
      measurement("revocation-lists", subject, measured, {
        fit: "problem",
        fits,
        advice: revocationListAdvice,
      }),
    ];
  }
}
