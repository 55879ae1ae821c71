/** How edges choose and protect the upstreams of a service: the fields, and what they compile to. */
import type { RegionName } from "../../model/id.ts";
import type { TrafficRules } from "../../model/traffic/traffic.ts";
import {
  byDefault,
  choice,
  duration,
  list,
  object,
  optional,
  required,
  type ValueOf,
  variant,
} from "../decoding/shape.ts";
import { timerSpan } from "../decoding/units.ts";

const integer = (min: number, max: number, example: number) =>
  ({ kind: "integer", min, max, example }) as const;
const share = (example: string) => ({ kind: "share", example }) as const;
const token = (example: string) =>
  ({
    kind: "text",
    pattern: "^[A-Za-z0-9!#$%&'*+.^_`|~-]+$",
    expected: "a name of letters, digits and hyphens (RFC 9110 section 5.6.2)",
    example,
  }) as const;
const printable = {
  kind: "text",
  pattern: "^[\\x20-\\x7e]*$",
  expected: "printable characters",
  example: "acme",
} as const;
const path = (example: string) =>
  ({ kind: "text", pattern: "^/[\\x21-\\x7e]*$", expected: "a path that begins with /", example }) as const;
export const host = {
  kind: "text",
  pattern: "^(\\*\\.)?[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$",
  expected: "a lower-case host name, optionally with a leading *.",
  example: "eu.example.com",
} as const;
const cidr = {
  kind: "text",
  pattern: "^[0-9A-Fa-f:.]{2,45}(/[0-9]{1,3})?$",
  expected: "a network",
  example: "10.2.0.0/16",
} as const;

/** The field `sovereignty.requests` of a service. */
export const requestLimits = object({
  limits: required(
    list(
      object({
        when: required(
          variant({
            header: object({
              name: required(token("X-Tenant"), "Name of the header."),
              value: required(printable, "Exact value."),
            }),
            host: object({
              name: required(host, "Requested host; `*.eu.example.com` for all hosts below it."),
            }),
            path: object({ prefix: required(path("/eu"), "Beginning of the path, in whole segments.") }),
            network: object({
              cidr: required(
                cidr,
                "Network from which the client connects; `X-Forwarded-For` does not count.",
              ),
            }),
          }),
          "Requests that the limit applies to.",
        ),
        regions: byDefault(
          list({ kind: "reference", to: "Region" } as const),
          "[]",
          "Regions that may serve these requests; empty: any.",
        ),
        jurisdictions: byDefault(
          list({ kind: "reference", to: "Jurisdiction" } as const),
          "[]",
          "Jurisdictions that may serve these requests; empty: any. Each limit names regions, jurisdictions or both.",
        ),
      }),
      1,
    ),
    "All limits that match a request apply together, so nothing that a client sends can widen another limit.",
  ),
  others: byDefault(
    choice("allow", "refuse"),
    "allow",
    "Requests that match no limit. `allow`: any region of the service may serve them. `refuse`: edges refuse them.",
  ),
});

/** Further fields of a service. */
export const trafficFields = {
  balance: optional(
    object({
      regions: byDefault(
        choice("local-first", "shared", "follow-primary", "writes-follow-primary", "primary-only"),
        "local-first",
        "`local-first`: the edge's own region, then the others in the order of the failover plan. `shared`: all active regions, by weight. `follow-primary`: the region of the primary first. `writes-follow-primary`: the same for unsafe methods only. `primary-only`: only the region of the primary; if the service fails there, requests wait, by default for 30 s.",
      ),
      readYourWrites: optional(
        { kind: "boolean" } as const,
        "With `writes-follow-primary`: after an unsafe request, edges set a cookie with the primary's WAL position, and serve that user's reads only where it has been replayed. A write from another region takes one more round trip.",
      ),
      pick: byDefault(
        choice("weight", "latency"),
        "weight",
        "`weight`: by weight alone. `latency`: the edge draws two upstreams by weight and takes the one that responds sooner, counting requests in progress. With `shared`, regions far from the primary come last.",
      ),
      overprovisioning: byDefault(
        { kind: "number", min: 1, max: 10, example: 1.4 } as const,
        "1.4",
        "A region passes part of its traffic on when its healthy share times this factor is below 1. Higher: traffic leaves the region later.",
      ),
      panicBelow: byDefault(
        share("50%"),
        "50%",
        "When the healthy share is smaller than this everywhere, edges treat all upstreams as healthy. Sovereignty still applies.",
      ),
    }),
    "How edges share requests among regions. Absent: the primary's region first if it is far away, otherwise the edge's own.",
  ),
  affinity: optional(
    variant({
      header: object({
        name: required(
          token("X-Session"),
          "Requests with the same value of this header go to the same upstream.",
        ),
      }),
      cookie: object({
        name: required(
          token("session"),
          "Requests with the same value of this cookie go to the same upstream.",
        ),
      }),
      client: object({}),
    }),
    "Session affinity: every edge sends requests with the same header value, cookie or client address to the same upstream. Data residency (`sovereignty`) and upstream health take precedence.",
  ),
  slowStart: optional(
    duration("30s"),
    "How long a recovered upstream takes to reach its full share; it begins with a tenth.",
  ),
  outliers: optional(
    object({
      failures: byDefault(integer(1, 1000, 5), "5", "Failures in a row that eject an upstream."),
      count: byDefault(
        choice("gateway", "all-5xx"),
        "gateway",
        "What counts as a failure. `gateway`: no response, 502 and 504. `all-5xx`: every status from 500 on.",
      ),
      ejection: byDefault(
        duration("500ms", 10),
        "500ms",
        "The n-th ejection lasts n times this, until a probe succeeds.",
      ),
      ejectionMax: byDefault(
        duration("10s", 10),
        "10s",
        "Longest ejection. After each such span without an ejection, n goes down by one.",
      ),
      shareMax: byDefault(
        share("50%"),
        "50%",
        "Largest share of the service's upstreams that may be ejected at once; ejecting a single upstream is always allowed.",
      ),
    }),
    "When failed requests eject an upstream. Absent: any upstream is ejected after 3 requests in a row without a response. Instances that fail more requests than the others are ejected too, up to half of those in a region.",
  ),
  checks: optional(
    object({
      path: optional(
        path("/readyz"),
        "Path that edges, agents and HAProxy request. Absent: the endpoint's `healthPath`.",
      ),
      every: byDefault(duration("2s", 100), "2s", "How often each edge checks each upstream."),
      jitter: byDefault(
        share("20%"),
        "20%",
        "Each pause is shorter or longer by up to this share of `every`.",
      ),
      timeout: byDefault(
        duration("1s", 10),
        "1s",
        "Time limit for one response, for edges, agents and HAProxy. A status from 200 to 399 passes.",
      ),
      healthyAfter: byDefault(
        integer(1, 100, 2),
        "2",
        "Passed checks in a row after which an upstream gets requests again.",
      ),
      unhealthyAfter: byDefault(
        integer(1, 100, 3),
        "3",
        "Failed checks in a row after which an upstream gets no more requests.",
      ),
    }),
    "Health checks by the edges themselves, in addition to what requests show. Absent: edges check instances, new versions and ejected upstreams.",
  ),
  bulkhead: optional(
    object({
      connections: byDefault(
        integer(1, 65_535, 100),
        "512",
        "Connections to the upstream, those of event streams too.",
      ),
      pending: byDefault(integer(0, 1_000_000, 100), "1024", "Requests that wait for a connection."),
      requests: byDefault(integer(1, 1_000_000, 200), "512", "Requests in progress."),
    }),
    "Concurrency limits of one edge for one upstream. Absent: the concurrency limit that the edge learns, and 512 connections. Bodies that are streamed (events, uploads, downloads) do not count towards these default limits.",
  ),
  deadline: optional(
    duration("5s", 10),
    "Time limit for a request, including waiting and all attempts. The header `x-holdfast-deadline-ms` gives services the time that is left.",
  ),
  hedge: optional(
    object({
      after: byDefault(
        share("95%"),
        "95%",
        "The hedged request starts after the time in which this share of responses usually arrives.",
      ),
    }),
    "Hedging: a second attempt at another upstream when the first takes longer than usual. Safe methods only, within the retry budget.",
  ),
  overloadProtection: optional(
    { kind: "boolean" } as const,
    "`false`: edges send requests to an instance even when they queue there and clients give up ([guide](../guide/overload.md)). Absent: on.",
  ),
  trafficFailover: optional(
    object({
      enabled: byDefault(
        { kind: "boolean" } as const,
        "true",
        "`false`: edges do not compare regions, and traffic leaves a region only when its health check fails.",
      ),
      errorRate: byDefault(
        share("5%"),
        "5%",
        "A region is worse when its share of failed requests exceeds that of the next region by this much; at least 0.1%.",
      ),
      slowdown: byDefault(
        { kind: "number", min: 1.5, max: 1000, example: 3 } as const,
        "3",
        "A region is worse when requests take this many times as long as in the next region, and longer than `slowAbove`.",
      ),
      slowAbove: byDefault(
        duration("100ms"),
        "100ms",
        "Requests that take less time than this never count as slow.",
      ),
      holdDown: byDefault(
        duration("2m", 5000),
        "2m",
        "How long a region stays evacuated before traffic begins to return, and the minimum time before the service may be evacuated from another region.",
      ),
      movesPerDay: byDefault(
        integer(1, 100, 4),
        "4",
        "Maximum number of evacuations of the service in 24 hours.",
      ),
    }),
    "When traffic leaves a region that serves users worse than another ([guide](../guide/traffic-failover.md#traffic-failover-on-errors-and-latency)). Absent: on, with these defaults.",
  ),
} as const;

export type RequestLimits = ValueOf<typeof requestLimits>;
type TrafficSpec = {
  readonly [K in keyof typeof trafficFields]: ValueOf<(typeof trafficFields)[K]["shape"]> | null;
};

/** Returns undefined if the file sets none of the fields. `regionsOf`: the regions of the service that a limit allows. */
export function assembleTraffic(
  spec: TrafficSpec,
  requests: RequestLimits | null,
  regionsOf: (limit: RequestLimits["limits"][number]) => readonly RegionName[],
): TrafficRules | undefined {
  const { balance, affinity, slowStart, outliers, checks, bulkhead, deadline, hedge, trafficFailover } = spec;
  const rules: TrafficRules = {
    ...(requests && {
      sovereignty: {
        limits: requests.limits.map((limit) => ({ when: limit.when, regions: regionsOf(limit) })),
        others: requests.others,
      },
    }),
    ...(balance && { balance: balanceOf(balance) }),
    ...(affinity && { affinity }),
    ...(slowStart !== null && { slowStartMs: slowStart }),
    ...(outliers && { outliers: compileOutliers(outliers) }),
    ...(checks && { checks: compileChecks(checks) }),
    ...(bulkhead && { bulkhead }),
    ...(deadline !== null && { deadlineMs: timerSpan(deadline) }),
    ...(hedge && { hedge }),
    ...(spec.overloadProtection === false && { allowsOverload: true }),
    ...(trafficFailover && { failover: compileFailover(trafficFailover) }),
  };
  return Object.keys(rules).length === 0 ? undefined : rules;
}

function compileOutliers({ ejection, ejectionMax, ...rest }: NonNullable<TrafficSpec["outliers"]>) {
  return { ...rest, ejectionMs: timerSpan(ejection), ejectionMaxMs: timerSpan(ejectionMax) };
}

function compileFailover({ slowAbove, holdDown, ...rest }: NonNullable<TrafficSpec["trafficFailover"]>) {
  // With a threshold of 0 equal regions would never count as the same, and traffic would not return.
  return {
    ...rest,
    errorRate: Math.max(0.001, rest.errorRate),
    slowAboveMs: slowAbove,
    holdDownMs: holdDown,
  };
}

function compileChecks({ every, timeout, ...rest }: NonNullable<TrafficSpec["checks"]>) {
  return { ...rest, everyMs: timerSpan(every), timeoutMs: timerSpan(timeout) };
}

/** Omits an unused `readYourWrites`, so that the digests of earlier topologies stay the same. */
function balanceOf<Spec extends { readonly readYourWrites: boolean | null }>({
  readYourWrites,
  ...rest
}: Spec) {
  return { ...rest, ...(readYourWrites && { readYourWrites }) };
}
