/** When the cluster's feature level rises and falls, and what depends on it besides formats: mandatory TLS, and which hosts may join. */
import {
  everyAgentReads,
  type FeatureLevel,
  formats,
  isTooOld,
  listsFormat,
  type Readers,
} from "./formats.ts";
import { isOlder, newest } from "./version.ts";
import { votersOf } from "./voters.ts";

const initialLevel: FeatureLevel = { schema: 1, formats: {}, hosts: [], withdrawn: [] };

/**
 * A format is added when every host lists it. It is removed only when an operator has installed an older version on a host that ran
 * at this level. Returns null if the stored level is current.
 */
export function nextFeatureLevel(readers: Readers): FeatureLevel | null {
  const level = readers.featureLevel?.record ?? initialLevel;
  const hosts = votersOf(readers.topology);
  const established = hosts.filter((host) => level.hosts.includes(host));
  const kept = Object.entries(level.formats).filter(
    ([format, since]) => !established.some((host) => isTooOld(readers, host, format, since)),
  );
  const common = Object.entries(formats).filter(([format]) =>
    hosts.every((host) => listsFormat(readers, host, format)),
  );
  const enabled = Object.fromEntries([...kept, ...common]);
  const names = Object.keys(enabled);
  const atLevel = hosts.filter(
    (host) => names.length > 0 && names.every((format) => listsFormat(readers, host, format)),
  );
  const next = {
    ...level,
    formats: enabled,
    hosts: [...new Set([...level.hosts, ...atLevel])],
    withdrawn: [...level.withdrawn, ...Object.keys(level.formats)].filter(
      (format) => !names.includes(format),
    ),
  };
  return JSON.stringify(next) === JSON.stringify(level) ? null : next;
}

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
