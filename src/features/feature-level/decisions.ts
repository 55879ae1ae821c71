/** When the stored feature level changes. */
import {
  type ClusterVersions,
  clusterVersion,
  type FeatureLevel,
  hasCertificates,
  isTlsRequired,
} from "../../core/model/formats.ts";

const initialLevel: FeatureLevel = { schema: 1, formats: {}, hosts: [], withdrawn: [] };
/** 0.9.0 expects the release that introduced a key as its value. */
const tlsRequired = { [hasCertificates]: "0.2.0" };

/** Returns null if the stored level is current. */
export function nextFeatureLevel(cluster: ClusterVersions): FeatureLevel | null {
  const level = cluster.featureLevel?.record ?? initialLevel;
  const version = clusterVersion(cluster);
  const beginsTls = isTlsRequired(cluster) && !(hasCertificates in level.formats);
  if (version === level.version && !beginsTls) return null;
  return { ...level, version, formats: { ...level.formats, ...(beginsTls && tlsRequired) } };
}
