/** Doctor's checks of external DNS servers that edges maintain through dynamic updates. */

import { queryDnsServer, queryTableMark } from "../../adapters/adapters.ts";
import { formatAddress } from "../../core/config/decoding/units.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import type { DnsZone } from "../../core/model/topology.ts";
import { measurement } from "../output/measurement.ts";

type UpdatedServer = NonNullable<DnsZone["updates"]>[number];

export async function updateLines(zone: DnsZone): Promise<readonly Diagnostic[]> {
  return Promise.all((zone.updates ?? []).map((server) => updateLine(zone, server)));
}

async function updateLine(
  { domain, names }: DnsZone,
  { address, edges }: UpdatedServer,
): Promise<Diagnostic> {
  const subject = `${domain}: ${formatAddress(address)}`;
  const fits = "DNS records written by the edges";
  const problem = (measured: string, advice: string) =>
    measurement("dns-updates", subject, measured, { fit: "problem", fits, advice });
  const response = await queryTableMark(address, domain);
  if (response.kind === "silent")
    return problem(response.because, "check that this server is the primary server of the zone");
  const aliases = await Promise.all(
    Object.keys(names).map(async (label) => {
      const name = label === "@" ? domain : `${label}.${domain}`;
      const alias = await queryDnsServer({ server: address, name, type: "CNAME" });
      return alias.kind === "answer" && alias.answers.some(({ type }) => type === "CNAME") ? [name] : [];
    }),
  );
  const { mark } = response;
  // Until an edge has written the record, a wildcard CNAME may match the name.
  if (mark && aliases.flat().length > 0)
    return problem(
      `${aliases.flat().join(", ")} has a CNAME record`,
      "the server ignores addresses beside a CNAME: remove the CNAME record, so that edges can write the addresses",
    );
  if (mark) {
    const { generation, epoch } = mark;
    const measured = `written from routing table ${generation}, epoch ${epoch}`;
    return measurement(
      "dns-updates",
      subject,
      measured,
      { fit: "ok", fits, advice: "" },
      { epoch, generation },
    );
  }
  const advice = `for the reason, see GET /v1/state of ${edges.join(" or ")}`;
  return measurement("dns-updates", subject, "no edge has written records to this server yet", {
    fit: "warning",
    fits,
    advice,
  });
}
