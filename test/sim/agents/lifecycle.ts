/**
 * The operations of an installation's life, in random order and overlapping one another and faults. Agents may refuse any of them.
 * After each burst, protection must return without an operator, even while a maintenance is open or a declared host has not joined.
 */
import type { UpgradeRecord } from "../../../src/core/model/database/major-upgrade.ts";
import { isTlsRequired } from "../../../src/core/model/formats.ts";
import { Random } from "../../../src/core/model/primitives/random.ts";
import { type RequestRecord, recordKeys } from "../../../src/core/model/record.ts";
import type { RolloutRecord } from "../../../src/core/model/rollout.ts";
import type { Run } from "../../../src/core/model/run.ts";
import type { SecretsRecord } from "../../../src/core/model/secrets.ts";
import { scopesInMaintenance } from "../../../src/core/model/shutdown-blockers.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { type FaultKind, fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { millis, seconds } from "../../../src/sim/kernel.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { archiving } from "./archiving.ts";
import { background, type Scenario, type Stage } from "./crash-run.ts";
import { majorUpgrade } from "./major-upgrade.ts";
import { watchProtection } from "./protection.ts";
import { restoreInPlace } from "./scenarios.ts";
import { secretRotation } from "./secrets.ts";
import type { WholeAgent } from "./whole-agent.ts";

const bursts = 3;
const burstLasts = seconds(12);
const asked = { by: "operator", why: "a test" };
const faults: readonly (readonly [FaultKind, number])[] = [
  ...background,
  ["crash-agent", 0],
  ["kill-edge", 0],
  ["kill-region", 0],
];
const withWitness = topologyOf({ ...plainShape, witnesses: 1 }).regions;
const certificates = {
  views: () => [{ process: "agent", endsAt: 8e12 }],
  revocationLists: () => [],
  lag: () => [],
};

/** `completed` collects the kinds of operation that have succeeded, which shows that a set of seeds is not all refusals. */
export function lifecycle(stage: Stage, seed: number, completed: Set<string>): Scenario {
  const chance = new Random(seed, "lifecycle");
  const archive = archiving(stage);
  const upgrade = majorUpgrade(stage, "plain");
  const restore = restoreInPlace(stage);
  const secrets = secretRotation(stage, "repeated");
  const check = watchProtection(stage);
  let inflictor: FaultInjector | undefined;
  let [burst, burstEnd, calmFrom, serial] = [0, 0, 0, 0];

  const inflict = (kind: FaultKind, size: number, region = chance.below(3)) => {
    const { now } = stage.world.kernel;
    const lasts = millis(chance.between(500, 9000));
    inflictor ??= new FaultInjector(stage.world);
    inflictor.inflict(fault(kind, now, { a: region, size, lasts }));
    calmFrom = Math.max(calmFrom, now + lasts);
  };
  const request =
    (kind: "switchover" | "failback" | "restart") =>
    ({ running, clock }: WholeAgent) =>
      running.planning.ordering.submit(
        `r${++serial}`,
        { kind, dataStore: storeName, toRegion: null, ifEpoch: 0, ...asked },
        clock.timeout(2000),
      );
  const operations: Readonly<Record<string, (agent: WholeAgent) => unknown>> = {
    switchover: request("switchover"),
    failback: request("failback"),
    "rolling restart": request("restart"),
    "major upgrade": upgrade.operate,
    restore: restore.operate,
    "begin or end maintenance"({ running, clock }) {
      const [open] = scopesInMaintenance(running.view());
      const plan = open ? `return ${open}` : `leave ${chance.pick(stage.agents).region}`;
      return running.planning.runs?.start(
        `m${++serial}`,
        { plan, maintenance: {}, ...asked },
        clock.timeout(2000),
      );
    },
    "declare or remove a host that never joins"({ rollout, disk, clock }) {
      const { topology } = disk.inForce;
      const regions = topology.regions.length < withWitness.length ? withWitness : archive.topology.regions;
      const text = JSON.stringify({ ...topology, regions, digest: `t${++serial}` } satisfies Topology);
      return rollout.change(
        { act: "apply", text, after: topology.digest, confirmWithinMs: 0, ...asked },
        clock.timeout(2000),
      );
    },
    "rotate a password"({ running, clock }) {
      const after = stage.read<SecretsRecord>(recordKeys.secrets)?.number ?? 0;
      return running.secrets.change(
        { act: "rotate", name: "replicator", after, by: asked.by },
        clock.timeout(2000),
      );
    },
  };

  const beginBurst = (agent: WholeAgent) => {
    const { kernel, members } = stage.world;
    // The first call only chooses the time to restore.
    if (burst++ === 0) restore.operate(agent);
    burstEnd = kernel.now + burstLasts;
    calmFrom = burstEnd;
    // A replaced host. Only while both standbys stream: the loss of more disks may rightly need an operator.
    const standbys = [...members.values()].flatMap(({ streaming }, index) => (streaming ? [index] : []));
    if (standbys.length === 2 && chance.below(4) === 0) inflict("wipe", 0, chance.pick(standbys));
  };

  let isSettled = false;
  return {
    ...upgrade,
    topology: archive.topology,
    withinSeconds: 900,
    effects(agent, life) {
      const [archives, restores] = [archive.effects?.(agent, life), restore.effects?.(agent, life)];
      return {
        ...archives,
        ...secrets.effects?.(agent, life),
        certificates,
        async runArchiveTask(order, ...rest) {
          const effects = ["back-up", "find-loss", "prove"].includes(order.kind) ? archives : restores;
          return (await effects?.runArchiveTask?.(order, ...rest)) ?? {};
        },
      };
    },
    operate(agent) {
      const { kernel } = stage.world;
      if (isSettled && burst < bursts) beginBurst(agent);
      if (burstEnd <= kernel.now) return;
      if (chance.below(14) === 0) inflict(...chance.pick(faults));
      if (chance.below(5) !== 0) return;
      const [name, perform] = chance.pick(Object.entries(operations));
      kernel.dispatch("part", "operator", `${name}, through ${agent.region}`);
      return perform(agent);
    },
    missing() {
      const isInstalled = stage.agents.every(
        ({ state }) => state?.featureLevel?.record.formats.encrypted && isTlsRequired(state),
      );
      if (burst === 0 && !isInstalled) return "the installation is not complete";
      // Checks that the archive's record is never ahead of its bucket.
      archive.missing();
      const pending = [...check(calmFrom), ...unfinished(stage, completed), secrets.missing()].filter(
        Boolean,
      );
      isSettled = pending.length === 0 && calmFrom + seconds(10) < stage.world.kernel.now;
      return isSettled && burst === bursts ? "" : `burst ${burst} waits for: ${pending.join("; ")}`;
    },
  };
}

/** The operations that agents have accepted and not finished. */
function unfinished({ world, agents, read }: Stage, completed: Set<string>): readonly string[] {
  const open: string[] = [];
  const count = (name: string, isOver: boolean, hasSucceeded: boolean) => {
    if (!isOver) open.push(name);
    else if (hasSucceeded) completed.add(name);
  };
  const all = <R>(prefix: string) =>
    [...world.store.records.keys()].flatMap((key) => (key.startsWith(prefix) ? (read<R>(key) ?? []) : []));
  for (const { kind, status } of all<RequestRecord>(recordKeys.request("")))
    count(kind, status !== "pending" && status !== "running", status === "succeeded");
  for (const { ended } of all<Run>(recordKeys.run("")))
    count("maintenance", ended !== null, ended?.how === "done");
  for (const { phase, failure } of all<UpgradeRecord>(recordKeys.majorUpgrade("")))
    count("major upgrade", phase === "done", failure === "");
  const digests = new Set(agents.map(({ disk }) => disk.inForce.topology.digest));
  for (const { ended } of all<RolloutRecord>(recordKeys.topology))
    count("rollout", ended !== null && digests.size === 1, ended?.how === "kept");
  return open;
}
