/** One PostgreSQL without a standby or a manager, and HAProxy and the service on each of two hosts. */
import { appendFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { findTree } from "../../src/adapters/adapters.ts";
import { makeDisk } from "../../src/lab/net/disk.ts";
import { runTool } from "../../src/lab/net/tool.ts";
import { adminUrl, ask, prepareDatabase, untilRow } from "../peers/peer-database.ts";
import { PeerLab, type PeerRegion, ports } from "../peers/peer-lab.ts";
import { postgresPrograms } from "../peers/requirements.ts";
import { diskMb, roundTripMs, serviceEnvironment, settings, type Twin, type TwinOptions } from "./twin.ts";

const serviceMain = fileURLToPath(new URL("../../examples/orders/main.ts", import.meta.url));
const password = "plain";

export async function startPlain({ signal }: TwinOptions): Promise<Twin> {
  const lab = new PeerLab();
  const [first, second, third] = lab.regions as [PeerRegion, PeerRegion, PeerRegion];
  try {
    await lab.connect(roundTripMs);
    await startPostgres(lab, first, signal);
    for (const region of [first, second]) startFront(lab, region, first, [first, second]);
    for (const region of [first, second]) await untilRow(entryOf(region).sql, "SELECT 1", signal);
  } catch (error) {
    const explained = lab.explain(error as Error);
    await lab.close();
    throw explained;
  }
  const hostOf = ({ name, place }: PeerRegion) => ({
    site: place,
    processes: lab.of(name).filter(({ spec }) => spec.role !== "door"),
  });
  return {
    network: lab.network,
    hosts: [hostOf(first), hostOf(second), hostOf(third)],
    entries: [entryOf(first), entryOf(second)],
    disk: dirname(first.dataDir),
    postgres: () =>
      findTree({ dataDir: first.dataDir, pidFile: join(first.dataDir, "postmaster.pid") }).map(
        ({ pid }) => pid,
      ),
    changesOfPrimary: () => 0,
    async clone() {
      const args = ["-d", adminUrl(first.address, "postgres"), "-D", second.dataDir, "-c", "fast", "-v"];
      const program = join(postgresPrograms, "pg_basebackup");
      const copy = lab.add(second, "door", "clone", { program, args, readyText: "base backup completed" });
      copy.start();
      await copy.ready(signal);
      await copy.end();
    },
    diagnostics: async () => [],
    settled: async () => undefined,
    keepLogs: (to) => lab.keepLogs(to),
    close: () => lab.close(),
  };
}

function entryOf({ address }: PeerRegion) {
  return {
    sql: `postgres://app:${password}@${address}:${ports.writer}/orders`,
    http: `http://${address}:${ports.http}`,
  };
}

/** The application logs in with SCRAM, as on Holdfast. */
async function startPostgres(lab: PeerLab, region: PeerRegion, signal: AbortSignal): Promise<void> {
  const { dataDir, dir, name, address } = region;
  makeDisk(dirname(dataDir), true, diskMb);
  lab.makeFolder(name, "disk");
  const options = Object.entries(settings).flatMap(([key, value]) => ["-c", `${key}=${value}`]);
  const server = lab.add(region, "door", "postgres", {
    program: join(postgresPrograms, "postgres"),
    args: ["-D", dataDir, "-k", dir, "-h", address, ...options],
    readyText: "ready to accept connections",
  });
  const [, ...asOwner] = server.spec.prefix ?? [];
  runTool("nsenter", [...asOwner, join(postgresPrograms, "initdb"), "-D", dataDir, "-U", "postgres", "-k"]);
  appendFileSync(
    join(dataDir, "pg_hba.conf"),
    "host all app all scram-sha-256\nhost all,replication postgres all trust\n",
  );
  server.start();
  await server.ready(signal);
  await prepareDatabase(lab, region);
  await ask(adminUrl(address, "postgres"), `ALTER ROLE app PASSWORD '${password}'`);
}

/** HAProxy has the checks of Patroni's manual, and prefers the service of its own host. */
function startFront(lab: PeerLab, own: PeerRegion, database: PeerRegion, all: readonly PeerRegion[]): void {
  const file = join(own.dir, "haproxy.cfg");
  const services = all.map(
    (one) => `  server ${one.name} ${one.address}:${ports.service} check${one === own ? "" : " backup"}`,
  );
  const config = `global
  maxconn 2000
defaults
  timeout connect 4s
  timeout client 30m
  timeout server 30m
  timeout check 5s
  default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
listen writer
  bind ${own.address}:${ports.writer}
  mode tcp
  server postgres ${database.address}:${ports.postgres} check
listen service
  bind ${own.address}:${ports.http}
  mode http
  option redispatch
  option httpchk GET /healthz
${services.join("\n")}
`;
  writeFileSync(file, config, { mode: 0o644 });
  const service = lab.add(
    own,
    "service",
    "service",
    { program: process.execPath, args: [serviceMain], readyText: "listening" },
    {
      ...serviceEnvironment,
      HOST: own.address,
      PORT: String(ports.service),
      REGION: own.name,
      DATABASE_URL: entryOf(own).sql,
    },
  );
  service.start();
  lab.add(own, "edge", "haproxy", { program: "haproxy", args: ["-db", "-f", file], readyText: "" }).start();
}
