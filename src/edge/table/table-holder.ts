/**
 * Holds the routing table of this edge. It verifies a new table, compares it with the current one, writes it to disk, and only
 * then applies it (TABLE-1 to TABLE-4).
 *
 * - TABLE-3. A table is on disk before it is applied, unless the disk fails or hangs. Then it is applied at once and saved later,
 *   because an old table stops writes and protects nothing that the gates do not.
 * - An unchanged service costs nothing: it keeps its object from the table before, and listeners compare by identity.
 * - TABLE-4. An edge needs no permission to continue: without a control plane the last table serves for ever.
 */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import type { RoutingTable, SignedTable } from "../../core/model/routing.ts";
import { acceptDigested } from "../../core/traffic/accept.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { KeptTables, readIfThere, sweepStaged, writeWhole } from "./kept-tables.ts";
import type { PublicKeys } from "./signature.ts";
import { type Reading, TableReading } from "./table-reading.ts";
import { TableSaver } from "./table-saver.ts";
import type { Trust } from "./trust.ts";

export type HolderOutcome =
  | { readonly kind: "applied"; readonly generation: number }
  | { readonly kind: "unchanged"; readonly generation: number }
  | { readonly kind: "refused"; readonly because: string; readonly generation: number }
  /** The table is applied, but some workers have not confirmed that they use it. */
  | { readonly kind: "unknown"; readonly because: string; readonly generation: number };

export type TableListener = (table: RoutingTable, before: RoutingTable | null) => void;

export class TableHolder {
  readonly #tables: string;
  readonly #kept: KeptTables;
  readonly #saver: TableSaver;
  readonly #evacuations: string;
  readonly #metrics: Metrics;
  readonly #listeners = new Set<TableListener>();
  readonly #reading: TableReading;
  /** The current table, byte for byte as it arrived. */
  #bytes: Uint8Array = new Uint8Array();
  #signed: SignedTable | null = null;
  /** Resolves with the workers that may not use the newest table yet; empty: all do. Called after each `apply`. */
  whatLags: (() => Promise<string>) | null = null;
  /** Applies one table at a time, because two at once could both count as newer. */
  #queue: Promise<unknown> = Promise.resolve();
  /** Evacuation tables have a separate write queue, so that a hung disk does not delay routing tables. */
  #evacuationWrites: Promise<void> = Promise.resolve();

  private constructor(stateDir: string, keys: PublicKeys, metrics: Metrics) {
    this.#tables = join(stateDir, "tables");
    this.#kept = new KeptTables(this.#tables);
    this.#saver = new TableSaver(this.#kept);
    metrics.gauge("holdfast_edge_table_unsaved", {}, () => Number(this.#saver.hasUnsaved));
    this.#evacuations = join(stateDir, "evacuate");
    this.#reading = new TableReading(keys);
    this.#metrics = metrics;
  }

  /** Loads the newest stored table with a valid signature, so that the edge serves at once. */
  static async open(
    stateDir: string,
    { ownKeys, keys }: Pick<Trust, "ownKeys" | "keys">,
    metrics: Metrics,
  ): Promise<TableHolder> {
    const holder = new TableHolder(stateDir, ownKeys, metrics);
    await mkdir(stateDir, { recursive: true, mode: 0o700 });
    await Promise.all([holder.#tables, holder.#evacuations].map(sweepStaged));
    for (const bytes of await holder.#kept.newestFirst()) {
      // Read on this thread: there are no clients yet, and a new thread would take longer.
      const read = await holder.#reading.readHere(bytes);
      if (read.kind === "misfit" || read.invalid !== "") continue;
      if (acceptDigested(null, read.signed.table, read.digest).kind !== "take") continue;
      holder.#take(read, bytes);
      break;
    }
    holder.believe(keys);
    return holder;
  }

  /** Replaces the keys that verify new tables. */
  believe(keys: PublicKeys): void {
    this.#reading.believe(keys);
  }

  get signed(): SignedTable | null {
    return this.#signed;
  }

  /** The current table, byte for byte as it arrived. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  get table(): RoutingTable | null {
    return this.#signed?.table ?? null;
  }

  /** `listener` is called in order with each applied table. */
  onApplied(listener: TableListener): void {
    this.#listeners.add(listener);
  }

  /** `bytes`: a signed table as JSON in UTF-8. The caller must not change them afterwards. */
  async apply(bytes: Uint8Array): Promise<HolderOutcome> {
    const outcome = await this.#inTurn(() => this.#apply(bytes));
    // Also check after an unchanged table: a sender that retries needs to know whether all workers use it by now.
    const because = (await this.whatLags?.()) ?? "";
    return because === "" ? outcome : { kind: "unknown", because, generation: outcome.generation };
  }

  /** Stores a signed evacuation table, for use when no other component is available. */
  async keepEvacuation(region: string, bytes: Uint8Array): Promise<HolderOutcome> {
    const read = await this.#inTurn(() => this.#reading.read(bytes));
    if (read.kind === "misfit") return this.#refuse("shape", read.because);
    if (read.invalid !== "") return this.#refuse("signature", read.invalid);
    if (read.signed.table.regions[region] !== "drained")
      return this.#refuse("evacuation", `the table does not drain ${region}`);
    const name = `${encodeURIComponent(region)}.json`;
    const written = this.#evacuationWrites.then(() => writeWhole(this.#evacuations, name, bytes));
    this.#evacuationWrites = written.catch(() => undefined);
    await written;
    return { kind: "applied", generation: read.signed.table.generation };
  }

  async evacuate(region: string): Promise<HolderOutcome> {
    const bytes = await readIfThere(join(this.#evacuations, `${encodeURIComponent(region)}.json`));
    if (bytes === null)
      return this.#refuse("evacuation", `no table that evacuates ${region} lies ready here`);
    return this.apply(bytes);
  }

  async close(): Promise<void> {
    await this.#queue;
    await this.#saver.close();
    await this.#reading.close();
  }

  #take(read: Reading, bytes: Uint8Array): void {
    this.#signed = read.signed;
    this.#bytes = bytes;
    read.adopt();
  }

  #inTurn<T>(task: () => Promise<T>): Promise<T> {
    const turn = this.#queue.then(task);
    this.#queue = turn.catch(() => undefined);
    return turn;
  }

  async #apply(bytes: Uint8Array): Promise<HolderOutcome> {
    // A repeated table costs only this comparison.
    if (this.#signed !== null && Buffer.compare(bytes, this.#bytes) === 0)
      return { kind: "unchanged", generation: this.table?.generation ?? 0 };
    const staged = this.#saver.stage(bytes);
    const judged = await this.#judge(bytes).catch(async (error: unknown) => {
      await this.#saver.discard(staged);
      throw error;
    });
    if (judged.kind !== "take") {
      await this.#saver.discard(staged);
      return judged;
    }
    const [before, next] = [this.table, judged.read.signed.table];
    await this.#saver.save(staged, bytes, next);
    this.#take(judged.read, bytes);
    this.#metrics.count("holdfast_edge_tables_total", { outcome: "applied" });
    for (const listener of this.#listeners) listener(next, before);
    return { kind: "applied", generation: next.generation };
  }

  async #judge(
    bytes: Uint8Array,
  ): Promise<HolderOutcome | { readonly kind: "take"; readonly read: Reading }> {
    const read = await this.#reading.read(bytes);
    if (read.kind === "misfit") return this.#refuse("shape", read.because);
    if (read.invalid !== "") return this.#refuse("signature", read.invalid);
    const next = read.signed.table;
    const judged = acceptDigested(this.table, next, read.digest);
    if (judged.kind === "unchanged") return { kind: "unchanged", generation: next.generation };
    return judged.kind === "refuse" ? this.#refuse(judged.reason, judged.because) : { kind: "take", read };
  }

  #refuse(reason: string, because: string): HolderOutcome {
    // A counter for alerts, because a refused table means that a sender is outdated or an impostor (TABLE-1).
    this.#metrics.count("holdfast_edge_tables_total", { outcome: "refused", reason });
    return { kind: "refused", because, generation: this.table?.generation ?? 0 };
  }
}
