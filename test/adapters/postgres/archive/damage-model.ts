/**
 * A model of an archive under damage. It plays backups, failovers, retention, key rotation, interruptions and damage against the real
 * shipper, backup task, status, verification and restore planner. Only the database is a fake.
 */
import assert from "node:assert/strict";
import { generateX25519Identity } from "age-encryption";
import { parseKeyFile } from "../../../../src/adapters/objects/age.ts";
import { PackedObjects } from "../../../../src/adapters/objects/packed.ts";
import { withFallback } from "../../../../src/adapters/postgres/archive/fall-back.ts";
import { fetchBase } from "../../../../src/adapters/postgres/archive/fetch-base.ts";
import { findBasis } from "../../../../src/adapters/postgres/archive/incremental-basis.ts";
import { PieceSink, pieceBytes } from "../../../../src/adapters/postgres/archive/piece-sink.ts";
import { planRestore, type RestorePlan } from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { renewBackups } from "../../../../src/adapters/postgres/archive/renew-backups.ts";
import { WalShipper } from "../../../../src/adapters/postgres/archive/ship.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import { backupName } from "../../../../src/adapters/postgres/backup/backup-directory.ts";
import type { Source } from "../../../../src/adapters/postgres/backup/source.ts";
import type { DirectorySink } from "../../../../src/adapters/postgres/replication/base-backup.ts";
import type { ArchivedBackup, ArchiveRecord } from "../../../../src/core/model/archive.ts";
import { HoldfastError } from "../../../../src/core/model/error-code.ts";
import { Random } from "../../../../src/core/model/primitives/random.ts";
import type { ArchiveDestination, DataStore } from "../../../../src/core/model/topology.ts";
import { oldestBackupAt, withKeys } from "../../../../src/features/archive/decisions/keys.ts";
import {
  afterBackup,
  afterDamage,
  afterShipping,
  nextTask,
} from "../../../../src/features/archive/decisions/progress.ts";
import { viewArchive } from "../../../../src/features/archive/diagnostics.ts";
import type { BackUpOrder } from "../../../../src/ports/archive-tasks.ts";
import type { Objects } from "../../../../src/ports/objects.ts";
import { newArchivePolicy } from "../../../features/archive/new-policy.ts";
import { MemoryObjects } from "../../objects/memory-objects.ts";
import { fakeEngine } from "./history-fake.ts";
import type { Database, Engine, Standby } from "./history-model.ts";

const [hour, day] = [3_600_000, 86_400_000];
const signal = new AbortController().signal;
const policy = { ...newArchivePolicy(), keepMs: 2 * day, backupEveryMs: day, fullBackupEveryMs: 7 * day };
const store = { name: "orders-db", archive: policy } as DataStore;
/** A changed bit in the header of an encrypted object cannot always be told from a missing key. */
const ageHeaderBytes = 200;

const weights = {
  write: 6,
  backup: 3,
  "interrupted-backup": 2,
  "pass-a-day": 2,
  failover: 1,
  "forced-failover": 1,
  "add-key": 1,
  "drop-key": 1,
  damage: 5,
  repair: 1,
  verify: 4,
  restore: 2,
};
const steps = Object.entries(weights).flatMap(
  ([step, weight]) => Array(weight).fill(step) as (keyof typeof weights)[],
);

class Interrupted extends Error {}

export class DamageModel {
  readonly objects = new MemoryObjects();
  readonly place: Objects;
  /** How often each outcome was seen, so that a test can tell that the model reaches it. */
  readonly counts = { restores: 0, fallbacks: 0, unseen: 0, incrementals: 0 };
  readonly played: string[] = [];
  record: ArchiveRecord = { schema: 1, by: "a", beat: 0, upTo: null, completeAt: null, problem: "" };
  /** That of the next backup. */
  version = "17.13";
  readonly #engine: Engine;
  readonly #random: Random;
  #database!: Database;
  #writer = { member: "pg", incarnation: "1", epoch: 1 };
  #isRewound = false;
  #lagging!: { readonly standby: Standby; readonly rows: readonly number[] };
  #rows: readonly number[] = [];
  readonly #moments: { readonly at: number; readonly rows: readonly number[] }[] = [];
  #identities: readonly string[] = [];
  #keys: ReturnType<typeof parseKeyFile> | null = null;
  /** The changes to the archive that succeed before the agent is killed. */
  #changesLeft = Number.POSITIVE_INFINITY;
  #hasUnseenDamage = false;
  #opened = new WeakMap<object, Buffer | null>();
  readonly #originals = new Map<string, NonNullable<ReturnType<MemoryObjects["objects"]["get"]>>>();

  private constructor(root: string, seed: number) {
    const { objects } = this;
    const change = () => {
      if (this.#changesLeft-- <= 0) throw new Interrupted();
      objects.now = this.#engine.now();
      return objects;
    };
    this.place = this.#open({
      put: async (name, content) => change().put(name, content),
      remove: async (name) => change().remove(name),
    });
    this.#engine = fakeEngine(root, false, undefined, { place: this.place, segments: 80 });
    this.#random = new Random(seed, "damage");
  }

  static async start(root: string, seed: number): Promise<DamageModel> {
    const model = new DamageModel(root, seed);
    model.#database = await model.#engine.create();
    await model.play("add-key");
    await model.play("write");
    model.#lagging = { standby: await model.#database.copy(), rows: model.#rows };
    return model;
  }

  #open(changes: Pick<Objects, "put" | "remove">): Objects {
    const { objects } = this;
    const reads = { title: "bucket", get: objects.get.bind(objects), list: objects.list.bind(objects) };
    const place = new PackedObjects({ ...reads, ...changes }, async () => this.#keys);
    const get = place.get.bind(place);
    // Decrypting the same objects again would take most of the time.
    place.get = async (name) => {
      const stored = objects.objects.get(name);
      if (!stored) return null;
      const content = this.#opened.get(stored) ?? (await get(name, signal));
      this.#opened.set(stored, content);
      return content && Buffer.from(content);
    };
    return place;
  }

  /** Plays one step and one round of the agent, and checks what the status then promises. */
  async play(step = this.#random.pick(steps)): Promise<void> {
    this.played.push(step);
    await this.#perform(step);
    // Before the replacement is taken, the status must already be right.
    if (await this.#shipAndNotice()) await this.#check();
    for (let tasks = 0; await this.#backUpIfDue(); tasks++) {
      assert.ok(tasks < 3, "the agent keeps taking backups");
      await this.#check();
    }
  }

  async #perform(step: keyof typeof weights): Promise<unknown> {
    const random = this.#random;
    switch (step) {
      case "write":
        this.#rows = [...this.#rows, this.#moments.length + 1];
        await this.#database.write(this.#moments.length + 1, random.fraction());
        await this.#engine.pass(1000);
        this.#moments.push({ at: this.#engine.now(), rows: this.#rows });
        // Its WAL is archived within seconds.
        await this.#shipAndNotice();
        return this.#engine.pass(random.skewed(1000, 6 * hour));
      case "backup":
        this.record = { ...this.record, backupRequestedAt: this.#engine.now() };
        return;
      case "interrupted-backup":
        await this.#engine.pass(day);
        if (!(await this.#shipAndNotice())) return;
        this.#changesLeft = Math.floor(random.fraction() * 12);
        await this.#backUpIfDue();
        this.#changesLeft = Number.POSITIVE_INFINITY;
        return;
      case "pass-a-day":
        return this.#engine.pass(day);
      case "failover":
        this.#lagging = { standby: await this.#database.copy(), rows: this.#rows };
        return this.#promote(false);
      case "forced-failover":
        return this.#promote(true);
      case "add-key":
        return this.#setKeys([await generateX25519Identity(), ...this.#identities]);
      case "drop-key":
        return this.#setKeys(this.#identities.slice(0, Math.max(1, this.#identities.length - 1)));
      case "damage": {
        // By directory, or WAL would get nearly all of it.
        const groups = Map.groupBy(this.objects.objects.keys(), (name) => name.split("/")[0]);
        return this.damage(
          random.pick(random.pick([...groups.values()])),
          random.pick(["flip", "flip", "cut", "delete"]),
        );
      }
      case "repair":
        for (const [name, original] of this.#originals) this.objects.objects.set(name, original);
        // Retention may have removed what a backup needs while its record was gone.
        this.#hasUnseenDamage ||= this.#originals.keys().some((name) => name.endsWith(".json"));
        return this.#originals.clear();
      case "verify":
        return this.verify();
      case "restore":
        return this.restore(random.pick(this.#moments).at).catch(onlyExpected);
      default:
        return step satisfies never;
    }
  }

  damage(name: string, how: "flip" | "cut" | "delete", at?: number): void {
    const stored = this.objects.objects.get(name);
    assert.ok(stored, name);
    this.played.push(`(${how} ${name})`);
    if (!this.#originals.has(name) && !name.startsWith("damage/")) this.#originals.set(name, stored);
    this.#hasUnseenDamage = true;
    if (how === "delete") return void this.objects.objects.delete(name);
    const from = name.endsWith(".age") ? Math.min(ageHeaderBytes, stored.content.length - 1) : 0;
    const offset = at ?? from + Math.floor(this.#random.fraction() * (stored.content.length - from));
    const content =
      how === "cut"
        ? stored.content.subarray(0, offset)
        : Buffer.from(stored.content.map((byte, index) => (index === offset ? byte ^ 1 : byte)));
    this.objects.objects.set(name, { ...stored, content });
  }

  #setKeys(identities: readonly string[]): void {
    this.#identities = identities;
    this.#opened = new WeakMap();
    this.#keys = parseKeyFile(identities.join("\n"));
  }

  async #promote(isRewound: boolean): Promise<void> {
    // The archive cannot know of a primary that left no WAL in it.
    if (this.record.problem !== "") return;
    await this.#engine.pass(5000);
    const epoch = this.#writer.epoch + 1;
    this.#database = await this.#lagging.standby.promote(epoch);
    [this.#rows, this.#isRewound] = [this.#lagging.rows, isRewound];
    this.#writer = { member: "pg", incarnation: String(epoch), epoch };
  }

  /** Resolves with false if the archive stands still. */
  async #shipAndNotice(): Promise<boolean> {
    const [engine, place, writer] = [this.#engine, this.place, this.#writer];
    await engine.pass(1000);
    const { server, end, timeline } = await this.#database.inspect();
    const shipper = new WalShipper(server, engine.now);
    const startedAt = engine.now();
    try {
      for (let isComplete = false; !isComplete;) {
        const before = this.record;
        const shipped = await shipper.ship({ place, upTo: before.upTo, end, timeline, writer }, signal);
        const keys = withKeys(before.keys, await this.#keys, engine.now(), oldestBackupAt(before));
        const facts = {
          startedAt,
          keys,
          epoch: writer.epoch,
          timeline,
          isRewound: this.#isRewound,
          isUpgraded: false,
        };
        this.record = { ...before, ...afterShipping(before, { ...shipped, ...facts }) };
        isComplete = shipped.isComplete;
      }
    } catch (error) {
      this.record = { ...this.record, problem: onlyExpected(error).message };
      return false;
    }
    const listed = await place.list("damage/", signal);
    this.record = {
      ...this.record,
      completeAt: startedAt,
      ...afterDamage(this.record, listed, engine.now()),
    };
    await engine.pass(1000);
    return true;
  }

  /** Resolves with whether a task was due and has succeeded. */
  async #backUpIfDue(): Promise<boolean> {
    const { record, place } = this;
    const { now } = this.#engine;
    const facts = {
      self: "a",
      now: now(),
      isBackupAlive: false,
      isLossCheckDue: false,
      paused: ["mark", "prove"],
      chance: 0,
    };
    const task = nextTask(record, policy, facts);
    if (task?.kind !== "back-up" || record.problem !== "") return false;
    const served = { branch: record.upTo?.timeline ?? "", epoch: this.#writer.epoch };
    const order = {
      ...task,
      ...served,
      store,
      time: { at: now(), agreed: now(), counted: now() },
    } as BackUpOrder;
    const take = async (_wall: unknown, _walFrom: unknown, earlier?: readonly ArchivedBackup[]) => {
      const source = { oldestVersion: this.version, hasChecksums: true, pageBytes: 8192 };
      const request = { place, store, clock: { now, wall: now }, earlier, fullAfter: order.fullAfter };
      const { base } = await findBasis(source as Source, request, signal);
      const name = backupName(now());
      const sink = new PieceSink(place, name, () => undefined, signal);
      for (const file of ["base.tar", "backup_manifest"]) {
        await sink.beginArchive(file);
        await sink.write(Buffer.from(`${file} of ${name}\n`));
      }
      const kind = base
        ? ({ schema: 2, bytes: 1, base: { name: base.name, bytes: base.bytes } } as const)
        : { bytes: 9 };
      this.counts.incrementals += Number(base !== undefined);
      await this.#database.backUp(served, "pg", {
        ...source,
        ...kind,
        name,
        pieceBytes,
        files: await sink.finish(),
      });
      return {} as ArchivedBackup;
    };
    this.record = { ...record, mayBePruned: true };
    try {
      const backups = await renewBackups(place, order, { now }, take, signal);
      this.record = {
        ...this.record,
        ...afterBackup(this.record, backups, served.branch, order.fullAfter, record),
      };
    } catch (error) {
      if (!(error instanceof Interrupted)) onlyExpected(error);
      return false;
    }
    this.#changesLeft = Number.POSITIVE_INFINITY;
    return this.#shipAndNotice();
  }

  status() {
    const facts = {
      now: this.#engine.now(),
      uptimeMs: 0,
      unchangedMs: 0,
      keptBytes: 0,
      isHeard: () => true,
    };
    return viewArchive(
      store,
      policy.places[0] as ArchiveDestination,
      { ...this.record, of: "bucket" },
      { ...facts, epoch: this.#writer.epoch },
    );
  }

  async verify() {
    const { branch, written, from, lastBackup } = this.status();
    const recorded = written && { ...written, from, ...(lastBackup && { lastBackup }) };
    const keptSince = this.#engine.now() - policy.keepMs;
    const verified = await verifyArchive(
      this.place,
      () => undefined,
      signal,
      0,
      undefined,
      branch,
      recorded,
      keptSince,
    );
    this.#hasUnseenDamage = false;
    return verified;
  }

  async restore(to: number | null, place = this.place, acceptsSuspect = false) {
    const sink = new Proxy({}, { get: () => () => undefined }) as DirectorySink;
    const restore = async (plan: RestorePlan) => {
      const from = { place, backup: plan.backup, base: plan.base, done: { file: 0, bytes: 0 } };
      await fetchBase({ ...from, sink, withManifest: true, onPiece: async () => undefined }, signal);
      return { plan, rows: await this.#engine.rowsOf(plan) };
    };
    const { branch: served, written } = this.status();
    const plan = await planRestore(place, to, signal, { served, written, acceptsSuspect });
    return withFallback({ place, plan }, restore, signal);
  }

  /** Uses read-only credentials, so that the check itself records nothing. */
  async #check(): Promise<void> {
    const { from, completeAt, problem } = this.status();
    if (from === null || completeAt === null || problem !== "") return;
    const place = this.#open({
      put: () => Promise.reject(new Error("read-only")),
      remove: async () => false,
    });
    for (const { at, rows } of this.#moments.filter((one) => from <= one.at && one.at <= completeAt)) {
      const restored = await this.restore(at, place).catch((error: unknown) => {
        if (!this.#hasUnseenDamage) throw error;
        return void onlyExpected(error);
      });
      if (restored) assert.deepEqual(restored.rows, rows, `the rows at ${new Date(at).toISOString()}`);
      else this.counts.unseen += 1;
      this.counts.restores += 1;
      this.counts.fallbacks += Number(restored?.plan.skipped !== undefined);
    }
  }
}

function onlyExpected(error: unknown): HoldfastError {
  if (error instanceof HoldfastError) return error;
  throw error;
}
