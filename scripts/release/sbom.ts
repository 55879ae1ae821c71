/** Reduces npm's CycloneDX document to the packages that are shipped. */

interface Component {
  readonly "bom-ref": string;
  readonly name: string;
}

export interface Sbom {
  readonly metadata: { readonly component: Component };
  readonly components: readonly Component[];
  readonly dependencies: readonly { readonly ref: string; readonly dependsOn: readonly string[] }[];
}

export interface Lockfile {
  readonly name: string;
  readonly packages: Readonly<Record<string, { name?: string; version?: string; dev?: boolean }>>;
}

/**
 * `bundled`: the lock file's keys of the development dependencies whose code is in `dist`. `npm sbom --omit=dev` would drop them,
 * and also the shipped packages that a development tool depends on.
 */
export function withoutDevPackages(sbom: Sbom, lock: Lockfile, bundled: readonly string[]): Sbom {
  const shipped = new Set(
    Object.entries(lock.packages)
      .filter(([path, { dev }]) => !dev || bundled.includes(path))
      .map(([path, { name, version }]) => `${name ?? path.split("node_modules/").at(-1)}@${version}`),
  );
  return {
    ...sbom,
    // npm names the root after its directory.
    metadata: { ...sbom.metadata, component: { ...sbom.metadata.component, name: lock.name } },
    components: sbom.components.filter((component) => shipped.has(component["bom-ref"])),
    dependencies: sbom.dependencies
      .filter(({ ref }) => shipped.has(ref))
      .map(({ ref, dependsOn }) => ({ ref, dependsOn: dependsOn.filter((each) => shipped.has(each)) })),
  };
}
