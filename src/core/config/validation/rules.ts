/** Checks the file for mistakes between fields: duplicates, and regions that are not allowed. */

import { formatDuration } from "../../model/primitives/describe.ts";
import { latencyBoundsMs } from "../../model/review/outcomes.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { lacksAgent } from "../draft.ts";
import { planViolations } from "../plans/violations.ts";
import { activeActiveViolations } from "./active-active-rules.ts";
import { archiveViolations } from "./archive-rules.ts";
import { degradationViolations } from "./degradation-rules.ts";
import { directoryConflicts } from "./directory-conflicts.ts";
import { dnsViolations } from "./dns-rules.ts";
import { findDuplicates } from "./duplicates.ts";
import { edgeViolations } from "./edge-rules.ts";
import { endpointViolations } from "./endpoint-rules.ts";
import { followPrimaryViolations } from "./follow-primary-rules.ts";
import { hostViolations } from "./host-rules.ts";
import { findAddressCollisions } from "./listeners.ts";
import { isDefined, mayServe } from "./may-serve.ts";
import { postgresViolations } from "./postgres-rules.ts";
import { routeViolations } from "./route-rules.ts";
import { standbyViolations } from "./standby-rules.ts";
import { survivalViolations } from "./survival-rules.ts";
import { requestLimitViolations } from "./traffic-rules.ts";
import { walCopyViolations } from "./wal-copy-rules.ts";

export function findViolations(drafts: Drafts, baseDir: string): readonly Violation[] {
  return [
    ...findDuplicates(drafts),
    ...findAddressCollisions(drafts).certain,
    ...directoryConflicts(drafts, baseDir),
    ...placements(drafts),
    ...hostViolations(drafts),
    ...survivalViolations(drafts),
    ...archiveViolations(drafts),
    ...walCopyViolations(drafts),
    ...followPrimaryViolations(drafts),
    ...standbyViolations(drafts),
    ...postgresViolations(drafts),
    ...activeActiveViolations(drafts),
    ...withoutAgent(drafts),
    ...services(drafts),
    ...endpointViolations(drafts),
    ...routeViolations(drafts),
    ...degradationViolations(drafts),
    ...edgeViolations(drafts),
    ...dnsViolations(drafts),
    ...unverifiable(drafts),
    ...halfLogins(drafts),
    ...plans(drafts),
    ...emptyTimes(drafts),
  ];
}

function emptyTimes({ Guardrail }: Drafts): readonly Violation[] {
  return Guardrail.flatMap((draft) => {
    const { refuse } = draft.spec;
    if (refuse?.kind !== "between" || !refuse.from || !refuse.until || refuse.from < refuse.until) return [];
    const path = ["spec", "refuse", "between", "until"];
    const message = `${refuse.until} is not after ${refuse.from}`;
    return [{ draft, path, message, hint: "write the first day after the change freeze" }];
  });
}

function plans({ Plan, Service, DataStore, Region, Router }: Drafts): readonly Violation[] {
  const found = planViolations(Plan, {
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
    leading: new Map(
      DataStore.map(({ name = "", spec }) => [
        name,
        (spec.members ?? []).flatMap((member) =>
          member?.promotable === false ? [] : (member?.region ?? []),
        ),
      ]),
    ),
    routers: Router.flatMap(({ name }) => name ?? []),
    witnesses: new Set(Region.flatMap(({ name, spec }) => (spec.role === "witness" && name ? [name] : []))),
  });
  return found.flatMap(({ index, ...breach }) => {
    const draft = Plan[index];
    return draft ? [{ ...breach, draft }] : [];
  });
}

function halfLogins(drafts: Drafts): readonly Violation[] {
  return drafts.Notification.flatMap((draft) => {
    const { to } = draft.spec;
    if (to?.kind !== "mail" || (to.user == null) === (to.passwordFile == null)) return [];
    const missing = to.user == null ? "user" : "passwordFile";
    const message = `a login needs a name and a password: ${missing} is missing`;
    return [{ draft, path: ["spec", "to", "mail"], message, hint: `add ${missing}, or remove the other` }];
  });
}

/** HAProxy can compare a certificate with a host name but not with an address. TLS to an address would not protect against interception. */
function unverifiable(drafts: Drafts): readonly Violation[] {
  const [router] = drafts.Router;
  if (!router) return [];
  const first = { draft: router, path: ["kind"], label: "the data plane" };
  return drafts.Service.flatMap((draft) =>
    (draft.spec.endpoints ?? []).flatMap((endpoint, index) => {
      if (!/^https:\/\/(\[|[0-9.]+(:|$))/.test(endpoint?.url ?? "")) return [];
      const path = ["spec", "endpoints", index, "url"];
      const message = `${router.spec.plane?.kind ?? "another data plane"} cannot verify the certificate of an IP address`;
      const hint = "use the name in its certificate, such as https://orders.example.org:8443";
      return [{ draft, path, message, hint, first }];
    }),
  );
}

/** Members may only be in regions that may hold their rows, and not in a witness region. */
function placements(drafts: Drafts): readonly Violation[] {
  const found: Violation[] = [];
  for (const draft of drafts.DataStore) {
    const jurisdictions = (draft.spec.sovereignty?.jurisdictions ?? []).filter(isDefined);
    for (const [index, member] of (draft.spec.members ?? []).entries()) {
      const region = drafts.Region.find(({ name }) => name !== undefined && name === member?.region);
      if (region === undefined || member === undefined) continue;
      const path = ["spec", "members", index, "region"];
      const there = region.spec.jurisdiction;
      const member_ = `member ${quote(member.name ?? String(index))}`;
      if (region.spec.role === "witness") {
        const hint =
          "a witness only monitors and votes: give the region another role, or put the member into another region";
        const first = { draft: region, path: ["spec", "role"], label: "a witness" };
        found.push({ draft, path, message: `${member_} is in witness ${quote(region.name!)}`, hint, first });
      }
      if (lacksAgent(region.spec) && region.spec.role !== "witness")
        found.push({
          draft,
          path,
          message: `${member_} is in ${quote(region.name!)}, which has no agent`,
          hint: "each PostgreSQL needs an agent: give the region one (spec.agent), or put the member into another region",
          first: { draft: region, path: ["metadata", "name"], label: "no spec.agent" },
        });
      if (there !== undefined && jurisdictions.length > 0 && !jurisdictions.includes(there)) {
        const message = `${member_} is in jurisdiction ${quote(there)}`;
        const hint = `its rows may be in ${jurisdictions.join(", ")} only`;
        const first = { draft, path: ["spec", "sovereignty", "jurisdictions"], label: "the limit" };
        found.push({ draft, path, message, hint, first });
      }
    }
    found.push(...backupPlace(draft));
  }
  return found;
}

/** Checks regions without an agent for things that need one. */
function withoutAgent(drafts: Drafts): readonly Violation[] {
  const bare = drafts.Region.filter(({ spec }) => lacksAgent(spec));
  const [first] = bare;
  if (first && bare.length === drafts.Region.length) {
    const hint = "agents decide by majority: add spec.agent to three regions, such as 10.1.0.5:7400";
    return [{ draft: first, path: ["spec"], message: "no region has an agent", hint }];
  }
  const witnesses = bare.filter(({ spec }) => spec.role === "witness");
  const routers = drafts.Router.flatMap((draft) => {
    const region = bare.find(({ name }) => name !== undefined && name === draft.spec.region);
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
      first: { draft: region, path: ["metadata", "name"], label: "no spec.agent" },
    })),
  ];
}

/** Backups need a region with a member: only hosts of members may copy the data, and such a region may hold the rows. */
function backupPlace(draft: Draft<"DataStore">): readonly Violation[] {
  const region = draft.spec.backups?.region;
  const regions = (draft.spec.members ?? []).map((member) => member?.region);
  if (region === undefined || regions.includes(region) || regions.includes(undefined)) return [];
  const path = ["spec", "backups", "region"];
  const message = `backups are stored in ${quote(region)}, but the data store has no member there`;
  const hint = `only the host of a member can take backups: choose one of ${[...new Set(regions)].join(", ")}`;
  return [{ draft, path, message, hint }];
}

function services(drafts: Drafts): readonly Violation[] {
  const found: Violation[] = [];
  const serving = drafts.Region.filter(({ spec }) => spec.role !== "witness");
  for (const draft of drafts.Service) {
    const regions = (draft.spec.sovereignty?.regions ?? []).filter(isDefined);
    const jurisdictions = (draft.spec.sovereignty?.jurisdictions ?? []).filter(isDefined);
    const allowed = serving
      .filter((region) => mayServe(region, regions, jurisdictions))
      .map(({ name }) => name);
    for (const [index, endpoint] of (draft.spec.endpoints ?? []).entries()) {
      const region = drafts.Region.find(({ name }) => name !== undefined && name === endpoint?.region);
      if (region === undefined || allowed.includes(region.name)) continue;
      const path = ["spec", "endpoints", index, "region"];
      const witness = region.spec.role === "witness";
      const message = `region ${quote(region.name!)} may not serve ${quote(draft.name ?? "this service")}`;
      const hint = witness
        ? "a witness only monitors and votes"
        : `its sovereignty allows ${allowed.filter(isDefined).join(", ") || "no region"}`;
      const first = witness
        ? { draft: region, path: ["spec", "role"], label: "a witness" }
        : { draft, path: ["spec", "sovereignty"], label: "the limit" };
      found.push({ draft, path, message, hint, first });
    }
    if (allowed.length === 0 && serving.length > 0 && regions.length + jurisdictions.length > 0) {
      const message = `no region may serve ${quote(draft.name ?? "this service")}`;
      const hint =
        "a region must match both sovereignty.regions and sovereignty.jurisdictions, and a witness cannot serve: extend one of the lists";
      found.push({ draft, path: ["spec", "sovereignty"], message, hint });
    }
    found.push(
      ...requestLimitViolations(drafts, draft, (some, lawful) =>
        serving
          .filter((region) => allowed.includes(region.name) && mayServe(region, some, lawful))
          .map(({ name }) => name),
      ),
    );
    const within = draft.spec.objectives?.latency?.within;
    if (within !== undefined && !latencyBoundsMs.includes(within))
      found.push({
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
      found.push({ draft, path, message, hint: "a synthetic check must end before its next run" });
    }
  }
  return found;
}
