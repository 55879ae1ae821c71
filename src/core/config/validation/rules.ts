/** Runs the cross-field validation of a topology file, such as the checks for duplicates and disallowed regions. */

import { formatDuration } from "../../model/primitives/describe.ts";
import { latencyBoundsMs } from "../../model/review/outcomes.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { lacksAgent } from "../draft.ts";
import { planViolations } from "../plans/violations.ts";
import { activeActiveViolations } from "./active-active-rules.ts";
import { archiveViolations } from "./archive-rules.ts";
import { callViolations } from "./call-rules.ts";
import { degradationViolations } from "./degradation-rules.ts";
import { directoryConflicts } from "./directory-conflicts.ts";
import { dnsViolations } from "./dns-rules.ts";
import { findDuplicates } from "./duplicates.ts";
import { edgeViolations } from "./edge-rules.ts";
import { endpointViolations } from "./endpoint-rules.ts";
import { externalStoreViolations } from "./external-rules.ts";
import { followPrimaryViolations } from "./follow-primary-rules.ts";
import { hostViolations } from "./host-rules.ts";
import { findAddressCollisions } from "./listeners.ts";
import { isDefined, mayServe } from "./may-serve.ts";
import { postgresViolations } from "./postgres-rules.ts";
import { primaryOnlyViolations } from "./primary-only-rules.ts";
import { routeViolations } from "./route-rules.ts";
import { standbyViolations } from "./standby-rules.ts";
import { survivalViolations } from "./survival-rules.ts";
import { readYourWritesViolations, requestLimitViolations } from "./traffic-rules.ts";
import { walCopyViolations } from "./wal-copy-rules.ts";

export function findViolations(drafts: Drafts, baseDir: string): readonly Violation[] {
  return [
    ...findDuplicates(drafts),
    ...findAddressCollisions(drafts).certain,
    ...directoryConflicts(drafts, baseDir),
    ...memberPlacementViolations(drafts),
    ...hostViolations(drafts),
    ...survivalViolations(drafts),
    ...archiveViolations(drafts),
    ...walCopyViolations(drafts),
    ...followPrimaryViolations(drafts),
    ...primaryOnlyViolations(drafts),
    ...externalStoreViolations(drafts),
    ...standbyViolations(drafts),
    ...postgresViolations(drafts),
    ...activeActiveViolations(drafts),
    ...missingAgentViolations(drafts),
    ...serviceViolations(drafts),
    ...endpointViolations(drafts),
    ...routeViolations(drafts),
    ...callViolations(drafts),
    ...degradationViolations(drafts),
    ...edgeViolations(drafts),
    ...dnsViolations(drafts),
    ...tlsToIpAddressViolations(drafts),
    ...mailCredentialViolations(drafts),
    ...planDocumentViolations(drafts),
    ...freezeWindowViolations(drafts),
  ];
}

function freezeWindowViolations({ Guardrail }: Drafts): readonly Violation[] {
  return Guardrail.flatMap((draft) => {
    const { refuse } = draft.spec;
    if (refuse?.kind !== "between" || !refuse.from || !refuse.until || refuse.from < refuse.until) return [];
    const path = ["spec", "refuse", "between", "until"];
    const message = `${refuse.until} is not after ${refuse.from}`;
    return [{ draft, path, message, hint: "write the first day after the change freeze" }];
  });
}

function planDocumentViolations({
  Plan,
  Service,
  DataStore,
  ExternalDataStore,
  Region,
  Router,
}: Drafts): readonly Violation[] {
  const violations = planViolations(Plan, {
    services: new Map(
      Service.map(({ name = "", spec }) => [
        name,
        {
          journeys: (spec.journeys ?? []).flatMap((journey) => journey?.name ?? []),
          versions: (spec.endpoints ?? []).flatMap((endpoint) => endpoint?.version ?? []),
          levels: spec.levels?.steps?.length ?? 0,
        },
      ]),
    ),
    promotableRegions: new Map(
      [...DataStore, ...ExternalDataStore].map(({ name = "", spec }) => [
        name,
        (spec.members ?? []).flatMap((member) =>
          member && "promotable" in member && member.promotable === false ? [] : (member?.region ?? []),
        ),
      ]),
    ),
    routers: Router.flatMap(({ name }) => name ?? []),
    witnesses: new Set(Region.flatMap(({ name, spec }) => (spec.role === "witness" && name ? [name] : []))),
  });
  return violations.flatMap(({ index, ...violation }) => {
    const draft = Plan[index];
    return draft ? [{ ...violation, draft }] : [];
  });
}

function mailCredentialViolations(drafts: Drafts): readonly Violation[] {
  return drafts.Notification.flatMap((draft) => {
    const { to } = draft.spec;
    if (to?.kind !== "mail" || (to.user == null) === (to.passwordFile == null)) return [];
    const missing = to.user == null ? "user" : "passwordFile";
    const message = `a login needs a name and a password: ${missing} is missing`;
    return [{ draft, path: ["spec", "to", "mail"], message, hint: `add ${missing}, or remove the other` }];
  });
}

/** HAProxy can compare a certificate with a host name but not with an address. TLS to an address would not protect against interception. */
function tlsToIpAddressViolations(drafts: Drafts): readonly Violation[] {
  const [router] = drafts.Router;
  if (!router) return [];
  const related = { draft: router, path: ["kind"], label: "the data plane" };
  return drafts.Service.flatMap((draft) =>
    (draft.spec.endpoints ?? []).flatMap((endpoint, index) => {
      if (!/^https:\/\/(\[|[0-9.]+(:|$))/.test(endpoint?.url ?? "")) return [];
      const path = ["spec", "endpoints", index, "url"];
      const message = `${router.spec.plane?.kind ?? "another data plane"} cannot verify the certificate of an IP address`;
      const hint = "use the name in its certificate, such as https://orders.example.org:8443";
      return [{ draft, path, message, hint, related }];
    }),
  );
}

/** A member's region must have an agent, be in an allowed jurisdiction, and not be a witness. */
function memberPlacementViolations(drafts: Drafts): readonly Violation[] {
  const violations: Violation[] = [];
  for (const draft of drafts.DataStore) {
    const jurisdictions = (draft.spec.sovereignty?.jurisdictions ?? []).filter(isDefined);
    for (const [index, member] of (draft.spec.members ?? []).entries()) {
      const region = drafts.Region.find(({ name }) => name !== undefined && name === member?.region);
      if (region === undefined || member === undefined) continue;
      const path = ["spec", "members", index, "region"];
      const jurisdiction = region.spec.jurisdiction;
      const memberLabel = `member ${quote(member.name ?? String(index))}`;
      if (region.spec.role === "witness") {
        const hint =
          "a witness only monitors and votes: give the region another role, or put the member into another region";
        const related = { draft: region, path: ["spec", "role"], label: "a witness" };
        violations.push({
          draft,
          path,
          message: `${memberLabel} is in witness ${quote(region.name!)}`,
          hint,
          related,
        });
      }
      if (lacksAgent(region.spec) && region.spec.role !== "witness")
        violations.push({
          draft,
          path,
          message: `${memberLabel} is in ${quote(region.name!)}, which has no agent`,
          hint: "each PostgreSQL needs an agent: give the region one (spec.agent), or put the member into another region",
          related: { draft: region, path: ["metadata", "name"], label: "no spec.agent" },
        });
      if (jurisdiction !== undefined && jurisdictions.length > 0 && !jurisdictions.includes(jurisdiction)) {
        const message = `${memberLabel} is in jurisdiction ${quote(jurisdiction)}`;
        const hint = `its rows may be in ${jurisdictions.join(", ")} only`;
        const related = { draft, path: ["spec", "sovereignty", "jurisdictions"], label: "the limit" };
        violations.push({ draft, path, message, hint, related });
      }
    }
    violations.push(...backupRegionViolations(draft));
  }
  return violations;
}

/** Reports a topology without any agent, and witnesses or routers in a region without one. */
function missingAgentViolations(drafts: Drafts): readonly Violation[] {
  const agentless = drafts.Region.filter(({ spec }) => lacksAgent(spec));
  const [firstAgentless] = agentless;
  if (firstAgentless && agentless.length === drafts.Region.length) {
    const hint = "agents decide by majority: add spec.agent to three regions, such as 10.1.0.5:7400";
    return [{ draft: firstAgentless, path: ["spec"], message: "no region has an agent", hint }];
  }
  const witnesses = agentless.filter(({ spec }) => spec.role === "witness");
  const routers = drafts.Router.flatMap((draft) => {
    const region = agentless.find(({ name }) => name !== undefined && name === draft.spec.region);
    return region ? [{ draft, region }] : [];
  });
  return [
    ...witnesses.map((draft) => ({
      draft,
      path: ["spec", "role"],
      message: `witness ${quote(draft.name ?? "")} has no agent`,
      hint: "a witness needs an agent to monitor and vote: add its address, such as agent: 10.1.0.5:7400",
    })),
    ...routers.map(({ draft, region }) => ({
      draft,
      path: ["spec", "region"],
      message: `${quote(draft.name ?? "this router")} is in ${quote(region.name ?? "")}, which has no agent`,
      hint: "a Router gets its routing tables from an agent on the same machine: give the region one (spec.agent), or use an Edge",
      related: { draft: region, path: ["metadata", "name"], label: "no spec.agent" },
    })),
  ];
}

/**
 * Backups need a region with a member: only a member's host can take them, and its jurisdiction is already
 * checked.
 */
function backupRegionViolations(draft: Draft<"DataStore">): readonly Violation[] {
  const region = draft.spec.backups?.region;
  const regions = (draft.spec.members ?? []).map((member) => member?.region);
  if (region === undefined || regions.includes(region) || regions.includes(undefined)) return [];
  const path = ["spec", "backups", "region"];
  const message = `backups are stored in ${quote(region)}, but the data store has no member there`;
  const hint = `only the host of a member can take backups: choose one of ${[...new Set(regions)].join(", ")}`;
  return [{ draft, path, message, hint }];
}

function serviceViolations(drafts: Drafts): readonly Violation[] {
  const violations: Violation[] = [];
  const nonWitnessRegions = drafts.Region.filter(({ spec }) => spec.role !== "witness");
  for (const draft of drafts.Service) {
    const regions = (draft.spec.sovereignty?.regions ?? []).filter(isDefined);
    const jurisdictions = (draft.spec.sovereignty?.jurisdictions ?? []).filter(isDefined);
    const allowed = nonWitnessRegions
      .filter((region) => mayServe(region, regions, jurisdictions))
      .map(({ name }) => name);
    for (const [index, endpoint] of (draft.spec.endpoints ?? []).entries()) {
      const region = drafts.Region.find(({ name }) => name !== undefined && name === endpoint?.region);
      if (region === undefined || allowed.includes(region.name)) continue;
      const path = ["spec", "endpoints", index, "region"];
      const isWitness = region.spec.role === "witness";
      const message = `region ${quote(region.name!)} may not serve ${quote(draft.name ?? "this service")}`;
      const hint = isWitness
        ? "a witness only monitors and votes"
        : `its sovereignty allows ${allowed.filter(isDefined).join(", ") || "no region"}`;
      const related = isWitness
        ? { draft: region, path: ["spec", "role"], label: "a witness" }
        : { draft, path: ["spec", "sovereignty"], label: "the limit" };
      violations.push({ draft, path, message, hint, related });
    }
    if (allowed.length === 0 && nonWitnessRegions.length > 0 && regions.length + jurisdictions.length > 0) {
      const message = `no region may serve ${quote(draft.name ?? "this service")}`;
      const hint =
        "a region must match both sovereignty.regions and sovereignty.jurisdictions, and a witness cannot serve: extend one of the lists";
      violations.push({ draft, path: ["spec", "sovereignty"], message, hint });
    }
    violations.push(
      ...readYourWritesViolations(drafts, draft),
      ...requestLimitViolations(drafts, draft, (limitRegions, limitJurisdictions) =>
        nonWitnessRegions
          .filter(
            (region) => allowed.includes(region.name) && mayServe(region, limitRegions, limitJurisdictions),
          )
          .map(({ name }) => name),
      ),
    );
    const within = draft.spec.objectives?.latency?.within;
    if (within !== undefined && !latencyBoundsMs.includes(within))
      violations.push({
        draft,
        path: ["spec", "objectives", "latency", "within"],
        message: `edges cannot measure a latency objective of ${formatDuration(within)}`,
        hint: `use a bound of their histogram: ${latencyBoundsMs
          .filter((ms) => 10 <= ms)
          .map(formatDuration)
          .join(", ")}`,
      });
    for (const [index, journey] of (draft.spec.journeys ?? []).entries()) {
      if (journey?.timeout === undefined || journey.every === undefined || journey.timeout <= journey.every)
        continue;
      const path = ["spec", "journeys", index, "timeout"];
      const message = `timeout ${formatDuration(journey.timeout)} is longer than every ${formatDuration(journey.every)}`;
      violations.push({ draft, path, message, hint: "a synthetic check must end before its next run" });
    }
  }
  return violations;
}
