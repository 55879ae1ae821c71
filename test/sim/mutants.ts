/**
 * Deliberate faults in the machine, one per row: what is changed where, and which invariants may detect it.
 */

import { hostMutants } from "./host-mutants.ts";
import { rpoMutants } from "./rpo-mutants.ts";
import { shortDeadlineMutants } from "./short-deadline-mutants.ts";
import { troubleMutants } from "./trouble-mutants.ts";

export interface Mutant {
  readonly name: string;
  /** The number of the trap (`src/sim/oracle.ts`) that catches it, or 0 if none of the ten does. */
  readonly trap: number;
  /** Relative to `src/core`. */
  readonly file: string;
  /** Must occur exactly once in the file. Otherwise the row is stale, and the test fails. */
  readonly find: string;
  readonly replace: string;
  /** The file in `seeds/` that detects it, if no seed of the swarm does. */
  readonly plan?: string;
  /** Absent: 1, and the scan follows. */
  readonly firstSeed?: number;
  readonly also?: readonly { readonly file: string; readonly find: string; readonly replace: string }[];
}

export const mutants: readonly Mutant[] = [
  // ------------------------------------------------------------------ the ten traps
  {
    name: "an asynchronous primary runs on alone, however far it gets ahead",
    trap: 1,
    file: "machine/rpo-hold/rpo-hold.ts",
    find: `if (holdAt <= context.at) freeze(context, draft, "rpo");`,
    replace: "if (holdAt <= context.at) scheduleWakeUp(draft, context.at + 1000);",
    also: [
      {
        file: "machine/rpo/bound.ts",
        find: "if (!bound || !facts.holderState) return NEVER;",
        replace: "return NEVER;",
      },
    ],
  },
  {
    name: "the role that is believed is never compared with the real one",
    trap: 2,
    file: "machine/holder.ts",
    find: "  watchRole(context, draft);\n",
    replace: "",
    also: [
      {
        file: "machine/holder.ts",
        find: 'if (inspection.state === "primary" || isStopping(draft)) renewIfDue(context, draft);',
        replace: "renewIfDue(context, draft);",
      },
    ],
  },
  {
    name: "a promotion may take for ever",
    trap: 3,
    file: "machine/holder.ts",
    find: "const giveUpAt = progressAt + withinMs;",
    replace: "const giveUpAt = progressAt + 3_600_000;",
  },
  {
    name: "a copy is trusted by its name",
    trap: 4,
    file: "decide/proof.ts",
    find: "if (report?.incarnation !== incarnation) return;",
    replace: "if (!report || !incarnation) return;",
  },
  {
    name: "the published position may go down",
    trap: 5,
    file: "lease/lease.ts",
    find: "position > record.durable.position ? { ...record.durable, position } : record.durable",
    replace: "position !== record.durable.position ? { ...record.durable, position } : record.durable",
  },
  {
    name: "the last primary may always come back",
    trap: 6,
    file: "decide/proof.ts",
    find: "if (sealedCandidate.position < requiredPosition(lease))\n    return {",
    replace:
      "if (sealedCandidate.position < requiredPosition(lease) && lease.primary?.member !== candidate)\n    return {",
    also: [
      {
        file: "decide/proof.ts",
        find: "if (report.seal.position < lease.durable.position && !isPublished(lease, member)) return;",
        replace: "",
      },
    ],
  },
  {
    name: "a claim erases the primary before",
    trap: 7,
    file: "machine/claiming.ts",
    find: "    renewal: 0,\n    basis,\n",
    replace:
      "    renewal: 0,\n    basis,\n    primary: { member, incarnation: inspection?.incarnation ?? '', epoch: decision.epoch },\n    durable: { ...lease.record.durable, acknowledgements: 0, standbys: [] },\n",
  },
  {
    name: "a write without an answer is taken for refused",
    trap: 8,
    file: "machine/lease-write.ts",
    find: "return write !== null || mayStillApply || isRestarted;",
    replace: "return false;",
  },
  {
    name: "an older record overwrites a newer one",
    trap: 9,
    file: "machine/machine.ts",
    find: "if (!current || revision <= current.leaseRevision) return;",
    replace: "if (!current) return;",
  },
  {
    name: "a standby follows a primary that has not committed",
    trap: 10,
    file: "machine/follower.ts",
    find: `if (lease.record.phase === "committed") return followPrimary(context, draft, lease);`,
    replace: "return followPrimary(context, draft, lease);",
  },
  // ------------------------------------------------------------------ fence
  {
    name: "the lease is given up without a fence",
    trap: 0,
    file: "machine/relinquish.ts",
    find: "  if (!holderState.isMemberStopped) {\n",
    replace: "  if (false) {\n",
  },
  {
    name: "a fence without an answer is taken for confirmed",
    trap: 0,
    file: "machine/local-member.ts",
    find: `    case "end":\n      if (!ok) return;\n`,
    replace: `    case "end":\n`,
  },
  {
    name: "the fencer's deadline is later than the lease allows",
    trap: 0,
    file: "machine/fencing.ts",
    find: "const deadline = holderDeadlines(confirmedAt(holderState), profileOf(context, draft)).stopAt;",
    replace:
      "const deadline = holderDeadlines(confirmedAt(holderState), profileOf(context, draft)).stopAt + context.state.topology.profile.leaseMs;",
  },
  {
    name: "the gate is told to pass for longer than the lease",
    trap: 0,
    file: "machine/fencing.ts",
    find: "const readsUntil = Math.min(freezeAt, shortAt);",
    replace: "const readsUntil = Math.min(freezeAt + context.state.topology.profile.leaseMs, shortAt);",
    also: [
      {
        file: "machine/fencing.ts",
        find: `cutAt: wanted === "closed" ? context.at : stopAt,`,
        replace: `cutAt: wanted === "closed" ? context.at : stopAt + context.state.topology.profile.leaseMs,`,
      },
    ],
  },
  {
    name: "the gate holds no earlier than it cuts",
    trap: 0,
    file: "machine/fencing.ts",
    find: "const readsUntil = Math.min(freezeAt, shortAt);",
    replace: "const readsUntil = Math.min(stopAt, shortAt);",
  },
  {
    name: "a standby's fencer is never disarmed",
    trap: 0,
    file: "machine/fencing.ts",
    find: `  context.commands.push({ kind: "disarm", member, epoch });\n`,
    replace: "",
  },
  {
    name: "whoever is not the holder lets its primary run",
    trap: 0,
    file: "machine/follower.ts",
    find: `if (state !== "primary" && !promoting) return false;`,
    replace: "if (!promoting) return false;",
  },
  {
    name: "writes are never thawed",
    trap: 0,
    file: "machine/holder.ts",
    find: `runOp(context, draft, { kind: "thaw" }, context.state.timing.endWithinMs);`,
    replace: "",
  },
  // ------------------------------------------------------------------ lease
  {
    name: "an observer waits half a lease",
    trap: 0,
    file: "lease/lease.ts",
    find: "return (seen.sentBy ?? seen.seenAt) + observedLeaseMs(seen.record, effectiveProfile(seen.record, profile));",
    replace: "return seen.seenAt + profile.leaseMs * 0.5;",
  },
  {
    name: "a fitted lease gets short at once",
    trap: 0,
    file: "lease/lease.ts",
    find: "Math.max(wantedMs, Math.ceil(beforeMs - sinceMs))",
    replace: "wantedMs",
    plan: "lease9-short-at-once.json",
  },
  {
    name: "whoever has just started takes the lease for expired",
    trap: 0,
    file: "machine/machine.ts",
    find: "withSendTime({ record, revision, seenAt: context.at },",
    replace:
      "withSendTime({ record, revision, seenAt: context.state.storeLoaded ? context.at : context.at - 60_000 },",
    plan: "lease2-read-long-after-the-start.json",
  },
  {
    name: "an observer counts from when it first saw the epoch",
    trap: 0,
    file: "machine/machine.ts",
    find: "withSendTime({ record, revision, seenAt: context.at },",
    replace:
      "withSendTime({ record, revision, seenAt: before?.epoch === record.epoch ? (draft.lease?.seenAt ?? context.at) : context.at },",
  },
  {
    name: "the holder counts from the reply",
    trap: 0,
    file: "machine/lease-write.ts",
    find: "  confirmRenewal(draft, write);\n  return write;",
    replace: "  confirmRenewal(draft, { ...write, sentAt: context.at });\n  return write;",
  },
  {
    name: "the holder stops when the lease ends, not before",
    trap: 0,
    file: "lease/lease.ts",
    find: "stopAt: sentAt + profile.stopMs",
    replace: "stopAt: sentAt + profile.leaseMs * 1.05",
  },
  {
    name: "a holder that restarts takes its lease for renewed",
    trap: 0,
    file: "machine/holder.ts",
    find: "initHolderState(draft, record, context.at, Number.NEGATIVE_INFINITY, configured);",
    replace: "initHolderState(draft, record, context.at, context.at, configured);",
  },
  {
    name: "two tries of one renewal are one",
    trap: 0,
    file: "machine/machine.ts",
    find: "const isOwnWrite = write !== null && record?.stamp === write.record.stamp;",
    replace:
      "const isOwnWrite = write !== null && record?.renewal === write.record.renewal && record.epoch === write.record.epoch && record.phase === write.record.phase && record.holder === write.record.holder;",
  },
  {
    name: "one region's word is a majority",
    trap: 0,
    file: "decide/claim.ts",
    find: "if (votes < needed)",
    replace: "if (votes < Math.min(1, needed))",
  },
  {
    name: "a claim counts votes by the file of who claims",
    trap: 0,
    file: "model/voters.ts",
    find: "return voters ? groupVotersByRegion(voters) : votersByRegionOf(topology);",
    replace: "return votersByRegionOf(topology);",
    plan: "voter2-two-files.json",
  },
  {
    name: "an observer waits for the lease of its own file",
    trap: 0,
    file: "lease/lease.ts",
    find: "return Math.max(profile.leaseMs, leaseMs) * (1 + profile.maxClockDriftRatio);",
    replace: "return profile.leaseMs * (1 + profile.maxClockDriftRatio);",
    plan: "lease8-two-profiles.json",
  },
  {
    name: "a shorter lease counts while the fencer has the deadline of the longer one",
    trap: 0,
    file: "lease/lease.ts",
    find: 'return phase !== "claimed" && beforeMs < runsForMs ? profile.leaseMs : Math.max(beforeMs, profile.leaseMs);',
    replace: "return profile.leaseMs;",
    plan: "lease8-shorter.json",
  },
  {
    name: "regions without an agent count as votes that are missing",
    trap: 0,
    file: "model/voters.ts",
    find: "const all = votingHosts(topology).map(voterIdOf);",
    replace: "const all = topology.regions.map(({ name }) => name);",
  },
  {
    name: "a claim takes the epoch that is there",
    trap: 0,
    file: "decide/claim.ts",
    find: "epoch: highestEpoch + 1,",
    replace: "epoch: highestEpoch,",
  },
  {
    name: "a record that vanished is a data store without a past",
    trap: 0,
    file: "machine/bootstrap.ts",
    find: "const because = whyNoBootstrap(context, draft);",
    replace: `const because = "";`,
  },
  // ------------------------------------------------------------------ peers
  {
    name: "a promise to a peer is forgotten",
    trap: 0,
    file: "machine/follower.ts",
    find: "const isPromised = context.at < draft.promisedUntil &&",
    replace: "const isPromised = context.at < draft.promisedUntil - 3_600_000 &&",
  },
  {
    name: "one promise is a majority",
    trap: 0,
    file: "model/voters.ts",
    find: "return majorityOf(voters) <= regions",
    replace: "return Math.min(2, majorityOf(voters)) <= regions",
  },
  {
    name: "a promise counts from when it came",
    trap: 0,
    file: "machine/lease-extension.ts",
    find: "patchHolderState(draft, { extendedAt: granted.sentAt });",
    replace: "patchHolderState(draft, { extendedAt: context.at + 1500 });",
  },
  {
    name: "a renewal that nobody waited for counts from later than it was sent",
    trap: 0,
    file: "machine/lease-write.ts",
    find: "if (write) confirmRenewal(draft, write);",
    replace: "if (write) confirmRenewal(draft, { ...write, sentAt: write.sentAt + 2000 });",
  },
  {
    name: "whoever says that nothing is new is taken for a store that takes writes",
    trap: 0,
    file: "machine/machine.ts",
    find: "      context.state.lastStoreResponseAt = context.at;\n      return wasStoreLost",
    replace: "      markStoreAvailable(context);\n      return wasStoreLost",
  },
  {
    name: "a promise is given after the vote",
    trap: 0,
    file: "machine/lease-extension.ts",
    find: "if (hasVoted(context, draft) || draft.write)",
    replace: "if (draft.write)",
  },
  // ------------------------------------------------------------------ proof
  {
    name: "a seal of another time counts",
    trap: 0,
    file: "decide/proof.ts",
    find: "if (!isSealedAt(report, sealRevision)) return;",
    replace: "if (!report.seal || !sealRevision) return;",
  },
  {
    name: "a copy need not be sealed",
    trap: 0,
    file: "decide/proof.ts",
    find: "if (!isSealedAt(report, sealRevision)) return;\n    if (report.seal.position < flushed) return;",
    replace: "if (report.position < flushed) return;",
    also: [
      {
        file: "decide/proof.ts",
        find: "if (report.seal.position < lease.durable.position && !isPublished(lease, member)) return;",
        replace: "if (report.position < lease.durable.position && !isPublished(lease, member)) return;",
      },
      {
        file: "decide/proof.ts",
        find: "  members.push({ member, position: report.seal.position });",
        replace: "members.push({ member, position: report.position });",
      },
    ],
  },
  {
    name: "the last position of an orderly end need not be had",
    trap: 0,
    file: "decide/proof.ts",
    find: `report.state === "standby" && report.position >= lease.durable.position;`,
    replace: `report.state === "standby";`,
    also: [
      {
        file: "decide/proof.ts",
        find: "if (sealedCandidate.position < requiredPosition(lease))\n    return {",
        replace:
          "if (sealedCandidate.position < requiredPosition(lease) && !lease.durable.final)\n    return {",
      },
    ],
  },
  {
    name: "an agent that was started on a copy of the host gives the lease up",
    trap: 0,
    file: "machine/relinquish.ts",
    find: "  if (mayBePrimaryElsewhere(context, draft, holderState, lease)) return;\n",
    replace: "",
  },
  {
    name: "an agent that was started on a copy of the host gives a claim up",
    trap: 0,
    file: "machine/holder.ts",
    find: "      cloneWatchSince: context.at,\n",
    replace: `      ...(record.phase === "committed" && { cloneWatchSince: context.at }),\n`,
    plan: "holder8-copy-during-a-claim.json",
  },
  {
    name: "a primary that was put back while it ran goes on",
    trap: 0,
    file: "machine/holder.ts",
    find: "0 < inserted && inserted < flushed",
    replace: "inserted < 0 && inserted < flushed",
  },
  {
    name: "a copy that was put back counts like any other",
    trap: 0,
    file: "decide/proof.ts",
    find: "    if (report.seal.position < flushed) return;\n",
    replace: "",
  },
  {
    name: "one copy fewer is proof enough",
    trap: 0,
    file: "decide/proof.ts",
    find: "const needed = sealsNeeded(lease.durable);",
    replace: "const needed = Math.max(1, sealsNeeded(lease.durable) - 1);",
  },
  {
    name: "any of the sealed copies may lead, not the furthest",
    trap: 0,
    file: "decide/proof.ts",
    find: "entry.position <= sealedCandidate.position && isPublished(lease, entry.member)",
    replace: "isPublished(lease, entry.member)",
    also: [
      {
        file: "model/promotion.ts",
        find: "b.position - a.position ||",
        replace: "",
      },
    ],
  },
  {
    name: "every end is an orderly end",
    trap: 0,
    file: "machine/relinquish.ts",
    find: "const durable = final === null ? record.durable : { ...record.durable, position: final, final: true };",
    replace:
      "const durable = { ...record.durable, position: final ?? record.durable.position, final: true };",
  },
  {
    name: "the orderly end tells an older position",
    trap: 0,
    file: "machine/local-member.ts",
    find: "          finalPosition: outcome.position,",
    replace: "          finalPosition: (draft.lease?.record.durable.position ?? 0),",
  },
  {
    name: "an asynchronous copy is trusted below the published position",
    trap: 0,
    file: "decide/proof.ts",
    find: "if (sealedCandidate.position < requiredPosition(lease))\n    return {",
    replace: "if (!asynchronous && sealedCandidate.position < requiredPosition(lease))\n    return {",
    plan: "proof5-only-the-lagging-standby-is-left.json",
    // The rule matters when a lagging standby stays published, as it does under a primary of 0.6.0. That alone is safe.
    also: [
      { file: "machine/asynchronous/asynchronous.ts", find: "[timely, candidates]", replace: "[candidates]" },
    ],
  },
  {
    name: "a region that the rows may not be in may lead",
    trap: 0,
    file: "model/topology.ts",
    find: "if (jurisdictions.length === 0 ||",
    replace: "if (jurisdictions.length <= 9 ||",
  },
  {
    name: "a store that was restored from an older snapshot is evidence",
    trap: 0,
    file: "decide/claim.ts",
    find: "  if (lease.epoch < highestEpoch)\n",
    replace: "  if (lease.epoch < highestEpoch - 1000)\n",
  },
  {
    name: "a store that was restored within an epoch is evidence",
    trap: 0,
    plan: "s1-restored-within-an-epoch.json",
    file: "decide/claim.ts",
    find: "if (onDisk <= published) return",
    replace: "if (onDisk <= published + 1000) return",
  },
  {
    name: "an agent that is started anew takes for new what is on no copy",
    trap: 0,
    file: "machine/holder.ts",
    find: "walSampledAt: context.at - Math.max(draft.dataStore.rpoMs, record.durable.rpo?.maxMs ?? 0),",
    replace: "walSampledAt: context.at,",
  },
  // ------------------------------------------------------------------ copies
  {
    name: "copies are published before PostgreSQL waits for them",
    trap: 0,
    file: "act/quorum.ts",
    find: `return sameSet(published, weaker) ? { kind: "configure", set: wanted } : { kind: "publish", set: weaker };`,
    replace: `return sameSet(published, wanted) ? { kind: "configure", set: wanted } : { kind: "publish", set: wanted };`,
  },
  {
    name: "PostgreSQL waits for fewer before that is published",
    trap: 0,
    file: "act/quorum.ts",
    find: `return sameSet(published, weaker) ? { kind: "configure", set: wanted } : { kind: "publish", set: weaker };`,
    replace: `return { kind: "configure", set: sameSet(published, weaker) ? wanted : wanted };`,
  },
  {
    name: "a quorum is in force when it is ordered",
    trap: 0,
    file: "machine/replication-quorum.ts",
    find: "patchHolderState(draft, { configured: set, configuredAt: NEVER });",
    replace: "patchHolderState(draft, { configured: set });",
  },
  {
    name: "copies are published with a position from before they counted",
    trap: 0,
    file: "machine/replication-quorum.ts",
    find: "const position = strengthened\n    ? Math.max(record.durable.position, set.acknowledgements > 0 ? inspection.inserted : inspection.position)\n    : record.durable.position;",
    replace: "const position = record.durable.position;",
  },
  {
    name: "a new primary publishes copies that it does not wait for",
    trap: 0,
    file: "machine/holder.ts",
    find: "      acknowledgements,\n      standbys: acknowledgements > 0 ? names(quorum.standbys) : [],",
    replace: "      acknowledgements: 0,\n      standbys: [],",
  },
  {
    name: "the position of the primary is published, not that of its copies",
    trap: 0,
    file: "machine/replication-quorum.ts",
    find: "  return flushed[count - 1] ?? 0;",
    replace: "  return flushed[count - 1] === undefined ? 0 : inspection.position;",
  },
  {
    name: "a copy that is gone is waited for, for ever",
    trap: 0,
    file: "machine/replication-quorum.ts",
    find: "const isPastGrace = !isManaged && until <= context.at;",
    replace: "const isPastGrace = false;",
  },
  {
    name: "a diverged copy tries to follow, for ever",
    trap: 0,
    file: "machine/local-member.ts",
    find: `if (outcome.kind === "failed" && outcome.mustRejoin)`,
    replace: "if (false)",
    also: [
      {
        file: "machine/timing.ts",
        find: "rejoinAfterMs: Math.max(6 * leaseMs, 15_000),",
        replace: "rejoinAfterMs: 3_600_000,",
      },
    ],
  },
  // ------------------------------------------------------------------ promotion and change
  {
    name: "an epoch is committed before anybody is promoted",
    trap: 0,
    file: "machine/holder.ts",
    find: "  const { promoted } = holderState;\n",
    replace:
      '  const promoted = holderState.promoted ?? { position: record.durable.position, incarnation: draft.local.inspection?.incarnation ?? "", fork: undefined };\n',
  },
  {
    name: "a gate that was left open stays open for the next epoch",
    trap: 0,
    file: "machine/holder.ts",
    find: `  sendGateMode(context, draft, "closed");\n  if (draft.proof?.isProvisional`,
    replace: "  if (draft.proof?.isProvisional",
    // An order for the next epoch closes the previous epoch's sessions, whatever its mode.
    also: [{ file: "machine/holder.ts", find: `    sendGateMode(context, draft, "login");\n`, replace: "" }],
  },
  {
    name: "while its commit is on its way a writer is open to all",
    trap: 0,
    file: "machine/holder.ts",
    find: `sendGateMode(context, draft, "login");`,
    replace: `sendGateMode(context, draft, "open");`,
  },
  {
    name: "the gate opens before the epoch is committed",
    trap: 0,
    file: "machine/fencing.ts",
    find: 'if (!holderState || isGivingUpLease(holderState) || draft.lease?.record.phase !== "committed") return;',
    replace: "if (!holderState || isGivingUpLease(holderState)) return;",
    also: [
      {
        file: "machine/holder.ts",
        find: "  renewIfDue(context, draft);\n  if (holderState.renewedAt",
        replace:
          "  sendGateMode(context, draft);\n  renewIfDue(context, draft);\n  if (holderState.renewedAt",
      },
    ],
  },
  {
    name: "an older inspection overwrites what an operation has changed",
    trap: 0,
    file: "machine/local-member.ts",
    find: "if (startedAt < local.changedAt || startedAt < local.inspectionStartedAt) return;",
    replace: "",
  },
  {
    name: "a freeze that fails is tried again at once",
    trap: 0,
    file: "machine/timing.ts",
    find: "fencingRetryMs: 150,",
    replace: "fencingRetryMs: 0,",
  },
  {
    name: "a primary that is hung is waited for, for ever",
    trap: 0,
    file: "machine/holder.ts",
    find: "    if (context.at < until) return scheduleWakeUp(draft, until);\n    return giveUpLease(draft, ",
    replace: "    if (context.at < since + 3_600_000) return;\n    return giveUpLease(draft, ",
    also: [
      {
        file: "machine/holder.ts",
        find: 'if (inspection.state === "primary" || isStopping(draft)) renewIfDue(context, draft);',
        replace: "renewIfDue(context, draft);",
      },
    ],
  },
  {
    name: "a copy that was promoted itself is taken for a part of the other",
    plan: "proof6-promoted-behind-the-best.json",
    trap: 0,
    file: "machine/follow-primary.ts",
    find: "  if (diskEpochOf(inspection) > claim.primaryEpoch) return null;\n",
    replace: "",
  },
  {
    name: "whoever cannot lead does not say so",
    trap: 0,
    file: "machine/claiming.ts",
    find: `draft.waitReason = \`\${member} cannot take over: its state is \${inspection?.state ?? "unknown"}\`;`,
    replace: `draft.waitReason = "";`,
  },
  // ------------------------------------------------------------------ routing
  {
    name: "one vantage point's word takes a region out",
    trap: 0,
    file: "judge/judge.ts",
    find: "const needed = Math.max(majorityOf(credible), Math.min(2, existing));",
    replace: "const needed = 1;",
  },
  {
    name: "an observer that is cut off accuses everybody",
    trap: 0,
    file: "judge/judge.ts",
    find: `return observations.length > 1 && observations.every((observation) => observation === "down");`,
    replace: "return false;",
    also: [
      {
        file: "judge/judge.ts",
        find: "const needed = Math.max(majorityOf(credible), Math.min(2, existing));",
        replace: "const needed = 1;",
      },
    ],
  },
  {
    name: "the last words of the dead are counted",
    trap: 0,
    file: "machine/observations.ts",
    find: "const fresh = agent !== undefined && agent.aliveSince < agent.seenAt && isAlive(context, host);",
    replace: "const fresh = agent !== undefined && isAlive(context, host);",
    plan: "verdict1-old-record.json",
    also: [
      {
        file: "machine/observations.ts",
        find: "if (host === self) return { region: host, fresh: true, ...localObservations(context) };",
        replace: "",
      },
    ],
  },
  {
    name: "a request is told to be done, whoever leads",
    trap: 0,
    file: "machine/switchover.ts",
    find: "const reached =",
    replace: "const reached = true ? true :",
  },
  {
    name: "an older routing table is taken",
    trap: 0,
    file: "traffic/accept.ts",
    find: "const refusal = (current && refuseOrder(current, next)) ?? refuseContent(next);",
    replace: "const refusal = refuseContent(next);",
    also: [
      {
        file: "machine/routing.ts",
        find: "(signed.table.generation > (routing.signed?.table.generation ?? 0) ||",
        replace: "(true ||",
      },
      { file: "machine/routing.ts", find: "  if (revision <= routing.revision) return;\n", replace: "" },
    ],
  },
  {
    name: "two routing tables bear one generation",
    trap: 0,
    file: "traffic/compile.ts",
    find: "generation: last + 1,",
    replace: "generation: Math.max(1, last),",
  },
  // ------------------------------------------------------------------ the copy of the WAL
  {
    name: "the copy of the WAL is given up with the end that only it has",
    trap: 0,
    file: "decide/proof.ts",
    find: "if (source === undefined || position < source.position) return members;",
    replace: "if (source === undefined) return members;",
    also: [
      {
        file: "machine/claiming.ts",
        find: "position: source.position,",
        replace: "position: inspection.position,",
      },
    ],
  },
  {
    name: "what a copy has taken over counts as if it had received it",
    trap: 0,
    file: "decide/proof.ts",
    find: "isFetchedOnly: true",
    replace: "isFetchedOnly: undefined",
    plan: "proof8-put-back-and-completed.json",
  },
  {
    name: "nobody takes over what only the copy of the WAL has",
    trap: 0,
    file: "machine/claiming.ts",
    find: "if (fetchMissingWal(context, draft, lease, sealRevision)) return;",
    replace: "",
  },
  // ------------------------------------------------------------------ stalled and slow storage
  {
    name: "a stalled primary is never replaced",
    trap: 0,
    file: "machine/holder.ts",
    find: "if (stall) return giveUpLease(draft, stall.because);",
    replace: "",
  },
  {
    name: "a short freeze counts as stalled storage",
    trap: 0,
    file: "observe/storage.ts",
    find: "policy.stalledAfterMs <= stalledMs",
    replace: "2000 <= stalledMs",
  },
  {
    name: "a lack of CPU time counts as stalled storage",
    trap: 0,
    file: "observe/storage.ts",
    find: "if (isStarved) return 0;",
    replace: "",
  },
  {
    name: "overload counts as stalled storage",
    trap: 0,
    file: "observe/storage.ts",
    find: "return isBusy ? 1 / busyFactor : 1;",
    replace: "return 1;",
  },
  {
    name: "overload counts as slow storage",
    trap: 0,
    file: "observe/storage.ts",
    find: "!sample.isBusy && ",
    replace: "",
  },
  {
    name: "a lack of CPU time counts as slow storage",
    trap: 0,
    file: "observe/storage.ts",
    find: "controlFactor * controlMs",
    replace: "0",
  },
  {
    name: "a standby with stalled storage is a target",
    trap: 0,
    file: "decide/successors.ts",
    find: " && report.storage?.waitingMs === undefined",
    replace: "",
  },
  {
    name: "slow storage is left for storage that is as slow",
    trap: 0,
    file: "decide/storage.ts",
    find: "return slowAboveMs <= slowMs && fastMs * slowFactor <= slowMs;",
    replace: "return true;",
    also: [{ file: "decide/storage.ts", find: 'report.storage?.condition === "ok" &&\n', replace: "" }],
  },
  {
    name: "storage moves a primary in every mode",
    trap: 0,
    file: "decide/voluntary-move.ts",
    find: 'if (mode !== "auto") return',
    replace: "if (false) return",
  },
  {
    name: "storage moves have no hold-down",
    trap: 0,
    file: "decide/voluntary-move.ts",
    find: "ageMs < policy.holdDownMs",
    replace: "ageMs < 0",
  },
  {
    name: "storage moves have no daily limit",
    trap: 0,
    file: "decide/voluntary-move.ts",
    find: "policy.perDayMax <= moveAgesMs.length",
    replace: "false",
  },
  {
    name: "a new holder forgets the storage moves",
    trap: 0,
    file: "machine/holder.ts",
    find: "...(record.storageMoves && { storageMoves: record.storageMoves }),",
    replace: "",
  },
  ...hostMutants,
  ...rpoMutants,
  ...shortDeadlineMutants,
  ...troubleMutants,
];
