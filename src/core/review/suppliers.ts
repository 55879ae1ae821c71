/** Finds the suppliers that the hosts of several regions share, although no failure domain says so. */

import { isHostLocal } from "../model/address.ts";
import { sharedDomains } from "../model/failure-domain.ts";
import type { HostCheck, Supplier } from "../model/host-requirements.ts";
import { regionOfHost } from "../model/hosts.ts";
import { describeNames } from "../model/primitives/describe.ts";
import type { SharedSupplier } from "../model/review/readiness.ts";
import type { Topology } from "../model/topology.ts";

/** Kind -> its title, and the effect of its loss on a host that has no other. */
const kinds: Readonly<Record<string, (of: string) => readonly [title: string, effect: string]>> = {
  resolver: () => ["the resolver", "host names no longer resolve"],
  gateway: () => ["the default gateway", "other networks are unreachable"],
  "time-server": () => ["the time server", "clocks drift"],
  archive: (of) => [`the archive host of ${of}`, "backups can be neither written nor restored"],
  dependency: (of) => [`the host of the dependency ${of}`, "the dependency fails"],
};

function isShareable({ kind, name, device }: Supplier): boolean {
  // An IPv6 router that derives its link-local address from its hardware address is unique, unlike `fe80::1`.
  if (kind === "gateway" && /^fe80:.*ff:fe/.test(name)) return true;
  // Separate networks often give their gateways the same IPv4 or unique local address.
  if (kind === "gateway" && device === undefined && /^(f[cd]|[\d.]+$)/.test(name)) return false;
  // A pool has many independent servers, and each region of a cloud has its own behind these names.
  const isMany = /(^|\.)pool\.ntp\.org$|^metadata\.google\.internal$|^168\.63\.129\.16$|^fd00:ec2::/.test(
    name,
  );
  return !isMany && !isHostLocal(name);
}

export function sharedSuppliers(
  topology: Pick<Topology, "regions">,
  checks: readonly HostCheck[],
): readonly SharedSupplier[] {
  const uses = checks.flatMap(({ host, suppliers = [] }) =>
    suppliers.map((supplier) => ({ ...supplier, host, region: regionOfHost(topology, host) })),
  );
  type Use = (typeof uses)[number];
  const hasOther = (use: Use) =>
    uses.some(
      ({ host, kind, of, name }) =>
        // Any host can restore from the archive of another.
        (host === use.host || kind === "archive") && kind === use.kind && of === use.of && name !== use.name,
    );
  const regionsOf = (some: readonly Use[]) => [...new Set(some.map(({ region }) => region))];
  const declared = sharedDomains(topology);
  const groups = Map.groupBy(uses.filter(isShareable), ({ kind, name, of, device }) =>
    [kind, name, of, device].join(),
  );
  return [...groups.values()].flatMap((group): readonly SharedSupplier[] => {
    const { kind = "", name = "", of = "" } = group[0] ?? {};
    const regions = regionsOf(group);
    const isDeclared = declared.some(
      (domain) =>
        (domain.kind === kind || domain.name === name) &&
        regions.every((one) => domain.regions.includes(one)),
    );
    const [title, effect] = kinds[kind]?.(of) ?? [];
    if (regions.length < 2 || isDeclared || title === undefined) return [];
    const soleFor = regionsOf(group.filter((use) => !hasOther(use)));
    const risk =
      soleFor.length === 0 ? "each has another" : `without it, ${effect} in ${describeNames(soleFor)}`;
    return [
      { kind, name, regions, soleFor, text: `${describeNames(regions)} share ${title}, ${name}: ${risk}` },
    ];
  });
}
