/** Holdfast, as `holdfast test lab` starts it: etcd, PostgreSQL, agent, fencer, edge and service on the hosts of its regions. */
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { parseAllDocuments } from "yaml";
import type { Layout } from "../../src/core/config/starter.ts";
import type { ProfileName } from "../../src/core/model/profile.ts";
import { regionNameOf } from "../../src/lab/hosts.ts";
import { dataStoreName } from "../../src/lab/layout.ts";
import { linksWithRoundTrip } from "../../src/lab/net/hub.ts";
import { type Lab, type LabTopology, startLab, topologyOfLayout } from "../../src/lab/scenarios/lab.ts";
import { saveLogs } from "../../src/lab/scenarios/save-logs.ts";
import { compileEdited } from "../shared/lab.ts";
import { postgresPrograms } from "./requirements.ts";
import type { RunningSystem, Surroundings, System, SystemRegion } from "./system.ts";

interface HoldfastSettings {
  readonly profile: ProfileName;
  readonly replication: System["replication"];
  /** With TLS and the default rules of a service, as after `holdfast init`. */
  readonly withDefaults?: boolean;
  /** Whether the third region is a witness with a WAL copy. */
  readonly witness?: boolean;
  /** Whether the first region has two zones, between which commits are synchronous. `replication` applies between regions. */
  readonly survivesZone?: boolean;
  readonly rpoMs?: number;
  readonly seedMegabytesPerSecond?: number;
}

/** For asynchronous replication: how much may be lost, and how far a promoted standby may lag. */
const asynchronousRpoMs = 2000;
const patienceMs = 40_000;

export function holdfast(settings: HoldfastSettings): System {
  const {
    profile,
    replication,
    withDefaults,
    witness = false,
    survivesZone,
    rpoMs = asynchronousRpoMs,
  } = settings;
  const isSynchronous = replication === "synchronous";
  const layout = survivesZone ? "zones" : isSynchronous ? "sync" : "async";
  const zones = survivesZone ? "synchronous between two zones of the first region, otherwise " : "";
  return {
    name: `holdfast-${withDefaults ? "default" : profile}-${layout}`,
    settings: `${withDefaults ? "the defaults of a new installation: TLS, " : ""}profile ${profile}, ${zones}${replication}${isSynchronous ? "" : `, RPO ${rpoMs / 1000} s`}`,
    family: "holdfast",
    replication,
    rpoMs: isSynchronous ? 0 : rpoMs,
    patienceMs,
    start: (surroundings) =>
      start(
        { profile, witness, replication: survivesZone ? "zones" : replication, rpo: rpoMs },
        settings,
        surroundings,
      ),
  };
}

const layoutTexts: Readonly<Record<Layout, string>> = {
  synchronous: "one host in each of two regions, and a witness with a WAL copy; synchronous",
  zones: "three hosts in the first region, one in the second, and a witness; synchronous between zones",
  "two-regions":
    "three hosts with etcd and all votes in the first region, and one in the second; synchronous between zones",
};

/** Holdfast as `holdfast init --layout` installs it. */
export function installedHoldfast(layout: Layout): System {
  const topology = { ...topologyOfLayout(layout), profile: "fitted" } as const;
  const isSynchronous = layout === "synchronous";
  return {
    name: `holdfast-${layout}`,
    settings: `the defaults of a new installation: TLS, profile fitted; ${layoutTexts[layout]}${isSynchronous ? "" : `, RPO ${topology.rpo / 1000} s between regions`}`,
    family: "holdfast",
    replication: isSynchronous ? "synchronous" : "asynchronous",
    rpoMs: isSynchronous ? 0 : topology.rpo,
    patienceMs,
    start: (surroundings) =>
      start(topology, { withDefaults: true, seedMegabytesPerSecond: 10 }, surroundings),
  };
}

async function start(
  topology: LabTopology,
  {
    withDefaults = false,
    seedMegabytesPerSecond,
  }: Pick<HoldfastSettings, "withDefaults" | "seedMegabytesPerSecond">,
  { reportProgress, signal, roundTripMs = 0, rateMbit, large, maxConnections }: Surroundings,
): Promise<RunningSystem> {
  // Use the peers' PostgreSQL, or the speed of the builds would be compared as well.
  process.env.HOLDFAST_PG_BIN = postgresPrograms;
  const parameters = maxConnections
    ? { ...large?.settings, max_connections: String(maxConnections) }
    : large?.settings;
  const lab = await startLab({
    topology,
    links: linksWithRoundTrip(roundTripMs, rateMbit),
    installed: { withDefaults },
    seedMegabytesPerSecond,
    disks: large ? { of: "members", canBeSlow: false, sizeMb: large.diskMb } : null,
    ...(parameters && {
      compile: (text: string, file: string) => compileWithSettings(text, file, parameters),
    }),
    withClocks: false,
    withNames: false,
    rtoMs: 60_000,
    reportProgress,
    signal,
  });
  const { world, network } = lab;
  const closing = new AbortController();
  return {
    network,
    lab,
    folder: world.layout.root,
    regions: regionsOf(lab),
    processes: (region) => world.of(region),
    managers: (region) => {
      const { pid } = world.one(region, "agent");
      return pid === null ? [] : [pid];
    },
    switchOver: (from, within) => switchOver(lab, from, within),
    keepLogs: (to) => saveLogs(world.layout, to),
    // Resolves while the region is still recovering, as for the peers: any misbehaviour happens before it is
    // healthy.
    returnRegion: async (region) =>
      void world.returnRegion(region, closing.signal).catch((error: Error) => {
        if (!closing.signal.aborted) reportProgress(error.message);
      }),
    close: async () => {
      closing.abort();
      // A clean shutdown takes seconds, and nothing is kept.
      for (const { name } of world.layout.regions) world.killRegion(name);
      for (const { name } of world.layout.regions) await world.endPostgres(name);
      await lab.close();
    },
  };
}

function compileWithSettings(text: string, file: string, settings: object) {
  const documents = parseAllDocuments(text);
  documents.find((one) => one.get("kind") === "DataStore")?.setIn(["spec", "settings"], settings);
  writeFileSync(file, documents.join(""));
  return compileEdited(documents.join(""), file);
}

function regionsOf({ world }: Lab): SystemRegion[] {
  return world.layout.regions.flatMap(({ name, neighbourOf, host, ports, member }) =>
    member === null
      ? []
      : [
          {
            name,
            ...(neighbourOf && { neighbourOf }),
            member: member.name,
            dataDir: member.dataDir,
            writerUrl: world.databaseUrl(ports.edgeTcp, host),
            directUrl: world.databaseUrl(ports.postgres, host),
            gatePort: ports.gate,
            httpUrl: `http://${host}:${ports.edge}`,
          },
        ],
  );
}

async function switchOver({ observer, world }: Lab, from: string, signal: AbortSignal): Promise<void> {
  const to = world.layout.regions.find((host) => regionNameOf(host) !== regionNameOf(world.region(from)));
  const id = `switchover-${randomUUID().slice(0, 8)}`;
  await observer.submit({
    id,
    kind: "switchover",
    dataStore: dataStoreName,
    toRegion: to?.name ?? "",
    ifEpoch: observer.seen.leases.get(dataStoreName)?.epoch ?? 0,
    by: "bench",
    why: "bench:peers",
    at: Date.now(),
  });
  await observer.until(
    "the switchover",
    60_000,
    ({ requests }) => !["pending", "running"].includes(requests.get(id)?.status ?? "pending"),
    signal,
  );
  const answer = observer.seen.requests.get(id);
  if (answer?.status !== "succeeded")
    throw new Error(`the switchover was not done: ${answer?.status}: ${answer?.detail}`);
}
