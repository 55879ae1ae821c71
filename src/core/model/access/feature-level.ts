/** What the cluster's feature level requires of other processes: TLS, and a minimum version to join. */
import { everyAgentReads, type FeatureLevel, type Readers } from "../formats.ts";
import { isOlder, newest } from "../version.ts";

/** The oldest version that reads every format of the level. */
export function minimumVersion(level: FeatureLevel | undefined): string {
  return newest(Object.values(level?.formats ?? {}));
}

/** Hosts send their version from 0.5.0 on. */
const lastUnreportedVersion = "0.4.0";

/** Why a host with this version of Holdfast may not join; null if it may. */
export function joinRefusal(level: FeatureLevel | undefined, version: string | undefined): string | null {
  const needed = minimumVersion(level);
  if (!isOlder(version ?? lastUnreportedVersion, needed)) return null;
  const installed = version ?? `${lastUnreportedVersion} or older`;
  return `this host has Holdfast ${installed}, and the cluster's feature level is ${needed}: install ${needed} or later, then run the same command again`;
}

/** Once a host requires TLS, only a recorded downgrade ends that. An unreachable or empty control store does not. */
export function isTlsRequired(readers: Readers, wasRequired: boolean): boolean {
  if (everyAgentReads(readers, "encrypted")) return true;
  return wasRequired && !readers.featureLevel?.record.withdrawn.includes("encrypted");
}
