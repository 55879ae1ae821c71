/** Finds the records that a recovery starts from: in this host's member of etcd, or in a snapshot. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hasData } from "../../agent/process/etcd-settings.ts";
import type { LocalEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { snapshotFile } from "../../agent/process/recovery/snapshots.ts";
import { readStoredTopology } from "../../agent/process/stored-topology.ts";
import { recordKeys } from "../../core/model/record.ts";
import { decodeRollout } from "../../features/rollout/record.ts";
import {
  decodeRecovery,
  decodeSnapshot,
  isPopulated,
  type Records,
  recordsOf,
} from "../../features/store-recovery/record.ts";
import { exit, fail } from "../exit.ts";
import { chownTree, serviceUserOf } from "../setup/host.ts";
import { printStep } from "../setup/print-step.ts";
import { callTimeoutMs, type EtcdHost, withPrivateEtcd } from "./private-etcd.ts";

export interface LocalHost extends Omit<EtcdHost, "own"> {
  /** Null if Holdfast does not run the control store. */
  readonly own: LocalEtcdMember | null;
}

interface Source {
  readonly name: string;
  readonly records: Records;
}

/** `file` is the operator's choice of a snapshot. */
export async function salvage(
  host: LocalHost,
  live: Records | null,
  file: string | undefined,
): Promise<Records> {
  const { name, records } =
    file === undefined ? await bestSource(host, live) : await chosenSource(host, file);
  printStep("found", `${Object.keys(records).length} records in ${name}`);
  // Agents would roll back to the topology of an older record.
  const { [recordKeys.topology]: rollout = "", ...others } = records;
  return (decodeRollout(rollout)?.next.number ?? 0) < (readStoredTopology(host.stateDir)?.number ?? 0)
    ? others
    : records;
}

async function bestSource(host: LocalHost, live: Records | null): Promise<Source> {
  const { topology, stateDir } = host;
  const current = live ? { name: "the control store", records: live } : await readOwnMember(host);
  const sources = [current, readSnapshot(host, snapshotFile(stateDir))].flatMap((source) =>
    source && isPopulated(source.records, topology.dataStores) ? source : [],
  );
  // The member of a survivor that has not joined since is older than its snapshot.
  const numberOf = ({ records }: Source) => decodeRecovery(records[recordKeys.recovery])?.number ?? 0;
  const nothing = {
    name: `${stateDir}: agents restore users and the topology, but incidents and drains are lost`,
    records: {},
  };
  return sources.sort((a, b) => numberOf(b) - numberOf(a))[0] ?? nothing;
}

async function readOwnMember({ own, ...host }: LocalHost): Promise<Source | null> {
  if (own === null || !hasData(host.stateDir)) return null;
  const member = join(host.stateDir, "etcd", "member");
  try {
    const records = await readEtcdData({ ...host, own }, (copy) =>
      cpSync(member, join(copy, "member"), { recursive: true }),
    );
    return { name: "this host's member of etcd", records };
  } catch (error) {
    printStep("missing", `the records in ${member}: ${(error as Error).message}`);
    return null;
  }
}

function readSnapshot({ topology }: LocalHost, file: string): Source | null {
  const snapshot = existsSync(file) ? decodeSnapshot(readFileSync(file, "utf8")) : null;
  if (snapshot?.topology !== topology.name) return null;
  return { name: `${file}, saved at ${new Date(snapshot.at).toISOString()}`, records: snapshot.records };
}

async function chosenSource(host: LocalHost, file: string): Promise<Source> {
  const { own, topology } = host;
  if (!existsSync(file)) fail(`the snapshot ${file} does not exist`, exit.invalid);
  const source =
    readSnapshot(host, file) ??
    (own && {
      name: file,
      records: await readEtcdData({ ...host, own }, (copy) => unpackSnapshot(file, copy)),
    });
  if (source && isPopulated(source.records, topology.dataStores)) return source;
  return fail(`${file} is not a snapshot of the control store of ${topology.name}`, exit.invalid);
}

/** etcd 3.4 has only etcdctl, and 3.6 restores only with etcdutl. */
function unpackSnapshot(file: string, dataDir: string): void {
  const errors: string[] = [];
  for (const program of ["etcdutl", "etcdctl"]) {
    rmSync(dataDir, { recursive: true, force: true });
    try {
      execFileSync(program, ["snapshot", "restore", file, "--data-dir", dataDir], { stdio: "pipe" });
      return;
    } catch (error) {
      errors.push(`${program}: ${(error as Error).message.trim().split("\n").at(-1)}`);
    }
  }
  fail(
    `${file} is no snapshot by an agent of this installation, and etcd's tools cannot restore it:\n  ${errors.join("\n  ")}`,
    exit.invalid,
  );
}

/** etcd's own recovery changes a data directory for good, so it runs on a copy. */
function readEtcdData(host: EtcdHost, copyTo: (dataDir: string) => void): Promise<Records> {
  return withScratchDirectory(host, (dataDir) => {
    copyTo(dataDir);
    return withPrivateEtcd(host, dataDir, ["--force-new-cluster"], (store) =>
      store.list("", AbortSignal.timeout(callTimeoutMs)).then(recordsOf),
    );
  });
}

/** The directory is on etcd's volume, so that its content can be renamed into place. */
export async function withScratchDirectory<T>(
  { stateDir }: EtcdHost,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const path = join(stateDir, "etcd", "recovering");
  rmSync(path, { recursive: true, force: true });
  mkdirSync(path, { recursive: true, mode: 0o700 });
  const user = serviceUserOf(stateDir);
  if (user) chownTree(join(stateDir, "etcd"), user);
  try {
    return await use(path);
  } finally {
    rmSync(path, { recursive: true, force: true });
  }
}
