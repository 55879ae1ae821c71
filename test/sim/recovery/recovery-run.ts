/**
 * Runs the recovery command and the lease machines in a world with several control stores. The command's steps and the rule
 * for leaving a store are production code. The replacement of etcd's data, an agent's polling and `join` are models.
 */
import assert from "node:assert/strict";
import { type RecoveryHost, recover } from "../../../src/cli/recovery/procedure.ts";
import { type LeaseRecord, recordKeys } from "../../../src/core/model/record.ts";
import { standbysAndFollowers } from "../../../src/core/model/survival.ts";
import { votingHosts } from "../../../src/core/model/voters.ts";
import {
  type Membership,
  nextMembership,
  type Recovery,
} from "../../../src/features/store-recovery/decisions.ts";
import type { Records } from "../../../src/features/store-recovery/record.ts";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import { Agent, type AgentOptions, type Release, restartAfter } from "../../../src/sim/agent.ts";
import { fault, forever } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { millis, seconds } from "../../../src/sim/kernel.ts";
import { type Shape, storeName } from "../../../src/sim/shapes.ts";
import { SharedStore } from "../../../src/sim/shared-store.ts";
import { holds, type Timeline } from "../../../src/sim/timeline.ts";
import { type Site, World } from "../../../src/sim/world.ts";
import { simulatedClock, simulatedStore } from "../agents/store.ts";

export interface Disaster {
  readonly shape: Shape;
  /** The index of the host that runs the command. The first host is the primary. */
  readonly at: number;
  /**
   * - `together`: the other hosts are lost at once, and boot together after the recovery.
   * - `later-epochs`: before that, they change their primary twice while the survivor is cut off.
   * - `partitioned`: they boot without a link to the survivor, which comes back later.
   * - `store-only`: all hosts survive, with a snapshot from before the last switchover.
   * - `store-and-primary`: the store and the first host are lost, and only the last host has the newest commits.
   */
  readonly kind: "together" | "later-epochs" | "partitioned" | "store-only" | "store-and-primary";
  /**
   * For `partitioned`: the order in which the lost hosts boot (`host N`) and their links to the survivor return (`link N`), with
   * the seconds between two steps. The old side must then acknowledge nothing (COLD-1).
   */
  readonly returns?: { readonly order: readonly string[]; readonly pauseS: number };
  /**
   * For `partitioned`: the operator confirmed that the lost hosts stay off, but they boot in a layout whose majority starts by itself.
   * Each side then has a primary, with its singletons and locks, until the old side hears of the recovery. The oracle still allows
   * only one of each per side, and only one in all from `stopsWithin` after the link's return.
   */
  readonly isFalselyConfirmed?: boolean;
}

const pollEvery = seconds(2);
/** A host that can reach the survivor learns of the recovery at its next poll, and stops PostgreSQL when its agent restarts. */
const stopsWithin = pollEvery + restartAfter + millis(200);

/** Kills the command at its step number `killAt`, or never for 0, and runs it again. Returns the number of steps. */
export async function recoveryRun(
  { shape, at, kind, returns, isFalselyConfirmed }: Disaster,
  seed: number,
  killAt: number,
  mutant?: Release,
): Promise<number> {
  const stores = new Map<string, SharedStore>();
  const memberships = new Map<string, Membership>();
  /** The recovery that the survivor's etcd serves, or null before the first and while etcd is stopped. */
  let served: Recovery | null = null;
  const storeOf = (region: string) => stores.get(memberships.get(region)?.recovery.id ?? "") ?? world.store;
  const learn = (region: string) => {
    const isReached = region === survivor.region || world.network.both(region, survivor.region);
    const next = served && isReached && nextMembership(region, memberships.get(region) ?? null, served);
    if (next) memberships.set(region, next);
    return Boolean(next);
  };
  class GuardedAgent extends Agent {
    override start(): void {
      learn(this.region);
      if (memberships.get(this.region)?.state === "excluded") world.site(this.region).postgres?.kill();
      else super.start();
    }
  }
  const createAgent = (options: AgentOptions) => {
    const get = (target: object, key: string) => {
      const value = key === "store" ? storeOf(options.site.region) : Reflect.get(target, key);
      // A proxy has none of its target's private members.
      return typeof value === "function" ? value.bind(target) : value;
    };
    return new GuardedAgent({
      ...options,
      releaseIn: () => mutant,
      world: new Proxy<AgentOptions["world"]>(options.world, { get }),
    });
  };
  let splitUntil = 0;
  const world: World = new World({
    seed,
    shape,
    store: "etcd",
    clients: 6,
    thinkMs: 300,
    tellStory: true,
    drift: 0.002,
    ablation: nothingAblated,
    createAgent,
    areSplit: (host, other) => world.kernel.now < splitUntil && isLost(host) !== isLost(other),
  });
  const { kernel, network, siteList, oracle } = world;
  const chance = kernel.chance(`kill at ${killAt}`);
  const faults = new FaultInjector(world);
  const survivor = siteList[at] as Site;
  const others = siteList.filter((site) => site !== survivor);
  const lost = kind === "store-only" ? [] : kind === "store-and-primary" ? others.slice(0, 1) : others;
  const isLost = (host: string): boolean => lost.some(({ region }) => region === host);
  const isLossless = lost.length < others.length;
  const poll = (site: Site) => {
    if (site.agent.process.running && learn(site.region)) {
      site.agent.kill();
      kernel.after(restartAfter, () => site.agent.start());
    }
    kernel.after(pollEvery, () => poll(site));
  };
  for (const site of siteList) kernel.after(chance.below(pollEvery), () => poll(site));

  // The usual oracle knows one store, so this one judges the acknowledgements that clients get.
  const acks: { readonly at: number; readonly timeline: Timeline; readonly position: number }[] = [];
  oracle.onAcknowledged = (_site, timeline, position) =>
    void acks.push({ at: kernel.now, timeline, position });
  for (const hook of ["onStored", "onPromoted", "onFollowed", "onMoved"] as const)
    oracle[hook] = () => undefined;
  const story = () =>
    (kernel.story ?? [])
      .slice(-40)
      .map(({ at, who, text }) => `${at / 1e6} ${who}: ${text}`)
      .join("\n");
  const check = (isTrue: unknown, what: string) =>
    isTrue || assert.fail(`seed ${seed}, killed at ${killAt}: ${what}\n${story()}`);
  const run = (span: number) => {
    kernel.run(kernel.now + span);
    check(!kernel.violation, kernel.violation?.text ?? "");
  };
  const until = (what: string, isTrue: () => boolean) => {
    for (const deadline = kernel.now + seconds(90); !isTrue(); run(millis(250)))
      check(kernel.now < deadline, what);
  };
  const leaseAt = ({ region }: Site) =>
    storeOf(region).records.get(recordKeys.lease(storeName))?.record as LeaseRecord | undefined;
  const isWriting = (site: Site) =>
    acks.some(({ at, timeline }) => kernel.now - seconds(1) < at && timeline.epoch === leaseAt(site)?.epoch);
  const isWhole = () =>
    isWriting(survivor) &&
    leaseAt(survivor)?.voters?.length === votingHosts(world.topology).length &&
    standbysAndFollowers((leaseAt(survivor) as LeaseRecord).durable).length === world.members.size - 1;
  const powerOff = (site: Site) =>
    faults.inflict(fault("kill-region", kernel.now, { a: siteList.indexOf(site), lasts: forever }));
  const links = (change: "cut" | "mend", sites = lost) => {
    for (const { region } of sites) {
      network[change](region, survivor.region);
      network[change](survivor.region, region);
    }
  };
  const changePrimary = (seenFrom: Site, cause: (holder: Site) => void) => {
    const { epoch = 0, holder = "" } = leaseAt(seenFrom) ?? {};
    cause(world.site(world.members.get(holder)?.region ?? ""));
    until("another epoch must begin", () => epoch < (leaseAt(seenFrom)?.epoch ?? 0) && isWriting(seenFrom));
  };

  until("the deployment must start", isWhole);
  run(seconds(3));
  let saved: Records = Object.fromEntries(
    [...world.store.records].map(([key, { record }]) => [key, JSON.stringify(record)]),
  );
  if (kind === "later-epochs") {
    links("cut");
    run(seconds(20));
    for (let round = 0; round < 2; round++)
      changePrimary(lost[0] as Site, ({ postgres }) => postgres?.kill());
  }
  if (kind === "store-only") {
    changePrimary(survivor, () => faults.ask("switchover", null));
    world.store.down = true;
  }
  if (kind === "store-and-primary") {
    links("cut");
    run(seconds(2));
    world.store.down = true;
  }
  for (const site of lost) powerOff(site);
  if (kind === "later-epochs") links("mend");
  run(millis(chance.between(100, 10_000)));
  const { timeline: ownTimeline, position: ownPosition = 0 } = survivor.postgres?.disk ?? {};

  // The other survivors may have newer data, and be slow to switch.
  if (isLossless && seed % 2 === 1)
    for (const [a, site] of siteList.entries())
      if (site !== survivor && site.host.up)
        faults.inflict(fault("pause-agent", kernel.now, { a, lasts: seconds(10) }));

  let [steps, attempts] = [0, 0];
  for (let isDone = false; !isDone; run(millis(chance.between(0, 6000)))) {
    let [isAlive, failure] = [true, ""];
    const life = { isAlive: () => isAlive, deliver: (act: () => void) => void (isAlive && act()) };
    const step = () => {
      if (++steps === killAt) isAlive = false;
      return isAlive ? Promise.resolve() : new Promise<void>(() => undefined);
    };
    const { region } = survivor;
    const host: RecoveryHost = {
      name: region,
      topology: world.topology,
      clock: simulatedClock(kernel, survivor.host, life),
      isContested: false,
      print: () => void step(),
      findSilent: async () => siteList.filter((site) => !site.host.up).map((site) => site.region),
      findRecovery: async () => served ?? memberships.get(region)?.recovery ?? null,
      async open(recovery) {
        await step();
        const shared = stores.get(recovery?.id ?? "") ?? world.store;
        return shared.hasQuorum()
          ? simulatedStore({ kernel, shared, region, life, onWrite: () => void step() })
          : null;
      },
      salvage: (live) => step().then(() => live ?? saved),
      async install(records) {
        await step();
        saved = records;
        await step();
        served = null;
        for (const old of [world.store, ...stores.values()]) old.voters.get(region)?.kill();
        await step();
        served = JSON.parse(records[recordKeys.recovery] ?? "") as Recovery;
        const store = new SharedStore({
          kernel,
          network,
          kind: "etcd",
          regions: [region],
          isUp: () => true,
          asText: true,
          onApplied: () => undefined,
        });
        for (const [key, text] of Object.entries(records)) store.put(key, JSON.parse(text));
        stores.set(served.id, store);
      },
    };
    recover(host, {
      id: `recovery-${++attempts}`,
      by: "test",
      why: "",
      off: lost.map((site) => site.region),
      isDryRun: false,
    }).then(
      () => {
        isDone = isAlive;
      },
      (error: Error) => {
        failure = error.message;
      },
    );
    for (; isAlive && !isDone; run(millis(20))) {
      await new Promise((resolve) => setImmediate(resolve));
      check(failure === "", failure);
    }
  }
  run(seconds(8));
  check(isWriting(survivor), "the survivors must accept writes");
  const firstEpoch = leaseAt(survivor)?.epoch ?? 0;
  let oldStopsBy = acks.find(({ timeline }) => timeline.epoch === firstEpoch)?.at ?? 0;

  if (kind === "store-and-primary") links("mend");
  if (kind === "partitioned") links("cut");
  if (isFalselyConfirmed) splitUntil = Number.POSITIVE_INFINITY;
  const boot = (site: Site) => {
    site.host.boot(1000);
    world.startSite(site, chance.between(50, 2000));
    network.changed();
  };
  if (returns) {
    for (const step of returns.order) {
      const site = lost[Number(step.at(-1))] as Site;
      if (step.startsWith("host")) boot(site);
      else links("mend", [site]);
      run(seconds(returns.pauseS));
    }
    run(pollEvery);
    const oldAcks = acks.filter(({ at, timeline }) => oldStopsBy <= at && timeline.epoch < firstEpoch);
    check(oldAcks.length === 0, "COLD-1: the old majority acknowledged writes");
    return steps;
  }
  lost.forEach(boot);
  if (kind === "partitioned") {
    until("the old majority must be able to serve", () => isWriting(lost[0] as Site));
    links("mend");
    oldStopsBy = kernel.now + stopsWithin;
    splitUntil = Math.min(splitUntil, oldStopsBy);
  }
  run(seconds(20));
  for (const { region, agent } of lost) {
    const { recovery, state } = memberships.get(region) ?? {};
    check(state === "excluded", `${region} must have stopped`);
    memberships.set(region, { recovery: recovery as Recovery, state: "member" });
    agent.start();
  }
  until("all hosts must rejoin", isWhole);
  run(seconds(3));
  const isSynchronous = shape.replication === "synchronous";
  const failedAt = kernel.now - millis(isSynchronous ? 0 : shape.rpoMs);
  changePrimary(survivor, ({ postgres }) => postgres?.kill());
  const { holder = "", epoch } = leaseAt(survivor) ?? {};
  until("all edges must follow", () => siteList.every(({ edge }) => !edge || edge.table?.epoch === epoch));

  const final = world.members.get(holder)?.disk.timeline as Timeline;
  for (const { at, timeline, position } of acks) {
    const isOld = timeline.epoch < firstEpoch;
    check(!isOld || at < oldStopsBy, `${timeline.member} acknowledged a write for the old store`);
    const hasSurvived = isLossless || (ownTimeline && holds(ownTimeline, ownPosition, timeline, position));
    if (isOld ? hasSurvived : isSynchronous || at < failedAt)
      check(
        holds(final, Number.POSITIVE_INFINITY, timeline, position),
        `a write of epoch ${timeline.epoch} is lost`,
      );
  }
  return steps;
}
