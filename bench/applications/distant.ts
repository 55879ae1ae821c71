/** Runs an application instead of the demo's service, in regions with networks of their own. */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseAllDocuments, stringify } from "yaml";
import { compileLayout } from "../../src/lab/layout.ts";
import type { World } from "../../src/lab/world.ts";
import { User } from "./user.ts";
import { applications } from "./visits.ts";

const healthPaths = { django: "/admin/login/", gitea: "/assets/img/logo.svg" };
type Name = keyof typeof healthPaths;

/** Gives the service of the lab's topology every default. */
export function withPlainService(name: Name): typeof compileLayout {
  return (text, file) => {
    const documents = parseAllDocuments(text).map((document) => document.toJS());
    const service = documents.find(({ kind }) => kind === "Service");
    const { objectives, dataStores, endpoints } = service.spec;
    for (const endpoint of endpoints) endpoint.healthPath = healthPaths[name];
    service.spec = { objectives, dataStores, endpoints };
    const plain = documents.map((document) => stringify(document)).join("---\n");
    writeFileSync(file, plain);
    return compileLayout(plain, file);
  };
}

/** Returns a logged-in user at the edge of each region. */
export async function startApplication(
  world: World,
  name: Name,
  location: string,
  stack: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<readonly User[]> {
  const cwd = join(world.layout.root, name);
  mkdirSync(cwd);
  const password = randomBytes(12).toString("hex");
  const script = fileURLToPath(new URL(`${name}.sh`, import.meta.url));
  const users: User[] = [];
  for (const { name: region } of world.layout.regions) world.one(region, "service").stop();
  for (const { name: region, host, ports, prefix } of world.layout.regions) {
    const database = new URL(world.databaseUrl(ports.edgeTcp, host));
    const env = {
      ...process.env,
      USER_PASSWORD: password,
      REGION: region,
      BIND: host,
      PORT: String(ports.service),
      PGHOST: host,
      PGPORT: database.port,
      PGUSER: database.username,
      PGPASSWORD: decodeURIComponent(database.password),
      PGDATABASE: database.pathname.slice(1),
    };
    const child = spawn("env", [...prefix, "sh", script, location], {
      cwd,
      env,
      stdio: ["ignore", "ignore", "inherit"],
    });
    stack.defer(() => void child.kill());
    while (!(await fetch(`http://${host}:${ports.service}${healthPaths[name]}`).catch(() => null))) {
      if (child.exitCode !== null) throw new Error(`${name} exited in ${region}`);
      await sleep(300, undefined, { signal });
    }
    console.error(`${name} runs in ${region}`);
    users.push(new User(`user${users.length}`, ports.edge, 0, host));
  }
  for (const user of users) await applications[name].logIn(user, password);
  return users;
}
