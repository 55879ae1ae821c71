/** Finds addresses, such as `127.0.0.1`, that other hosts must connect to, but that mean a different host on each of them. */

import type { Path } from "../decoding/read.ts";
import { isAnyAddress, isLocal, parseOrigin } from "../decoding/units.ts";
import type { Drafts, DraftWarning } from "../draft.ts";
import { draftHosts, lacksAgent } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";
import { machinesOf } from "../validation/machines.ts";

export function reachabilityWarnings(drafts: Drafts): readonly DraftWarning[] {
  const machines = machinesOf(drafts);
  const hosts = new Set(
    [...drafts.Region.filter(({ spec }) => lacksAgent(spec)), ...draftHosts(drafts.Region)].map(
      ({ name }) => machines.of(name, []).host,
    ),
  );
  /** Whether regions are on several hosts, judging by the addresses of their agents. With the embedded store all are on one. */
  const isSpread = hosts.size > 1 && drafts.Topology.some(({ spec }) => spec.store?.kind === "etcd");
  const edges = [...drafts.Edge, ...drafts.Router];
  return asked(drafts, (place) => edges.some(({ spec }) => writtenHost(spec) !== place)).flatMap(
    ([draft, path, host, who]): readonly DraftWarning[] => {
      if (host === undefined || !isLocal(host) || !(isAnyAddress(host) || isSpread)) return [];
      const hint = isAnyAddress(host)
        ? "write the address of the host; only an edge's listeners for clients may keep this address"
        : "write an address of the host that the others can reach";
      return [
        {
          // If all regions are on one machine, the address is correct.
          severity: isSpread ? "error" : "warning",
          cause: `reach ${isAnyAddress(host)}`,
          draft,
          path,
          message: `${who} connect to this address, but ${host} refers to the local host for each of them`,
          hint,
        },
      ];
    },
  );
}

const entering = "edges of other regions";
const agents = "agents of other regions";

type Asked = readonly [draft: DraftWarning["draft"], path: Path, host: string | undefined, who: string];

/** `isEntered`: whether users and SQL clients connect from outside the region. */
function asked(drafts: Drafts, isEntered: (region: string | undefined) => boolean): readonly Asked[] {
  const found: Asked[] = [];
  for (const { draft, path, agent } of draftHosts(drafts.Region))
    found.push([draft, [...path, "agent"], agent?.host, agents]);
  for (const draft of drafts.Edge)
    if (
      drafts.Region.some(({ name, spec }) => name === draft.spec.region && lacksAgent(spec)) ||
      drafts.Service.some(({ spec }) =>
        spec.endpoints?.some((endpoint) => endpoint?.private && endpoint.region === draft.spec.region),
      )
    )
      found.push([draft, ["spec", "admin"], draft.spec.admin?.host, agents]);
  for (const draft of drafts.DataStore) {
    const members = draft.spec.members ?? [];
    for (const [at, member] of members.entries()) {
      const path = ["spec", "members", at];
      if (members.length > 1) found.push([draft, [...path, "address"], member?.address?.host, "standbys"]);
      if (isEntered(writtenHost(member)))
        found.push([draft, [...path, "gate"], member?.gate?.host, entering]);
    }
  }
  for (const draft of drafts.Service)
    for (const [at, endpoint] of (draft.spec.endpoints ?? []).entries())
      if (endpoint?.url !== undefined && !endpoint.private && isEntered(endpoint.region))
        found.push([draft, ["spec", "endpoints", at, "url"], parseOrigin(endpoint.url)?.host, entering]);
  return found;
}
