/** What an operator does in each crash scenario, and what must be true during and after it. */
import type { UserAction } from "../../../src/core/model/plan.ts";
import { type LeaseRecord, type RequestRecord, recordKeys } from "../../../src/core/model/record.ts";
import type { RolloutRecord } from "../../../src/core/model/rollout.ts";
import type { Run } from "../../../src/core/model/run.ts";
import type { ArchiveDestination, Topology } from "../../../src/core/model/topology.ts";
import type { DrainRecord } from "../../../src/core/model/traffic/drain.ts";
import { sleep } from "../../../src/runtime/waiting.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { holds, type Timeline } from "../../../src/sim/timeline.ts";
import { baseTopology, type Scenario, type Stage } from "./crash-run.ts";
import { brokenHost } from "./host-parts.ts";

const asked = { by: "operator", why: "a test" };

/** The data store restarts from the target time exactly once, and no restored data is left over. */
export function restoreInPlace(stage: Stage): Scenario {
  const { agents, step, read, violate } = stage;
  const to = { kind: "s3", endpoint: "", bucket: "b", prefix: "", region: "", jurisdiction: "here" } as const;
  const places: readonly ArchiveDestination[] = [{ name: "bucket", to }];
  const archive = { backupHour: 0, keepMs: 1e9, proveEveryMs: 1e9, places };
  const lease = () => read<LeaseRecord>(recordKeys.lease(storeName));
  const primary = () => stage.world.members.get(lease()?.holder ?? "")?.disk;
  let target: { readonly timeline: Timeline; readonly position: number; readonly at: number } | undefined;
  const epochs = new Set<number>();
  return {
    topology: { ...baseTopology, dataStores: baseTopology.dataStores.map((one) => ({ ...one, archive })) },
    prefix: recordKeys.request(""),
    effects: (agent, life) => ({
      async runArchiveTask(order, signal, say) {
        if (order.kind !== "restore" || !target) {
          agent.disk.restored = undefined;
          return {};
        }
        const { clock } = agent;
        for (const isReady of [false, true]) {
          if (!life.isAlive()) break;
          agent.disk.restored = { ...target, request: order.request, isReady, what: "older data" };
          step(agent);
          if (isReady) break;
          say?.("replaying WAL");
          await sleep(clock, 1500, signal);
          signal.throwIfAborted();
        }
        return {};
      },
    }),
    operate({ running, clock }) {
      if (!target) {
        target = {
          timeline: primary()?.timeline as Timeline,
          position: primary()?.position ?? 0,
          at: clock.wall(),
        };
        if (read(recordKeys.archive(storeName, "bucket"))) return;
        const record = { schema: 1, by: "", beat: 1, upTo: null, completeAt: target.at, problem: "" };
        return stage.world.store.put(recordKeys.archive(storeName, "bucket"), record as never);
      }
      if (read(recordKeys.request("r"))) return;
      const body = { kind: "restore", dataStore: storeName, toRegion: null, ifEpoch: 0, ...asked } as const;
      return running.planning.ordering.submit(
        "r",
        { ...body, restore: { to: target.at, from: null } },
        clock.timeout(2000),
      );
    },
    missing() {
      const { phase, restored } = lease() ?? {};
      if (phase === "committed" && restored) epochs.add(restored.at);
      if (epochs.size > 1) violate("restore", `one request restored the epochs ${[...epochs]}`);
      const { status, detail } = read<RequestRecord>(recordKeys.request("r")) ?? {};
      const timeline = primary()?.timeline;
      if (status !== "succeeded" || !target || !timeline) return `the request is ${status}: ${detail}`;
      const has = (position: number) => target && holds(timeline, Infinity, target.timeline, position);
      if (phase === "committed" && (!has(target.position) || has(target.position + 1)))
        violate(
          "restore",
          "the request has succeeded, and the primary's history does not fork at the target time",
        );
      return agents.some(({ disk }) => disk.restored) ? "restored data is left over" : "";
    },
  };
}

/** RUN-2: the command that must not be repeated runs exactly once, before the other, and the run finishes. */
export function planRun(stage: Stage): Scenario {
  const acts: Readonly<Record<string, UserAction>> = {
    once: { kind: "command", run: "once", region: null, repeatable: false },
    drain: { kind: "drain", region: "west", service: null, percent: 100, toVersion: null },
    move: { kind: "switchover", dataStore: storeName, to: "central" },
    scale: { kind: "command", run: "scale", region: null, repeatable: true },
    undrain: { kind: "undrain", region: "west", service: null },
  };
  const steps = Object.entries(acts).map(([name, act]) => ({
    name,
    together: false,
    do: act,
    withinMs: 20_000,
  }));
  const ran: string[] = [];
  const stored = () =>
    [...stage.world.store.records.keys()].filter((key) => key.startsWith(recordKeys.run("")));
  return {
    topology: { ...baseTopology, plans: [{ name: "move", about: "", steps }] },
    prefix: recordKeys.run(""),
    effects: (agent, life) => ({
      async run(name) {
        const { clock } = agent;
        if (life.isAlive()) {
          if (ran.includes("once") !== (name === "scale")) stage.violate("RUN-2", `${name} ran after ${ran}`);
          ran.push(name);
          stage.step(agent);
        }
        await sleep(clock, 300);
        return { kind: "done", because: "" };
      },
    }),
    operate({
      running: {
        planning: { runs },
      },
      clock,
    }) {
      if (stored().length === 0) return runs?.start("r", { plan: "move", ...asked }, clock.timeout(2000));
      const { id = "", progress = {} } = runs?.all()[0] ?? {};
      const [step] = Object.entries(progress).find(([, { state }]) => state === "asks") ?? [];
      // The operator checks whether the command has run.
      const answer = step === "once" && ran.includes("once") ? "done" : "again";
      return step && runs?.answer(id, { step, answer, ...asked }, () => "", clock.timeout(2000));
    },
    missing() {
      if (stored().length > 1) stage.violate("RUN-6", "one request started two runs");
      const run = stage.read<Run>(stored()[0] ?? "");
      if (run?.ended?.how !== "done") return `the run is at ${JSON.stringify(run?.progress)}`;
      const drain = stage.read<DrainRecord>(recordKeys.drain("west"));
      if (!ran.includes("scale") || !drain?.order.ended)
        stage.violate("RUN-4", "it is done without all its steps");
      return "";
    },
  };
}

/** The operator only starts runs, again after one has stopped. The primary's region is freed, and gets its requests back. */
export function maintenance(stage: Stage): Scenario {
  const runs = () =>
    [...stage.world.store.records.keys()]
      .filter((key) => key.startsWith(recordKeys.run("")))
      .map((key) => stage.read<Run>(key) as Run);
  const primary = () => {
    const holder = stage.read<LeaseRecord>(recordKeys.lease(storeName))?.holder;
    return baseTopology.dataStores[0]?.members.find(({ name }) => name === holder)?.region;
  };
  let [region, direction] = ["", "leave"];
  return {
    topology: baseTopology,
    prefix: recordKeys.run(""),
    operate({ running, clock }) {
      region ||= primary() ?? "";
      if (runs().some(({ ended }) => !ended)) return;
      const body = { plan: `${direction} ${region}`, maintenance: {}, ...asked };
      return running.planning.runs?.start(`${direction} ${runs().length}`, body, clock.timeout(2000));
    },
    missing() {
      const order = stage.read<DrainRecord>(recordKeys.drain(region))?.order;
      const open = runs().filter(({ ended }) => !ended);
      if (open.length > 1) stage.violate("RUN-6", "two runs of one maintenance are open");
      if (open.length > 0) return `a run is at ${JSON.stringify(open[0]?.progress)}`;
      if (direction === "leave" && runs().some(({ ended }) => ended?.how === "done")) {
        if (!order?.maintenance || order.by !== asked.by || primary() === region)
          stage.violate("maintenance", `it has begun with ${JSON.stringify(order)}, primary in ${primary()}`);
        direction = "return";
      }
      if (!order?.ended) return `it has yet to ${direction} ${region}`;
      // A fault may move the primary again, or stop the failback.
      if (!stage.hasFaults && primary() !== region)
        stage.violate("maintenance", "the primary has not returned");
      return "";
    },
  };
}

/** ROLLOUT-1 to 3: regions switch in their turn, a broken topology is rolled back, and all regions finish with the same one. */
export function rollout(stage: Stage, isBroken: boolean): Scenario {
  const services = baseTopology.services.map((service) => ({
    ...service,
    endpoints: service.endpoints.map((one) =>
      isBroken ? { ...one, url: `http://${brokenHost}/${one.region}` } : { ...one, weight: 2 },
    ),
  }));
  const next: Topology = { ...baseTopology, services, digest: "next" };
  const record = () => stage.read<RolloutRecord>(recordKeys.topology);
  return {
    topology: baseTopology,
    prefix: recordKeys.topology,
    onSwitch(agent, { digest }) {
      const { regions = [], reached = 0, ended } = record() ?? {};
      if (
        digest === next.digest &&
        ended?.how !== "kept" &&
        !regions.slice(0, reached).includes(agent.region)
      )
        stage.violate("ROLLOUT-1", `${agent.region} switched before its turn`);
      stage.step(agent);
    },
    operate({ rollout, clock }) {
      const body = {
        act: "apply",
        text: JSON.stringify(next),
        after: baseTopology.digest,
        confirmWithinMs: 0,
      } as const;
      return record() ?? rollout.change({ ...body, ...asked }, clock.timeout(2000));
    },
    missing() {
      const how = record()?.ended?.how;
      if (how === undefined) return "the rollout has not finished";
      if (how === "kept" && isBroken)
        stage.violate("ROLLOUT-2", "a topology whose endpoints all fail was kept");
      if (how !== "kept" && !isBroken && !stage.hasFaults)
        stage.violate("ROLLOUT-2", "a sound topology was rolled back");
      const { digest } = how === "kept" ? next : baseTopology;
      const other = stage.agents.find(({ state }) => state?.topology.digest !== digest);
      return other ? `${other.region} does not run ${digest}` : "";
    },
  };
}
