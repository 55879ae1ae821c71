/** Sends traffic to a user's service, injects a regional fault, and evaluates the result. */
import { setTimeout as sleep } from "node:timers/promises";
import { monotonicNow } from "../../host/monotonic.ts";
import { runFault, untilRedundant } from "../drill.ts";
import { faultDurationMs } from "../faults.ts";
import { grayFaultMs, isGrayFault, untilEvacuated } from "../gray-faults.ts";
import { type Dev, DevError, newRunId } from "./dev.ts";
import { externalRequestsSince } from "./external-requests.ts";
import { type FileObservations, filesWrittenSince, namesPattern } from "./local-files.ts";
import { countRows, markersOf } from "./marked-rows.ts";
import { overloadDrill } from "./overload.ts";
import { transactionFindings } from "./sql-findings.ts";
import { Traffic } from "./traffic.ts";
import { type DrillObservations, judge, type Verdict } from "./verdict.ts";
import { Visitor } from "./visitor.ts";

export type DevFault = DrillObservations["fault"] | "overload";

/** Long enough to measure each route's baseline latency. */
const beforeMs = 2500;
/** An edge knows the usual latency a second after 20 responses. */
const baselineVisits = 50;
const slowLinkMs = 8000;
const afterMs = 2000;
/** A typical intercontinental round trip. */
const defaultRoundTripMs = 80;

const actions = {
  "region-kill": "killing everything",
  "region-freeze": "freezing everything",
  "disk-hang": "freezing the volume of the database",
  switchover: "a switchover of the primary",
} as const;

export async function drill(dev: Dev, fault: DevFault, { checksFiles = true } = {}): Promise<Verdict> {
  if (fault === "overload") return overloadDrill(dev);
  const { observer, topology, world, options } = dev;
  const { report, signal, perSecond, roundTripMs: linkRoundTripMs = defaultRoundTripMs } = options;
  const { routes } = await dev.routes();
  if (routes.length === 0)
    throw new DevError(
      "Holdfast found no requests to test with: your service serves neither GET / nor an OpenAPI document. Specify typical requests, such as --request 'GET /todos' --request 'POST /todos {\"title\":\"tea\"}'. If they need authentication, add --header 'Authorization: Bearer ...'",
    );
  await untilRedundant(observer, topology, 120_000, signal);
  dev.ended = [];
  await dev.untilAllServe();
  const region = dev.primaryRegion;
  const epoch = dev.lease?.epoch ?? 0;
  const { word, pattern } = markersOf(newRunId());
  dev.setQuiet(true);
  // `link-slow` compares with the time before, so it adds the distance itself.
  await using _distance = keepDistance(dev, fault === "link-slow" ? undefined : options.roundTripMs);
  const sqlBefore = await dev.sqlSnapshot();
  const beganAt = monotonicNow();
  const clockOffsetMs = Date.now() - beganAt;
  // Only a region's own edge judges its latency, and the edge in front belongs to no region.
  const regionalClients =
    fault === "region-slow"
      ? dev.visitors.map((_, number) => new Visitor(world.region(region).ports.edge, number, options.headers))
      : null;
  const traffic = new Traffic(routes, regionalClients ?? dev.visitors, { perSecond, word });
  try {
    await sleep(beforeMs, undefined, { signal });
    const until = monotonicNow() + grayFaultMs;
    while (regionalClients && traffic.visits.length < baselineVisits && monotonicNow() < until)
      await sleep(200, undefined, { signal });
    let faultAt = monotonicNow();
    dev.clearLoggedErrors();
    let evacuatedAt: number | null = null;
    if (isGrayFault(fault)) {
      report(
        `your service in ${region} passes its health check, and ${fault === "region-slow" ? "is slow for" : "fails"} its users`,
      );
      await dev.callProxy(region, `/fault/${fault}`);
      try {
        evacuatedAt = await untilEvacuated(observer, region, 3 * grayFaultMs, signal);
        await sleep(afterMs, undefined, { signal });
      } finally {
        await dev.callProxy(region, "/fault/none");
      }
    } else if (fault === "link-slow") {
      report(`the database in ${region} is ${linkRoundTripMs} ms away from everywhere else`);
      await delayOthers(dev, region, Math.round(linkRoundTripMs / 2));
      try {
        await sleep(slowLinkMs, undefined, { signal });
      } finally {
        await delayOthers(dev, region, 0);
      }
    } else {
      report(`${actions[fault]} in ${region}`);
      if (fault !== "disk-hang" && fault !== "switchover") dev.expectedExits.add(region);
      const { injection } = await runFault(
        { world, observer, topology, fault, signal },
        region,
        faultDurationMs[fault],
        epoch,
      );
      faultAt = injection.at;
      if (fault !== "switchover") report(`${region} is back; waiting until it has caught up`);
      await untilRedundant(observer, topology, 120_000, signal);
      await dev.untilServing(region);
    }
    await sleep(afterMs, undefined, { signal });
    const visits = [...(await traffic.stop()), ...externalRequestsSince(dev.places.front.accessLog, beganAt)];
    const promotion = observer.turns.find(
      ({ at, record }) => faultAt < at && record.phase === "committed" && epoch < record.epoch,
    );
    if (isGrayFault(fault)) await observer.removeDrain(region, topology.services[0]?.name ?? "");
    const keepsData = await dev.hasUsedDatabase();
    const isContinuityOn = [...topology.dataStores, ...(options.own?.dataStores ?? [])].every(
      ({ replication, sessionContinuity }) => replication === "synchronous" && sessionContinuity !== false,
    );
    return judge({
      fault,
      region,
      faultAt,
      change: promotion
        ? { leader: dev.regionOf(promotion.record.holder), afterMs: promotion.at - faultAt }
        : null,
      ...(fault === "link-slow" && { roundTripMs: linkRoundTripMs }),
      ...(isGrayFault(fault) && { evacuatedAfterMs: evacuatedAt && evacuatedAt - faultAt }),
      holdMaxMs: topology.services[0]?.rules.holdMaxMs ?? 0,
      visits,
      routes,
      rows: await countRows(dev.databaseUrls, pattern),
      ...(checksFiles && { files: await observeFiles(dev, beganAt, clockOffsetMs) }),
      ended: dev.ended,
      keepsData,
      transactions: transactionFindings(sqlBefore, await dev.sqlSnapshot(), isContinuityOn),
      troubles: dev.troubles,
    });
  } finally {
    dev.expectedExits.clear();
    await traffic.stop();
    for (const visitor of regionalClients ?? []) visitor.close();
    dev.setQuiet(false);
  }
}

async function observeFiles(dev: Dev, since: number, clockOffsetMs: number): Promise<FileObservations> {
  const written = filesWrittenSince(dev.options.folder, since + clockOffsetMs, dev.options.ignoredFiles);
  const pattern = namesPattern(written);
  const referenced = new Set(pattern === null ? [] : (await countRows(dev.databaseUrls, pattern)).keys());
  return { written, referenced, clockOffsetMs };
}

/** Delays the database traffic of every region but the primary's, in its service proxy. */
export async function delayOthers(dev: Dev, primary: string, ms: number): Promise<void> {
  const { regions } = dev.places.layout;
  await Promise.all(regions.map(({ name }) => dev.callProxy(name, `/delay/${name === primary ? 0 : ms}`)));
}

/** Sets the delays repeatedly, because the primary moves and a restarted region forgets its delay. */
function keepDistance(dev: Dev, roundTripMs: number | undefined): AsyncDisposable | null {
  if (roundTripMs === undefined) return null;
  let latest = Promise.resolve();
  const update = () => {
    latest = delayOthers(dev, dev.primaryRegion, Math.round(roundTripMs / 2));
  };
  update();
  const timer = setInterval(update, 500);
  return {
    async [Symbol.asyncDispose]() {
      clearInterval(timer);
      await latest;
      await delayOthers(dev, dev.primaryRegion, 0);
    },
  };
}
