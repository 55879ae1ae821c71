/** Measures the round trips to the hosts of a new installation, and tells the operator what its layout costs over them. */
import { probeListener } from "../../adapters/adapters.ts";
import { localEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { downtimeOf, outcomeOf } from "../../core/config/analysis/host-losses.ts";
import { assumptionsFor } from "../../core/config/analysis/recovery.ts";
import { failureScopes, hostOf, hostsIn, hostsOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { describeNames, describeSpan } from "../../core/model/primitives/describe.ts";
import { standbyRole } from "../../core/model/survival.ts";
import type { SpanMs } from "../../core/model/time.ts";
import {
  type Address,
  type DataStore,
  type Member,
  membersAndWalCopy,
  type Topology,
} from "../../core/model/topology.ts";
import { votingHosts } from "../../core/model/voters.ts";
import { exit, fail } from "../exit.ts";
import { promptUser } from "../input/prompt.ts";
import { columns } from "../output/columns.ts";
import { layoutOf } from "./compose.ts";

/** From this host. A host that did not respond is absent. */
export type RoundTrips = ReadonlyMap<HostName, SpanMs>;

export async function presentCosts(
  topology: Topology,
  own: HostName,
  asksToContinue: boolean,
): Promise<void> {
  const others = hostsOf(topology).filter(({ name }) => name !== own);
  const roundTrips = new Map<HostName, SpanMs>();
  await Promise.all(
    others.map(async ({ name, agent }) => {
      const ms = await measureRoundTrip(agent);
      if (ms !== null) roundTrips.set(name, ms);
    }),
  );
  process.stdout.write(describeCosts(topology, own, roundTrips));
  if (asksToContinue && !/^(y|yes|)$/i.test((await promptUser("Install this layout? [Y/n] ")) ?? "no"))
    fail("Nothing was changed.", exit.interrupted);
}

/** The first sample includes the name lookup and ARP. */
const samples = 5;
const respondWithinMs = 1000;

/** No agent listens yet, but a host takes one round trip to refuse a connection too. */
export async function measureRoundTrip(address: Address): Promise<SpanMs | null> {
  let bestMs: SpanMs | null = null;
  for (let sample = 0; sample < samples; sample++) {
    const { ok, code, tookMs } = await probeListener(address, "tcp", respondWithinMs);
    if (ok || code === "ECONNREFUSED") bestMs = Math.min(bestMs ?? tookMs, tookMs);
    else if (sample > 0) break;
  }
  return bestMs;
}

export interface Costs {
  /** The nearest standby that a commit waits for. Null if none was measured. */
  readonly commit: { readonly host: HostName; readonly roundTripMs: SpanMs } | null;
  readonly losses: readonly {
    readonly scope: "zone" | "region";
    /** Null if writes wait for a recovery of the control store. */
    readonly downtimeMs: SpanMs | null;
    readonly lossMaxMs: SpanMs;
  }[];
}

/** `roundTrips` are from the primary's host. The figures are those of `holdfast config check`. */
export function costsOf(
  topology: Topology,
  store: DataStore,
  primary: Member,
  roundTrips: RoundTrips,
): Costs {
  const [commit = null] = membersAndWalCopy(store)
    .filter(
      ({ name }) => name !== primary.name && standbyRole(topology, store, primary.name, name) === "counts",
    )
    .flatMap((standby) => {
      const roundTripMs = roundTrips.get(hostOf(standby));
      return roundTripMs === undefined ? [] : { host: hostOf(standby), roundTripMs };
    })
    .sort((a, b) => a.roundTripMs - b.roundTripMs);
  const withMember = hostsOf(topology).filter(({ name }) => localEtcdMember(topology, name));
  const toStore = (withMember.length > 0 ? withMember : votingHosts(topology)).flatMap(
    ({ name }) => roundTrips.get(name) ?? [],
  );
  // A write goes to etcd's leader, and from there to a second member.
  const assumptions =
    toStore.length > 0 ? { roundTripMs: 2 * Math.max(...toStore) } : assumptionsFor(topology.store);
  const [, zone, region] = failureScopes(topology, primary);
  const scopes = hostsIn(topology, primary.region).length > 1 ? [zone, region] : [region];
  const losses = scopes.map(({ scope, hosts }) => {
    const { heir, lossMaxMs } = outcomeOf(topology, store, primary, hosts);
    return heir === null
      ? { scope, downtimeMs: null, lossMaxMs: store.rpoMs }
      : { scope, downtimeMs: downtimeOf(topology, store, { scope, lossMaxMs }, assumptions), lossMaxMs };
  });
  return { commit, losses };
}

export function describeCosts(topology: Topology, own: HostName, roundTrips: RoundTrips): string {
  const [store] = topology.dataStores;
  const primary = store?.members.find(({ promotable }) => promotable);
  if (!store || !primary) return "";
  const isHere = hostOf(primary) === own;
  const { commit, losses } = costsOf(topology, store, primary, roundTrips);
  const others = hostsOf(topology).flatMap(({ name }) => (name === own ? [] : name));
  const silent = others.filter((name) => !roundTrips.has(name));
  const measured = others.flatMap((name) =>
    roundTrips.has(name) ? `${name} ${latency(roundTrips.get(name) ?? 0)}` : [],
  );
  const approval = topology.mode === "auto" ? "" : ' plus the time until "holdfast approve"';
  const rows = [
    [
      "round trips",
      [...measured, ...(silent.length > 0 ? [`no response from ${describeNames(silent)}`] : [])].join(", "),
    ],
    [
      "commit latency",
      `${commit && isHere ? `${latency(commit.roundTripMs)} to ${commit.host}` : `one round trip from ${hostOf(primary)} to its nearest synchronous standby`}, plus a disk flush on each side`,
    ],
    ...losses.map(({ scope, downtimeMs, lossMaxMs }) => [
      scope === "zone" ? "host or zone lost" : `${primary.region} lost`,
      `${lossMaxMs === 0 ? "no write is lost" : `at most the last ${describeSpan(lossMaxMs)} of writes are lost`}; ${
        downtimeMs === null
          ? 'writes stop until you run "holdfast server store recover"'
          : `writes pause for up to ${Math.ceil(downtimeMs / 1000)} s${approval}`
      }`,
    ]),
    [
      "other region lost",
      store.survive
        ? `writes continue, with an alert; while it is down or lags, the loss of ${primary.region} would lose all writes since`
        : "writes continue",
    ],
  ];
  const table = columns(rows).replace(/^(?=.)/gm, "  ");
  return `The layout ${layoutOf(topology)}, with the first primary on ${isHere ? "this host" : hostOf(primary)}:\n${table}\n`;
}

const latency = (ms: SpanMs) => `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
