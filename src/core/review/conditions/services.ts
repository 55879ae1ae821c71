/** Diagnostics for services, their synthetic checks and their dependencies. */

import { type Diagnostic, diagnostic } from "../../model/diagnostic.ts";
import type { RegionName } from "../../model/id.ts";
import { livenessOf } from "../../model/liveness.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import { healthProblemOf, type ServiceView, type StatusView } from "../../model/status.ts";
import { isTimeout, wrongStatusIn } from "../../model/synthetic-check.ts";
import { unlessPlanned } from "./condition.ts";

/** More regions are counted. */
const namedMax = 3;

export function serviceConditions(view: StatusView): readonly Diagnostic[] {
  return view.services.flatMap((service) => {
    const { name, isDown, down = [], level, levelName, order: ordered } = service;
    if (isDown && isPaused(view, name)) return [];
    const degraded = `${name} runs at level ${level} (${levelName})${ordered ? `, ordered by ${ordered.by}` : ""}`;
    // The edges respond for the service, which may have been stopped for the work.
    if (isInMaintenance(service)) return [diagnostic("degraded", name, "warning", degraded)];
    const results = isDown ? view.traffic?.clients.find((one) => one.service === name) : undefined;
    if (results && results.failed < results.responses / 2)
      return [
        diagnostic(
          "service-down",
          name,
          "warning",
          `${name} ${failsEverywhere([service])}, but responds to its users, so routing is based on the results of real requests`,
          `fix the health check, or what it reports: ${healthProblemOf(service, view.region) ?? "its health check path responds in no region"}`,
          { variant: "serving" },
        ),
      ];
    if (isDown)
      return [
        diagnostic(
          "service-down",
          name,
          service.canWait ? "warning" : "error",
          `${name} ${failsEverywhere([service])}`,
          adviceOnOutage(view, service),
        ),
      ];
    // Before the first table an agent does not know where requests go.
    if (view.routing !== null && (service.mode === "off" || service.targets.length === 0))
      return [
        diagnostic(
          "service-down",
          name,
          "error",
          `${name} is served nowhere: the routing table has no region for it`,
          "end a drain, or allow another region in the topology",
        ),
      ];
    const found = down
      .filter(({ region }) => !isUnobservable(view, region))
      .map(({ region, seenBy, problem }) =>
        diagnostic(
          "service-down",
          `${name}/${region}`,
          unlessPlanned(view, region, "warning"),
          `${name} is down in ${region}, reported by ${seenBy.length > namedMax ? `${seenBy.length} regions` : seenBy.join(", ")}`,
          problem === undefined ? "" : `check the service there: ${problem}`,
          { region },
        ),
      );
    if (level > 0) found.push(diagnostic("degraded", name, "warning", degraded));
    return found;
  });
}

function adviceOnOutage(view: StatusView, service: ServiceView): string {
  const { down = [], isPrimaryOnly } = service;
  if (down.length > 0 && down.every(({ region }) => isRegionSilent(view, region)))
    return isPrimaryOnly
      ? "it returns with the next primary, or with its silent region"
      : "bring back its regions: their agents are silent too";
  return `check the service itself: ${healthProblemOf(service, view.region) ?? "its health check fails"}`;
}

/** Whether an operator has ordered a level at which no request reaches the service. */
export function isInMaintenance({ order, level, mode }: ServiceView): boolean {
  return order !== null && 0 < level && mode === "static";
}

/** Checks that need the database fail during its planned pause. */
function isPaused({ services, dataStores }: StatusView, service: string): boolean {
  return dataStores.some(
    (store) =>
      store.isPausePlanned &&
      services.some(({ name, unled }) => name === service && unled?.includes(store.name)),
  );
}

const isRegionSilent = ({ regions }: StatusView, region: RegionName) =>
  regions.some((one) => one.name === region && livenessOf(one) === "silent");

/** Without the control store an agent cannot tell a region that has failed from its own link to it. */
export function isUnobservable(view: StatusView, region: RegionName): boolean {
  return view.isStoreLost === true && region !== view.region && !isRegionSilent(view, region);
}

/** Whether a service's failure in a region is no longer listed, although no agent has seen it recover. */
export function isCovered(view: StatusView, key: string): boolean {
  const [kind, service, region] = key.split("/");
  if (kind !== "service-down" || region === undefined) return false;
  return isUnobservable(view, region) || view.services.some(({ name, isDown }) => isDown && name === service);
}

/** The phrase for services that are down. They may still serve requests, which a health check does not show. */
export function failsEverywhere(services: readonly Pick<ServiceView, "isPrimaryOnly">[]): string {
  const where = services.some(({ isPrimaryOnly }) => isPrimaryOnly) ? "beside the primary" : "in all regions";
  return `${services.length === 1 ? "fails its health check" : "fail their health checks"} ${where}`;
}

/** One failure may be a change of primary that is under way. */
const failuresMin = 2;

/** A check that has failed in every region for this long is an outage. */
const checkOutageMs = 30_000;

export function syntheticCheckConditions(view: StatusView): readonly Diagnostic[] {
  const checks = view.outcomes?.checks ?? [];
  const active = checks.filter(
    ({ service, region }) => !isPaused(view, service) && unlessPlanned(view, region, "warning") === "warning",
  );
  return [...Map.groupBy(active, ({ service, name }) => `${service}/${name}`)].flatMap(([subject, runs]) => {
    const failing = [
      ...new Map(runs.filter(({ failingMs }) => 0 < failingMs).map((one) => [one.region, one])).values(),
    ];
    const [first] = failing;
    if (!first) return [];
    const check = `the synthetic check ${first.name} of ${first.service}`;
    const params = { causeKey: `service-failing/${first.service}` };
    const lastedMs = Math.min(...runs.map(({ failingMs }) => failingMs));
    const service = view.services.find(({ name }) => name === first.service);
    if (service && failing.every(({ problem }) => isExplainedByOrder(service, problem))) return [];
    if (0 < lastedMs) {
      const severity = checkOutageMs <= lastedMs ? "error" : "warning";
      return diagnostic(
        "journey",
        subject,
        severity,
        `${check} fails in every region: ${first.problem}`,
        "",
        { ...params, lastedMs },
      );
    }
    return failing.map(({ region, problem }) =>
      diagnostic(
        "journey",
        `${subject}/${region}`,
        "warning",
        `${check} fails in ${region}: ${problem}`,
        "",
        params,
      ),
    );
  });
}

/** An ordered level may refuse a step of a check with 503, hold a write that it forbids, or change a response. It explains no other server error. */
function isExplainedByOrder(service: ServiceView, problem: string): boolean {
  if (!service.order || service.level === 0) return false;
  if (isInMaintenance(service)) return true;
  if (isTimeout(problem)) return service.mode !== "rw";
  const status = wrongStatusIn(problem);
  return status === null || status < 500 || status === 503;
}

const dayMs = 86_400_000;
/** The owner of a dependency may need some days to renew its certificate. */
const certificateDays = 14;

/** Certificates of six days are renewed two days before their end. */
const renewedBeforeMs = dayMs;

export function clientCertificateConditions({
  clientCertificates = [],
  saidAt = 0,
  region,
}: StatusView): readonly Diagnostic[] {
  return clientCertificates.flatMap(({ edge, file, endsAt }) => {
    const leftMs = endsAt - saidAt;
    if (renewedBeforeMs < leftMs) return [];
    return diagnostic(
      "client-certificate",
      `${edge}/${file}`,
      leftMs <= 0 ? "error" : "warning",
      leftMs <= 0
        ? `the certificate ${file} of ${edge} has expired: clients reject it`
        : `the certificate ${file} of ${edge} expires in ${describeSpan(leftMs)}`,
      `renew it on the host of ${region}, and check those of the other regions; for an ACME certificate, the edge's log has the error`,
      { hurtsInMs: leftMs },
    );
  });
}

export function dependencyConditions({ dependencies = [], region }: StatusView): readonly Diagnostic[] {
  return dependencies.flatMap(({ service, name, failed, problem, at, certificateEndsAt }) => {
    if (failed >= failuresMin)
      return [
        diagnostic(
          "dependency",
          `${service}/${name}/${region}`,
          "warning",
          `${service} depends on ${name}, which does not answer ${region}: ${problem}`,
        ),
      ];
    const days = certificateEndsAt === null ? certificateDays : Math.floor((certificateEndsAt - at) / dayMs);
    if (days >= certificateDays) return [];
    return [
      diagnostic(
        "certificate-ends",
        `${service}/${name}`,
        "warning",
        `${service} depends on ${name}, whose certificate expires in ${days === 1 ? "1 day" : `${days} days`}`,
        "",
        { hurtsInMs: (certificateEndsAt ?? at) - at },
      ),
    ];
  });
}
