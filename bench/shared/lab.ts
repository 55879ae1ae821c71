/**
 * Three regions in separate networks, for benchmarks that measure the cost of a path through them. Ctrl-C
 * stops them.
 */

import { compileTopology } from "../../src/core/config/spec.ts";
import type { ProfileName } from "../../src/core/model/profile.ts";
import { digest } from "../../src/host/digest.ts";
import type { RegionLayout } from "../../src/lab/layout.ts";
import type { LabDisks } from "../../src/lab/net/disk.ts";
import { startLab } from "../../src/lab/scenarios/lab.ts";

type Lab = Awaited<ReturnType<typeof startLab>>;

/** Agents with fitted leases start as if their longest delay in the previous hour had been this. */
const measuredMs = 20;

/** `delay`: in milliseconds, each way between two regions. `edit`: changes the topology, and writes its file. */
export async function startBenchLab(
  profile: ProfileName,
  delay: number,
  edit = (written: string, _file: string) => written,
  disks: LabDisks | null = null,
  witness = false,
): Promise<{ readonly lab: Lab; readonly signal: AbortSignal }> {
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => stop.abort());
  const lab = await startLab({
    topology: {
      profile,
      witness,
      replication: "synchronous",
      rpo: 1000,
      ...(profile === "fitted" && { delays: measuredMs }),
    },
    links: { delay, jitter: 0, lossPercent: 0, rateMbit: 0 },
    disks,
    withClocks: false,
    withNames: false,
    rtoMs: 60_000,
    reportProgress: (text) => console.error(text),
    compile: (written, file) => compileEdited(edit(written, file), file),
    signal: stop.signal,
  });
  return { lab, signal: stop.signal };
}

export function compileEdited(text: string, file: string) {
  const compiled = compileTopology({ text, file, baseDir: "/" }, digest);
  if (compiled.kind === "invalid")
    throw new Error(compiled.problems.map(({ message }) => message).join("; "));
  return compiled.topology;
}

export function primaryRegionOf(lab: Lab): RegionLayout {
  const holder = lab.observer.seen.leases.get("orders-db")?.holder;
  const found = lab.world.layout.regions.find(({ member }) => member?.name === holder);
  if (!found) throw new Error(`no region has the primary ${holder}`);
  return found;
}
