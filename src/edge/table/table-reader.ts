/**
 * Parses a signed table and computes its canonical texts, at a cost that depends only on the services that changed.
 *
 * A service with the same JSON text as in the table before keeps its object and its canonical text, so that listeners see changes
 * by identity. In a changed service the unchanged fields keep their objects. The work is done in small portions, and requests are
 * served in between.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { RoutingTable, ServiceRoute, SignedTable } from "../../core/model/routing.ts";
import { canonicalJson } from "../../core/traffic/canonical.ts";
import { readRoute, readSignedTable } from "./table-schema.ts";

interface CachedService {
  readonly text: string;
  readonly route: ServiceRoute;
  readonly canonical: string;
}

export interface ParsedTable {
  readonly kind: "parsed";
  readonly signed: SignedTable;
  /** The text that the signature covers. */
  readonly canonical: string;
  /** The text that the digest covers. */
  readonly digestInput: string;
  /** Names of the services whose text differs from the table before. */
  readonly changed: readonly string[];
  readonly services: ReadonlyMap<string, CachedService>;
}

export interface InvalidTable {
  readonly kind: "malformed";
  readonly because: string;
}

/**
 * Changed services between two yields to the event loop. Each takes 40 microseconds with a warm compiler and 300 with a cold one: 0.6 to 5
 * ms a batch.
 */
const changedPerBatch = 16;
/** Unchanged services per batch. Comparing the text of one takes 4 microseconds. */
const comparedPerBatch = 512;

export class TableReader {
  #cache: ReadonlyMap<string, CachedService> = new Map();

  async read(text: string): Promise<ParsedTable | InvalidTable> {
    const parsed = readSignedTable(text);
    if (parsed.kind === "malformed") return parsed;
    await nextTurn();
    const cache = this.#cache;
    const services = new Map<string, CachedService>();
    const changed: string[] = [];
    let compared = 0;
    for (const [name, route] of Object.entries(parsed.signed.table.services)) {
      const routeText = JSON.stringify(route);
      const previous = cache.get(name);
      if (previous?.text === routeText) {
        services.set(name, previous);
        compared++;
        if (compared % comparedPerBatch === 0) await nextTurn();
        continue;
      }
      const read = readRoute(name, route);
      if (read.kind === "malformed") return read;
      const merged = previous ? reuseEqualFields(previous.route, read.route) : read.route;
      services.set(name, { text: routeText, route: merged, canonical: canonicalJson(route) });
      changed.push(name);
      if (changed.length % changedPerBatch === 0) await nextTurn();
    }
    await nextTurn();
    const table: RoutingTable = {
      ...parsed.signed.table,
      // `fromEntries` and not assignment, because a service may be called `__proto__`.
      services: Object.fromEntries([...services].map(([name, { route }]) => [name, route])),
    };
    const members = jsonMembersOf(table, services);
    const canonical = objectText(members);
    await nextTurn();
    return {
      kind: "parsed",
      signed: { ...parsed.signed, table },
      canonical,
      digestInput: objectText(members.filter(([key]) => key !== "digest")),
      changed,
      services,
    };
  }

  /** Makes `read` the table that the next one is compared with. Called for each applied table. */
  setBaseline(read: ParsedTable): void {
    this.#cache = read.services;
  }
}

/** `route`, with the objects of `previous` for all fields that are equal. */
function reuseEqualFields(previous: ServiceRoute, route: ServiceRoute): ServiceRoute {
  const previousFields = previous as unknown as Readonly<Record<string, unknown>>;
  const fields = Object.entries(route).map(([key, field]) => {
    const isEqual =
      Object.hasOwn(previousFields, key) && JSON.stringify(previousFields[key]) === JSON.stringify(field);
    return [key, isEqual ? previousFields[key] : field] as const;
  });
  return Object.fromEntries(fields) as unknown as ServiceRoute;
}

type JsonMember = readonly [key: string, text: string];

/** The members of the canonical JSON, with the known texts of unchanged services. */
function jsonMembersOf(
  table: RoutingTable,
  services: ReadonlyMap<string, CachedService>,
): readonly JsonMember[] {
  return Object.entries(table)
    .map(
      ([key, value]): JsonMember => [key, key === "services" ? servicesText(services) : canonicalJson(value)],
    )
    .sort(byKey);
}

function servicesText(services: ReadonlyMap<string, CachedService>): string {
  return objectText([...services].map(([name, { canonical }]): JsonMember => [name, canonical]).sort(byKey));
}

function objectText(members: readonly JsonMember[]): string {
  return `{${members.map(([key, text]) => `${JSON.stringify(key)}:${text}`).join(",")}}`;
}

/** Orders by UTF-16 code units, as RFC 8785 requires. */
function byKey([a]: JsonMember, [b]: JsonMember): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
