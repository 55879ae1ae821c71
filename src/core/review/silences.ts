/** Decides which problems a silence covers. Break-glass access is never silenced, because its alert guards against misuse. */
import type { Diagnostic } from "../model/diagnostic.ts";
import type { SilenceScope } from "../model/review/silence.ts";
import { memberAndWalCopyViews, type StatusView } from "../model/status.ts";

export function isSilenced(view: StatusView, condition: Diagnostic): boolean {
  return (view.silences ?? []).some((silence) => covers(silence, condition, view));
}

export function covers(
  scope: SilenceScope,
  { code, subject, params }: Diagnostic,
  view: StatusView,
): boolean {
  if (code === "emergency-access") return false;
  const names = subject.split("/");
  const { service, dataStore, region } = scope;
  return (
    (scope.code === undefined || scope.code === code) &&
    (service === undefined || names[0] === service) &&
    (dataStore === undefined || partsOfStore(view, dataStore).includes(names[0] ?? "")) &&
    (region === undefined ||
      params.region === region ||
      partsOfRegion(view, region).some((name) => names.includes(name)))
  );
}

function partsOfStore({ dataStores }: StatusView, name: string): readonly string[] {
  const members = dataStores.filter((store) => store.name === name).flatMap(memberAndWalCopyViews);
  return [name, ...members.map((member) => member.name)];
}

function partsOfRegion({ dataStores, regions, outcomes }: StatusView, name: string): readonly string[] {
  const hosts = regions.find((region) => region.name === name)?.hosts ?? [];
  const members = dataStores.flatMap(memberAndWalCopyViews).filter(({ region }) => region === name);
  const edges = (outcomes?.unmeasured ?? []).filter(({ region }) => region === name);
  return [name, ...[...hosts, ...members].map((one) => one.name), ...edges.map(({ edge }) => edge)];
}
