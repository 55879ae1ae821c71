/** Runs the shop's three regions on this machine, with the parts of Holdfast's lab. A real installation needs none of this. */
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import pg from "pg";
import { loadOrMakeSecrets } from "../../../src/adapters/adapters.ts";
import type { NotificationMessage } from "../../../src/core/model/notification.ts";
import type { Address, Edge, Topology } from "../../../src/core/model/topology.ts";
import { packageDirectory, programFile } from "../../../src/host/program-file.ts";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { compileLayout, type LabLayout, type RegionLayout } from "../../../src/lab/layout.ts";
import { seedThroughHubMegabytesPerSecond } from "../../../src/lab/net/hub.ts";
import { machineAddress, type Network } from "../../../src/lab/net/network.ts";
import { Observer } from "../../../src/lab/observer.ts";
import type { ProcessSpec } from "../../../src/lab/process.ts";
import { prepareDirectories, World } from "../../../src/lab/world.ts";

export interface ShopOptions {
  /** Gives each region its own network and a member of etcd. Without it, they share the loopback interface. */
  readonly network?: Network;
  readonly stateFile: string | null;
  readonly onPage: (page: NotificationMessage) => void;
  readonly signal: AbortSignal;
}

const [pagerPort, etcdClient, etcdPeer] = [18_099, 18_379, 18_380];

const schemas = {
  "login-db": "create table if not exists sessions (id text primary key, customer text not null)",
  "orders-db":
    "create table if not exists orders (id serial primary key, customer text, key text, item text, unique (customer, key))",
};

/** Resolves when the shop serves. `stack` stops it, and removes its files. */
export async function startShop(
  stack: AsyncDisposableStack,
  { network, stateFile, onPage, signal }: ShopOptions,
) {
  const pagerHost = network ? machineAddress(network.record.slot) : "127.0.0.1";
  const pager = createServer((request, response) => {
    void json(request)
      .then(
        (page) => onPage(page as NotificationMessage),
        () => undefined,
      )
      .finally(() => response.end());
  });
  await once(pager.listen(pagerPort, pagerHost), "listening");
  stack.use(pager);

  const root = mkdtempSync(join(tmpdir(), "holdfast-shop-"));
  stack.defer(() => rmSync(root, { recursive: true, force: true }));
  const { layout, topology } = layOut(root, pagerHost, network);
  prepareDirectories(layout);
  const { token, publicKeys, postgres } = loadOrMakeSecrets(layout.secretsDir);
  const world = new World({
    layout,
    topology,
    secrets: { token, publicKeys, appPassword: postgres.app },
    withService: false,
    more: layout.regions.flatMap((region) => servicesIn(region, topology, postgres.app)),
    stateFile,
    control: "",
    removeFolder: true,
    ...(network && { network: network.record }),
  });
  stack.defer(() => world.close());
  await world.start(signal).catch((error: unknown) => Promise.reject(world.withLogs(error)));
  const observer = await Observer.open(topology, layout.secretsDir);
  stack.defer(() => observer.close());

  const query = async (store: string, text: string) => {
    const edge = topology.edges.find(({ region }) => world.one(region, "edge").pid !== null);
    if (!edge) throw new Error("no region is running");
    const client = new pg.Client(databaseUrl(edge, store, postgres.app)).on("error", () => undefined);
    await client.connect();
    try {
      await client.query(text);
    } finally {
      await client.end();
    }
  };
  const createTables = async () => {
    await untilRedundant(observer, topology, 300_000, signal);
    for (const [store, schema] of Object.entries(schemas)) await query(store, schema);
  };
  // A machine that is still busy with the start can cost a primary its lease.
  await createTables().catch(createTables);
  return { world, observer, topology, token, query };
}

export type Shop = Awaited<ReturnType<typeof startShop>>;

function layOut(
  root: string,
  pagerHost: string,
  network: Network | undefined,
): { layout: LabLayout; topology: Topology } {
  let text = readFileSync(join(packageDirectory, "examples/shop/holdfast.yaml"), "utf8").replaceAll(
    " ./",
    ` ${root}/`,
  );
  if (network) {
    const endpoints = network.regions.map(({ address }) => `http://${address}:${etcdClient}`);
    text = text
      .replace(/127\.0\.1\.(\d)/g, (_, number: string) => network.regions[Number(number) - 1]?.address ?? "")
      .replace(`127.0.0.1:${pagerPort}`, `${pagerHost}:${pagerPort}`)
      .replaceAll(
        /^ {2}databases:/gm,
        `  seeding: { megabytesPerSecondMax: ${seedThroughHubMegabytesPerSecond} }\n$&`,
      )
      .replace(/store: .*/, `store: ${JSON.stringify({ etcd: { endpoints } })}`);
  }
  const topologyFile = join(root, "holdfast.yaml");
  const topology = compileLayout(text, topologyFile);
  const regions = topology.edges.map((edge, index) =>
    regionOf(edge, topology, root, network?.regions[index]?.prefix ?? []),
  );
  const files = {
    topologyFile,
    secretsDir: join(root, "secrets"),
    storeFile: join(root, "control/store.db"),
  };
  return {
    topology,
    layout: { root, profile: topology.profile.name, topologyText: text, regions, ...files },
  };
}

function regionOf(
  { region: name, http, admin, tcp }: Edge,
  topology: Topology,
  root: string,
  prefix: readonly string[],
): RegionLayout {
  const [member, ...moreMembers] = topology.dataStores
    .flatMap(({ members }) => members.filter(({ region }) => region === name))
    .map((one) => ({ ...one, ports: { gate: one.gate.port, postgres: one.address.port } }));
  const agent = topology.regions.find((region) => region.name === name)?.agent;
  if (!member || !agent || !http) throw new Error(`${name} needs an agent, a member, and an edge with http`);
  const { host } = admin;
  const edgePorts = {
    edge: http.port,
    edgeAdmin: admin.port,
    edgeTcp: tcp["orders-db"]?.port ?? 0,
    edgeReads: 0,
  };
  const ports = { ...member.ports, ...edgePorts, agent: agent.port, service: 0, etcdClient, etcdPeer };
  return {
    name,
    dir: join(root, name),
    host,
    hostName: host,
    edgeHost: host,
    prefix,
    ports,
    member,
    moreMembers,
  };
}

function servicesIn(
  { name: region, dir, host, ports, prefix }: RegionLayout,
  topology: Topology,
  password: string,
): readonly ProcessSpec[] {
  const edge = topology.edges.find((one) => one.region === region) as Edge;
  return topology.services.flatMap(({ name, endpoints, dataStores: [store] }) =>
    endpoints
      .filter((endpoint) => endpoint.region === region)
      .map(({ url }) => ({
        name: `${name} ${region}`,
        role: "service",
        region,
        prefix,
        args: [programFile(`examples/shop/${name}.ts`)],
        env: {
          HOST: host,
          PORT: new URL(url).port,
          EDGE_URL: `http://${host}:${ports.edge}`,
          ...(store && { DATABASE_URL: databaseUrl(edge, store, password) }),
        },
        logFile: join(dir, "logs", `${name}.log`),
        readyText: "listening",
      })),
  );
}

function databaseUrl({ tcp }: Edge, store: string, password: string): string {
  const { host, port } = tcp[store] as Address;
  return `postgres://app:${encodeURIComponent(password)}@${host}:${port}/${store.replace(/-db$/, "")}`;
}
