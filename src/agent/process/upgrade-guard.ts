/** Refuses a rolling upgrade that skips a release. Such an installation must stop every host, upgrade, and start again. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import { hostVersion } from "../../core/model/formats.ts";
import { type AgentRecord, recordKeys } from "../../core/model/record.ts";
import type { Topology } from "../../core/model/topology.ts";
import { isOlder, previousRelease, version } from "../../core/model/version.ts";
import { votersOf } from "../../core/model/voters.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { textIn } from "../../host/files/best-effort.ts";
import type { Store } from "../../ports/store.ts";
import { recordIn } from "../store/decode.ts";

/** Every release writes a heartbeat at least this often. */
const heartbeatWithinMs = 4000;
const storeTimeoutMs = 2000;

interface UpgradedHost {
  readonly region: string;
  readonly stateDir: string;
  readonly topology: () => Topology;
}

/**
 * Only the first start after an upgrade is checked, and only if the control store responds. An old host that returns later must not
 * keep the other agents from restarting: it raises the alert `unsupported-version` instead.
 */
export async function refuseSkippedRelease(
  host: UpgradedHost,
  openStore: (timeoutMs: number) => Promise<Store>,
): Promise<void> {
  const marker = join(host.stateDir, "holdfast.version");
  if (textIn(marker) === version) return;
  const hasRunBefore = existsSync(join(host.stateDir, "journal.jsonl"));
  const live = hasRunBefore ? await liveOldAgents(host, openStore).catch(() => []) : [];
  if (live.length > 0)
    throw new HoldfastError(
      "HOLDFAST_VERSION_SKIPPED",
      `${version} runs only beside ${previousRelease} or later, but ${live.join(" and ")}: stop Holdfast on every host, upgrade them all, and start them again; or install the old version here again`,
    );
  try {
    replaceFile(marker, version);
  } catch {
    // A full disk must not stop an agent.
  }
}

async function liveOldAgents(
  { region, topology }: UpgradedHost,
  openStore: (timeoutMs: number) => Promise<Store>,
): Promise<readonly string[]> {
  const store = await openStore(storeTimeoutMs);
  const readOldAgents = async () => {
    const others = votersOf(topology()).filter((name) => name !== region);
    const agents = others.map(async (name) => {
      const stored = await store.get(recordKeys.agent(name), AbortSignal.timeout(storeTimeoutMs));
      const record = recordIn<AgentRecord>(stored);
      const runs = record ? hostVersion({ version: record.version }) : version;
      return { name, runs, revision: stored?.revision };
    });
    return (await Promise.all(agents)).filter(({ runs }) => isOlder(runs, previousRelease));
  };
  try {
    const before = await readOldAgents();
    if (before.length === 0) return [];
    await sleep(heartbeatWithinMs);
    return (await readOldAgents())
      .filter(({ revision }) => !before.some((earlier) => earlier.revision === revision))
      .map(({ name, runs }) => `${name} runs ${runs}`);
  } finally {
    await store.close();
  }
}
