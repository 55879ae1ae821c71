/** When the cluster's feature level rises and falls. */
import { type FeatureLevel, formats, isTooOld, listsFormat, type Readers } from "../../core/model/formats.ts";
import { votersOf } from "../../core/model/voters.ts";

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
