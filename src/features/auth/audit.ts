/**
 * Appends entries to the audit log's hash chain, and maintains this region's copy of the log.
 *
 * - TRAIL-1. An entry is on this host's disk before the response is sent, and joins the chain when the
 *   control store accepts it. A store outage therefore delays the chain but loses nothing.
 * - TRAIL-2. Each entry has an ID and appears in the chain once, even if several agents write it. A pending
 *   entry is compared with every received or missed entry; a new entry only with recent ones. If no reachable
 *   region has the missed entries, the pending entry is written, because a duplicate is better than a loss.
 * - TRAIL-3. The control store retains only the newest entries. After a long outage, a region fetches older
 *   ones from another region.
 * - TRAIL-4. A full copy drops its oldest entries, so a new copy begins at the oldest one that a region still has.
 */

import { randomBytes } from "node:crypto";
import { firstLink, isIntact, type Link, lineAfter, parseAuditEntry } from "../../core/auth/chain.ts";
import type { AuditDraft } from "../../core/model/access/audit.ts";
import type { BreakGlassAccess } from "../../core/model/access/users.ts";
import { recordKeys, splitKey } from "../../core/model/record.ts";
import { BoundedMap } from "../../host/bounded.ts";
import { digest } from "../../host/digest.ts";
import type { AuditCopy, AuditNote } from "../../ports/audit.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Store, StoredRecord } from "../../ports/store.ts";
import type { Log } from "../../runtime/log.ts";
import { createRuntime, type Runtime } from "../../runtime/runtime.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";

/** Limits pending entries during a long store outage. Further entries go only to the agent's log. */
const pendingMax = 1000;
/** Copies of records make entries large, and every agent loads the store when it starts. */
const storedBytesMax = 128 * 1024;
const writeTimeoutMs = 2000;
/** An emergency access is remembered for this long after it has expired, in case the clock is set back. */
const breakGlassKeptMs = 7 * 86_400_000;
const pageLines = 500;
/** The store's watch delivers an entry in fewer rounds than this. */
const roundsBeforeFetch = 2;

export interface AuditParts {
  readonly region: string;
  readonly store: Store;
  readonly clock: Clock;
  readonly copy: AuditCopy;
  readonly log: Log;
  /**
   * Fetches the lines after entry `after` from another region. Returns none if no reachable region has them.
   */
  readonly fetchFromPeers: (after: number, signal: AbortSignal) => Promise<readonly string[]>;
  /** How many entries the control store retains at most. The default is 500; tests lower it. */
  readonly storedMax?: number;
}

export class Audit {
  readonly #parts: AuditParts;
  /** TRAIL-3 */
  readonly #storedMax: number;
  /** The newest entry that is known anywhere. */
  #head: Link;
  /** The newest entry on this host's disk. */
  #lastOnDisk: Link;
  /** Entries that were received but are not yet on disk. */
  readonly #received = new Map<number, string>();
  /** Recent lines by entry number, and their IDs (TRAIL-2). */
  readonly #recent = new Map<number, string>();
  readonly #ids = new Set<string>();
  readonly #revisions = new Map<number, number>();
  #pending: readonly AuditDraft[];
  #queue: Promise<void> = Promise.resolve();
  readonly #stopping = new AbortController();
  /** Whether the pending entries have changed since they were last saved (TRAIL-1). */
  #isUnsaved = false;
  readonly #runtime: Runtime;
  #isLoaded = false;
  #roundsWithGap = 0;
  /** Missed entries up to this number have been requested for the pending entries (TRAIL-2). */
  #checkedUpTo = 0;
  #hasReportedMismatch = false;
  readonly #breakGlassSessions = new Map<string, BreakGlassAccess>();
  readonly #revokedBreakGlass = new BoundedMap<string, number>(10_000);

  constructor(parts: AuditParts) {
    this.#parts = parts;
    this.#runtime = createRuntime(parts, this.#stopping.signal);
    this.#storedMax = parts.storedMax ?? 500;
    const { last } = parts.copy;
    this.#lastOnDisk = last === null ? firstLink : linkOf(last.n, last.line);
    this.#head = this.#lastOnDisk;
    this.#pending = parts.copy.readPending();
    for (const draft of this.#pending) this.#trackBreakGlass(draft);
  }

  /** Loads this host's newest entries. Call it before the first `receive`. */
  async open(): Promise<void> {
    const lines = await this.#parts.copy.read(
      Math.max(0, this.#lastOnDisk.n - this.#storedMax),
      this.#storedMax,
    );
    for (const line of lines) {
      const entry = parseAuditEntry(line);
      if (entry) this.#remember(entry.n, line);
    }
  }

  /** Handles a changed record of the control store. */
  receive({ key, value, revision }: StoredRecord): void {
    if (splitKey(key)[0] !== "audit") return;
    const n = Number(splitKey(key)[1]);
    this.#revisions.set(n, revision);
    const known = this.#recent.get(n);
    if (known !== undefined && known !== value) this.#reportMismatch(n);
    if (n <= this.#lastOnDisk.n || this.#received.has(n)) return;
    // A corrupt entry keeps its number. The chain continues after it, and "audit verify" reports it.
    const line = value.replaceAll("\n", " ");
    if (!isIntact(line, digest))
      this.#parts.log("alarm", `audit entry ${n} was modified in the control store`);
    this.#received.set(n, line);
    this.#remember(n, line);
    if (this.#head.n < n) this.#head = linkOf(n, line);
    this.#enqueue(() => this.#flushReceived());
  }

  /** Signals that the initial read of the control store is complete, so this agent may start writing. */
  loaded(): void {
    if (this.#isLoaded) return;
    this.#isLoaded = true;
    this.#enqueue(() => this.#commitPending());
  }

  /**
   * TRAIL-1: resolves when the entry is on this host's disk. Never rejects, so that a full disk blocks no
   * action.
   */
  async note({ unless, ...note }: AuditNote): Promise<void> {
    const { region, clock, log } = this.#parts;
    const draft: AuditDraft = { id: randomBytes(8).toString("hex"), at: clock.wall(), region, ...note };
    const isKnown = (one: string) => this.#ids.has(one) || this.#pending.some(({ id }) => id === one);
    if (isKnown(draft.id) || (unless !== undefined && isKnown(unless))) return;
    this.#trackBreakGlass(draft);
    const { who, act, on, outcome, why } = draft;
    log("info", `audit: ${outcome}: ${who}: ${act}${on && ` (${on})`}`, { why });
    if (pendingMax <= this.#pending.length)
      return log(
        "alarm",
        `${pendingMax} audit entries are waiting for the control store: this one is written only to the agent's log`,
      );
    this.#pending = [...this.#pending, draft];
    await this.#savePending().catch((error: Error) =>
      log("alarm", `an audit entry is not on disk yet: ${error.message}`),
    );
    this.#enqueue(() => this.#commitPending());
  }

  /** Retries failed writes and fetches missed entries. Called periodically. */
  async reconcile(): Promise<void> {
    this.#enqueue(async () => {
      if (this.#isUnsaved) await this.#savePending();
      await this.#flushReceived();
      await this.#catchUp();
      await this.#commitPending();
    });
    await this.#queue;
  }

  /** Number of the newest entry on this host. */
  get end(): number {
    return this.#lastOnDisk.n;
  }

  read(after: number, max: number): Promise<readonly string[]> {
    return this.#parts.copy.read(after, max);
  }

  get activeBreakGlass(): readonly BreakGlassAccess[] {
    const now = this.#parts.clock.wall();
    return [...this.#breakGlassSessions.values()].filter(
      ({ id, until }) => now < until && !this.#revokedBreakGlass.has(id),
    );
  }

  /** Access that was closed in the last 15 s. */
  get closedGlass(): readonly BreakGlassAccess[] {
    const since = this.#parts.clock.wall() - 15_000;
    return [...this.#breakGlassSessions.values()].filter(
      ({ id }) => since < (this.#revokedBreakGlass.get(id) ?? since),
    );
  }

  isBreakGlassRevoked(id: string): boolean {
    return this.#revokedBreakGlass.has(id);
  }

  /** Pending entries stay on disk for the next process. */
  async close(): Promise<void> {
    this.#stopping.abort(new Error("the agent is being stopped"));
    await this.#queue;
  }

  #enqueue(job: () => Promise<void>): void {
    const { signal, spawn } = this.#runtime;
    this.#queue = this.#queue.then(() => (signal.aborted ? undefined : spawn("writing the audit log", job)));
  }

  #writeTimeout(): AbortSignal {
    return this.#parts.clock.timeout(writeTimeoutMs, this.#stopping.signal);
  }

  async #savePending(): Promise<void> {
    const pending = this.#pending;
    this.#isUnsaved = true;
    await this.#parts.copy.savePending(pending);
    // Entries may have been added meanwhile, and saving those may fail.
    if (pending === this.#pending) this.#isUnsaved = false;
  }

  /** Appends the received entries that continue the local copy without a gap. */
  async #flushReceived(): Promise<void> {
    const lines: string[] = [];
    let last = this.#lastOnDisk;
    for (
      let line = this.#received.get(last.n + 1);
      line !== undefined;
      line = this.#received.get(last.n + 1)
    ) {
      lines.push(line);
      last = linkOf(last.n + 1, line);
    }
    if (lines.length === 0) return;
    // TRAIL-2. The next process reads only the newest entries, so an older one must not remain in the pending
    //   file. `reconcile` reports a failure.
    if (this.#isUnsaved) await this.#savePending().catch(() => undefined);
    await this.#parts.copy.append(lines);
    this.#lastOnDisk = last;
    for (const n of this.#received.keys()) if (n <= last.n) this.#received.delete(n);
  }

  /** TRAIL-3 */
  async #catchUp(): Promise<void> {
    if (this.#received.size === 0) {
      this.#roundsWithGap = 0;
      return;
    }
    this.#roundsWithGap++;
    if (this.#roundsWithGap < roundsBeforeFetch) return;
    for (;;) {
      const lines = await this.#parts.fetchFromPeers(this.#lastOnDisk.n, this.#stopping.signal);
      if (this.#stopping.signal.aborted) return;
      const before = this.#lastOnDisk.n;
      for (const line of lines) {
        const entry = parseAuditEntry(line);
        if (!entry || !isIntact(line, digest) || this.#received.has(entry.n)) continue;
        this.#received.set(entry.n, line);
        this.#removePending(entry.id);
      }
      // TRAIL-4
      if (before === 0 && lines.length > 0) this.#skipToReceived();
      await this.#flushReceived();
      if (this.#received.size === 0 || this.#lastOnDisk.n === before) break;
    }
    if (this.#received.size === 0) return;
    // No reachable region has the missing entries. The copy eventually skips them, and the gap stays visible.
    const first = Math.min(...this.#received.keys());
    if (this.#roundsWithGap === roundsBeforeFetch)
      this.#parts.log(
        "alarm",
        `audit entries ${this.#lastOnDisk.n + 1} to ${first - 1} are missing from every reachable region`,
      );
    if (this.#roundsWithGap < pageLines) return;
    this.#skipToReceived();
    await this.#flushReceived();
  }

  /** Gives up the entries between the local copy and the oldest received one. */
  #skipToReceived(): void {
    this.#lastOnDisk = { n: Math.min(...this.#received.keys()) - 1, hash: "" };
  }

  async #commitPending(): Promise<void> {
    if (!this.#isLoaded) return;
    for (let draft = this.#pending[0]; draft !== undefined; draft = this.#pending[0]) {
      await this.#refreshHead();
      await this.#checkMissed();
      if (this.#stopping.signal.aborted) return;
      if (this.#pending.includes(draft)) {
        const line = lineAfter(this.#head, draft, digest);
        const key = recordKeys.audit(this.#head.n + 1);
        const outcome = await writeUntilKnown(this.#parts, key, 0, line, this.#writeTimeout());
        if (outcome.kind === "unknown") return;
        if (outcome.kind === "conflict") {
          // AUDIT-2. Another agent took this number first, so retry after its entry.
          if (outcome.current === null) return;
          this.receive(outcome.current);
          continue;
        }
        this.receive({ key, value: line, revision: outcome.revision });
      }
      this.#pending = this.#pending.filter((one) => one !== draft);
      await this.#savePending();
    }
    await this.#prune();
  }

  /**
   * Reloads the entries if the newest known one has been pruned (TRAIL-3). The next number could otherwise
   * appear free only because its entry was pruned too.
   */
  async #refreshHead(): Promise<void> {
    const { store } = this.#parts;
    const { n } = this.#head;
    if (0 < n && (await store.get(recordKeys.audit(n), this.#writeTimeout())) !== null) return;
    const { records } = await store.list("audit/", this.#writeTimeout());
    for (const record of records) this.receive(record);
  }

  /**
   * TRAIL-2: a pending entry may be among the entries that this agent missed. Unlike `#catchUp`, this works
   * without a disk.
   */
  async #checkMissed(): Promise<void> {
    let after = Math.max(this.#lastOnDisk.n, this.#checkedUpTo);
    while (after < this.#head.n) {
      if (this.#received.has(after + 1)) {
        after++;
        continue;
      }
      const lines = await this.#parts.fetchFromPeers(after, this.#stopping.signal);
      const entries = lines.flatMap((line) => (isIntact(line, digest) && parseAuditEntry(line)) || []);
      for (const { id } of entries) this.#removePending(id);
      const last = entries.at(-1)?.n ?? 0;
      if (last <= after) break;
      after = last;
    }
    this.#checkedUpTo = this.#head.n;
  }

  /** TRAIL-2. Drops a pending entry that the chain already contains. */
  #removePending(id: string): void {
    if (!this.#pending.some((draft) => draft.id === id)) return;
    this.#pending = this.#pending.filter((draft) => draft.id !== id);
    this.#isUnsaved = true;
  }

  /** Every agent prunes, so a failure here does not matter. */
  async #prune(): Promise<void> {
    let [oldest, bytes] = [this.#head.n, 0];
    while (
      this.#head.n - this.#storedMax + 1 < oldest &&
      (bytes < storedBytesMax || this.#lastOnDisk.n < oldest)
    )
      bytes += this.#recent.get(--oldest)?.length ?? 0;
    for (const [n, revision] of [...this.#revisions]) {
      if (oldest <= n) continue;
      await writeUntilKnown(this.#parts, recordKeys.audit(n), revision, null, this.#writeTimeout());
      this.#revisions.delete(n);
    }
  }

  #remember(n: number, line: string): void {
    this.#recent.set(n, line);
    const entry = parseAuditEntry(line);
    if (entry) {
      this.#ids.add(entry.id);
      this.#removePending(entry.id);
      this.#trackBreakGlass(entry);
    }
    const old = this.#recent.get(n - this.#storedMax);
    if (old === undefined) return;
    this.#recent.delete(n - this.#storedMax);
    this.#ids.delete(parseAuditEntry(old)?.id ?? "");
  }

  /** Each agent shows emergency accesses in its status and events, and logs them. */
  #trackBreakGlass({ at, act, who, why, outcome, evidence }: AuditDraft): void {
    const { access, until } = evidence;
    if (outcome !== "done" || typeof access !== "string") return;
    for (const { id, until: end } of this.#breakGlassSessions.values()) {
      // A revocation stays, because the clock may be ahead.
      if (end + breakGlassKeptMs <= this.#parts.clock.wall()) this.#breakGlassSessions.delete(id);
    }
    if (act === "close-glass") this.#revokedBreakGlass.set(access, at);
    if (act !== "break-glass" || typeof until !== "number" || this.#breakGlassSessions.has(access)) return;
    this.#breakGlassSessions.set(access, { id: access, by: who, why, until });
    if (until <= this.#parts.clock.wall()) return;
    const end = new Date(until).toISOString();
    this.#parts.log("alarm", `${who} has emergency admin access until ${end}: ${why}`, { access });
  }

  #reportMismatch(n: number): void {
    if (this.#hasReportedMismatch) return;
    this.#hasReportedMismatch = true;
    this.#parts.log(
      "alarm",
      `this region's copy of the audit log differs from the control store at entry ${n}: run "holdfast security audit verify"`,
    );
  }
}

function linkOf(n: number, line: string): Link {
  return { n, hash: parseAuditEntry(line)?.hash ?? "" };
}
