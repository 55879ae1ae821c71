/**
 * A dry run against DNS providers. It shows which records edges would change while all regions are healthy.
 */

import { surveyProvider } from "../../adapters/adapters.ts";
import { servedNames } from "../../agent/units.ts";
import { firstTable } from "../../core/machine/routing.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import type { DnsZone, Topology } from "../../core/model/topology.ts";
import { digest } from "../../host/digest.ts";
import { measurement } from "../output/measurement.ts";

export async function providerLines(topology: Topology, zone: DnsZone): Promise<readonly Diagnostic[]> {
  const { providers = [], near = [], secondaries = [] } = zone;
  if (providers.length === 0) return [];
  const plan = { ...zone, near, secondaries, names: servedNames(zone.names, topology.services) };
  const table = firstTable(topology, digest);
  return Promise.all(
    providers.map(async (provider) => {
      const survey = await surveyProvider(plan, table, provider);
      const subject = `${zone.domain}: ${survey.title}`;
      const fits = "the addresses of the topology while all regions serve";
      if (survey.kind === "failed") {
        const advice = `run this on a host of ${provider.edges.join(" or ")}, where ${provider.credentialsFile} must be valid`;
        return measurement("dns-provider", subject, survey.because, { fit: "problem", fits, advice });
      }
      const { writtenBy, changes } = survey;
      const by = writtenBy
        ? `written from routing table ${writtenBy.generation}, epoch ${writtenBy.epoch}`
        : "no edge has written records to this provider yet";
      if (changes.length === 0)
        return measurement("dns-provider", subject, `nothing to change, ${by}`, {
          fit: "ok",
          fits,
          advice: "",
        });
      const advice = `this check changed nothing: ${provider.edges.join(" or ")} updates the records with the next routing table, unless a region is failing or drained`;
      return measurement("dns-provider", subject, `would change ${changes.join("; ")} (${by})`, {
        fit: "warning",
        fits,
        advice,
      });
    }),
  );
}
