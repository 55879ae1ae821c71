/** Doctor's result for versions, which agents write to the control store for themselves, their edges and their fencers. */

import { existsSync } from "node:fs";
import { openStore } from "../../adapters/adapters.ts";
import { decodeRecord } from "../../agent/store/decode.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import type { AgentRecord } from "../../core/model/record.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Topology } from "../../core/model/topology.ts";
import { firstVersion } from "../../core/model/version.ts";
import { votersOf } from "../../core/model/voters.ts";
import { measurement } from "../output/measurement.ts";
import { describePartialUpgrade, whereVersionsRun } from "../upgrade/versions.ts";

const timeoutMs = 4000;

/** Empty if no agent has written yet or the store does not respond: other results report that. */
export async function versionLines(topology: Topology, secretsDir: string): Promise<readonly Diagnostic[]> {
  if (topology.store.kind === "embedded" && !existsSync(topology.store.path)) return [];
  const regions = await readVersions(topology, secretsDir).catch(() => []);
  const versions = whereVersionsRun(regions).size;
  if (versions === 0) return [];
  const partialUpgrade = describePartialUpgrade(regions);
  return [
    measurement(
      "versions",
      "versions",
      partialUpgrade || `${[...whereVersionsRun(regions).keys()].join()} everywhere`,
      {
        fit: partialUpgrade === "" ? "ok" : "warning",
        fits: "the same version everywhere: new features stay off until all processes support them",
        advice: partialUpgrade && "finish the upgrade, one region at a time",
      },
      { versions },
    ),
  ];
}

async function readVersions(topology: Topology, secretsDir: string) {
  const store = await openStore(topology, secretsDir, timeoutMs);
  try {
    const { records } = await store.list(recordKeys.agent(""), AbortSignal.timeout(timeoutMs));
    return votersOf(topology).flatMap((name) => {
      const record = records.find(({ key }) => key === recordKeys.agent(name));
      const decoded = record && decodeRecord(record.key, record.value);
      if (decoded?.kind !== "decoded") return [];
      const { version = firstVersion, beside = {} } = decoded.record as AgentRecord;
      return [{ region: name, agent: version, beside }];
    });
  } finally {
    await store.close();
  }
}
