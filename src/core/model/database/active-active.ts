/** Types of active-active replication, mainly the rules that resolve concurrent writes to one row. */
import type { MemberName, RegionName, StoreName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";
import { defaultDatabase, type PostgresConfig } from "./postgres.ts";

/**
 * `last-writer`: the latest write wins, per row or per column. `home-region`: only the region named in a column writes the
 * row. `keep-both`: like `last-writer`, but each losing version awaits a decision.
 */
export interface TableRule {
  readonly row: "last-writer" | "last-writer-per-column" | "home-region" | "keep-both";
  /** For `home-region`: the column with the region's name. */
  readonly home?: string;
  /** Column overrides. `counter` sums all increments, `set` keeps every element that was not removed, `larger` keeps the maximum. */
  readonly columns: Readonly<Record<string, ColumnRule>>;
  /** For `keep-both`: the database function that resolves conflicts. Without one, an operator does. */
  readonly decide?: string;
  /** A URL that receives each changed row as a CloudEvent. */
  readonly events?: string;
}

export type ColumnRule = "counter" | "set" | "larger";

/** A region's progress in applying the other regions' writes. */
export interface ActiveActiveReport {
  /** Replication lag by source region; 0 if all its writes are applied. */
  readonly behindMs: Readonly<Record<RegionName, SpanMs>>;
  /** The number of stored losing row versions, by table. */
  readonly lost: Readonly<Record<string, number>>;
}

/** The key of the member diagnostic that reports stalled replication from a region. */
export const stalledReplicationKey = (region: RegionName) => `from ${region}`;

/** A stored row version that lost a conflict with another region's. */
export interface LostVersion {
  /** The same in all regions that have it. */
  readonly id: string;
  readonly dataStore: StoreName;
  readonly table: string;
  readonly key: readonly string[];
  /** Column values in PostgreSQL's text format, or null for a delete. */
  readonly values: Readonly<Record<string, string | null>> | null;
  /** The values of the winning version. */
  readonly instead: Readonly<Record<string, string | null>> | null;
  /** The region that wrote this version. `at` is the time of the write by that region's clock. */
  readonly from: RegionName;
  readonly at: WallMs;
  readonly winner: RegionName;
  readonly rule: TableRule["row"];
  /** The operator's resolution, or empty. */
  readonly settled: string;
}

/** The database whose tables are replicated. */
export const databaseOf = ({ databases }: Pick<PostgresConfig, "databases">): string =>
  databases?.[0]?.name ?? defaultDatabase;

interface PartMember {
  readonly name: MemberName;
  readonly standbyOf?: MemberName;
}

/** The members that accept writes. Each forms a *part*: a data store of its own, named after its region. */
export const writersOf = <M extends PartMember>(all: readonly M[]): readonly M[] =>
  all.filter(({ standbyOf }) => standbyOf === undefined);

/** Returns `writer`, followed by its standby. */
export const membersOfPart = <M extends PartMember>(writer: M, all: readonly M[]): readonly M[] => [
  writer,
  ...all.filter(({ standbyOf }) => standbyOf === writer.name),
];
