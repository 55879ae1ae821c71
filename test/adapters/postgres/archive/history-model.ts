/**
 * A model of what a data store held at each time. It plays a history against the real shipper, retention, status and restore
 * planner, and compares the rows of each restore with its own. An `Engine` supplies the database.
 */
import assert from "node:assert/strict";
import { planRestore, type RestorePlan } from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { pruneArchive } from "../../../../src/adapters/postgres/archive/prune.ts";
import { WalShipper } from "../../../../src/adapters/postgres/archive/ship.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";
import type { ArchivedBackup, ArchiveRecord } from "../../../../src/core/model/archive.ts";
import { Random } from "../../../../src/core/model/primitives/random.ts";
import type { ArchiveDestination, DataStore } from "../../../../src/core/model/topology.ts";
import { afterBackup, afterShipping, nextTask } from "../../../../src/features/archive/decisions/progress.ts";
import { viewArchive } from "../../../../src/features/archive/diagnostics.ts";
import type { Objects } from "../../../../src/ports/objects.ts";
import { newArchivePolicy } from "../../../features/archive/new-policy.ts";

export interface Engine {
  readonly place: Objects;
  now(): number;
  /** Lets time pass. A real database may shorten it. */
  pass(ms: number): Promise<void>;
  create(): Promise<Database>;
  /** Restores the data, which commits once before it is promoted. */
  restore(plan: RestorePlan): Promise<Standby>;
  rowsOf(plan: RestorePlan): Promise<readonly number[]>;
}

export interface Database {
  write(row: number, paddingShare: number): Promise<void>;
  /** What the shipper reads. */
  inspect(): Promise<{ readonly server: Server; readonly end: number; readonly timeline: number }>;
  /** A standby that receives nothing from now on. */
  copy(): Promise<Standby>;
  backUp(
    served: { readonly branch: string; readonly epoch: number },
    member: string,
    fields?: Partial<ArchivedBackup>,
  ): Promise<void>;
  stop(): Promise<void>;
}

export interface Standby {
  promote(epoch: number): Promise<Database>;
}

const weights = {
  write: 8,
  archive: 7,
  "stop-standby": 3,
  failover: 2,
  "forced-failover": 2,
  recovery: 2,
  split: 1,
  heal: 1,
  "restore-in-place": 2,
  backup: 2,
  expiry: 2,
};

/** `old-`: on the side that a recovery has replaced, and that runs again during a split. */
export type Step = keyof typeof weights | `old-${"write" | "archive" | "backup" | "failover"}`;

export function drawHistory(seed: number, length: number): readonly Step[] {
  const random = new Random(seed, "history");
  const kinds = Object.entries(weights).flatMap(([kind, weight]) => Array<Step>(weight).fill(kind as Step));
  const steps: Step[] = ["stop-standby"];
  while (steps.length < length) {
    const step = random.pick(kinds);
    const isSplit = steps.lastIndexOf("heal") < steps.lastIndexOf("split");
    if (step === "split" && !isSplit) steps.push("recovery");
    steps.push(step);
    if (isSplit)
      steps.push(
        random.pick<Step>([
          "old-write",
          "old-write",
          "old-archive",
          "old-archive",
          "old-backup",
          "old-failover",
        ]),
      );
  }
  return steps;
}

/** One primary, from its promotion until it stops. */
interface Term {
  readonly database: Database;
  readonly writer: { readonly member: string; readonly incarnation: string; readonly epoch: number };
  /** The terms that its data has passed through. */
  readonly ancestors: readonly Term[];
  readonly rows: number[];
  readonly isRewound: boolean;
  /** A branch of the archive that has its WAL, once there is one. */
  branch?: string;
}

/** A deployment with its own control store. */
interface Side {
  term: Term;
  record: ArchiveRecord;
}

/** A standby, and what the control store of its region knew when it stopped. */
interface Stopped extends Side {
  readonly standby: Standby;
  readonly rows: readonly number[];
}

/** The rows that each running primary had at one time. */
interface Moment {
  readonly at: number;
  readonly states: readonly { readonly term: Term; readonly rows: readonly number[] }[];
}

const policy = newArchivePolicy();
const recoveryEpochs = 1_000_000;

/** `momentsMax` limits how many times one check restores. Resolves with the number of restores that were compared. */
export async function playHistory(
  engine: Engine,
  seed: number,
  steps: readonly Step[],
  signal: AbortSignal,
  momentsMax = Number.POSITIVE_INFINITY,
): Promise<number> {
  const writer = { member: "pg-a", incarnation: "a", epoch: 1 };
  const term = {
    database: await engine.create(),
    writer,
    ancestors: [],
    rows: [],
    isRewound: false,
  };
  const record = { schema: 1, by: "a", beat: 0, upTo: null, completeAt: null, problem: "" } as const;
  const model = new Model(engine, new Random(seed, "choices"), { term, record }, signal);
  for (const step of ["archive", "write", ...steps, "heal", "write", "archive"] as const)
    await model.play(step);
  return model.check(momentsMax);
}

class Model {
  readonly #engine: Engine;
  readonly #random: Random;
  readonly #signal: AbortSignal;
  readonly #served: Side;
  /** What the last recovery has replaced, and that side while it runs again. */
  #lost: Stopped | null = null;
  #old: Side | null = null;
  readonly #stopped: Stopped[] = [];
  readonly #moments: Moment[] = [];
  readonly #archivedRows = new Set<number>();
  /** The highest epoch of each data directory. */
  readonly #floors = new Map([["a", 1]]);
  #rowCount = 0;
  /** Epochs cannot order the primaries after a split, or after two recoveries that did not know each other. */
  #mayNeedChoice = false;
  #recoveriesMax = 0;

  constructor(engine: Engine, random: Random, served: Side, signal: AbortSignal) {
    this.#engine = engine;
    this.#random = random;
    this.#served = served;
    this.#signal = signal;
  }

  async play(step: Step): Promise<void> {
    const side = step.startsWith("old-") ? this.#old : this.#served;
    if (side === null) return;
    await this.#perform(step.replace("old-", "") as keyof typeof weights, side);
    await this.#note();
  }

  async #perform(step: keyof typeof weights, side: Side): Promise<unknown> {
    switch (step) {
      case "write":
        return this.#write(side);
      case "archive":
        return this.#archive(side, policy.keepMs);
      case "backup":
        side.record = { ...side.record, backupRequestedAt: this.#engine.now() };
        return this.#archive(side, policy.keepMs);
      case "expiry":
        side.record = { ...side.record, backupRequestedAt: this.#engine.now() };
        return this.#archive(side, this.#engine.now() - this.#random.pick(this.#moments).at);
      case "stop-standby":
        return this.#stopped.push(await this.#stopStandby(side));
      case "failover":
        return this.#replace(side, await this.#stopStandby(side), side.term.writer.epoch + 1, false);
      case "forced-failover":
        return this.#replace(side, this.#random.pick(this.#stopped), side.term.writer.epoch + 1, true);
      case "recovery":
        return this.#recover(side);
      case "split":
        if (this.#lost === null || this.#old !== null) return;
        this.#mayNeedChoice = true;
        this.#old = {
          record: this.#lost.record,
          term: await this.#promote(this.#lost, this.#lost.term.writer.epoch + 1, false),
        };
        return;
      case "heal":
        await this.#old?.term.database.stop();
        this.#old = null;
        return;
      case "restore-in-place":
        return this.#restoreInPlace(side);
      default:
        return step satisfies never;
    }
  }

  async #note(): Promise<void> {
    await this.#engine.pass(this.#random.skewed(1000, 3_600_000));
    const terms = [this.#served.term, ...(this.#old ? [this.#old.term] : [])];
    this.#moments.push({
      at: this.#engine.now(),
      states: terms.map((term) => ({ term, rows: [...term.rows] })),
    });
    await this.#engine.pass(1000);
  }

  async #write({ term }: Side): Promise<void> {
    term.rows.push(++this.#rowCount);
    await term.database.write(this.#rowCount, this.#random.chance(0.5) ? this.#random.fraction() : 0);
  }

  async #stopStandby({ term, record }: Side): Promise<Stopped> {
    return { term, record, rows: [...term.rows], standby: await term.database.copy() };
  }

  async #promote(
    from: Pick<Stopped, "term" | "standby" | "rows">,
    epoch: number,
    isRewound: boolean,
  ): Promise<Term> {
    const member = this.#random.pick(["a", "b", "c"]);
    // A data directory takes part in no epoch twice, but may well get a timeline number twice.
    const incarnation = (this.#floors.get(member) ?? 0) < epoch ? member : `${member}${this.#moments.length}`;
    this.#floors.set(incarnation, epoch);
    return {
      database: await from.standby.promote(epoch),
      writer: { member: `pg-${member}`, incarnation, epoch },
      ancestors: [...from.term.ancestors, from.term],
      rows: [...from.rows],
      isRewound,
    };
  }

  async #replace(
    side: Side,
    by: Pick<Stopped, "term" | "standby" | "rows">,
    epoch: number,
    isRewound: boolean,
  ): Promise<void> {
    await side.term.database.stop();
    await this.#engine.pass(5000);
    side.term = await this.#promote(by, epoch, isRewound);
  }

  async #recover(side: Side): Promise<void> {
    const survivor = this.#stopped.at(-1) as Stopped;
    const epoch = survivor.term.writer.epoch + recoveryEpochs + 1;
    this.#mayNeedChoice ||= Math.floor(epoch / recoveryEpochs) <= this.#recoveriesMax;
    this.#recoveriesMax = Math.max(this.#recoveriesMax, Math.floor(epoch / recoveryEpochs));
    await this.#perform("heal", side);
    this.#lost = await this.#stopStandby(side);
    side.record = survivor.record;
    await this.#replace(side, survivor, epoch, true);
  }

  async #restoreInPlace(side: Side): Promise<void> {
    await this.#archive(side, policy.keepMs);
    const moments = this.#restorableMoments().filter(({ states }) => states.length === 1);
    if (moments.length === 0) return;
    const moment = this.#random.pick(moments);
    const { plan, term, rows } = await this.#planAndCompare(moment);
    const standby = await this.#engine.restore(plan);
    // The primary keeps serving while the data is restored.
    await this.play("write");
    if (this.#random.chance(0.5)) await this.play("archive");
    await this.#replace(side, { term, standby, rows }, side.term.writer.epoch + 1, true);
  }

  /** Ships all WAL, and takes a base backup if one is due, as an agent and its backup task do. */
  async #archive(side: Side, keepMs: number): Promise<void> {
    const engine = this.#engine;
    await this.#ship(side);
    const facts = {
      self: "a",
      now: engine.now(),
      isBackupAlive: false,
      isLossCheckDue: false,
      paused: [],
      chance: 0,
    };
    const task = nextTask(side.record, policy, facts);
    if (task?.kind !== "back-up") return;
    const { member, epoch } = side.term.writer;
    const branch = side.record.upTo?.timeline ?? "";
    const keptSince = engine.now() - keepMs;
    const prune = () =>
      pruneArchive(engine.place, engine.now() - keptSince, engine.now(), this.#signal, undefined, branch);
    if (!(await prune()).some(({ takenAt }) => task.dueAfter <= takenAt))
      await side.term.database.backUp({ branch, epoch }, member);
    const left = await prune();
    const [first, last] = [left[0], left.at(-1)];
    assert.ok(first && last, "no base backup leads to the served branch");
    side.record = { ...side.record, ...afterBackup(side.record, { first, last }, branch) };
    await this.#ship(side);
  }

  async #ship(side: Side): Promise<void> {
    const { database, writer, rows, ancestors, isRewound } = side.term;
    await this.#engine.pass(1000);
    const { server, end, timeline } = await database.inspect();
    const shipper = new WalShipper(server, () => this.#engine.now());
    const startedAt = this.#engine.now();
    for (let [calls, isComplete] = [0, false]; !isComplete; calls++) {
      assert.ok(calls < 100, "the shipper makes no progress");
      const shipped = await shipper.ship(
        { place: this.#engine.place, upTo: side.record.upTo, end, timeline, writer },
        this.#signal,
      );
      assert.equal(shipped.gap, null);
      const facts = {
        startedAt,
        keys: undefined,
        epoch: writer.epoch,
        timeline,
        isRewound,
        isUpgraded: false,
      };
      side.record = { ...side.record, ...afterShipping(side.record, { ...shipped, ...facts }) };
      isComplete = shipped.isComplete;
    }
    side.record = { ...side.record, completeAt: startedAt };
    for (const row of rows) this.#archivedRows.add(row);
    side.term.branch = side.record.upTo?.timeline ?? "";
    for (const term of ancestors) term.branch ??= side.term.branch;
    await this.#engine.pass(1000);
  }

  #status() {
    const { record, term } = this.#served;
    const facts = {
      now: record.completeAt ?? 0,
      uptimeMs: 0,
      unchangedMs: 0,
      keptBytes: 0,
      isHeard: () => true,
    };
    const store = { name: "orders-db", archive: policy } as DataStore;
    return viewArchive(store, policy.places[0] as ArchiveDestination, record, {
      ...facts,
      epoch: term.writer.epoch,
    });
  }

  /** The archive cannot know of a primary that left no WAL in it. */
  #restorableMoments(): readonly Moment[] {
    const { from, completeAt } = this.#status();
    assert.ok(from !== null && completeAt !== null);
    return this.#moments.filter(
      ({ at, states }) =>
        from <= at && at <= completeAt && states.every(({ term }) => term.branch !== undefined),
    );
  }

  async check(momentsMax: number): Promise<number> {
    const { place } = this.#engine;
    const { branch: served } = this.#status();
    const latest = await planRestore(place, null, this.#signal, { served });
    assert.deepEqual(
      await this.#engine.rowsOf(latest),
      this.#served.term.rows,
      "the rows of the latest restore",
    );
    const unaided = await planRestore(place, null, this.#signal).catch((error: Error) =>
      this.#choicesIn(error),
    );
    if (!Array.isArray(unaided) && this.#isOrdered())
      assert.deepEqual(unaided.stop, latest.stop, "latest, without a deployment");
    const moments = this.#random.shuffled(this.#restorableMoments()).slice(0, momentsMax);
    for (const moment of moments) await this.#planAndCompare(moment);
    const { upTo, backups } = this.#served.record;
    assert.ok(upTo);
    const written = { location: "", branch: upTo.timeline, position: upTo.position };
    const recorded = { ...written, ...(backups && { lastBackup: backups.last }) };
    const verified = await verifyArchive(
      place,
      () => undefined,
      this.#signal,
      0,
      undefined,
      served,
      recorded,
    );
    assert.deepEqual(verified.damages, []);
    return moments.length + 1;
  }

  /** Whether the served primary has the highest epoch. Otherwise only the deployment can tell for some minutes. */
  #isOrdered(): boolean {
    return [...this.#floors.values()].every((epoch) => epoch <= this.#served.term.writer.epoch);
  }

  /** The branches that a refusal lists. */
  #choicesIn(error: Error): string[] {
    if (!this.#mayNeedChoice || !error.message.includes("choose one")) throw error;
    return [...error.message.matchAll(/--branch (\S+):/g)].map(([, id]) => id ?? "");
  }

  async #planAndCompare({ at, states: all }: Moment) {
    const { term: current } = this.#served;
    // Commits that reached neither the archive nor a successor are lost.
    const states = all.map(({ term, rows }) => ({
      term,
      rows: rows.filter((row) => this.#archivedRows.has(row)),
    }));
    const { branch: served } = this.#status();
    const planWith = (choice: object) =>
      planRestore(this.#engine.place, at, this.#signal, { served, ...choice });
    const found = await planWith({ prefersLatest: true }).catch((error: Error) => this.#choicesIn(error));
    const plans = Array.isArray(found)
      ? await Promise.all(found.map((branch) => planWith({ branch })))
      : [found];
    const commitsLater = ({ term, rows }: (typeof states)[number]) =>
      this.#archivedRows.has(term.rows[rows.length] ?? 0);
    // One side of a split may have no base backup from before that time.
    const sides = states.length > 1 ? states.filter(commitsLater) : [];
    const restorable = await Promise.allSettled(sides.map(({ term }) => planWith({ branch: term.branch })));
    if (restorable.filter(({ status }) => status === "fulfilled").length > 1)
      await assert.rejects(planWith({}), /choose one/);
    const own = states.filter(({ term }) => term === current);
    const wanted = own.length > 0 ? own : states;
    const seen = [];
    for (const plan of plans) {
      const rows = await this.#engine.rowsOf(plan);
      const match = wanted.find((one) => one.rows.join() === rows.join());
      if (match) return { plan, ...match };
      seen.push(rows);
    }
    return assert.fail(
      `a restore to ${new Date(at).toISOString()} has the rows ${JSON.stringify(seen)} instead of ${JSON.stringify(wanted.map(({ rows }) => rows))}`,
    );
  }
}
