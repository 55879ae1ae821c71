/**
 * Adds the gate's report to a member's inspection: how many sessions commit without waiting for a standby, or
 * that the gate does not respond.
 */

import type { MemberName } from "../../core/model/id.ts";
import type { MemberInspection } from "../../core/model/inspection.ts";
import { gateKey } from "../../core/model/member-diagnostic.ts";
import { describeRisks, hasWork } from "../../core/model/session.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Gate } from "../../ports/router.ts";

const everyMs = 5000;
/** A switchover to this member is refused until the return of its gate is noticed. */
const whileMissedEveryMs = 250;
const responseTimeoutMs = 2000;
/** Consecutive timeouts that add up to a minute. An edge that is merely busy has responded by then. */
const missedAfter = 12;
/** A refused connection counts as this many timeouts, which gives 15 s. A restarted edge is back by then. */
const refusedCounts = 3;

export function withGateObservation(
  member: MemberName,
  gate: Pick<Gate, "sessions"> | null,
  clock: Clock,
): (seen: MemberInspection) => MemberInspection {
  let count = 0;
  let sessionWork = "";
  let unanswered = 0;
  let nextAt = 0;
  const poll = async () => {
    try {
      const sessions = await gate?.sessions(member, clock.timeout(responseTimeoutMs));
      count = (sessions ?? []).filter(({ isEarly }) => isEarly).length;
      sessionWork = describeRisks(sessions?.filter(hasWork) ?? []);
      unanswered = 0;
    } catch (error) {
      sessionWork = "";
      const { code, name } = ((error as Error | undefined)?.cause ?? {}) as {
        code?: unknown;
        name?: unknown;
      };
      if (code === "ECONNREFUSED") unanswered += refusedCounts;
      else if (name === "TimeoutError" || code === "UND_ERR_CONNECT_TIMEOUT") unanswered++;
      // The edge is running, although the agent may reject its certificate.
      else unanswered = 0;
      if (missedAfter <= unanswered) nextAt = clock.now() + whileMissedEveryMs;
    }
  };
  return (inspection) => {
    const seen = sessionWork === "" ? inspection : { ...inspection, sessionWork };
    if (seen.state !== "primary" && seen.state !== "standby") return seen;
    const isMissed = missedAfter <= unanswered;
    if (nextAt <= clock.now()) {
      // At the same instants for all members, so that they share one request.
      nextAt = Math.round(clock.now() / everyMs + 1) * everyMs;
      void poll();
    }
    if (isMissed) {
      const text =
        "its gate does not answer, so no client reaches it: restart the edge of its host (systemctl restart holdfast-edge); if the edge exits, its log says why";
      const urgency = seen.state === "primary" ? "page" : "look";
      return { ...seen, remarks: [{ key: gateKey, urgency, text }, ...(seen.remarks ?? [])] };
    }
    if (count === 0 || seen.state !== "primary") return seen;
    const who = count === 1 ? "1 session" : `${count} sessions`;
    const fix =
      'remove "synchronous_commit" from the service, its connection strings and the functions that it calls';
    return { ...seen, early: [...(seen.early ?? []), { who, mend: fix }] };
  };
}
