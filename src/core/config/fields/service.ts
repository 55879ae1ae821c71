/** The fields of a `Service`: what it promises, where it runs, and what edges do with its requests. */
import { byDefault, choice, duration, list, map, object, optional, required } from "../decoding/shape.ts";
import { endpointFields, httpPath } from "./endpoints.ts";
import { routesField } from "./routes.ts";
import { requestLimits, trafficFields } from "./traffic.ts";

const name = { kind: "name" } as const;
const region = { kind: "reference", to: "Region" } as const;
const dataStore = { kind: "reference", to: "DataStore" } as const;
const jurisdiction = { kind: "reference", to: "Jurisdiction" } as const;
const flag = { kind: "boolean" } as const;
const integer = (min: number, max: number, example: number) =>
  ({ kind: "integer", min, max, example }) as const;
const amount = (max: number, example: number) => ({ kind: "number", min: 0, max, example }) as const;
const headerName = {
  kind: "text",
  pattern: "^[A-Za-z0-9!#$%&'*+.^_`|~-]+$",
  expected: "a header name (RFC 9110 section 5.1)",
  example: "Accept",
} as const;
const headerValue = {
  kind: "text",
  pattern: "^[\\x20-\\x7e\\t]*$",
  expected: "printable characters",
  example: "application/json",
} as const;
const method = {
  kind: "text",
  pattern: "^[A-Z]{3,16}$",
  expected: "an HTTP method in capitals",
  example: "GET",
} as const;
const pathPattern = {
  kind: "text",
  pattern: "^/[\\x21\\x22\\x24-\\x3e\\x40-\\x7e]{0,255}$",
  expected: "a path without its query, of which `*` stands for any characters",
  example: "/orders/*",
} as const;
// As keys of a structured field (RFC 9651): edges send flags to services in one.
const flagName = {
  kind: "text",
  pattern: "^[a-z][a-z0-9_.-]{0,62}$",
  expected: "lower-case letters, digits, _, - and .",
  example: "recommendations",
} as const;
const mediaType = {
  kind: "text",
  pattern: "^[A-Za-z0-9!#$%&'*+.^_`|~-]+/[\\x20-\\x7e]{1,100}$",
  expected: "a media type",
  example: "application/json",
} as const;
const body = { kind: "text", expected: "text", example: "{}" } as const;
const expectedText = { kind: "text", expected: "text", example: "Welcome" } as const;

const trafficClass = object({
  name: required(name, "Unique within the service. `other` is reserved for requests that match no class."),
  match: byDefault(
    object({
      methods: byDefault(list(method), "[]", "HTTP methods; empty: any."),
      paths: byDefault(
        list(pathPattern),
        "[]",
        "Paths without the query; `*` stands for any characters. Empty: any.",
      ),
      header: optional(
        object({
          name: required(
            headerName,
            "Name of the header. Clients can send any header, so let your own gateway set this one.",
          ),
          value: optional(headerValue, "Exact value; absent: any."),
        }),
        "Header that the request must have.",
      ),
    }),
    "{}",
    "Conditions that a request must meet, all of them. The first class that matches decides.",
  ),
  priority: byDefault(
    choice("critical", "standard", "sheddable"),
    "standard",
    "At capacity, an edge refuses `sheddable` requests first, then `standard` ones.",
  ),
  longRunning: optional(
    flag,
    "The requests wait on purpose, as long polls and exports do. They never count as [slow, waiting or abandoned](../guide/alerting.md#declare-long-running-and-read-only-routes).",
  ),
  readOnly: optional(
    flag,
    "The requests change nothing, whatever their method. Edges retry them like a GET, and do not hold them with the writes.",
  ),
  writes: optional(
    flag,
    "The requests change data, whatever their method, as a login callback does. Edges route, hold and retry them like a POST.",
  ),
  latencyTarget: optional(
    duration("300ms"),
    "Edges count responses that take longer, and refuse a request that has waited this long for capacity.",
  ),
  divertTo: byDefault(
    list(region),
    "[]",
    "Regions that receive this class while a level sets it to `divert`.",
  ),
});

const levels = object({
  automatic: byDefault(
    integer(0, 9, 1),
    "0",
    "Highest level that an edge sets on its own when the remaining regions cannot carry the load; 0: none.",
  ),
  flags: byDefault(map(flagName, flag), "{}", "Features of the service, and whether they are on at level 0."),
  page: optional(
    object({
      status: byDefault(integer(200, 599, 200), "200", "Status code."),
      contentType: byDefault(mediaType, "text/html; charset=utf-8", "Media type."),
      body: required(body, "Text of the page."),
    }),
    "Page that mode `static` sends when the edge has no cached response; absent: 503.",
  ),
  steps: byDefault(
    list(
      object({
        name: required(name, "Unique within the service."),
        mode: optional(
          choice("rw", "ro", "static"),
          "`rw`: all requests. `ro`: safe methods only. `static`: cached responses, then the page. Absent: same as the level below.",
        ),
        flags: byDefault(map(flagName, flag), "{}", "Features that this level changes."),
        classes: byDefault(
          map(name, choice("serve", "queue", "refuse", "stale", "divert")),
          "{}",
          "What happens to each class. `serve`: served. `queue`: waits instead of being refused. `refuse`: refused. `stale`: gets a cached response. `divert`: goes to `divertTo`.",
        ),
        saves: optional(
          { kind: "share", example: "30%" },
          "Estimated share of the load of level 0 that this level saves. Absent: same as the level below.",
        ),
      }),
    ),
    "[]",
    "Levels 1, 2, ...: each switches off more. A setting that a level does not name stays as in the level below.",
  ),
});

export const serviceKind = object({
  tier: byDefault(integer(0, 9, 1), "1", "Importance of the service; 0 matters most."),
  objectives: required(
    object({
      availability: required({ kind: "share", example: "99.99%" }, "Share of requests that succeed."),
      latency: optional(
        object({
          within: required(
            duration("500ms"),
            "Time until the response begins: 10, 25, 50, 100, 250 or 500 ms, or 1, 2.5, 5, 10 or 30 s.",
          ),
          share: byDefault(
            { kind: "share", example: "99%" },
            "99%",
            "Share of responses that are this fast.",
          ),
        }),
        "Latency objective, with its own burn-rate alerts.",
      ),
      rto: required(duration("15s"), "Recovery time objective."),
      rpo: required(duration("0s", 0), "Recovery point objective; `0s`: nothing acknowledged may be lost."),
    }),
    "Service level objectives.",
  ),
  dataStores: byDefault(
    list(dataStore),
    "[]",
    "Data stores that the service's unsafe requests (such as POST) write to.",
  ),
  calls: optional(
    list(
      object({
        service: required(
          { kind: "reference", to: "Service" },
          "Service that this one calls through an edge.",
        ),
        optional: byDefault(
          flag,
          "false",
          "Whether this service works without it. Edges refuse an optional call instead of holding it.",
        ),
      }),
    ),
    "[Services that this one calls](../guide/service-calls.md). Required calls keep primaries together, hold requests at the first edge, and decide which service an alert names.",
  ),
  internal: optional(
    flag,
    "Whether only the topology's `internalNetworks` reach the service, except by routes with `public`. Absent: false.",
  ),
  sovereignty: byDefault(
    object({
      regions: byDefault(list(region), "[]", "Regions that may serve the service; empty: any."),
      jurisdictions: byDefault(
        list(jurisdiction),
        "[]",
        "Jurisdictions that may serve the service; empty: any.",
      ),
      requests: optional(
        requestLimits,
        "Further limits for some of its requests, by header, host, path or network.",
      ),
    }),
    "{}",
    "Hard limit on where the service is served. A region must pass both lists.",
  ),
  demand: byDefault(
    object({
      requestsPerSecond: byDefault(
        amount(1e9, 600),
        "0",
        "Requests per second at its peak; 0: not declared.",
      ),
    }),
    "{}",
    "Expected load of the service.",
  ),
  routes: routesField,
  ...endpointFields,
  journeys: byDefault(
    list(
      object({
        name: required(name, "Unique within the service."),
        every: byDefault(
          duration("5s", 100),
          "5s",
          "How often each region runs the synthetic check through its own edge. A check that writes runs periodically only with another value than the default.",
        ),
        timeout: byDefault(duration("2s"), "2s", "Time limit for all steps together; at most `every`."),
        steps: required(
          list(
            object({
              method: byDefault(method, "GET", "HTTP method."),
              path: required(httpPath, "Path and query."),
              headers: byDefault(map(headerName, headerValue), "{}", "Headers to send."),
              body: optional(body, "Body to send; absent: none."),
              expectStatus: byDefault(integer(100, 599, 200), "200", "Only this status passes."),
              expectBody: optional(
                list(expectedText, 1),
                "Texts that the body must contain. `{{name}}` in a text captures a value for the path, headers and body of later steps.",
              ),
              expectHeaders: optional(
                map(headerName, expectedText),
                "Text that each of these headers must contain; it can capture values too.",
              ),
              secretFiles: optional(
                map(name, { kind: "path", example: "secrets/check-password" }),
                "Values for `{{name}}`, such as a password, read from files on the agents' hosts.",
              ),
            }),
            1,
          ),
          "Requests in order, which share cookies. All must pass.",
        ),
      }),
    ),
    "[]",
    "Requests as a customer would send them. Every region runs them periodically, and the new primary's region runs them after each change of primary.",
  ),
  dependsOn: optional(
    list(
      object({
        name: required(name, "Unique within the service."),
        url: required(
          { kind: "origin", example: "https://api.payments.example", isProbe: true },
          "Scheme, host and port, without a path. Besides HTTP: `tcp://host:port` connects, `tls://host:port` also checks the certificate, and `dns://name` only resolves.",
        ),
        path: byDefault(httpPath, "/", "Path and query, for HTTP. Any status below 500 shows that it is up."),
        every: byDefault(duration("60s", 1000), "60s", "How often each region checks the dependency."),
        timeout: byDefault(duration("5s"), "5s", "Time limit for the response."),
      }),
      1,
    ),
    "External dependencies, such as a payment provider. Every region checks that the DNS name of each resolves, that its certificate is valid, and that it responds.",
  ),
  resolvers: optional(
    list(
      object({
        address: required({ kind: "address", example: "10.1.0.2:53" }, "Address of the resolver."),
        region: optional(
          { kind: "reference", to: "Region" },
          "Region whose agents query it, if the others cannot reach it. Absent: all regions.",
        ),
        every: byDefault(duration("5s", 1000), "5s", "How often each agent queries it."),
      }),
      1,
    ),
    "DNS resolvers of the service's clients. One that keeps a withdrawn region for longer than the TTL raises an alert. The service needs a name in a DnsZone.",
  ),
  rules: byDefault(
    object({
      holdMax: optional(
        duration("10s", 0),
        "How long an edge holds a request before it returns 503 with Retry-After. Absent: 10 s, longer while the backlog of a failover is moving, and 5 s from the moment at which all instances are down.",
      ),
      holdMaxCount: optional(
        integer(0, 1_000_000, 1000),
        "Maximum number of this service's requests that one edge holds at once. Absent: the services share what the edge's memory and file descriptors allow.",
      ),
      tryTimeout: byDefault(
        duration("2s"),
        "2s",
        "How long an endpoint may be unresponsive before edges stop using it and retry its requests elsewhere. Edges wait for a slower request while its endpoint responds to other requests, or at its health path.",
      ),
      answerTimeout: optional(
        duration("10m"),
        "How long a response may take to begin while its endpoint is up, then 504. Absent: 60 s, or `tryTimeout` if that is longer.",
      ),
      retryBudget: byDefault(
        { kind: "share", example: "20%" },
        "20%",
        "Maximum retries, as a share of the requests.",
      ),
      staleMax: byDefault(
        duration("1m", 0),
        "0s",
        "Greatest age of a cached response that edges serve while all upstreams are unhealthy; `0s`: none.",
      ),
      ttl: byDefault(
        duration("5s", 0, 86_400_000),
        "5s",
        "TTL of the service's DNS records in the responses of a DnsZone.",
      ),
    }),
    "{}",
    "How edges treat its requests during a change or a fault.",
  ),
  ...trafficFields,
  classes: byDefault(
    list(trafficClass),
    "[]",
    "Kinds of requests that differ in importance or behaviour. The first one that matches decides.",
  ),
  levels: byDefault(
    levels,
    "{}",
    "What the service switches off when capacity is short. `holdfast traffic degrade` sets a level, and so can an edge on its own.",
  ),
});
