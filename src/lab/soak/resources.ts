/** Samples the memory, file descriptors, etcd size and disk use of a lab. */
import { lstatSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describeSize } from "../../core/model/primitives/describe.ts";
import { namesIn, textIn } from "../../host/files/best-effort.ts";
import { collectSignal } from "../collect-garbage.ts";
import { etcdBytesInUse } from "../scenarios/etcd-leader.ts";
import type { Lab } from "../scenarios/lab.ts";
import { alignColumns } from "../scenarios/verdict-text.ts";
import { type Growth, judgeGrowth, type Series } from "./growth.ts";

export type JudgedSeries = Series & { readonly growth: Growth };
type Reading = Omit<Series, "samples"> & { readonly value: number };

const collectMs = 2000;

export class Resources {
  readonly #series = new Map<string, Series>();
  readonly #startedAt = performance.now();

  /**
   * Call it between rounds, when every process runs and the clients of the round have disconnected. Processes with one of `roles`
   * first collect their garbage.
   */
  async sample(lab: Lab, roles: readonly string[] = ["agent", "edge"]): Promise<void> {
    for (const one of lab.world.processes()) if (roles.includes(one.spec.role)) one.signal(collectSignal);
    await sleep(collectMs);
    const atMs = Math.round(performance.now() - this.#startedAt);
    const readings = [...readProcesses(lab), ...readDisks(lab)];
    for (const [of, value] of await etcdBytesInUse(lab.world.layout))
      readings.push({ resource: "etcd", of, value });
    for (const { value, ...subject } of readings) {
      const key = JSON.stringify(subject);
      const samples = [...(this.#series.get(key)?.samples ?? []), { atMs, value }];
      this.#series.set(key, { ...subject, samples });
    }
  }

  judge(): readonly JudgedSeries[] {
    return [...this.#series.values()].map((series) => ({ ...series, growth: judgeGrowth(series) }));
  }
}

export function describeResources(all: readonly JudgedSeries[]): string {
  const sorted = all.toSorted((a, b) => a.resource.localeCompare(b.resource) || a.of.localeCompare(b.of));
  const rows = sorted.map(({ resource, of, samples, growth }) => {
    const values = samples.map(({ value }) => value);
    const minutes = [samples[0], samples.at(-1)].map((sample) => Math.round((sample?.atMs ?? 0) / 60_000));
    const shown = [values[0] ?? 0, Math.max(...values), values.at(-1) ?? 0];
    const format = resource === "descriptors" ? String : describeSize;
    return [resource, of, minutes.join(" to "), ...shown.map(format), growth];
  });
  return alignColumns([["resource", "of", "minutes", "first", "highest", "last", "growth"], ...rows]);
}

/** An edge counts together with its workers. */
function* readProcesses({ world }: Lab): Iterable<Reading> {
  for (const { spec, pid, pids } of world.processes()) {
    if (pid === null || !["agent", "edge", "fencer"].includes(spec.role)) continue;
    const total = (read: (pid: number) => number) => pids.reduce((sum, each) => sum + read(each), 0);
    yield { resource: "memory", of: spec.name, pid, value: total(residentBytes) };
    const value = total((each) => namesIn(`/proc/${each}/fd`).length);
    yield { resource: "descriptors", of: spec.name, pid, value };
  }
}

export function residentBytes(pid: number): number {
  return 1024 * Number(/^VmRSS:\s+(\d+) kB/m.exec(textIn(`/proc/${pid}/status`))?.[1] ?? 0);
}

function* readDisks({ world, topology }: Lab): Iterable<Reading> {
  for (const { name: of, dir, member } of world.layout.regions) {
    yield { resource: "state", of, value: diskUse(join(dir, "state")) + diskUse(join(dir, "edge")) };
    const wal = diskUse(member ? join(member.dataDir, "pg_wal") : join(dir, "wal"));
    yield { resource: "wal", of, value: wal };
    if (member === null) continue;
    yield { resource: "data", of, value: diskUse(member.dataDir) - wal };
    yield { resource: "diverged", of, value: diskUse(`${member.dataDir}.holdfast/diverged`) };
  }
  for (const { name, to } of topology.dataStores[0]?.archive?.places ?? [])
    if (to.kind === "folder") yield { resource: "archive", of: name, value: diskUse(to.path) };
}

export function largestWalBytes({ world }: Lab): number {
  return Math.max(
    ...world.layout.regions.map(({ member }) => (member ? diskUse(join(member.dataDir, "pg_wal")) : 0)),
  );
}

/** Files may disappear during the walk. */
function diskUse(path: string): number {
  const stat = lstatSync(path, { throwIfNoEntry: false });
  if (!stat?.isDirectory()) return 512 * (stat?.blocks ?? 0);
  return namesIn(path).reduce((sum, name) => sum + diskUse(join(path, name)), 0);
}
