/** Checks the zone files on this host, as the edges that serve them would. */
import { surveyZoneFile } from "../../adapters/client.ts";
import type { Problem, SourceSpan } from "../../core/config/decoding/problem.ts";
import type { Topology } from "../../core/model/topology.ts";
import { zoneFileLine } from "./zone-file-lines.ts";

export function zoneFileWarnings(read: {
  readonly topology: Topology;
  readonly places: ReadonlyMap<string, SourceSpan>;
  readonly file: string;
}): readonly Problem[] {
  return (read.topology.dnsZones ?? []).flatMap((zone): readonly Problem[] => {
    const path = `DnsZone/${zone.name} spec.file`;
    const place = read.places.get(path);
    const survey = surveyZoneFile(zone);
    if (!place || survey === null) return [];
    const { severity, text, advice } = zoneFileLine(zone.domain, survey);
    if (severity !== "error" && severity !== "warning") return [];
    const message = `${zone.file}: ${text}`;
    return [{ severity, message, hint: advice, file: read.file, path, related: [], ...place }];
  });
}
