/** Applies faults to a world, and removes them at the end. */

import { regionOfHost } from "../core/model/hosts.ts";
import type { LeaseRecord, RequestRecord } from "../core/model/record.ts";
import { recordKeys } from "../core/model/record.ts";
import { restartAfter } from "./agent.ts";
import { type Fault, forever } from "./fault.ts";
import { type Micros, millis } from "./kernel.ts";
import type { Disk } from "./member/disk.ts";
import { membersAt } from "./region-parts.ts";
import type { Cause } from "./storage.ts";
import type { Site, World } from "./world.ts";

/** WAL bytes that a primary writes in a second or two while no standby confirms them. */
const unconfirmedWalBytesMax = 20_000;

export class FaultInjector {
  /** The number of injected faults of each kind. */
  readonly inflicted = new Map<string, number>();
  #requests = 0;
  #backup: ReturnType<World["store"]["snapshot"]> | null = null;
  readonly #snapshots = new Map<Fault, Disk>();
  #moments = new Map<string, number>();
  readonly #world: World;
  readonly #reactive: Fault[] = [];
  readonly #pendingUndos = new Set<() => void>();

  constructor(world: World) {
    this.#world = world;
    world.onMoment.push((moment) => this.#onMoment(moment));
  }

  plan(faults: readonly Fault[]): void {
    for (const fault of faults) {
      if (fault.kind === "store-restored")
        this.#world.kernel.at(fault.at - millis(fault.size), () => {
          this.#backup = this.#world.store.snapshot();
        });
      if (fault.kind === "snapshot" || fault.kind === "resume")
        this.#world.kernel.at(Math.max(0, fault.at - millis(fault.size)), () => {
          const { disk, isPrimary, isStandby } = this.#world.siteList[fault.a]?.postgres ?? {};
          if (disk && (fault.kind === "resume" ? isPrimary : isStandby))
            this.#snapshots.set(fault, { ...disk });
        });
      if (fault.after) this.#reactive.push(fault);
      else this.#world.kernel.at(fault.at, () => this.inflict(fault));
    }
  }

  #stall(site: Site, { lasts }: Fault, cause: Cause): void {
    const { kernel } = this.#world;
    const { postgres } = site;
    if (!postgres || postgres.volume.stall) return;
    const { volume } = postgres;
    volume.stall = { since: kernel.now, cause };
    this.#undoAfter(lasts, () => {
      volume.endStall();
      site.wokeAt = kernel.now;
      postgres.unhang();
    });
  }

  #slowDown({ postgres }: Site, { lasts, size }: Fault, cause: Cause): void {
    if (!postgres || postgres.volume.slow) return;
    const { volume } = postgres;
    volume.slow = { ms: size, cause };
    this.#undoAfter(lasts, () => {
      volume.slow = null;
      if (cause === "fault") volume.faultEndedAt.slow = this.#world.kernel.now;
    });
  }

  /** Like `agent/loop/announce-stop.ts`, which a reachable control store satisfies within this time. */
  #restartAgent(site: Site, lasts: Micros): void {
    const { agent } = site;
    const { life } = agent.process;
    agent.dispatch({ kind: "stop-announced" });
    this.#undoAfter(millis(500), () => {
      if (life !== agent.process.life) return;
      agent.kill();
      this.#undoAfter(this.#healed ? 0 : lasts, () => {
        if (site.host.up && !agent.process.alive) agent.start();
      });
    });
  }

  #onMoment(moment: string): void {
    const count = (this.#moments.get(moment) ?? 0) + 1;
    this.#moments.set(moment, count);
    for (const fault of this.#reactive)
      if (fault.after?.moment === moment && fault.after.count === count)
        this.#world.kernel.after(fault.at, () => this.inflict(fault));
  }

  #healed = false;
  /** Regions with a permanent fault. */
  readonly lost = new Set<Site>();

  /** Ends all lasting faults, and starts everything that is down. No fault begins after this. */
  healAll(): void {
    this.#healed = true;
    const world = this.#world;
    for (const undo of [...this.#pendingUndos]) undo();
    this.#pendingUndos.clear();
    world.network.mendAll();
    world.store.down = false;
    world.store.slowness = 1;
    world.store.loseReplies = 0;
    world.store.deaf.clear();
    world.store.mute.clear();
    for (const site of world.siteList) if (!this.lost.has(site)) this.#restartSite(site);
    world.store.reconsider();
  }

  /** Heals everything, and then breaks one region for good (as in TigerBeetle's liveness phase). */
  healAllBut(broken: Fault): void {
    this.healAll();
    this.#healed = false;
    this.inflict(broken);
    this.#healed = true;
  }

  #restartSite(site: Site): void {
    site.wokeAt = this.#world.kernel.now;
    if (!site.host.up) return this.#powerOn(site);
    if (!site.agent.process.alive) site.agent.start();
    if (site.gate && !site.gate.process.alive) site.gate.start();
    if (site.fencer && !site.fencer.process.alive) site.fencer.start(false);
    if (site.edge && !site.edge.process.alive) site.edge.process.start();
  }

  inflict(fault: Fault): void {
    if (this.#healed) return;
    const world = this.#world;
    const { kernel, network, store } = world;
    const sites = world.siteList;
    const site = fault.a < 0 ? this.#holder() : (sites[fault.a % sites.length] as Site);
    if (site === null) return;
    if (fault.lasts >= forever) this.lost.add(site);
    const other = sites[fault.b % sites.length] as Site;
    const { postgres, gate, fencer, agent, edge } = site;
    this.inflicted.set(fault.kind, (this.inflicted.get(fault.kind) ?? 0) + 1);
    const hosts = isLinkFault(fault) ? [site.region, other.region] : [site.region];
    world.injected.push({ kind: fault.kind, hosts, until: kernel.now + fault.lasts });
    kernel.dispatch("fault", "fault", describeFault(fault, site.region, other.region));
    switch (fault.kind) {
      case "kill-region":
        if (!site.host.up) return;
        this.#powerOff(site);
        return this.#undoAfter(fault.lasts, () => this.#powerOn(site));
      case "pause-region": {
        // Shuffled, because the processes resume in any order.
        const members = membersAt(site).flatMap((one) => [
          one.postgres,
          one.gate?.process,
          one.fencer?.process,
        ]);
        const parts = [...members, agent, edge?.process];
        const processes = kernel
          .chance("pause")
          .shuffled(parts.filter((part) => part !== null && part !== undefined));
        for (const part of processes) "stop" in part ? part.stop() : part.pause();
        store.voters.get(site.region)?.stop();
        // With `size`, only the processes stall.
        const pauses = fault.size === 0 ? 1 : 0;
        site.host.pauses += pauses;
        network.changed();
        return this.#undoAfter(fault.lasts, () => {
          site.wokeAt = kernel.now;
          site.host.pauses -= pauses;
          for (const part of processes) part.resume();
          store.voters.get(site.region)?.resume();
          network.changed();
        });
      }
      case "crash-agent":
        if (!agent.process.alive) return;
        agent.kill();
        return this.#undoAfter(fault.lasts, () => {
          if (site.host.up && !agent.process.alive) agent.start();
        });
      case "restart-agent":
        return this.#restartAgent(site, fault.lasts);
      case "saturated":
      case "spinning":
      case "connections-used-up":
        if (!postgres || postgres.load) return;
        postgres.load = {
          kind: fault.kind,
          waitMs: fault.kind === "spinning" ? Number.POSITIVE_INFINITY : fault.size,
        };
        return this.#undoAfter(fault.lasts, () => {
          postgres.load = null;
        });
      case "datagram-loss":
        network.datagramLoss = fault.size;
        return this.#undoAfter(fault.lasts, () => {
          network.datagramLoss = 0;
        });
      case "pause-agent":
        agent.stop();
        return this.#undoAfter(fault.lasts, () => agent.resume());
      case "clone": {
        const copy = world.copyOf(site);
        copy.start();
        return this.#undoAfter(fault.lasts, () => copy.kill());
      }
      case "kill-postgres":
        postgres?.kill();
        return;
      case "pause-postgres":
        if (!postgres) return;
        postgres.pause();
        return this.#undoAfter(fault.lasts, () => {
          site.wokeAt = kernel.now;
          postgres.resume();
        });
      case "kill-fencer":
        if (!fencer?.process.alive) return;
        fencer.process.kill();
        return this.#undoAfter(fault.lasts, () => {
          site.wokeAt = kernel.now;
          if (site.host.up && !fencer.process.alive) fencer.start(false);
        });
      case "pause-fencer":
        if (!fencer) return;
        fencer.process.stop();
        return this.#undoAfter(fault.lasts, () => {
          site.wokeAt = kernel.now;
          fencer.process.resume();
        });
      case "kill-gate":
        if (!gate?.process.alive) return;
        gate.kill();
        return this.#undoAfter(fault.lasts, () => {
          if (site.host.up && !gate.process.alive) gate.start();
        });
      case "pause-gate":
        if (!gate) return;
        gate.process.stop();
        return this.#undoAfter(fault.lasts, () => gate.process.resume());
      case "kill-edge":
        if (!edge?.process.alive) return;
        edge.process.kill();
        return this.#undoAfter(fault.lasts, () => {
          if (site.host.up && !edge.process.alive) edge.process.start();
        });
      case "cut":
        if (site === other) return;
        return this.#cut(linksBetween(site, [other]), fault.lasts);
      case "cut-one-way":
        if (site === other) return;
        return this.#cut([[site, other]], fault.lasts);
      case "isolate":
        return this.#cut(
          linksBetween(
            site,
            sites.filter((peer) => peer !== site),
          ),
          fault.lasts,
        );
      case "delay": {
        const extra = millis(fault.size);
        network.slow(site.region, other.region, extra);
        return this.#undoAfter(fault.lasts, () => network.slow(site.region, other.region, -extra));
      }
      case "loss":
        network.lose(site.region, other.region, fault.size);
        return this.#undoAfter(fault.lasts, () => network.lose(site.region, other.region, 0));
      case "resend":
        network.resend(site.region, other.region, fault.size);
        return this.#undoAfter(fault.lasts, () => network.resend(site.region, other.region, 0));
      case "flap": {
        const span = Math.max(millis(10), millis(fault.size));
        for (let at = 0; at < fault.lasts && at < span * 400; at += 2 * span)
          kernel.after(at, () => {
            if (!this.#healed) this.#cut(linksBetween(site, [other]), span);
          });
        return;
      }
      case "gate-blocked":
      case "replication-blocked": {
        if (site === other) return;
        const port = fault.kind === "gate-blocked" ? "gate" : "replication";
        return this.#undoAfter(fault.lasts, network.block(other.region, site.region, port));
      }
      case "store-down":
        store.down = true;
        return this.#undoAfter(fault.lasts, () => {
          store.down = false;
          store.reconsider();
        });
      case "store-deaf":
        store.deaf.add(site.region);
        return this.#undoAfter(fault.lasts, () => {
          store.deaf.delete(site.region);
          store.reconsider();
        });
      case "store-mute":
        store.mute.add(site.region);
        return this.#undoAfter(fault.lasts, () => store.mute.delete(site.region));
      case "store-slow":
        store.slowness = fault.size;
        return this.#undoAfter(fault.lasts, () => {
          store.slowness = 1;
        });
      case "store-loses-replies":
        store.loseReplies = fault.size;
        return this.#undoAfter(fault.lasts, () => {
          store.loseReplies = 0;
        });
      case "store-voter":
      case "store-leader": {
        const voter = store.voters.get(fault.kind === "store-leader" ? store.leader : site.region);
        if (fault.kind === "store-leader") store.electedFrom = kernel.now + millis(fault.size);
        voter?.stop();
        store.reconsider();
        return this.#undoAfter(fault.lasts, () => {
          voter?.resume();
          store.reconsider();
        });
      }
      case "disk-slow":
        if (!postgres) return;
        postgres.diskSlowness = fault.size;
        return this.#undoAfter(fault.lasts, () => {
          postgres.diskSlowness = 1;
        });
      case "disk-hung":
        if (!postgres) return;
        postgres.isUnreadable = true;
        return this.#undoAfter(fault.lasts, () => {
          site.wokeAt = kernel.now;
          postgres.isUnreadable = false;
          postgres.unhang();
        });
      case "storage-stalled":
        return this.#stall(site, fault, "fault");
      case "storage-slow":
        return this.#slowDown(site, fault, "fault");
      case "storage-overloaded":
      case "cpu-starved": {
        const cause = fault.kind === "cpu-starved" ? "cpu" : "load";
        return fault.size === 0 ? this.#stall(site, fault, cause) : this.#slowDown(site, fault, cause);
      }
      case "disk-full":
        if (!postgres) return;
        postgres.diskFull = true;
        return this.#undoAfter(fault.lasts, () => {
          postgres.diskFull = false;
        });
      case "wipe":
        if (!postgres) return;
        world.oracle.onWiped();
        postgres.wipe();
        return;
      case "restore":
        if (!postgres) return;
        world.oracle.onWiped();
        postgres.restore(postgres.disk.position - kernel.chance("rollback").below(20_000));
        return;
      case "rollback": {
        const lease = store.records.get(recordKeys.lease(this.#world.storeName))?.record as
          | LeaseRecord
          | null
          | undefined;
        const member = lease?.phase === "committed" ? world.members.get(lease.holder) : undefined;
        if (!lease || !member?.isPrimary || member.disk.ledEpoch !== lease.epoch) return;
        world.oracle.onWiped();
        member.rollBack(lease.durable.position - 1 - kernel.chance("rollback").below(5000));
        return;
      }
      case "snapshot": {
        const snapshot = this.#snapshots.get(fault);
        if (!postgres?.isStandby || !snapshot || !this.#isKnownToBeOld(snapshot, postgres.name)) return;
        world.oracle.onWiped();
        if (site.host.up) this.#powerOff(site);
        Object.assign(postgres.disk, snapshot);
        return this.#undoAfter(fault.lasts, () => this.#powerOn(site));
      }
      case "resume": {
        const snapshot = this.#snapshots.get(fault);
        if (!postgres?.isPrimary || snapshot?.ledEpoch !== postgres.disk.ledEpoch) return;
        // With settings from before its standbys joined, it would acknowledge writes alone until its agent
        // inspects it.
        const isAlone = snapshot.acknowledgements < postgres.disk.acknowledgements;
        if (isAlone || !this.#isKnownToBeOld(snapshot)) return;
        world.oracle.onWiped();
        agent.kill();
        postgres.resumeFrom(snapshot);
        return this.#undoAfter(restartAfter, () => {
          if (site.host.up && !agent.process.alive) agent.start();
        });
      }
      case "batch":
        return postgres?.writeBatch(fault.size);
      case "damage":
        if (postgres) postgres.disk.damage = { failures: 1, since: 0 };
        return;
      case "lose-lease":
        if (store.records.get(recordKeys.lease(this.#world.storeName))?.record)
          store.put(recordKeys.lease(this.#world.storeName), null);
        return;
      case "clock-jump":
        site.host.wallShiftMs += fault.size;
        return;
      case "store-restored":
      case "restart-all": {
        for (const each of sites) if (each.host.up) this.#powerOff(each);
        if (fault.kind === "store-restored" && this.#backup) {
          store.restore(this.#backup);
          world.oracle.onStoreRestored();
        }
        const lastPublication = Math.max(
          0,
          ...sites
            .filter(({ postgres }) => postgres?.disk.floor === world.oracle.highestCommitted)
            .map(({ postgres }) => postgres?.disk.publication ?? 0),
        );
        for (const each of kernel.chance("restart").shuffled(sites)) {
          // Only the member that was promoted last, or that saw the last publication, shows that the store is too old. So its
          // agent starts first, or no agent could notice.
          const { floor = 0, publication = 0 } = each.postgres?.disk ?? {};
          const canDetectRestore =
            floor > world.oracle.highestCommitted ||
            (floor === world.oracle.highestCommitted && publication >= lastPublication);
          const waitMs = fault.kind === "store-restored" && !canDetectRestore ? 5000 : 0;
          kernel.after(millis(waitMs + kernel.chance("restart").skewed(1, 5000)), () => {
            if (!each.host.up) this.#powerOn(each);
          });
        }
        return;
      }
      case "force-failover":
        return this.ask("allow-data-loss", null);
      case "switchover":
      case "failback":
      case "reseed":
        return this.ask(fault.kind, fault.kind === "failback" ? null : site.region);
      case "restart":
        if (fault.size > 0) for (const member of world.members.values()) member.lowerSettings();
        // Later, so that the agents have seen the pending settings.
        return kernel.after(millis(500), () => this.ask("restart", null));
      default:
        return fault.kind satisfies never;
    }
  }

  /**
   * Whether the lease shows that the snapshot is outdated. Newer snapshots would be undetectable, but are
   * unrealistic: none is more recent than the last renewal, and a primary does not rewrite as much WAL as it
   * lost before its agent inspects it. `standby` names the snapshot's member, and is omitted for the primary.
   */
  #isKnownToBeOld({ incarnation, position }: Disk, standby?: string): boolean {
    const lease = this.#world.store.records.get(recordKeys.lease(this.#world.storeName))
      ?.record as LeaseRecord | null;
    return (lease?.durable.standbys ?? []).some(({ flushed = 0, ...copy }) =>
      standby === undefined
        ? position + unconfirmedWalBytesMax < flushed
        : copy.member === standby && copy.incarnation === incarnation && position < flushed,
    );
  }

  #holder(): Site | null {
    const lease = this.#world.store.records.get(recordKeys.lease(this.#world.storeName))?.record as
      | LeaseRecord
      | null
      | undefined;
    const region = lease && this.#world.members.get(lease.holder)?.region;
    return region ? this.#world.site(region) : null;
  }

  /** Writes an operator's request into the store, as the API does. */
  ask(kind: RequestRecord["kind"], host: string | null): void {
    const world = this.#world;
    const member = host !== null && world.options.shape.layout ? world.site(host).postgres : null;
    world.request({
      schema: 1,
      id: `${kind}-${++this.#requests}`,
      kind,
      dataStore: world.storeName,
      toRegion: host && regionOfHost(world.topology, host),
      ...(member && { toMember: member.name }),
      ifEpoch: 0,
      by: "operator",
      why: "the simulator asks",
      at: 0,
      status: "pending",
      detail: "",
    });
  }

  #cut(pairs: readonly (readonly [Site, Site])[], lasts: Micros): void {
    const { network } = this.#world;
    for (const [from, to] of pairs) network.cut(from.region, to.region);
    this.#undoAfter(lasts, () => {
      for (const [from, to] of pairs) network.mend(from.region, to.region);
    });
  }

  #powerOff(site: Site): void {
    site.host.up = false;
    site.agent.kill();
    for (const { postgres, gate, fencer } of membersAt(site)) {
      postgres?.kill();
      gate?.kill();
      fencer?.process.kill();
    }
    site.edge?.process.kill();
    this.#world.network.changed();
  }

  #powerOn(site: Site): void {
    if (site.host.up) return;
    const random = this.#world.kernel.chance("boot");
    site.host.boot(random.between(1000, 100_000));
    if (site.postgres) {
      site.postgres.isUnreadable = false;
      site.postgres.volume.endStall();
    }
    this.#world.startSite(site, random.between(50, 2000));
    this.#world.network.changed();
  }

  /** SAFE-15: ends a lasting fault after its duration, and only once. */
  #undoAfter(lasts: Micros, undo: () => unknown): void {
    let done = false;
    const once = () => {
      if (done) return;
      done = true;
      this.#pendingUndos.delete(once);
      undo();
    };
    if (lasts >= forever) return;
    this.#pendingUndos.add(once);
    this.#world.kernel.after(lasts, once);
  }
}

/** Returns both directions of the link between a site and each of the others. */
function linksBetween(site: Site, others: readonly Site[]): readonly (readonly [Site, Site])[] {
  return others.flatMap((peer): [Site, Site][] => [
    [site, peer],
    [peer, site],
  ]);
}

function isLinkFault({ kind }: Fault): boolean {
  return /^cut|-blocked$/.test(kind) || ["delay", "loss", "resend", "flap"].includes(kind);
}

export function describeFault(fault: Fault, a: string, b: string): string {
  const lasts = fault.lasts > 0 ? ` for ${(fault.lasts / 1_000_000).toFixed(2)} s` : "";
  const size = fault.size > 0 ? ` (${Number(fault.size.toFixed(2))})` : "";
  return `${fault.kind} ${isLinkFault(fault) ? `${a} - ${b}` : fault.kind.startsWith("store-") || fault.kind === "restart-all" ? "" : a}${size}${lasts}`.replace(
    "  ",
    " ",
  );
}
