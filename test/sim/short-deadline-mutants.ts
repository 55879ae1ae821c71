/** Mutants of the rules for a failover at the short deadline. The search for them begins at the seeds for those rules. */

import { firstShortDeadlineSeed } from "../../src/sim/short-deadline/plans.ts";

export const shortDeadlineMutants = [
  {
    name: "short: the gate does not hold",
    file: "machine/fencing.ts",
    find: "const readsUntil = Math.min(freezeAt, shortAt);",
    replace: "const readsUntil = freezeAt;",
  },
  {
    name: "short: the gate keeps its TCP routes",
    file: "machine/fencing.ts",
    find: "{ fencesAtHold: true, keepsLocks: true }",
    replace: "{}",
  },
  {
    name: "short: a lock is granted early",
    file: "machine/fencing.ts",
    find: "{ locksAfter: previousLease.until }",
    replace: "{ locksAfter: previousLease.until - 1000 }",
  },
  {
    name: "short: a vote before the deadline",
    file: "lease/short-deadline.ts",
    find: "from + deadlineMs * (1 + profile.maxClockDriftRatio) + closeWithinMs",
    replace: "from + deadlineMs * 0.75",
  },
  {
    name: "short: an acknowledgement does not postpone the vote",
    file: "machine/direct-heartbeats/direct-heartbeats.ts",
    find: "draft.acknowledgedAt = context.at;",
    replace: "",
  },
  {
    name: "short: a heartbeat is acknowledged after a vote",
    file: "machine/direct-heartbeats/direct-heartbeats.ts",
    find: "!hasVoted(context, draft) && ",
    replace: "",
  },
  {
    name: "short: a heartbeat is acknowledged after a restart",
    file: "machine/direct-heartbeats/direct-heartbeats.ts",
    find: " && !mayHaveForgottenVote(draft)",
    replace: "",
  },
  {
    name: "short: a promise counts after a forgotten vote",
    file: "machine/lease-extension.ts",
    find: "mayHaveVotedBefore(context, draft, from) ||",
    replace: "",
  },
  {
    name: "short: an early vote after a forgotten promise",
    file: "machine/follower.ts",
    find: "context.at < forgottenUntil",
    replace: "false",
  },
  {
    name: "short: a promotion on provisional seals",
    file: "machine/holder.ts",
    find: "if (awaitsFinalSeals(context, draft, record)) return;",
    replace: "",
  },
  {
    name: "short: an early seal is final",
    file: "machine/short-deadline/provisional-seals.ts",
    find: "isRunning ? provisionalRevision(revision) : revision",
    replace: "revision",
  },
  {
    name: "short: a deadline is stated before the gate obeys it",
    file: "machine/short-deadline/holder-deadline.ts",
    find: "(current.holderState?.gateFencedAt ?? context.at) - context.at",
    replace: "0",
    also: [
      {
        file: "machine/direct-heartbeats/direct-heartbeats.ts",
        find: "if (holderState.gateOpen) extend",
        replace: "if (holderState.gateOpen && draft.lease && shortDeadlineOf(draft.lease.record)) extend",
      },
    ],
  },
  {
    name: "short: an early claim may lose writes",
    file: "machine/claiming.ts",
    find: "if (isEarly && mayLoseWrites) return awaitExpiry();",
    replace: "",
    also: [
      {
        file: "machine/claiming.ts",
        find: 'if (isEarly && approval?.kind === "allow-data-loss") return awaitExpiry();',
        replace: "",
      },
    ],
  },
  {
    name: "short: a singleton starts early",
    file: "machine/singletons/singletons.ts",
    find: "facts.previousLease && now <= facts.previousLease.until",
    replace: "false",
  },
  {
    name: "short: only the claim states the previous lease",
    file: "machine/lease-write.ts",
    find: "previousLeaseAt(context.at, draft.previousLease)",
    replace: "undefined",
  },
].map((mutant) => ({ ...mutant, trap: 0, firstSeed: firstShortDeadlineSeed }));
