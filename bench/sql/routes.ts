/** One PostgreSQL server, and the routes to it that `bench/sql/main.ts` compares. Each proxy is a process of its own. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash, createHmac, pbkdf2Sync } from "node:crypto";
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { join } from "node:path";
import { AdminClient } from "../../src/adapters/edge/admin-client.ts";
import { findOsUser } from "../../src/adapters/postgres/server/os-user.ts";
import { createCa, issueLeaf } from "../../src/adapters/system/certificate-authority.ts";
import { freePort } from "../../src/adapters/system/free-port.ts";
import type { Address } from "../../src/core/model/topology.ts";
import { connectorTo } from "../../src/host/trust/connector.ts";
import { Credentials } from "../../src/host/trust/credentials.ts";
import { agentOf, type Identity } from "../../src/host/trust/identity.ts";
import { LiveTrust } from "../../src/host/trust/live-trust.ts";
import { makeCertificate } from "../../test/edge/parts/certificates.ts";
import { edgeConfig, folder, startProcess } from "../../test/edge/parts/edges.ts";
import { clientOf, password, startPostgres } from "../../test/edge/parts/postgres.ts";
import { adminToken, service, signed, table, target } from "../../test/edge/parts/tables.ts";
import { end, untilListens } from "../shared/server.ts";
import { type Route, run } from "./load.ts";

export const routeNames = [
  "direct",
  "haproxy",
  "pgbouncer",
  "node",
  "edge",
  "continuity",
  "two-processes",
  "two-haproxies",
  "two-edges",
  "before",
  "two-edges-before",
] as const;
type RouteName = (typeof routeNames)[number];

interface EdgeOptions {
  readonly hasContinuity?: boolean;
  readonly processes?: number;
  /** The gate of another edge; absent: it has its own. */
  readonly gate?: Address;
  readonly program?: string | undefined;
}

const host = "127.0.0.1";
const anyPort = { host, port: 0 };
const relay = join(import.meta.dirname, "relay.ts");
const sessionsMax = 1200;

/** Each route gets a database with pgbench's tables. `before`: another checkout. */
export async function startRoutes(
  stack: AsyncDisposableStack,
  names: readonly RouteName[],
  isDurable: boolean,
  before = "",
) {
  const directory = stack.use(folder()).path;
  const { certFile, keyFile } = makeCertificate(directory, "sql", ["sql"]);
  const account = findOsUser(undefined);
  const identity = account.switches ? { uid: account.uid, gid: account.gid } : {};
  if (account.switches) for (const path of [directory, keyFile]) chownSync(path, account.uid, account.gid);
  chmodSync(keyFile, 0o600);
  const more = [
    ...[
      `max_connections=${sessionsMax * names.length}`,
      "shared_buffers=1GB",
      "max_wal_size=4GB",
      `fsync=${isDurable}`,
    ],
    ...["ssl=on", `ssl_cert_file=${certFile}`, `ssl_key_file=${keyFile}`],
  ];
  const postgres = stack.use(await startPostgres({ asksPassword: true, more }));
  const admin = stack.adopt(clientOf(postgres.port, { query_timeout: 60_000 }), (client) => client.end());
  await admin.connect();
  const { verifier, storedKey } = cheapVerifier();
  await admin.query(`alter role test password '${verifier}'`);

  async function peer(program: string, flags: readonly string[], lines: (port: number) => string[]) {
    const port = await freePort();
    const file = join(directory, `${port}.conf`);
    writeFileSync(file, `${lines(port).join("\n")}\n`);
    const child = stack.adopt(
      spawn(program, [...flags, file], { ...(program === "pgbouncer" && identity), stdio: "ignore" }),
      end,
    );
    await untilListens(port);
    return { port, pids: [child.pid as number] };
  }

  const authority = await createCa("t");
  async function credentialsOf(identity: Identity) {
    const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
    return { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
  }
  const agent = new LiveTrust(new Credentials(await credentialsOf(agentOf("t", "west"))));

  /** As in an installation, an edge has a certificate, and connects to the gate of another region with TLS. */
  async function edge({ hasContinuity = false, processes = 1, gate, program }: EdgeOptions = {}) {
    const region = gate ? "central" : "west";
    const stateDir = stack.use(folder()).path;
    const credentials = await credentialsOf({ topology: "t", region, role: "edge", name: `edge-${region}` });
    writeFileSync(join(stateDir, "certificate.json"), JSON.stringify({ ...credentials, isRequired: true }));
    const own = {
      member: "pg",
      dataStore: "orders-db",
      listen: anyPort,
      target: { host, port: postgres.port },
    };
    const config = edgeConfig(stateDir, {
      name: `edge-${region}`,
      region,
      processes,
      connectionsMax: 100,
      tcp: { "orders-db": anyPort },
      gates: gate ? [] : [own],
      processTls: { topology: "t", agents: ["west"] },
      tcpTls: {
        certificates: [{ certFile, keyFile }],
        minVersion: "TLSv1.2",
        reloadEveryMs: 10_000,
        required: false,
      },
    });
    const started = stack.use(await startProcess(config, "inherit", {}, program));
    const client = new AdminClient({
      admin: { host, port: Number(new URL(started.admin).port) },
      token: adminToken,
      connector: connectorTo(agent, 5000, () => ({ topology: "t", roles: ["edge"] })),
    });
    stack.defer(() => client.close());
    const call = async (path: string, request?: unknown) => {
      const { status, body } = await client.call(
        request ? "POST" : "GET",
        path,
        request,
        AbortSignal.timeout(10_000),
      );
      assert.equal(status, 200, JSON.stringify(body));
      return body;
    };
    const writer = { member: "pg", region: "west", gate: gate ?? started.gates.pg ?? anyPort };
    const route = {
      epoch: 1,
      writer,
      changing: false,
      ...(hasContinuity && { history: { intactSince: 0 } }),
    };
    const services = { orders: service([target("west", 1)]) };
    await call("/v1/table", signed(table(1, { epoch: 1, services, stores: { "orders-db": route } })));
    await call("/v1/roles", { dataStore: "orders-db", storedKeys: { test: storedKey }, isSynchronous: true });
    if (!gate) await call("/v1/gate", { member: "pg", epoch: 1, mode: "open", holdAt: null, cutAt: null });
    const state = (await call("/v1/state")) as { processes: number[] };
    const pids = new Set([started.child.pid as number, ...state.processes]);
    return { port: started.tcp["orders-db"]?.port ?? 0, pids: [...pids], gate: writer.gate };
  }

  async function twoEdges(program?: string) {
    const far = await edge({ program });
    const { port, pids } = await edge({ gate: far.gate, program });
    return { port, pids: [...pids, ...far.pids] };
  }

  const haproxy = (bindOptions: string, server: string) =>
    peer("haproxy", ["-db", "-f"], (port) => [
      ...["global", "nbthread 1", `maxconn ${sessionsMax}`],
      ...["defaults", "mode tcp", "timeout client 10m", "timeout server 10m", "timeout connect 5s"],
      ...["listen sql", `bind ${host}:${port} ${bindOptions}`, `server pg ${server}`],
    ]);

  /** Each side verifies the other's certificate, as edges do. */
  async function twoHaproxies() {
    const { leaf, authorities } = await credentialsOf(agentOf("t", "west"));
    const [leafFile, caFile] = [join(directory, "leaf.pem"), join(directory, "ca.pem")];
    writeFileSync(leafFile, leaf);
    writeFileSync(caFile, authorities);
    const tls = `ssl crt ${leafFile} ca-file ${caFile} verify required`;
    const far = await haproxy(tls, `${host}:${postgres.port}`);
    const { port, pids } = await haproxy("", `${host}:${far.port} ${tls}`);
    return { port, pids: [...pids, ...far.pids] };
  }

  const users = join(directory, "users.txt");
  writeFileSync(users, `"test" "${verifier}"\n`);
  const starts: Readonly<Record<RouteName, () => Promise<Pick<Route, "port" | "pids">>>> = {
    direct: async () => ({ port: postgres.port, pids: [] }),
    haproxy: () => haproxy("", `${host}:${postgres.port}`),
    pgbouncer: () =>
      peer("pgbouncer", [], (port) => [
        ...["[databases]", `* = host=${host} port=${postgres.port}`],
        ...["[pgbouncer]", `listen_addr = ${host}`, `listen_port = ${port}`, "unix_socket_dir ="],
        ...["auth_type = scram-sha-256", `auth_file = ${users}`, "pool_mode = session"],
        ...[`max_client_conn = ${sessionsMax}`, `default_pool_size = ${sessionsMax}`],
        ...["log_connections = 0", "log_disconnections = 0", "server_tls_sslmode = disable"],
        ...[
          "client_tls_sslmode = allow",
          `client_tls_cert_file = ${certFile}`,
          `client_tls_key_file = ${keyFile}`,
        ],
      ]),
    node: () => peer(process.execPath, [relay], (port) => [`${port} ${postgres.port}`]),
    edge: () => edge(),
    continuity: () => edge({ hasContinuity: true }),
    "two-processes": () => edge({ processes: 2 }),
    "two-haproxies": twoHaproxies,
    "two-edges": () => twoEdges(),
    before: () => edge({ program: join(before, "src/edge/main.ts") }),
    "two-edges-before": () => twoEdges(join(before, "src/edge/main.ts")),
  };
  await run("pgbench", { database: "postgres", port: postgres.port }, ["-i", "-s", "10", "-I", "dtGvp"]);
  await admin.query("create unlogged table copied (id int, filler text)");
  const routes: Route[] = [];
  for (const name of names) {
    const database = `via-${name}`;
    await admin.query(`create database "${database}" template postgres strategy file_copy`);
    const route = { name, database, ...(await starts[name]()) };
    routes.push(route);
    // V8 needs some tens of thousands of queries to compile the path.
    for (const mode of ["simple", "prepared"])
      await run("pgbench", route, `-n -M ${mode} -b select-only@7 -b tpcb-like -c 16 -t 400`.split(" "));
  }
  // An edge raises its priority where it may, and the other proxies get the same.
  const pids = routes.flatMap((route) => route.pids);
  const highest = Math.min(...pids.map((pid) => getPriority(pid)));
  for (const pid of pids) setPriority(pid, highest);
  return { routes, directory };
}

/** SCRAM with one iteration. With the usual 4096, the client's key derivation is most of the time of a new connection. */
function cheapVerifier() {
  const salted = pbkdf2Sync(password, "salt", 1, 32, "sha256");
  const hmac = (text: string) => createHmac("sha256", salted).update(text).digest();
  const storedKey = createHash("sha256").update(hmac("Client Key")).digest("base64");
  return {
    storedKey,
    verifier: `SCRAM-SHA-256$1:${btoa("salt")}$${storedKey}:${hmac("Server Key").toString("base64")}`,
  };
}
