/** Checks a domain's zone file, if it exists on this host. */

import { surveyZoneFile, type ZoneFileSurvey } from "../../adapters/client.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import type { DnsZone } from "../../core/model/topology.ts";
import { measurement } from "../output/measurement.ts";

export function zoneFileLines(zone: DnsZone): readonly Diagnostic[] {
  const survey = surveyZoneFile(zone);
  return survey ? [zoneFileLine(zone.domain, survey)] : [];
}

export function zoneFileLine(domain: string, survey: ZoneFileSurvey): Diagnostic {
  const what = `${domain}: zone file`;
  const fits = "records that every DNS server accepts";
  switch (survey.kind) {
    case "good":
      if (survey.records === 0) {
        const advice =
          "check whether an export failed. Running edges serve the previous records only until they restart";
        return measurement("zone-file", what, "it has no records", { fit: "warning", fits, advice });
      }
      return measurement("zone-file", what, `${survey.records} records`, { fit: "ok", fits, advice: "" });
    case "refused": {
      const advice =
        "fix the zone file on the hosts of all edges, then `systemctl reload holdfast-edge`. Until then they serve the previous records, and an edge that restarts does not answer for the domain";
      return measurement("zone-file", what, survey.because, { fit: "problem", fits, advice });
    }
    case "dot-missing": {
      const { name, type } = survey;
      const measured =
        type === null
          ? `it has records for ${name}`
          : `the ${type} record of ${name} points to a name that ends with ${domain}.${domain}`;
      const advice = `write a dot at the end of fully qualified names: ${domain}. and not ${domain}`;
      return measurement("zone-file", what, measured, { fit: "warning", fits, advice });
    }
    case "not-ascii": {
      const advice = "clients query its punycode form: write that (xn--...), as idn2 prints it";
      return measurement("zone-file", what, `${survey.name} has non-ASCII characters`, {
        fit: "warning",
        fits,
        advice,
      });
    }
    case "alias-to-url": {
      const measured = `the CNAME record of ${survey.name} points to a URL, which no resolver finds`;
      const advice = "write the name of the host alone, with a dot at its end: a redirect needs a web server";
      return measurement("zone-file", what, measured, { fit: "warning", fits, advice });
    }
    case "alias-of-domain": {
      const advice = 'edges ignore this record: write `aliases: { "@": HOST }` into the DnsZone';
      return measurement("zone-file", what, `a CNAME for ${domain} itself`, { fit: "warning", fits, advice });
    }
    case "alias-beside-others": {
      const advice = "BIND and Knot refuse such a zone, also as secondaries: keep the CNAME or the others";
      return measurement("zone-file", what, `${survey.name} has a CNAME and other records`, {
        fit: "warning",
        fits,
        advice,
      });
    }
    case "other-server": {
      const advice =
        "resolvers query that server too, and get addresses that do not fail over: remove the record, or add that server to `secondaries`";
      return measurement("zone-file", what, `it names ${survey.name} as a DNS server of ${domain}`, {
        fit: "warning",
        fits,
        advice,
      });
    }
    case "several-redirects": {
      const advice = "BIND and Knot refuse such a zone, also as secondaries: keep one of them";
      return measurement("zone-file", what, `${survey.name} has several DNAME records`, {
        fit: "warning",
        fits,
        advice,
      });
    }
    case "redirect-above-ours": {
      const advice = `edges ignore the DNAME record, because it would hide ${survey.below}: write a CNAME for each other name below ${survey.name}`;
      const measured = `${survey.name} has a DNAME record, and ${survey.below} is below it`;
      return measurement("zone-file", what, measured, { fit: "warning", fits, advice });
    }
    case "below-redirect": {
      const advice = "the record is never served: remove it, or the DNAME record";
      const measured = `${survey.name} is below the DNAME record of ${survey.above}`;
      return measurement("zone-file", what, measured, { fit: "warning", fits, advice });
    }
    default:
      return survey satisfies never;
  }
}
