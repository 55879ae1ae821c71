/** Decides which problems a silence covers. Break-glass access is never silenced, because its alert guards against misuse. */
import { hostIn } from "../model/address.ts";
import type { Diagnostic } from "../model/diagnostic.ts";
import type { SilenceScope } from "../model/review/silence.ts";
import { hostViews, memberAndWalCopyViews, type StatusView } from "../model/status.ts";

/** A service, a data store and a host may have the same name, so only the code tells which of them a subject is. */
const serviceCodes: readonly string[] = [
  ...["service-down", "service-errors", "service-failing", "budget-burn", "degraded", "journey"],
  ...["region-worse", "requests-differ", "requests-failing", "evacuated", "dependency", "certificate-ends"],
  ...["resolver-stale", "overloaded"],
];
const hostCodes: readonly string[] = [
  ...["region-silent", "host-silent", "link", "control-store-silent", "store-member-silent"],
  ...["plane-silent", "outcomes-unknown", "client-certificate", "unsupported-version"],
];

export function isSilenced(view: StatusView, condition: Diagnostic): boolean {
  return (view.silences ?? []).some((silence) => covers(silence, condition, view));
}

export function covers(scope: SilenceScope, condition: Diagnostic, view: StatusView): boolean {
  if (condition.code === "emergency-access") return false;
  return (
    (scope.code === undefined || scope.code === condition.code) &&
    coversSubject(scope, condition, view) &&
    (scope.region === undefined || isInRegion(scope.region, condition, view))
  );
}

function coversSubject(
  { service, dataStore }: SilenceScope,
  { code, subject }: Diagnostic,
  { dataStores }: StatusView,
): boolean {
  if (service === undefined && dataStore === undefined) return true;
  const [name] = subject.split("/");
  if (serviceCodes.includes(code)) return name === service;
  if (hostCodes.includes(code)) return false;
  const stores = dataStores.filter((store) => store.name === dataStore);
  return [...stores, ...stores.flatMap(memberAndWalCopyViews)].some((one) => one.name === name);
}

function isInRegion(region: string, { code, subject, params }: Diagnostic, view: StatusView): boolean {
  if (code === "client-certificate") return view.region === region;
  if (code !== "service-failing" && code !== "sql-failing")
    return (
      params.region === region ||
      partsOfRegion(view, region).some((name) => subject.split("/").includes(name))
    );
  // One diagnostic stands for all entry regions that fail.
  const kind = code === "sql-failing" ? "sql" : "http";
  const { regions = [] } =
    view.outcomes?.subjects.find((one) => one.kind === kind && one.name === subject) ?? {};
  const failing = regions.filter((one) => one.failing && one.failing.level !== "brief");
  return failing.length === 1 && failing[0]?.region === region;
}

function partsOfRegion({ dataStores, regions, outcomes }: StatusView, name: string): readonly string[] {
  const hosts = hostViews({ regions: regions.filter((region) => region.name === name) });
  const members = dataStores.flatMap(memberAndWalCopyViews).filter(({ region }) => region === name);
  const edges = (outcomes?.unmeasured ?? []).filter(({ region }) => region === name);
  return [
    name,
    ...hosts.flatMap((host) => [
      host.name,
      ...(host.agent ? [hostIn(host.agent)] : []),
      ...(host.silentPlanes ?? []),
    ]),
    ...members.map((member) => member.name),
    ...edges.map(({ edge }) => edge),
  ];
}
