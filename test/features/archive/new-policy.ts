/** The policy of an archive that is added to the topology of `holdfast init`. */
import assert from "node:assert/strict";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { starterText } from "../../../src/core/config/starter.ts";
import type { ArchivePolicy } from "../../../src/core/model/topology.ts";

/** `fields`: further fields of the archive, in YAML. */
export function newArchivePolicy(fields = "", edit = (text: string) => text): ArchivePolicy {
  const regions = ["a", "b", "c"].map((name, at) => ({ name, host: `10.0.0.${at + 1}`, votesOnly: false }));
  const starter = starterText({
    name: "shop",
    mode: "auto",
    regions,
    servicePort: null,
    etcd: [],
    stateDir: "/state",
  });
  const archive = `archive: { places: [{ name: near, to: { folder: { region: b, path: /archive } } }], ${fields} }`;
  const text = edit(
    starter.replace("# backupSchedule:", "backupSchedule:").replace("  members:", `  ${archive}\n  members:`),
  );
  const compiled = compileTopology({ text, file: "holdfast.yaml", baseDir: "/" }, () => "");
  const policy = compiled.kind === "valid" && compiled.topology.dataStores[0]?.archive;
  assert.ok(policy);
  return policy;
}
