/** Diagnoses data stores, their members and their archives. */

import { stalledReplicationKey } from "../../model/database/active-active.ts";
import { lostWritesAdvice } from "../../model/database/loss.ts";
import { type Diagnostic, diagnostic } from "../../model/diagnostic.ts";
import { hostOf } from "../../model/hosts.ts";
import type { RegionName } from "../../model/id.ts";
import { livenessOf } from "../../model/liveness.ts";
import { hasError, memberDiagnostics, readOnlyStateOf } from "../../model/member-diagnostic.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import { lowFreePercent } from "../../model/record.ts";
import { hostScope } from "../../model/scope.ts";
import { isInMaintenance, isUnserved } from "../../model/shutdown-blockers.ts";
import {
  type DataStoreView,
  hostViews,
  isBlocked,
  lacksPrimary,
  type MemberView,
  memberAndWalCopyViews,
  type StatusView,
} from "../../model/status.ts";
import type { SpanMs } from "../../model/time.ts";
import { isSilent, reachesMajority, unlessPlanned } from "./condition.ts";

/** Whether an operator has confirmed that the primary runs without a standby during maintenance. */
function isPlannedAlone({ members }: DataStoreView, { regions }: StatusView): boolean {
  return hostViews({ regions }).some(
    ({ name, drains = [] }) =>
      members.some((member) => hostOf(member) === name) &&
      drains.some(({ maintenance }) => maintenance?.alone),
  );
}

/** Whether all missing redundancy is in regions under maintenance. */
function isPlannedLack(store: DataStoreView, view: StatusView): boolean {
  const worked = hostViews(view)
    .filter((one) => isInMaintenance(one) && one.hasAgent !== false)
    .map(({ name }) => name);
  return (
    worked.length > 0 &&
    hostViews(view).every(({ name }) => worked.includes(name) || !isSilent(view, name)) &&
    memberAndWalCopyViews(store).every(
      (copy) => worked.includes(hostOf(copy)) || isHealthyMember(copy, store),
    )
  );
}

export function storeConditions(store: DataStoreView, view: StatusView): readonly Diagnostic[] {
  const { isStoreLost, region } = view;
  const { name, primary, frozen, takeover, losses = [], early, passwords, phase, stalled } = store;
  const found: Diagnostic[] = [];
  if (store.isPausePlanned)
    found.push(
      diagnostic(
        "planned-pause",
        name,
        "notice",
        `clients of ${name} wait for a planned change of its PostgreSQL version`,
        `to watch its progress: holdfast upgrade postgres ${name}`,
      ),
    );
  // Before the first lease there is no primary to lose, and after "holdfast release" the data store is
  // unmanaged.
  else if (lacksPrimary({ primary, phase }) && !isUnserved(store, view))
    found.push(
      diagnostic(
        "writes-elsewhere",
        name,
        "warning",
        `${store.members[0]?.region} accepts no writes to ${store.partOf}: its clients write in another region`,
      ),
    );
  // An agent that has started without the control store knows no lease, but may have found that there is no primary.
  else if (lacksPrimary({ primary, phase }) || (phase === "none" && store.members.some(readOnlyStateOf)))
    found.push(
      diagnostic(
        "writes-stopped",
        name,
        "error",
        isStoreLost
          ? `the agent of ${region} does not know whether writes to ${name} are served: it has lost the control store`
          : `writes to ${name} are not served${reachesMajority(view) ? "" : `, as far as ${region} can tell`}${store.holding && `: ${store.holding}`}`,
      ),
    );
  if (frozen && primary !== null)
    found.push(
      diagnostic("writes-held", name, "error", `writes to ${name} are held`, holdAdvice(store, view)),
    );
  if (isBlocked(store) && !frozen)
    found.push(
      diagnostic(
        "commits-blocked",
        name,
        "error",
        `writes to ${name} are not served: ${stalled}`,
        store.holding,
      ),
    );
  const isStuck = isMissingStandbys(store, view);
  if (isStuck)
    found.push(
      diagnostic(
        "writes-stalled",
        name,
        "error",
        `writes to ${name} may wait: ${stalled}`,
        "bring back the agents and standbys that are missing",
      ),
    );
  // A data store in one region was never meant to survive its loss; `holdfast check` says so.
  const isRegional = store.members.every((member) => member.region === primary?.region);
  const worst = (isRegional && store.survival?.[1]) || takeover;
  if (worst?.needs === "repair" && !isStuck && !isStoreLost) {
    const isAlone = commitsAlone(store, view);
    const isOff = store.rpo?.state === "off";
    // A broken objective is not listed as a mere effect of a lost region, which can wait until morning.
    const region = isAlone ? undefined : missingWith(store, view);
    found.push(
      diagnostic(
        "unprotected",
        name,
        isPlannedAlone(store, view) || isPlannedLack(store, view) ? "notice" : "error",
        `${name} is not protected: ${isAlone && !isOff ? "its RPO is zero, but commits wait for no standby; " : ""}${worst.text}`,
        view.regions.some((one) => !["heard", "none"].includes(livenessOf(one)))
          ? "bring back the agents and standbys that are missing, unless they are already starting"
          : isOff
            ? "it is protected again once a standby in another region keeps up: check that standby, its link, and the rate of writes"
            : "after a start or a change of primary, wait until the standbys stream again; else bring them back",
        { ...(region !== undefined && { region }), ...(isAlone && { variant: "commits-alone" }) },
      ),
    );
  }
  if (worst?.missedRtoMs !== undefined)
    found.push(
      diagnostic(
        "slow-takeover",
        name,
        "warning",
        `a failover of ${name} would miss its RTO of ${describeSpan(worst.missedRtoMs)}: ${worst.member ?? worst.region} must replay WAL for about ${describeSpan(worst.replayMs ?? 0)}`,
        "no write is at risk; slow down bulk writes, or give the standby faster storage or more memory",
      ),
    );
  for (const loss of losses)
    found.push(diagnostic("writes-lost", loss.id, "warning", loss.text, lostWritesAdvice(loss)));
  if (early) found.push(diagnostic("early-commits", name, "warning", `${name}: ${early}`));
  if (passwords) found.push(diagnostic("passwords", name, "warning", passwords));
  return found;
}

/** Empty for a lease that was not renewed in time: either a renewal follows shortly, or another region takes over. */
function holdAdvice(store: DataStoreView, view: StatusView): string {
  const { rpo, isStrict, members, primary } = store;
  if (rpo?.state !== "held") return "";
  const repair = "bring back its standbys: they are too far behind for the RPO";
  if (view.isStoreLost) return isStrict ? repair : `${repair}; or bring back the control store`;
  const standbys = members.filter(({ name }) => name !== primary?.member);
  const standby = standbys.find(({ region }) => region !== primary?.region) ?? standbys[0];
  if (!isStrict || !standby) return repair;
  return `${repair}; or, to continue without automatic failover, run: holdfast maintenance ${hostScope(view, hostOf(standby))} --begin --alone --reason "standby is behind"`;
}

/** Whether acknowledged writes exist only on the primary or in its region, against the objective. Hosts that have yet to join are not missed. */
function commitsAlone(
  { isRpoZero, rpo, durable, members, primary }: DataStoreView,
  view: StatusView,
): boolean {
  const joined = hostViews(view).flatMap((host) => (livenessOf(host) === "new" ? [] : host.name));
  const hasStandby = members.some(
    (member) => member.name !== primary?.member && joined.includes(hostOf(member)),
  );
  return hasStandby && (rpo?.state === "off" || (isRpoZero === true && durable.acknowledgements === 0));
}

/** Finds a silent region whose return would restore the data store's redundancy. */
function missingWith(store: DataStoreView, view: StatusView): RegionName | undefined {
  if (
    !memberAndWalCopyViews(store).every(
      (copy) => isSilent(view, hostOf(copy)) || isHealthyMember(copy, store),
    )
  )
    return undefined;
  return view.regions.find((one) => livenessOf(one) === "silent")?.name;
}

export function isHealthyMember(copy: MemberView, { primary }: DataStoreView): boolean {
  return copy.name === primary?.member || (copy.streaming && !hasError(copy));
}

export function memberConditions(
  member: MemberView,
  { primary }: DataStoreView,
  view: StatusView,
): readonly Diagnostic[] {
  const { name, region } = member;
  // A region in maintenance sends no rows, and needs no operator.
  const severityOn = ({ code, severity }: Diagnostic) => {
    const source = view.regions.find((one) => code === stalledReplicationKey(one.name));
    return source ? unlessPlanned(view, source.name, severity) : severity;
  };
  const found = memberDiagnostics(member)
    .filter(({ severity }) => severity !== "info")
    .map((one) => {
      const { code, params } = one;
      // Unlike a reader or a delay, a pause blocks the replay without limit.
      const hasImpact = (code === "connections" && isFull(member)) || params.variant === "replay-paused";
      return diagnostic(code, name, severityOn(one), ...splitAdvice(name, one), {
        ...params,
        ...(hasImpact && { hurtsInMs: 0 }),
      });
    });
  const isStandby = member.role === "standby" || member.state === "hung";
  // Another condition reports a missing primary. A new primary may still be a standby in its agent's last
  // report.
  if (isStandby && !member.streaming && primary !== null && primary.member !== name)
    found.push(
      diagnostic(
        "not-streaming",
        name,
        unlessPlanned(view, hostOf(member), "warning"),
        `${name} does not stream from the primary`,
        member.because,
        { region },
      ),
    );
  return found;
}

/** The resumed replay may cancel the statement that resumed it. */
const resumeMayFail = 'a "conflict with recovery" error from the next command is harmless';

/** Splits a diagnostic into the problem, which becomes the alert's title, and the advice. */
function splitAdvice(name: string, { code, text, params }: Diagnostic): readonly [string, string] {
  const [wrong = text, ...remedy] = text.split(/; (?=to end it, |make room |start its consumer)/);
  // A service may read directly from the standby, which is not known here.
  return code === "replay-held"
    ? [
        `${name}: reads from it return old data: ${wrong}`,
        [
          "act now if a service reads from this standby",
          ...(params.variant === "replay-paused" ? [resumeMayFail] : []),
          ...remedy,
        ].join("; "),
      ]
    : [`${name}: ${wrong}`, remedy.join("; ")];
}

/** Reports a broken WAL copy, which would otherwise go unnoticed until the next failure. */
export function walCopyConditions(
  { name, walCopy, primary }: DataStoreView,
  view: StatusView,
): readonly Diagnostic[] {
  if (!walCopy || (primary === null && !walCopy.streaming)) return [];
  const { region } = walCopy;
  const report = (code: string, text: string, advice?: string) => [
    diagnostic(code, walCopy.name, unlessPlanned(view, hostOf(walCopy), "warning"), text, advice, { region }),
  ];
  if (!walCopy.streaming)
    return report(
      "not-streaming",
      `${walCopy.name} gets no WAL, so it cannot acknowledge commits if a member of ${name} fails now`,
      walCopy.because,
    );
  const { freePercent } = walCopy;
  if (freePercent === null || lowFreePercent <= freePercent) return [];
  return report(
    "disk",
    `${walCopy.name} keeps only the newest WAL, with ${freePercent} % of its disk free: a member that is offline cannot catch up from it`,
    `free space on the disk of its directory, on the host of ${walCopy.region}`,
  );
}

/** Applies only to strict data stores. Any other soon continues without its standbys, or fails over. */
function isMissingStandbys(store: DataStoreView, view: StatusView): boolean {
  const { isStrict, stalled, durable } = store;
  return (
    isStrict === true &&
    stalled !== undefined &&
    memberAndWalCopyViews(store).some(
      ({ name, isFailing, ...place }) =>
        durable.standbys.includes(name) && (isSilent(view, hostOf(place)) || isFailing),
    )
  );
}

function isFull({
  role,
  connectionsTaken = 0,
  connectionsMax = Number.POSITIVE_INFINITY,
}: MemberView): boolean {
  return role === "primary" && connectionsMax <= connectionsTaken;
}

/** A change of primary does not delay archiving for this long. */
const archiveLateMs: SpanMs = 60_000;
/** WAL is uploaded every five seconds, so by then a destination has failed at least twice in a row. */
const destinationLateMs: SpanMs = 15_000;
/** An archive lag above this is an unacceptable data loss, and pages. */
const archivePageMs: SpanMs = 900_000;
/** A small database has a new backup within seconds, but the disk that damaged the old one still needs an operator. */
const damagePageMs: SpanMs = 3_600_000;

export function archiveConditions(view: StatusView): readonly Diagnostic[] {
  return (view.archives ?? []).flatMap((archive) => {
    const { dataStore, place, behindMs, problem, restoreMs, restoreWithinMs, proof, undone } = archive;
    const where = `the archive of ${dataStore} in ${place}`;
    const subject = `${dataStore}/${place}`;
    const found: Diagnostic[] = [];
    const lateMs = archive.isPlaceFault ? destinationLateMs : archiveLateMs;
    if (problem !== "" && lateMs < (behindMs ?? archivePageMs))
      found.push(
        diagnostic(
          "archive",
          subject,
          archivePageMs < (behindMs ?? 0) ? "error" : "warning",
          `${where} ${archive.isBacklog ? "is behind" : "stands still"}: ${problem}`,
          archive.by !== "" && isSilent(view, archive.by)
            ? `bring back the agent of ${archive.by}, or give the archive another destination in the topology`
            : "remove the cause, or give the archive another destination in the topology",
          { hurtsInMs: archivePageMs },
        ),
      );
    if (archive.hasGap) {
      const hasOther = view.archives?.some(
        (one) => one.dataStore === dataStore && one.from !== null && one.problem === "",
      );
      found.push(
        diagnostic(
          "archive",
          `${subject}/gap`,
          hasOther ? "warning" : "error",
          `${where} has a gap: later writes cannot be restored from it until a new base backup is complete`,
          "the agents take that backup automatically; check that it succeeds, and see their logs for why the WAL is missing",
        ),
      );
    }
    if (archive.damage) {
      const { text, ageMs, isReplaced } = archive.damage;
      found.push(
        diagnostic(
          "archive",
          `${subject}/damage`,
          isReplaced && damagePageMs < ageMs ? "notice" : "error",
          `${where} is damaged: ${text}`,
          `${isReplaced ? "a new full backup has replaced it" : "the agents are taking a new full backup"}; find the cause, and look for more damage: holdfast backup verify --data-store ${dataStore} --from ${place}`,
        ),
      );
    }
    if (undone?.isPersistent && problem === "")
      found.push(diagnostic("archive", `${subject}/trial`, "warning", undone.text));
    if (undone?.kind === "back-up" && problem === "")
      found.push(diagnostic("archive", `${subject}/backup`, "warning", undone.text));
    if (archive.unchecked && problem === "")
      found.push(
        diagnostic(
          "archive",
          `${subject}/unchecked`,
          "warning",
          `${where} could not be checked for missing objects: ${archive.unchecked}`,
          `holdfast restore ${dataStore} --verify --from ${place}`,
        ),
      );
    if (archive.keyless)
      found.push(diagnostic("archive", `${subject}/key`, "warning", `${where}: ${archive.keyless}`));
    if (proof && proof.problem !== "")
      found.push(
        diagnostic(
          "archive",
          `${subject}/proof`,
          "warning",
          `${where} failed its trial restore: ${proof.problem}`,
          `holdfast restore ${dataStore} --verify --from ${place}`,
        ),
      );
    if (restoreMs !== null && restoreWithinMs !== null && restoreWithinMs < restoreMs)
      found.push(
        diagnostic(
          "archive",
          `${subject}/time`,
          "warning",
          `a restore from ${where} would take ${describeSpan(restoreMs)}, longer than the objective of ${describeSpan(restoreWithinMs)}`,
          "use a faster disk or archive destination, or a longer restoreWithin",
        ),
      );
    return found;
  });
}
