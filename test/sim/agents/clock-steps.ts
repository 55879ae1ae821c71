/** Steps wall clocks under whole agents, whose backup task is the real one on an archive in memory (WALL-1 to WALL-4). */
import { renewBackups } from "../../../src/adapters/postgres/archive/renew-backups.ts";
import { recordName } from "../../../src/core/archive/layout.ts";
import type { ArchivedBackup } from "../../../src/core/model/archive.ts";
import type { CountedTime } from "../../../src/core/model/primitives/clocks.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { memoryObjects } from "../../adapters/postgres/archive/history-fake.ts";
import { archiving } from "./archiving.ts";
import type { Scenario, Stage } from "./crash-run.ts";

export interface ClockSteps {
  /** The indexes of the hosts whose clocks are wrong. */
  readonly hosts: readonly number[];
  /** The successive errors, which last 30 s each. */
  readonly errorsMs: readonly number[];
  /** Whether their agents also restart with each wrong clock. */
  readonly restarts: boolean;
}

export function clockSteps(stage: Stage, { hosts, errorsMs, restarts }: ClockSteps): Scenario {
  const base = archiving(stage);
  const { signal } = new AbortController();
  const place = memoryObjects(() => 0);
  const put = (name: string, record: object) => place.put(name, Buffer.from(JSON.stringify(record)), signal);
  const { remove } = place;
  place.remove = (name, within) => {
    stage.violate("WALL-2", `${name} was deleted inside its retention`);
    return remove(name, within);
  };
  const counts = new Map<string, CountedTime>();
  const branch = "7-00000001-i";
  const common = { schema: 1, store: "orders-db", systemId: "7", timeline: 1, member: "pg", major: 15 };
  let taken = 0;
  const take = async (wall: () => number) => {
    const [at, begin] = [wall(), ++taken * 10];
    const timeline = { ...common, epoch: 1, parent: null, history: "", segmentBytes: 2 ** 24, startedAt: at };
    await put(recordName("timelines", branch), timeline);
    const backup = {
      ...common,
      name: String(at),
      branch,
      begin,
      end: begin + 1,
      takenAt: at,
      endedAt: at,
      bytes: 1,
      files: [],
    };
    await put(recordName("backups", backup.name), backup);
    return backup as unknown as ArchivedBackup;
  };

  const { agents } = stage;
  const views = () => agents.map(({ running }) => running.view());
  const requestBackup = () => void agents[0]?.running.archiving.requestBackup({}, signal);
  function* wait(span: number) {
    for (const until = stage.world.kernel.now + seconds(span); stage.world.kernel.now < until;) yield;
  }
  function* script() {
    const { kernel, siteList } = stage.world;
    const setClocks = (errorMs: number) => {
      for (const [index, { host }] of siteList.entries())
        if (hosts.includes(index)) host.wallShiftMs = errorMs;
    };
    while (taken === 0) yield;
    yield* wait(6);
    for (const errorMs of errorsMs) {
      setClocks(errorMs);
      for (const a of restarts ? hosts : [])
        new FaultInjector(stage.world).inflict(fault("crash-agent", kernel.now, { a, lasts: seconds(0.3) }));
      for (let round = 0; round < 2; round++) {
        yield* wait(15);
        requestBackup();
      }
      const wanted = hosts.length === 1 ? hosts.map((index) => agents[index]?.region) : [];
      for (const view of views()) {
        const named = conditionsOf(view).flatMap(({ code, subject }) =>
          code === "clock-differs" ? subject : [],
        );
        if (named.join() !== wanted.join()) stage.violate("WALL-1", `the status names "${named}"`);
      }
    }
    setClocks(0);
    yield* wait(45);
    const before = taken;
    requestBackup();
    yield* wait(15);
    if (taken === before) stage.violate("WALL-4", "a requested backup was not taken");
    for (const view of views()) {
      const problems = conditionsOf(view).filter(({ severity }) => severity !== "notice");
      if (problems.length > 0) stage.violate("WALL-4", problems.map(({ text }) => text).join("; "));
      const ageMs = (view.saidAt ?? 0) - (view.archives?.[0]?.from ?? 0);
      if (ageMs < 60_000 || 600_000 < ageMs) stage.violate("RETAIN-2", `the archive begins ${ageMs} ms ago`);
    }
  }
  const steps = script();
  let isDone = false;

  return {
    ...base,
    withinSeconds: 300,
    effects(agent, life) {
      const effects = base.effects?.(agent, life);
      return {
        ...effects,
        checkHost: async () => ({ host: agent.region, majors: [], problems: [] }),
        countedTime: {
          read: () => counts.get(agent.region) ?? null,
          write: async (counted) => void counts.set(agent.region, counted),
        },
        runArchiveTask: async (order, ...rest) =>
          order.kind === "back-up"
            ? { backups: await renewBackups(place, order, agent.clock, take, signal) }
            : ((await effects?.runArchiveTask?.(order, ...rest)) ?? {}),
      };
    },
    operate() {
      isDone ||= steps.next().done === true;
    },
    missing: () => (isDone ? "" : "the steps have not finished"),
  };
}
