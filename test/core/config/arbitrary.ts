/** Generates small valid topologies, with unique names and ports. */
import * as fc from "fast-check";
import type { PostgresConfig } from "../../../src/core/model/database/postgres.ts";
import type { Notifier } from "../../../src/core/model/notification.ts";
import { leaseProfiles } from "../../../src/core/model/profile.ts";
import type { DnsZone, EdgeServerSettings, Region, Topology } from "../../../src/core/model/topology.ts";
import type { AffinityRules } from "../../../src/core/model/traffic/traffic.ts";
import { votersOf } from "../../../src/core/model/voters.ts";
import { classesArb, levelsArb } from "./degradation-arbitrary.ts";

const nameArb = fc.stringMatching(/^[a-z0-9]([a-z0-9-]{0,10}[a-z0-9])?$/);
const spanArb = (min: number) =>
  fc.oneof(fc.integer({ min, max: 90_000 }), fc.constantFrom(60_000, 3_600_000, 86_400_000));
const rpsArb = fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 5000 }));
const hostArb = fc.constantFrom("127.0.0.1", "db.example", "::1", "10.0.0.9");
const names = (min: number, max: number) => fc.uniqueArray(nameArb, { minLength: min, maxLength: max });
const textArb = fc.string({
  unit: fc.constantFrom(...Array.from("aZ09 :#-'\"{}[]&*!|>%@\\,?~\n\té")),
  maxLength: 30,
});

const shareArb = fc.constantFrom(0, 0.2, 0.5, 1);

/** With the ordinary object prototype, as the decoder creates them. */
const record = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(model, { noNullPrototype: true });

/** Any subset of the fields. With a Router there are no request limits, because HAProxy cannot enforce them. */
function trafficArb(
  allow: readonly string[],
  hasRouters: boolean,
): fc.Arbitrary<Pick<Topology["services"][number], "traffic">> {
  const some = fc.subarray([...allow], { minLength: 1 });
  const mark = fc.oneof(
    record({
      kind: fc.constant("header" as const),
      name: fc.constant("X-Tenant"),
      value: fc.constant("a b"),
    }),
    record({ kind: fc.constant("host" as const), name: fc.constantFrom("eu.example", "*.eu.example") }),
    record({ kind: fc.constant("path" as const), prefix: fc.constant("/eu") }),
    record({ kind: fc.constant("network" as const), cidr: fc.constantFrom("10.0.0.0/8", "2001:db8::/32") }),
  );
  const affinity = fc.constantFrom<AffinityRules>(
    { kind: "header", name: "X-Session" },
    { kind: "cookie", name: "sid" },
    { kind: "client" },
  );
  const parts = fc.record(
    {
      balance: record({
        regions: fc.constantFrom("local-first" as const, "shared" as const),
        pick: fc.constantFrom("weight" as const, "latency" as const),
        overprovisioning: fc.constantFrom(1, 1.4, 10),
        panicBelow: shareArb,
      }),
      affinity,
      slowStartMs: spanArb(1),
      outliers: record({
        failures: fc.integer({ min: 1, max: 9 }),
        count: fc.constantFrom("gateway" as const, "all-5xx" as const),
        ejectionMs: spanArb(10),
        ejectionMaxMs: spanArb(10),
        shareMax: shareArb,
      }),
      checks: record({
        path: fc.constantFrom(null, "/ready"),
        everyMs: spanArb(100),
        jitter: shareArb,
        timeoutMs: spanArb(10),
        healthyAfter: fc.integer({ min: 1, max: 9 }),
        unhealthyAfter: fc.integer({ min: 1, max: 9 }),
      }),
      bulkhead: record({
        connections: fc.integer({ min: 1, max: 100 }),
        pending: fc.integer({ min: 0, max: 100 }),
        requests: fc.integer({ min: 1, max: 100 }),
      }),
      deadlineMs: spanArb(10),
      hedge: record({ after: shareArb }),
      sovereignty: record({
        limits: fc.array(record({ when: mark, regions: some }), { minLength: 1, maxLength: 3 }),
        others: fc.constantFrom("allow" as const, "refuse" as const),
      }),
    },
    { requiredKeys: [], noNullPrototype: true },
  );
  return parts.map(({ sovereignty, ...rest }) => {
    const traffic = { ...rest, ...(sovereignty && !hasRouters && { sovereignty }) };
    return Object.keys(traffic).length === 0 ? {} : { traffic };
  });
}

/** Any subset of the fields. */
function servingArb(port: number): fc.Arbitrary<EdgeServerSettings> {
  const certificate = record({
    certFile: fc.constantFrom("/tls/a.crt", "/tls/b c.crt"),
    keyFile: fc.constant("/tls/a.key"),
  });
  return fc.record(
    {
      // Every generated bulkhead allows at least this many connections.
      processes: fc.constantFrom(1, "auto" as const),
      tls: record({
        listen: record({ host: hostArb, port: fc.constant(port) }),
        certificates: fc.array(certificate, { minLength: 1, maxLength: 2 }),
        minVersion: fc.constantFrom("TLSv1.2" as const, "TLSv1.3" as const),
      }),
      tcpTls: record({
        certificates: fc.array(certificate, { minLength: 1, maxLength: 2 }),
        minVersion: fc.constantFrom("TLSv1.2" as const, "TLSv1.3" as const),
        required: fc.boolean(),
      }),
      cache: fc.boolean(),
      concurrency: record({
        least: fc.integer({ min: 1, max: 9 }),
        most: fc.integer({ min: 9, max: 100 }),
      }),
      trustedProxies: fc.array(fc.constantFrom("10.0.0.0/8", "2001:db8::/32", "192.0.2.1"), {
        minLength: 1,
        maxLength: 2,
      }),
      dns: record({
        listen: record({ host: hostArb, port: fc.constant(port + 10_000) }),
        ...(port % 2 === 0 && { also: fc.constant([{ host: "2001:db8::53", port: port + 10_000 }]) }),
        answersPerSecond: fc.constantFrom(0, 200),
      }),
    },
    { requiredKeys: [], noNullPrototype: true },
  );
}

/** Any subset of the fields. */
const postgresArb: fc.Arbitrary<PostgresConfig> = fc.record(
  {
    settings: fc.dictionary(
      fc.constantFrom("shared_buffers", "max_connections", "jit", "auto_explain.log_format", "constructor"),
      fc.constantFrom("8GB", "300", "0.5", "on", "true", "", "a: 'b' #c", "1e3", "0x10", "null", "~"),
      { noNullPrototype: true },
    ),
    preload: fc.array(fc.constantFrom("pg_stat_statements", "$libdir/auto_explain"), { maxLength: 2 }),
    hba: fc.array(
      fc.constantFrom("host all all 10.0.0.0/8 scram-sha-256", 'hostssl "a b",c +d ::1/128 cert map=x # why'),
      { maxLength: 2 },
    ),
    databases: fc.uniqueArray(
      record({
        name: fc.constantFrom("shop", "my shop", "Ärger", "null", "1"),
        owner: fc.constant("app"),
        extensions: fc.array(fc.constantFrom("pg_trgm", "uuid-ossp"), { maxLength: 2 }),
      }),
      { maxLength: 2, selector: ({ name }) => name },
    ),
    roles: fc.uniqueArray(
      record({
        name: fc.constantFrom("app", "reporting", "true"),
        login: fc.boolean(),
        memberOf: fc.array(fc.constant("pg_read_all_data"), { maxLength: 1 }),
      }),
      { maxLength: 2, selector: ({ name }) => name },
    ),
    locale: record({
      provider: fc.constantFrom("builtin" as const, "icu" as const, "libc" as const),
      name: fc.constantFrom("C.UTF-8", "de-AT"),
    }),
  },
  { requiredKeys: [], noNullPrototype: true },
);
const notifierArb: fc.Arbitrary<Notifier> = fc.record(
  {
    name: nameArb,
    urgency: fc.constantFrom("page", "look", "note"),
    to: fc.constantFrom<Notifier["to"]>(
      { kind: "webhook", url: "https://hooks.example.com/a", secretFile: "/secrets/a" },
      { kind: "slack", urlFile: "/secrets/slack url" },
      { kind: "pagerduty", keyFile: "/secrets/key", url: "https://events.pagerduty.com" },
      {
        kind: "pagerduty",
        keyFile: "/secrets/key",
        url: "https://events.eu.pagerduty.com",
        webhookSecretFile: "/secrets/hook",
      },
      { kind: "alertmanager", url: "http://10.1.0.9:9093" },
      {
        kind: "mail",
        server: "smtp://mail.example.com:587",
        from: "a@example.com",
        recipients: ["b@example.com"],
      },
    ),
  },
  { noNullPrototype: true },
);
/** null: no edge serves DNS, or no region may serve a service. */
function dnsZoneArb({ edges, services }: Pick<Topology, "edges" | "services">): fc.Arbitrary<DnsZone | null> {
  const servers = edges.filter(({ dns }) => dns !== undefined);
  const allowed = [...new Set(services.flatMap(({ allow }) => allow))];
  if (servers.length === 0 || allowed.length === 0) return fc.constant(null);
  const addresses = fc.constantFrom(["192.0.2.1"], ["192.0.2.2", "2001:db8::2"]);
  return fc.record(
    {
      name: nameArb,
      domain: fc.constantFrom("shop.example.com", "example"),
      servers: fc.constant(
        servers.map(({ name }, at) => ({ name: `ns${at}`, edge: name, addresses: ["192.0.2.9"] })),
      ),
      regions: addresses.map((each) => Object.fromEntries(allowed.map((region) => [region, each]))),
      names: fc
        .subarray(["@", "www", "*", "a.b"])
        .map((labels) =>
          Object.fromEntries(labels.map((label) => [label, { service: services[0]?.name ?? "" }])),
        ),
      failingTtlMs: spanArb(0),
      aliases: fc.constant({ old: "old.example.net" }),
      near: fc.constant([{ network: "10.0.0.0/8", regions: allowed }]),
      file: fc.constant("/zones/shop.zone"),
      secondaries: fc.subarray(
        [
          { address: { host: "10.0.0.53", port: 53 }, keyFile: "/a.key" },
          { name: "ns.example.net", address: { host: "::1", port: 5353 }, keyFile: "/b.key" },
        ],
        { minLength: 1 },
      ),
      dnssec: fc.constant({ keyFiles: ["/a.pem", "/b c.pem"] }),
      providers: fc.constant([
        { kind: "route53", zoneId: "Z1", credentialsFile: "/a.key", edges: [edges[0]?.name ?? ""] },
        {
          kind: "cloudflare",
          zoneId: "023e105f4ecef8ad9ca31a8372d0c353",
          credentialsFile: "/b.key",
          url: "http://127.0.0.1:8053",
          edges: edges.map(({ name }) => name),
        },
      ] as const),
      updates: fc.constantFrom(
        [{ address: { host: "10.0.0.53", port: 53 }, keyFile: "/a.key", edges: [edges[0]?.name ?? ""] }],
        [
          {
            address: { host: "::1", port: 5353 },
            keyFile: "/b.key",
            zone: "example",
            edges: edges.map(({ name }) => name),
          },
        ],
      ),
    },
    {
      requiredKeys: ["name", "domain", "servers", "regions", "names", "failingTtlMs"],
      noNullPrototype: true,
    },
  );
}

/** Values from `gen` shrink to themselves endlessly, until memory runs out. */
export const topologyArb: fc.Arbitrary<Omit<Topology, "digest">> = fc.noShrink(
  fc.gen().map((gen): Omit<Topology, "digest"> => {
    let port = 2000;
    const address = () => ({ host: gen(() => hostArb), port: ++port });
    const regions = gen(() => names(1, 4)).map((name, index): Region => {
      const role = index === 0 ? "active" : gen(() => fc.constantFrom("active", "standby", "witness"));
      const isBare = index > 0 && role !== "witness" && gen(() => fc.boolean());
      return {
        name,
        jurisdiction: gen(() => fc.constantFrom("eu", "us", "null", "1")),
        role,
        failureDomains: gen(() => fc.dictionary(nameArb, nameArb, { maxKeys: 2, noNullPrototype: true })),
        capacityRps: gen(() => rpsArb),
        ...(gen(() => fc.boolean()) && { pricePerMonth: gen(() => fc.integer({ min: 1, max: 9000 })) }),
        ...(!isBare && { agent: address() }),
      };
    });
    const serving = regions.filter(({ role }) => role !== "witness").map(({ name }) => name);
    const holding = serving.filter((name) => votersOf({ regions }).includes(name as string));
    const some = () => gen(() => fc.shuffledSubarray(holding, { minLength: 1 }));
    const memberNames = gen(() => names(8, 8));
    const dataStores = gen(() => names(0, 2)).map((name, index): Topology["dataStores"][number] => {
      const synchronous = gen(() => fc.boolean());
      const places = some();
      return {
        name,
        engine: "postgresql",
        replication: synchronous ? "synchronous" : "asynchronous",
        acknowledgements: synchronous ? gen(() => fc.integer({ min: 1, max: 3 })) : 0,
        strict: gen(() => fc.boolean()),
        rpoMs: synchronous ? 0 : gen(() => spanArb(1)),
        jurisdictions: gen(() => fc.boolean())
          ? [
              ...new Set(
                regions
                  .filter((region) => places.includes(region.name))
                  .map(({ jurisdiction }) => jurisdiction),
              ),
            ]
          : [],
        ...(gen(() => fc.boolean()) && {
          seedMegabytesPerSecondMax: gen(() => fc.constantFrom(0.04, 20, 1000)),
        }),
        ...(gen(() => fc.boolean()) && { readLagMaxMs: gen(() => spanArb(2000)) }),
        ...(gen(() => fc.boolean()) && { sessionContinuity: false as const }),
        ...(gen(() => fc.boolean()) && { replayAfterLocks: true as const }),
        ...(gen(() => fc.boolean()) && { readOnlyFallback: { maxAgeMs: 3_600_000 } }),
        ...gen(() => postgresArb),
        ...(gen(() => fc.boolean()) && {
          backups: {
            region: places.at(-1)!,
            folder: "/backups",
            maxAgeMs: gen(() => fc.constantFrom(1, 26 * 3_600_000)),
            testMaxAgeMs: gen(() => fc.constantFrom(90_000, 8 * 86_400_000)),
          },
        }),
        members: places.map((region, position) => ({
          name: memberNames[index * 4 + position]!,
          region,
          address: address(),
          gate: address(),
          dataDir: `/data/${index}/m-${position}`,
          promotable: gen(() => fc.boolean()),
        })),
      };
    });
    const stores = dataStores.map(({ name }) => name);
    const planes = gen(() => names(0, 4));
    const topology: Omit<Topology, "digest"> = {
      name: gen(() => nameArb),
      mode: gen(() => fc.constantFrom("observe", "advise", "approve", "auto")),
      profile: leaseProfiles[gen(() => fc.constantFrom("fitted", "fast", "balanced", "cautious"))],
      store: gen(() => fc.boolean())
        ? { kind: "embedded", path: "/state/store.db" }
        : { kind: "etcd", endpoints: ["http://10.0.0.1:2379", "https://[::1]:2379"] },
      failback: {
        mode: gen(() => fc.constantFrom("manual", "auto")),
        stableForMs: gen(() => spanArb(0)),
        perDayMax: gen(() => fc.integer({ min: 0, max: 100 })),
      },
      regions,
      dataStores,
      services: gen(() => names(0, 2)).map((name) => {
        const allow = gen(() => fc.subarray(serving, { minLength: 1 }));
        const everyMs = gen(() => spanArb(100));
        const endpoints = gen(() => fc.shuffledSubarray(allow, { minLength: 1 }));
        const staleMaxMs = gen(() => spanArb(0));
        const classes = gen(() => classesArb(endpoints));
        const levels = gen(() => levelsArb(classes, staleMaxMs > 0));
        return {
          name,
          tier: gen(() => fc.integer({ min: 0, max: 9 })),
          objectives: {
            availability: gen(() => fc.constantFrom(0, 0.5, 0.999, 0.9999, 0.99995, 1)),
            rtoMs: gen(() => spanArb(1)),
            rpoMs: gen(() => spanArb(0)),
          },
          dataStores: gen(() => fc.shuffledSubarray(stores)),
          allow,
          demandRps: gen(() => rpsArb),
          endpoints: endpoints.map((region) => ({
            region,
            url: `http://10.1.0.1:${++port}`,
            healthPath: gen(() => fc.constantFrom("/", "/healthz", "/h?a=b#c:d")),
            weight: gen(() => fc.integer({ min: 0, max: 100 })),
          })),
          ...gen(() =>
            fc.constantFrom<Pick<Topology["services"][number], "dependencies">>(
              {},
              {
                dependencies: [
                  { name: "mail", url: "https://mail.example:8443/a?b=//c", everyMs: 1000, timeoutMs: 5 },
                  { name: "cards", url: "http://10.1.0.1/", everyMs: 60_000, timeoutMs: 5000 },
                ],
              },
            ),
          ),
          journeys: gen(() => names(0, 2)).map((journey) => ({
            name: journey,
            everyMs,
            timeoutMs: gen(() => fc.integer({ min: 1, max: Math.min(everyMs, 5000) })),
            steps: [
              {
                method: gen(() => fc.constantFrom("GET", "PUT", "POST")),
                path: gen(() => fc.constantFrom("/", "/a?b=1")),
                headers: gen(() =>
                  fc.dictionary(
                    fc.constantFrom("Accept", "__proto__", "constructor", "1"),
                    fc.constantFrom("", "a: b", "true"),
                    {
                      maxKeys: 3,
                      noNullPrototype: true,
                    },
                  ),
                ),
                body: gen(() => fc.option(textArb)),
                expectStatus: gen(() => fc.integer({ min: 100, max: 599 })),
              },
            ],
          })),
          rules: {
            holdMaxMs: gen(() => spanArb(0)),
            holdMaxCount: gen(() => fc.integer({ min: 0, max: 1000 })),
            tryTimeoutMs: gen(() => spanArb(1)),
            retryBudget: gen(() => fc.constantFrom(0, 0.2, 0.25, 1)),
            staleMaxMs,
            ttlMs: gen(() => fc.integer({ min: 0, max: 86_400_000 })),
          },
          ...gen(() => trafficArb(allow, planes.length > 2)),
          ...(classes.length === 0 ? {} : { classes }),
          ...(levels === null ? {} : { levels }),
        };
      }),
      edges: planes.slice(0, 2).map((name, index) => ({
        name,
        region: gen(() => fc.constantFrom(...regions.map((region) => region.name))),
        http: gen(() => fc.boolean()) ? address() : null,
        admin: address(),
        tcp: Object.fromEntries(stores.map((store) => [store, address()])),
        ...(gen(() => fc.boolean()) && {
          tcpReads: Object.fromEntries(stores.map((store) => [store, address()])),
        }),
        stateDir: `/state/edge-${index}`,
        ...gen(() => servingArb(++port)),
      })),
      routers: planes.slice(2).map((name, index) => ({
        name,
        region: gen(() => fc.constantFrom<string>(...votersOf({ regions }))),
        kind: "haproxy",
        http: address(),
        stateDir: `/state/haproxy-${index}`,
      })),
    };
    const zone = gen(() => dnsZoneArb(topology));
    const notifier = gen(() => fc.option(notifierArb));
    const isTraced = gen(() => fc.boolean());
    return {
      ...topology,
      ...(zone && { dnsZones: [zone] }),
      ...(notifier && { notifiers: [notifier] }),
      ...(isTraced && {
        tracing: { collector: "http://10.1.0.9:4318", share: 0.25 },
        metrics: { collector: "http://10.1.0.9:4318", everyMs: 30_000 },
        logs: {
          collector: "http://10.1.0.9:4318",
          fallback: "https://u:p@logs.example.com/otlp",
          share: 0.25,
          include: ["query"],
        },
      }),
    };
  }),
);
