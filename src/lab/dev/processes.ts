/**
 * The processes that `holdfast dev` adds to a lab: the front edge, the service proxies and the service
 * itself.
 */

import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { loadOrMakeSecrets } from "../../adapters/adapters.ts";
import { writeEdgeConfig } from "../../agent/units.ts";
import { defaultRole, reservedRoles } from "../../core/model/database/postgres.ts";
import type { Topology } from "../../core/model/topology.ts";
import { programFile } from "../../host/program-file.ts";
import { compileLayout } from "../layout.ts";
import type { ProcessSpec } from "../process.ts";
import { prepareDirectories } from "../world.ts";
import { argvOf, environmentOf } from "./command.ts";
import type { Login, Variables } from "./database-variables.ts";
import { additionalDatabases, type DevLayout, databasesIn, frontRegion, planLayout } from "./layout.ts";
import type { ProjectFiles } from "./project-files.ts";

export interface Prepared {
  readonly places: DevLayout;
  readonly topology: Topology;
  /** The service's database login, through the front edge. */
  readonly login: Login;
  /** Variables from the project's files. */
  readonly variables: Variables;
  readonly token: string;
  readonly publicKeys: Readonly<Record<string, string>>;
}

/** Writes topology and secrets to the directory `root`. */
export async function prepare(
  root: string,
  options: {
    readonly folder: string;
    readonly own: Topology | null;
    readonly sessionContinuity?: boolean;
    readonly port: number;
    readonly healthPath: string | null;
  },
  { names, variables }: ProjectFiles,
): Promise<Prepared> {
  const { own, folder, healthPath, port } = options;
  const [configured] = databasesIn(own);
  const role = configured?.owner ?? names.role ?? defaultRole;
  const database = configured?.name ?? names.database ?? defaultRole;
  const client = {
    role: reservedRoles.includes(role) || role.startsWith("pg_") ? defaultRole : role,
    database: ["postgres", "template0", "template1"].includes(database) ? defaultRole : database,
  };
  const places = await planLayout({
    root,
    folder,
    own,
    sessionContinuity: options.sessionContinuity,
    front: port,
    healthPath,
    client,
    id: randomBytes(6).toString("hex"),
  });
  const { layout, front } = places;
  prepareDirectories(layout);
  const topology = compileLayout(layout.topologyText, layout.topologyFile);
  const { token, publicKeys, postgres } = loadOrMakeSecrets(layout.secretsDir);
  // The default role has its password in another file.
  const isDefault = client.role === defaultRole;
  const password = isDefault ? postgres.app : (names.password ?? postgres.app);
  if (!isDefault)
    writeFileSync(join(layout.secretsDir, "roles.json"), JSON.stringify({ [client.role]: password }), {
      mode: 0o600,
    });
  const login = { host: "127.0.0.1", port: front.sql, ...client, password };
  return { places, topology, login, variables, token, publicKeys };
}

export interface ServiceCommand {
  readonly command: readonly string[];
  readonly folder: string;
  /** Returns a region's command prefix. Called at each start. */
  readonly prefixIn: (region: string) => readonly string[];
  readonly onEnd: (region: string, how: string) => void;
}

export function processesOf(prepared: Prepared, service: ServiceCommand): readonly ProcessSpec[] {
  const { regions } = prepared.places.layout;
  return [
    frontSpec(prepared),
    ...regions.flatMap(({ name, dir }) => regionSpecs(name, dir, prepared, service)),
  ];
}

function regionSpecs(
  region: string,
  dir: string,
  { places, topology, login, variables }: Prepared,
  { command, folder, prefixIn, onEnd }: ServiceCommand,
): readonly ProcessSpec[] {
  const proxy = places.proxies[region];
  if (!proxy) return [];
  return [
    {
      name: `door ${region}`,
      role: "door",
      region,
      args: [programFile("src/lab/dev/service-proxy-main.ts"), JSON.stringify(proxy)],
      env: {},
      logFile: join(dir, "logs", "door.log"),
      readyText: '"ready":true',
    },
    {
      name: `service ${region}`,
      role: "service",
      region,
      ...argvOf(command),
      get prefix() {
        return prefixIn(region);
      },
      cwd: folder,
      env: environmentOf({
        region,
        port: proxy.port,
        login: { ...login, port: proxy.sql.listen },
        additionalDatabases: additionalDatabases(topology),
        variables,
        pidFile: join(dir, "service.pid"),
      }),
      logFile: join(dir, "logs", "service.log"),
      readyText: "",
      mark: proxy.mark,
      startsLater: true,
      onEnd: (how) => onEnd(region, how),
    },
  ];
}

function frontSpec({ places: { layout, front }, topology, token, publicKeys }: Prepared): ProcessSpec {
  const dir = join(layout.root, frontRegion);
  mkdirSync(dir, { recursive: true });
  const config = writeEdgeConfig(
    { topology, region: frontRegion, stateDir: join(dir, "state") },
    { token, publicKeys },
    null,
    { accessLog: { file: front.accessLog } },
  );
  return {
    name: `edge on port ${front.http}`,
    role: "edge",
    region: frontRegion,
    args: [programFile("src/edge/main.ts"), "--config", config],
    env: {},
    logFile: join(dir, "edge.log"),
    readyText: "edge-started",
  };
}
