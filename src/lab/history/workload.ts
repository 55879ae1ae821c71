/** Clients that produce a history: each sends one operation after the other, records the answer, and never repeats an operation. */
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { HistoryRecorder } from "./history-file.ts";
import type { History, Invocation, ObjectKind, Outcome } from "./operation.ts";
import { accounts, OperationGenerator, openingBalance } from "./operation-generator.ts";
import { Session, type SessionTimes } from "./session.ts";
import { marksOf, schema } from "./statements.ts";

export interface WorkloadOptions extends SessionTimes {
  /** Name of the run, unique in the database: prefix of every key. Letters, digits and dashes. */
  readonly run: string;
  /** Connection strings of edges or gates, such as `postgres://app:...@10.1.0.2:5400/orders`. Client n begins with the nth. */
  readonly places: readonly string[];
  readonly clients: number;
  /** How many of them rest between two operations, long enough that their sessions may outlive a primary. */
  readonly resting: number;
  readonly seed: number;
  /** New operations end after this time, or after `operationsMax` of them. */
  readonly forMs: SpanMs;
  readonly operationsMax: number;
  /** Longest pause of a client between two operations. The mean is half of it. */
  readonly thinkMs: SpanMs;
  /** Time limit for creating the tables at the beginning, and for the last read of every object at the end. */
  readonly settleMs: SpanMs;
  /** File that is written during the run; null: the history stays in memory. */
  readonly historyFile: string | null;
  /** Ends the run early. The last read of every object still takes place. */
  readonly signal: AbortSignal;
}

export const workloadDefaults = {
  clients: 8,
  resting: 0,
  seed: 1,
  forMs: 10_000,
  /** Some 200 bytes each on disk. Judging them takes some 10 s. */
  operationsMax: 50_000,
  thinkMs: 20,
  settleMs: 60_000,
  connectTimeoutMs: 1_000,
  // Longer than a failover with `balanced`, so that operations that the gate holds are answered or cut first.
  statementTimeoutMs: 10_000,
  historyFile: null,
} satisfies Partial<WorkloadOptions>;

export interface WorkloadResult {
  readonly history: History;
  /** Why the history proves less than it should, such as objects without a last read; empty: no reason. */
  readonly problems: readonly string[];
}

/** A gate asks a session what it holds after 2 to 4 s. */
const restMs = 4500;

/** Pause before the next session, because refused connections would otherwise cause a busy loop. */
const reconnectPauseMs = 25;

export async function runWorkload(
  request: Pick<WorkloadOptions, "run" | "places" | "signal"> & Partial<WorkloadOptions>,
): Promise<WorkloadResult> {
  const options = { ...workloadDefaults, ...request };
  await prepareTables(options);
  const opening = Array.from({ length: accounts }, () => openingBalance);
  const recorder = new HistoryRecorder(options.historyFile, {
    run: options.run,
    bank: { opening, mayOverdraw: false },
  });
  const run: Run = {
    options,
    recorder,
    choice: new OperationGenerator(options.run, options.seed),
    sent: 0,
    until: 0,
  };
  run.until = monotonicNow() + options.forMs;
  const clients = Array.from({ length: options.clients }, (_, number) => new Client(number, run));
  await Promise.all(clients.map((client) => client.work()));
  const [last, deadline] = [new Client(options.clients, run), monotonicNow() + options.settleMs];
  await last.readMarks(deadline);
  const unseen = await last.lookAtAll(deadline);
  const history = await recorder.end();
  const problems = unseen.length === 0 ? [] : [`the final read of ${unseen.join(", ")} failed`];
  return { history, problems };
}

interface Run {
  readonly options: WorkloadOptions;
  readonly recorder: HistoryRecorder;
  readonly choice: OperationGenerator;
  sent: number;
  until: number;
}

class Client {
  readonly #number: number;
  readonly #run: Run;
  #place: number;
  #session: Session | null = null;

  constructor(number: number, run: Run) {
    this.#number = number;
    this.#run = run;
    this.#place = number;
  }

  get #isResting(): boolean {
    return this.#number < this.#run.options.resting;
  }

  async work(): Promise<void> {
    const { options, choice } = this.#run;
    const isOver = () =>
      options.signal.aborted || this.#run.until <= monotonicNow() || options.operationsMax <= this.#run.sent;
    while (!isOver()) {
      const session = await this.#connect();
      if (isOver()) break;
      if (session === null) continue;
      const ask = choice.next();
      const outcome = await this.#perform(session, ask);
      if (outcome.kind === "ok") choice.learn(ask, outcome.told);
      await sleep(this.#isResting ? restMs * (1 + choice.fraction()) : choice.fraction() * options.thinkMs);
    }
    this.#end();
  }

  /** Records which writes the database holds. It tries until the deadline. */
  async readMarks(deadline: number): Promise<void> {
    const { recorder, options } = this.#run;
    while (monotonicNow() < deadline) {
      const session = await this.#connect();
      const rows = await session?.query(marksOf(options.run)).catch(() => this.#end());
      if (rows) return recorder.take({ kind: "stored", numbers: rows.map(({ number }) => Number(number)) });
    }
  }

  /** Reads each object once with success, until the deadline. Returns the objects that are left. */
  async lookAtAll(deadline: number): Promise<readonly string[]> {
    const left = finalReads(this.#run.choice.keys);
    while (left.length > 0 && monotonicNow() < deadline) {
      const session = await this.#connect();
      const ask = left[0];
      if (session === null || ask === undefined) continue;
      if ((await this.#perform(session, ask)).kind === "ok") left.shift();
    }
    this.#end();
    return left.map(({ key }) => key);
  }

  async #perform(session: Session, ask: Invocation): Promise<Outcome> {
    const { recorder, options } = this.#run;
    const number = this.#run.sent++;
    recorder.take({ kind: "sent", number, client: this.#number, at: monotonicNow(), ask });
    const outcome = await session.perform(ask, { run: options.run, number });
    recorder.take({ kind: "answered", number, at: monotonicNow(), outcome });
    // The session may lead to a member that is no longer the writer.
    if (outcome.kind !== "ok") this.#end();
    return outcome;
  }

  /** Returns null if the connection fails. The next attempt uses the next address. */
  async #connect(): Promise<Session | null> {
    if (this.#session !== null) return this.#session;
    const { places } = this.#run.options;
    const place = places[this.#place++ % places.length] ?? "";
    try {
      this.#session = await Session.open(place, this.#run.options);
      this.#place--;
    } catch {
      await sleep(reconnectPauseMs);
    }
    return this.#session;
  }

  #end(): void {
    this.#session?.end();
    this.#session = null;
  }
}

function finalReads(keys: Readonly<Record<ObjectKind, readonly string[]>>): Invocation[] {
  return [
    ...keys.register.map((key): Invocation => ({ kind: "read", key })),
    ...keys.list.map((key): Invocation => ({ kind: "list", key })),
    ...keys.bank.map((key): Invocation => ({ kind: "balances", key })),
  ];
}

/** Rejects if the tables cannot be created in time. */
async function prepareTables(options: WorkloadOptions): Promise<void> {
  const deadline = monotonicNow() + options.settleMs;
  for (let attempt = 0; ; attempt++) {
    const place = options.places[attempt % options.places.length] ?? "";
    let session: Session | null = null;
    try {
      session = await Session.open(place, options);
      await session.query({
        text: `DO $do$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('history-schema')); ${schema}; END $do$`,
        values: [],
      });
      return;
    } catch (error) {
      options.signal.throwIfAborted();
      if (deadline < monotonicNow())
        throw new Error(
          `no tables for ${options.run} within ${options.settleMs} ms: ${(error as Error).message}`,
          { cause: error },
        );
      await sleep(reconnectPauseMs);
    } finally {
      session?.end();
    }
  }
}
