/** The records that the writer process exchanges with the benchmark. */

export interface WriterConfig {
  /** Names the run: prefix of every row. */
  readonly run: string;
  readonly clients: readonly WriterClient[];
  readonly connectTimeoutMs: number;
  /**
   * The timeout of one write, including its wait for standbys. Client-side only, because a server that
   * cancels the wait reports success.
   */
  readonly statementTimeoutMs: number;
  readonly recordFile: string;
}

export interface WriterClient {
  readonly name: string;
  /** Tried in turn; the next when one has failed. */
  readonly urls: readonly string[];
  /** The interval between writes, unless a response takes longer. */
  readonly everyMs: number;
  /** Spreads the logins of a pool. */
  readonly startsAfterMs?: number;
  /** Whether it writes once more, `startsAfterMs` after the stop, to show that its idle session still works. */
  readonly writesAtEnd?: boolean;
}

/** The primary that acknowledged a write. For peers, the epoch is the timeline. */
export interface Term {
  readonly member: string;
  readonly epoch: number;
}

/** Times are the host's CLOCK_MONOTONIC in ms, which all of its processes share. */
export interface Acknowledgement extends Term {
  readonly client: string;
  readonly number: number;
  readonly sentAt: number;
  readonly doneAt: number;
}

/** Printed as one line every 100 ms while the writers run. */
export interface LiveWriters {
  readonly terms: readonly (Term & { readonly firstAt: number; readonly lastAt: number })[];
  readonly acknowledged: number;
  /** Error message -> its count. */
  readonly failures: Readonly<Record<string, number>>;
}

export interface WriterRecord extends Pick<LiveWriters, "failures"> {
  readonly acknowledgements: readonly Acknowledgement[];
  /**
   * The longest stall of the writer process. Above a fraction of a second, the figures reflect the machine.
   */
  readonly stalledMs: number;
}

export const writesTable = `CREATE TABLE IF NOT EXISTS bench_writes (
  run text, client text, number bigint, epoch bigint, member text, PRIMARY KEY (run, client, number))`;
