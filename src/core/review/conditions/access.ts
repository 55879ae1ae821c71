/** Diagnostics for operators' actions, and for certificates that processes no longer accept. */

import { type Diagnostic, diagnostic } from "../../model/diagnostic.ts";
import type { RegionName } from "../../model/id.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import { faultText } from "../../model/review/fault.ts";
import type { StatusView } from "../../model/status.ts";
import type { SpanMs } from "../../model/time.ts";

/** What one operator is doing that the others should know. */
export function operatorConditions(view: StatusView): readonly Diagnostic[] {
  const { breakGlass = [], closedBreakGlass = [], proposals = [], runs = [], planTroubles = [] } = view;
  return [
    ...planTroubles.map(({ plan, step, because }) =>
      diagnostic(
        "plan-would-fail",
        `${plan}/${step}`,
        "warning",
        `the step ${step} of the plan ${plan} would fail: ${because}`,
        `holdfast plan check ${plan}`,
      ),
    ),
    ...runs.flatMap(({ id, plan, now, asks: [first] }) =>
      first === undefined
        ? []
        : [
            diagnostic(
              "plan-asks",
              id,
              // The operator who started a planned run is already watching it.
              now === "unplanned" ? "error" : "warning",
              `the plan ${plan} waits for an operator: ${first}`,
              `holdfast plan runs ${id}`,
            ),
          ],
    ),
    ...(view.drill ? [view.drill] : []).map((drill) =>
      diagnostic(
        "drill",
        drill.id,
        "warning",
        `${drill.by} is running a drill (${drill.why}): ${faultText(drill)}`,
        "it stops by itself; to stop it now: holdfast test drill stop",
      ),
    ),
    ...breakGlass.map(({ id, by, why }) =>
      diagnostic("emergency-access", id, "error", `${by} has emergency admin access: ${why}`),
    ),
    ...closedBreakGlass.map(({ id, by, why }) =>
      diagnostic("emergency-access", id, "error", `${by} had emergency admin access until just now: ${why}`),
    ),
    ...proposals.map(({ id, act, by, why }) =>
      diagnostic(
        "second-person",
        id,
        // Writes are stopped until a second user decides.
        act === "allow-data-loss" ? "error" : "warning",
        `${by} waits for a second user: ${act}${why && `: ${why}`}`,
        `holdfast auth confirm ${id}`,
      ),
    ),
  ];
}

export function trustConditions({
  certificates = [],
  revocationLists = [],
}: StatusView): readonly Diagnostic[] {
  return [
    ...certificates
      .filter(({ hasEnded }) => hasEnded)
      .map(({ process }) =>
        diagnostic(
          "certificate-ended",
          process,
          "warning",
          `the certificate of ${process} has expired: the process is running, but its connections are refused`,
          'check its log for why the renewal fails, and run "holdfast security tls"',
          // An edge gets no new routing table, and would send clients to a primary that has gone.
          { hurtsInMs: 0 },
        ),
      ),
    ...revocationLists.flatMap(({ authority, region, lateMs }) =>
      lateMs === undefined
        ? []
        : [
            diagnostic(
              "revocation-list",
              `${authority}${region === undefined ? "" : `/${region}`}`,
              lateMs <= 0 ? "error" : "warning",
              describeRevocationList(authority, lateMs, region),
              revocationListAdvice,
              { hurtsInMs: lateMs },
            ),
          ],
    ),
  ];
}

export function describeRevocationList(authority: string, lateMs: SpanMs, region?: RegionName): string {
  const where = region === undefined ? "" : ` on the host of ${region}`;
  return `the list of revoked certificates of "${authority}"${where} ${describeExpiry(lateMs)}: ${lateMs <= 0 ? "no new connection between processes is accepted" : "after that no new connection between processes is accepted"}`;
}

export const revocationListAdvice = "put the CA's newest revocation list into trust/revoked.pem on each host";

const describeExpiry = (lateMs: SpanMs) =>
  lateMs <= 0 ? "has expired" : `expires in ${describeSpan(lateMs)}`;
