/** The cluster's oldest version, and when TLS becomes mandatory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type ClusterVersions,
  clusterRuns,
  isTlsRequired,
  joinRefusal,
  ownCertificates,
  ownVersionInfo,
  reportedVersions,
} from "../../../src/core/model/formats.ts";
import { edgesManagedBy } from "../../../src/core/model/voters.ts";
import { nextFeatureLevel } from "../../../src/features/feature-level/decisions.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";

const topology = topologyOf(plainShape);
const edgeOf = (host: string) => `edge ${edgesManagedBy(topology, host)[0]?.name}`;

type Report = { agent: string; edge?: string; reads?: string[] };
const on = (version: string, reads: string[] = []): Report => ({ agent: version, edge: version, reads });

/** The cluster after these hosts have reported, and an agent has stored the level. */
function cluster(reports: Record<string, Report>, before?: ClusterVersions): ClusterVersions {
  const agents = Object.entries(reports).map(([host, { agent, edge, reads }]) => [
    host,
    { record: { version: agent, reads, beside: edge ? { [edgeOf(host)]: edge } : {} } },
  ]);
  const seen = { topology, agents: Object.fromEntries(agents), featureLevel: before?.featureLevel };
  const record = nextFeatureLevel(seen);
  return record ? { ...seen, featureLevel: { record, revision: 1 } } : seen;
}

const upgraded = { west: on("0.10.0"), central: on("0.10.0"), east: on("0.10.0") };

test("FORMAT-3: the cluster runs a version once its last agent and its last edge do", () => {
  for (const central of [on("0.9.0"), { agent: "0.10.0", edge: "0.9.0" }, { agent: "0.10.0" }])
    assert.equal(clusterRuns(cluster({ ...upgraded, central }), "0.10.0"), false, JSON.stringify(central));
  assert.ok(clusterRuns(cluster(upgraded), "0.10.0"));
  assert.equal(nextFeatureLevel(cluster(upgraded)), null);
});

test("FORMAT-4: only a downgrade lowers the version, and not a silent edge or a host that has yet to join", () => {
  const before = cluster(upgraded);
  assert.ok(clusterRuns(cluster({ ...upgraded, central: { agent: "0.10.0" } }, before), "0.10.0"));
  assert.ok(clusterRuns(cluster({ west: on("0.10.0") }, before), "0.10.0"));
  const downgraded = cluster({ ...upgraded, central: on("0.9.0") }, before);
  assert.equal(clusterRuns(downgraded, "0.10.0"), false);
  assert.equal(
    clusterRuns(cluster({ ...upgraded, central: { agent: "0.10.0" } }, downgraded), "0.10.0"),
    false,
  );
});

test("TLS is required once every host has certificates, and stays so while a host has yet to join", () => {
  const certified = on("0.10.0", ["encrypted"]);
  assert.equal(isTlsRequired(cluster(upgraded)), false);
  assert.equal(isTlsRequired(cluster({ west: certified, central: certified })), false);
  const complete = cluster({ west: certified, central: certified, east: certified });
  assert.ok(isTlsRequired(complete));
  assert.ok(isTlsRequired(cluster({ west: certified }, complete)));
});

test("a host reports certificates only if its agent and all its edges have them", () => {
  const has = (local: Record<string, string[]>) => {
    const processes = Object.entries(local).map(([name, reads]) => [name, { version: "1", reads }]);
    return reportedVersions(ownVersionInfo, Object.fromEntries(processes), ["a"]).reads?.includes(
      "encrypted",
    );
  };
  assert.equal(has({ [ownCertificates]: ["encrypted"], "edge a": ["encrypted"] }), true);
  assert.equal(has({ [ownCertificates]: ["encrypted"], "edge a": [] }), false);
  assert.equal(has({ [ownCertificates]: ["encrypted"] }), false);
  assert.equal(has({ "edge a": ["encrypted"] }), false);
});

test("a host may join with any patch version of the cluster's release, and with no earlier release", () => {
  assert.equal(joinRefusal("0.10.3", "0.10.0"), null);
  assert.equal(joinRefusal("0.9.0", "0.10.0"), null);
  assert.match(joinRefusal("0.10.3", "0.9.0") ?? "", /install 0\.10\.0 or later/);
  assert.notEqual(joinRefusal("0.9.0", undefined), null);
});
