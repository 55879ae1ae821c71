/** Versions of agents, edges and fencers in each region, to show an upgrade that is not finished. */

export interface RegionVersions {
  readonly region: string;
  /** Null if the agent never wrote its record. */
  readonly agent: string | null;
  /** Versions of the region's edges and fencers, by name. */
  readonly beside: Readonly<Record<string, string>>;
}

/** Version -> regions that run it. A region with several versions is listed with the names of its processes. */
export function whereVersionsRun(regions: readonly RegionVersions[]): ReadonlyMap<string, readonly string[]> {
  const where = new Map<string, string[]>();
  const add = (version: string, location: string) =>
    where.set(version, [...(where.get(version) ?? []), location]);
  for (const { region, agent, beside } of regions) {
    if (agent === null) continue;
    const processes = [["agent", agent] as const, ...Object.entries(beside)];
    const versions = new Set(processes.map(([, version]) => version));
    for (const version of versions) {
      const names = processes.filter(([, other]) => other === version).map(([name]) => name);
      add(version, versions.size === 1 ? region : `${region} (${names.join(", ")})`);
    }
  }
  return where;
}

/** Empty if all known processes run the same version. */
export function describePartialUpgrade(regions: readonly RegionVersions[]): string {
  const where = whereVersionsRun(regions);
  if (where.size < 2) return "";
  const each = [...where].map(([version, locations]) => `${version} in ${locations.join(", ")}`);
  return `an upgrade is not finished: ${each.join("; ")}`;
}
