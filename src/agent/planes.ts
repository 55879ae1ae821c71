/**
 * Manages the data planes of an agent: sends each routing table to all of them, and checks them regularly.
 *
 * A table counts as applied when every plane uses it, or a later one. The agent logs a problem of a plane once, not with each try. It
 * corrects a plane that uses an older table, because its disk was lost, or that differs from its table after a manual change.
 *
 * Every agent also manages the planes of regions without an agent, but never waits for them. The agent that publishes a table sends it to
 * them, and the others check that they have it.
 */

import type { LocalProcessVersions } from "../core/model/formats.ts";
import type { Generation, StoreName } from "../core/model/id.ts";
import type { EdgeFault } from "../core/model/review/fault.ts";
import type { SignedTable } from "../core/model/routing.ts";
import type { SignedTrust } from "../core/model/secrets.ts";
import type { SessionMoveSettings } from "../core/model/session.ts";
import type { InstantMs, SpanMs } from "../core/model/time.ts";
import type {
  DataPlaneInspection,
  DataPlaneKind,
  EdgePurge,
  PlaneView,
  RoutersView,
  TableIdentity,
} from "../core/model/traffic/data-plane.ts";
import type { ServiceTraffic } from "../core/model/traffic/traffic-failover.ts";
import type { VersionInfo } from "../core/model/version.ts";
import type { Clock } from "../ports/clock.ts";
import type { ApplyOutcome, Router } from "../ports/router.ts";
import type { Log } from "../runtime/log.ts";

export interface Plane {
  readonly name: string;
  readonly kind: DataPlaneKind;
  /** Whether it is in a region without an agent. */
  readonly isAway?: boolean;
  readonly router: Router;
}

export interface PlanesOptions {
  readonly region: string;
  readonly planes: readonly Plane[];
  readonly clock: Pick<Clock, "now" | "timeout">;
  readonly log: Log;
}

export interface Planes {
  /** Sends the table to all planes. Resolves with true if each uses it or a later one. */
  apply(table: SignedTable, signal: AbortSignal): Promise<boolean>;
  /**
   * Returns the latest generation that a plane kept instead of the table last sent to it, or 0 if no plane
   * did.
   */
  ahead(): Generation;
  /** Checks all planes, and corrects differences. Never rejects. */
  check(signal: AbortSignal): Promise<void>;
  /** Sends all planes what they need to move sessions of a data store. Never rejects. */
  sendRoleKeys(store: StoreName, terms: SessionMoveSettings, signal: AbortSignal): Promise<void>;
  /** Reads the state of all planes, without changes. Never rejects. */
  view(signal: AbortSignal): Promise<RoutersView>;
  /** Name -> recent traffic, of those among the named planes that measure it and respond. Never rejects. */
  traffic(
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, readonly ServiceTraffic[]>>;
  /** Sends our edges the tokens and keys to accept. Resolves with a sentence for each edge that failed. Never rejects. */
  trust(notice: SignedTrust, signal: AbortSignal): Promise<readonly string[]>;
  /**
   * Sends the fault of a drill to the named edges. Resolves with the first failure, or an empty string on
   * success. Never rejects.
   */
  inject(names: readonly string[], fault: EdgeFault): Promise<string>;
  /** Drops the cached responses of one service, or of all, at our edges. Never rejects. */
  purgeCaches(service: string | null): Promise<readonly EdgePurge[]>;
  /** Latest reports of our edges about themselves, by name. */
  reportedVersions(): LocalProcessVersions;
  /** Names of the planes of this region that have responded to no check for a while. */
  silent(): readonly string[];
  close(): Promise<void>;
}

/** A plane in the same region responds within milliseconds. */
const lookTimeoutMs = 1000;
const mendTimeoutMs = 2000;
/**
 * Longer than a restart, and than the detection of an edge's unresponsive gate, which gives a more specific
 * alert.
 */
const silentAfterMs: SpanMs = 90_000;

export function createPlanes({ region, planes, clock, log }: PlanesOptions): Planes {
  let wanted: SignedTable | null = null;
  const watched = planes.map(
    (plane): Watched => ({
      ...plane,
      said: "",
      refused: "",
      mended: 0,
      mendedLast: "",
      offering: null,
      ahead: 0,
      speaks: null,
      heardAt: clock.now(),
    }),
  );

  const away = watched.filter(({ isAway }) => isAway);
  const beside = watched.filter(({ isAway }) => !isAway);

  /** Logs each problem once, since a plane that is down for an hour is tried some thousand times. */
  const reportProblem = (plane: Watched, level: "warning" | "alarm", trouble: string) => {
    if (trouble === plane.said) return;
    if (trouble !== "") log(level, trouble, { plane: plane.name, kind: plane.kind });
    else
      log("info", `the data plane ${plane.name} uses the current routing table again`, { plane: plane.name });
    plane.said = trouble;
  };

  /**
   * The machine repeats its command with every lease renewal, before a slow plane responds. Equal commands
   * share one attempt.
   */
  const offer = (plane: Watched, table: SignedTable, signal: AbortSignal): Promise<boolean> => {
    const { digest } = table.table;
    if (plane.offering?.digest === digest) return plane.offering.took;
    const offering = { digest, took: offerNow(plane, table, signal) };
    plane.offering = offering;
    return offering.took.finally(() => {
      if (plane.offering === offering) plane.offering = null;
    });
  };

  const offerNow = async (plane: Watched, table: SignedTable, signal: AbortSignal): Promise<boolean> => {
    const { generation } = table.table;
    const outcome = await plane.router
      .apply(table, signal)
      .catch((error: unknown): ApplyOutcome => ({ kind: "unknown", because: String(error) }));
    plane.refused = "";
    plane.ahead = 0;
    switch (outcome.kind) {
      case "applied":
      case "unchanged":
        reportProblem(plane, "warning", "");
        return true;
      case "refused":
        if (outcome.generation >= generation) {
          // A plane that rejects the same generation has a different table, so it needs a later generation.
          plane.ahead = Math.max(outcome.generation, generation + 1);
          return true;
        }
        plane.refused = outcome.because;
        reportProblem(
          plane,
          "alarm",
          `the data plane ${plane.name} refuses routing table ${generation}: ${outcome.because}`,
        );
        return false;
      case "unknown":
        reportProblem(
          plane,
          "warning",
          // The message omits the generation, because the next table would have the same problem.
          `the data plane ${plane.name} may or may not use the newest routing table: ${outcome.because}`,
        );
        return false;
      default:
        return outcome satisfies never;
    }
  };

  const check = async (plane: Watched, signal: AbortSignal): Promise<void> => {
    const { sight } = await look(plane.router, clock.timeout(lookTimeoutMs, signal));
    if (sight !== null) plane.heardAt = clock.now();
    if (sight?.speaks) plane.speaks = sight.speaks;
    const table = wanted;
    if (table === null) return;
    // A silent plane continues with its table. The next new table logs the problem.
    if (sight === null || signal.aborted) return;
    const wrong = whatIsWrong(sight, table);
    if (wrong === "") return reportProblem(plane, "warning", "");
    // A plane refuses the same table again until an operator has solved the problem.
    if (!(await offer(plane, table, clock.timeout(mendTimeoutMs, signal)))) return;
    plane.mended++;
    plane.mendedLast = wrong;
    // Another agent may be sending the table to a distant plane at this very moment.
    const level = plane.isAway ? "info" : "warning";
    log(level, `corrected drift in the data plane ${plane.name}`, { plane: plane.name, wrong });
  };

  return {
    async apply(table, signal) {
      if (wanted === null || compare(table.table, wanted.table) > 0) wanted = table;
      if (table.table.issuedBy === region) for (const plane of away) void offer(plane, table, signal);
      const took = await Promise.all(beside.map((plane) => offer(plane, table, signal)));
      return took.every(Boolean);
    },
    ahead: () => Math.max(0, ...watched.map(({ ahead }) => ahead)),
    async check(signal) {
      await Promise.all(watched.map((plane) => check(plane, signal)));
    },
    async sendRoleKeys(store, terms, signal) {
      await Promise.allSettled(
        watched.map(async ({ router }) => {
          await router.setRoleKeys?.(store, terms, clock.timeout(lookTimeoutMs, signal));
        }),
      );
    },
    async view(signal) {
      const beganAt = clock.now();
      const table = wanted;
      const views = await Promise.all(
        watched.map(async (plane) => {
          const [seen, counts] = await Promise.all([
            look(plane.router, clock.timeout(lookTimeoutMs, signal)),
            plane.router.counts?.(clock.timeout(lookTimeoutMs, signal)).catch(() => undefined),
          ]);
          return { ...viewOf(plane, seen, table), ...(counts && { counts }) };
        }),
      );
      return {
        region,
        wanted: table && markOf(table.table),
        tookMs: Math.round(clock.now() - beganAt),
        planes: views,
      };
    },
    async traffic(names, signal) {
      const each = watched
        .filter(({ name }) => names.includes(name))
        .map(async ({ name, router }) => {
          const traffic = await router.traffic?.(clock.timeout(lookTimeoutMs, signal)).catch(() => null);
          return traffic ? [[name, traffic] as const] : [];
        });
      return new Map((await Promise.all(each)).flat());
    },
    async trust(notice, signal) {
      const each = watched.map(async ({ name, router }) => {
        const because = await router
          .trust?.(notice, clock.timeout(lookTimeoutMs, signal))
          .catch((error: Error) => error.message);
        return because ? [`${name} does not accept the new secrets yet: ${because}`] : [];
      });
      return (await Promise.all(each)).flat();
    },
    async inject(names, fault) {
      const each = watched
        .filter(({ name }) => names.includes(name))
        .map(async ({ name, router }) =>
          router.inject?.(fault, clock.timeout(mendTimeoutMs)).then(
            () => "",
            (error: Error) => `the edge ${name} did not accept the fault: ${error.message}`,
          ),
        );
      return (await Promise.all(each)).find(Boolean) ?? "";
    },
    purgeCaches: (service) =>
      Promise.all(
        watched.flatMap(
          ({ name: edge, router }) =>
            router.purgeCache?.(service, clock.timeout(mendTimeoutMs)).then(
              () => ({ edge, isPurged: true, because: "" }),
              (error: Error) => ({ edge, isPurged: false, because: error.message }),
            ) ?? [],
        ),
      ),
    reportedVersions: () =>
      Object.fromEntries(
        watched.flatMap(({ kind, name, speaks }) => (speaks ? [[`${kind} ${name}`, speaks]] : [])),
      ),
    silent: () =>
      beside.filter(({ heardAt }) => silentAfterMs < clock.now() - heardAt).map(({ name }) => name),
    async close() {
      await Promise.all(watched.map(({ router }) => router.close()));
    },
  };
}

interface Watched extends Plane {
  /** The last logged problem, or an empty string. */
  said: string;
  /** Why the plane rejected the newest table, or an empty string if it did not. */
  refused: string;
  /** See `Planes.ahead`. */
  ahead: Generation;
  mended: number;
  mendedLast: string;
  speaks: VersionInfo | null;
  /** The time of the last response. Before the first one, the time at which monitoring began. */
  heardAt: InstantMs;
  offering: { readonly digest: string; readonly took: Promise<boolean> } | null;
}

interface Look {
  /** Null if the plane did not report its state. */
  readonly sight: DataPlaneInspection | null;
  readonly because: string;
}

async function look(router: Router, signal: AbortSignal): Promise<Look> {
  try {
    return { sight: await router.inspect(signal), because: "" };
  } catch (error) {
    return { sight: null, because: (error as Error).message };
  }
}

/** Describes the differences in one sentence. Returns an empty string if there are none. */
function whatIsWrong({ table, drift }: DataPlaneInspection, wanted: SignedTable): string {
  if (table === null) return "the data plane has no routing table";
  if (compare(table, wanted.table) < 0) return `it uses table ${table.generation}`;
  return drift.join("; ");
}

function viewOf(plane: Watched, { sight, because }: Look, wanted: SignedTable | null): PlaneView {
  const { name, kind, refused, mended, mendedLast } = plane;
  const told = { name, kind, mended, mendedLast, abilities: plane.router.abilities };
  if (sight === null) return { ...told, state: "unreachable", table: null, drift: [], because };
  const { table, drift } = sight;
  const isBehind = table === null || (wanted !== null && compare(table, wanted.table) < 0);
  if (isBehind && refused !== "") return { ...told, state: "refused", table, drift, because: refused };
  if (isBehind) {
    const has = table === null ? "the data plane has no routing table" : `it uses table ${table.generation}`;
    const of = wanted === null ? "none was published yet" : `the newest is ${wanted.table.generation}`;
    return { ...told, state: "behind", table, drift, because: `${has}; ${of}` };
  }
  if (drift.length > 0) return { ...told, state: "drifted", table, drift, because: drift.join("; ") };
  return { ...told, state: "current", table, drift, because: "" };
}

function markOf({ epoch, generation, digest }: TableIdentity): TableIdentity {
  return { epoch, generation, digest };
}

/** Returns a negative number if `a` is older (TABLE-1). */
function compare(a: TableIdentity, b: TableIdentity): number {
  return a.epoch - b.epoch || a.generation - b.generation;
}
