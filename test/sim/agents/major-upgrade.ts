/** Crash scenarios of a major upgrade. The data of each version has a timeline of its own, so the simulator's oracle sees any lost write. */
import type { UpgradeRecord } from "../../../src/core/model/database/major-upgrade.ts";
import { type LeaseRecord, recordKeys } from "../../../src/core/model/record.ts";
import type { MajorUpgrade, StepContext } from "../../../src/ports/major-upgrade.ts";
import { sleep } from "../../../src/runtime/waiting.ts";
import { fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import type { Timeline } from "../../../src/sim/timeline.ts";
import { baseTopology, type Scenario, type Stage } from "./crash-run.ts";

interface Data {
  readonly timeline: Timeline | null;
  readonly position: number;
  readonly isKept: boolean;
}

/** CUTOVER-1 to 3. `standbys-fail`: only the primary can switch to the new data. */
export function majorUpgrade(stage: Stage, variant: "plain" | "standbys-fail"): Scenario {
  const { step, read, violate } = stage;
  /** Member -> incarnation -> a directory beside its data. */
  const beside = new Map<string, Map<string, Data>>();
  const record = () => read<UpgradeRecord>(recordKeys.majorUpgrade(storeName));
  let upgraded: Data | undefined;
  const isNew = (timeline: Timeline | null): boolean =>
    timeline !== null && (timeline === upgraded?.timeline || isNew(timeline.parent));
  return {
    topology: baseTopology,
    prefix: recordKeys.majorUpgrade(""),
    database(agent, life, postgres) {
      const own = beside.get(postgres.name) ?? new Map<string, Data>();
      beside.set(postgres.name, own);
      let incarnation: string | undefined;
      /** Never resolves in a dead agent. */
      const work = async ({ signal }: Pick<StepContext, "signal">) => {
        if (!life.isAlive()) await new Promise(() => {});
        await sleep(agent.clock, 200, signal);
        signal.throwIfAborted();
      };
      const adopt = async (context: StepContext) => {
        await work(context);
        if (!incarnation || !upgraded) throw new Error("there is no scratch copy");
        own.set(incarnation, upgraded);
        return { position: upgraded.position };
      };
      const port: Partial<MajorUpgrade> = {
        check: (_to, context) => work(context).then(() => ({ major: 15 })),
        async copy(_to, context) {
          await work(context);
          incarnation = postgres.newIncarnation();
          return { incarnation };
        },
        async replay(position, context) {
          await work(context);
          if (postgres.disk.position < position) throw new Error("it lacks WAL");
        },
        convert(context) {
          const { timeline: parent, position } = postgres.disk;
          const timeline = parent && {
            ...parent,
            id: -1,
            number: 100,
            acknowledged: -1,
            recent: [],
            parent,
            forkedAt: position,
          };
          upgraded = { timeline, position: position + 100, isKept: false };
          return adopt(context);
        },
        link: (_read, context) => adopt(context),
        analyze: work,
        async clean(drop) {
          for (const [name, { isKept }] of life.isAlive() ? own : [])
            if (!isKept || drop.includes(name)) own.delete(name);
        },
      };
      return {
        majorUpgrade: port as MajorUpgrade,
        async switchData({ to }, signal) {
          await work({ signal });
          const { disk } = postgres;
          const data = own.get(to);
          if (!data) violate("CUTOVER-2", `${postgres.name} has removed the data that it must switch to`);
          if (!data || (variant === "standbys-fail" && postgres.name !== record()?.primary))
            return { kind: "failed", because: "it cannot switch" };
          postgres.kill();
          own.delete(to);
          own.set(disk.incarnation ?? "", { timeline: disk.timeline, position: disk.position, isKept: true });
          postgres.eraseData();
          Object.assign(disk, { incarnation: to, timeline: data.timeline, position: data.position });
          step(agent);
          return { kind: "succeeded" };
        },
      };
    },
    operate({ running, clock }) {
      const body = {
        id: "u",
        dataStore: storeName,
        to: 18,
        pauseMaxMs: 20_000,
        accept: [],
        by: "operator",
        why: "",
      };
      return record() ?? running.majorUpgrades.submit({ ...body, action: "upgrade" }, clock.timeout(2000));
    },
    missing() {
      const { phase, failure } = record() ?? {};
      const lease = read<LeaseRecord>(recordKeys.lease(storeName));
      if (!stage.hasFaults && phase && lease?.durable.acknowledgements === 0)
        violate("CUTOVER-3", "commits wait for no standby");
      if (phase !== "done") return `the upgrade is ${JSON.stringify(record())}`;
      const hasSucceeded = failure === "";
      if (variant === "plain" ? !hasSucceeded && !stage.hasFaults : hasSucceeded)
        violate("CUTOVER-3", `unexpected result: ${failure || "success"}`);
      for (const { name, disk } of stage.world.members.values()) {
        if (isNew(disk.timeline) !== hasSucceeded) return `${name} has the wrong version`;
        const kept = [...(beside.get(name)?.values() ?? [])].map(({ timeline }) =>
          isNew(timeline) ? "new" : "old",
        );
        if (kept.join() !== (hasSucceeded ? "old" : "")) return `${name} keeps [${kept}]`;
      }
      return "";
    },
  };
}

/** The primary's region is lost with the `nth` write of the lease after the announcement. Writes must resume before it returns. */
export function primaryLostInUpgrade(stage: Stage, nth: number): Scenario {
  const scenario = majorUpgrade(Object.create(stage, { hasFaults: { value: true } }), "plain");
  let [writes, hasResumed] = [0, false];
  let lostAt = Number.POSITIVE_INFINITY;
  return {
    ...scenario,
    onWrite(agent, key) {
      if (key !== recordKeys.lease(storeName)) return;
      if ((writes === 0 && !stage.read<LeaseRecord>(key)?.handover) || ++writes !== nth) return;
      lostAt = stage.world.kernel.now;
      const region = { a: stage.agents.indexOf(agent), lasts: seconds(40) };
      new FaultInjector(stage.world).inflict(fault("kill-region", lostAt, region));
    },
    missing() {
      const { kernel, members } = stage.world;
      if (kernel.now < lostAt + seconds(35)) return "the region has not returned";
      // The only client is in the lost region.
      hasResumed ||=
        [...members.values()].some(({ streaming }) => streaming) &&
        [...members.values()].some(({ isPrimary }) => isPrimary);
      if (!hasResumed) stage.violate("PROOF-9", "writes wait for the lost region");
      return scenario.missing();
    },
  };
}
