/** Reads what the objects of a database can do to a session or a transaction. Gates and edges use the same analysis. */
import type { InternalQuery } from "../protocol/internal-query.ts";
import { rowsQuery, stateItemsIn } from "../state-query.ts";
import { anyStatement } from "../text/effects.ts";
import { isPlainName } from "../text/tokens.ts";
import { CallGraph, type IdentifiersByEffect } from "./call-graph.ts";
import { fingerprintQuery, functionsQuery, relationsQuery, summaryQuery } from "./catalog-queries.ts";

interface Analysis {
  /** Custom settings that functions set. */
  readonly settingNames: readonly string[];
  readonly identifiersByEffect: IdentifiersByEffect;
}

export interface Catalog extends Analysis {
  /** A hash of all objects that the analysis depends on. */
  readonly version: string;
  /** Settings for which a database or a role has a default. */
  readonly defaults: readonly string[];
  /** Whether a client would notice the time that a read takes. */
  readonly isLarge?: boolean;
}

/** The target size of the function bodies in one response. The process serves no other session while it analyzes them. */
const pageBytes = 128 * 1024;
/** Printing a stored expression locks its tables, and a client must not wait for a migration because of that. */
const settings = { lock_timeout: "100ms", jit: "off" };
/** The latest analyses by version, which all gates and listeners of this process share. */
const analyses = new Map<string, Analysis>();
const analysesMax = 16;

/** Reads the catalog, and analyzes it unless its version is known. Resolves with null if a query fails. */
export async function readCatalog(query: InternalQuery, previous: Catalog | null): Promise<Catalog | null> {
  const rows = await rowsOf(query, summaryQuery);
  if (rows === null) return null;
  const defaults = rows
    .filter(({ what, name }) => what === "default" && isPlainName(name))
    .map(({ name }) => name);
  const summary = rows.find(({ what }) => what === "version");
  const version = summary?.name ?? "";
  const isLarge = rows.some(({ what }) => what === "large");
  if (previous?.version === version) return { ...previous, defaults, isLarge };
  const analysis =
    analyses.get(version) ?? (await analyze(query, summary ? queriesFor(Number(summary.value)) : []));
  if (analysis === null) return null;
  analyses.set(version, analysis);
  for (const oldest of analyses.keys()) if (analysesMax < analyses.size) analyses.delete(oldest);
  // A session keeps what a function has set after the function is dropped.
  const settingNames = [...new Set([...(previous?.settingNames ?? []), ...analysis.settingNames])];
  return { version, settingNames, defaults, isLarge, identifiersByEffect: analysis.identifiersByEffect };
}

/** See `fingerprintQuery`. Resolves with null if it fails. */
export async function readFingerprint(query: InternalQuery): Promise<string | null> {
  return (await rowsOf(query, fingerprintQuery))?.[0]?.name ?? null;
}

function queriesFor(bodyBytes: number): readonly string[] {
  // An odd count spreads OIDs better, since objects often take two or four.
  const pages = Math.floor(bodyBytes / pageBytes) | 1;
  return [
    relationsQuery,
    ...Array.from({ length: pages }, (_, page) => functionsQuery(`::int8 % ${pages} = ${page}`)),
  ];
}

async function analyze(query: InternalQuery, queries: readonly string[]): Promise<Analysis | null> {
  const graph = new CallGraph();
  for (const sql of queries) {
    const rows = await rowsOf(query, sql);
    if (rows === null) return null;
    for (const row of rows) graph.add(row);
  }
  return { settingNames: [...graph.settingNames], identifiersByEffect: graph.identifiersByEffect() };
}

async function rowsOf(query: InternalQuery, sql: string) {
  return stateItemsIn((await query.run(rowsQuery(sql, settings))).messages);
}

/** Assumed while the catalog cannot be read: only a statement's own text has effects, and any statement may write. */
export const identifiersWithoutCatalog: IdentifiersByEffect = {
  ...new CallGraph().identifiersByEffect(),
  writes: new Set([anyStatement]),
};
