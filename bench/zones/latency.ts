/** The latency of a one-row commit with Holdfast and with plain PostgreSQL, on the same machines and in alternating rounds. */
import { execFile } from "node:child_process";
import { appendFileSync, chownSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { discover, findOsUser } from "../../src/adapters/adapters.ts";
import type { Installation } from "../../test/cli/installation/installation.ts";
import { median } from "../shared/median.ts";

/** Short turns, so that a busy moment of the disk affects all paths alike. */
const commitsPerTurn = 100;
const measureForMs = 20_000;

/** Path -> median in ms. The client runs on the machine west, which must have the primary. */
export async function commitLatencies(
  site: Installation,
  synchronous: readonly string[],
  asynchronous: readonly string[],
): Promise<Readonly<Record<string, number>>> {
  await using plain = await startPlain(site, 6001, synchronous, asynchronous);
  const paths = Object.entries({
    "plain, the same standbys": plain.url,
    "Holdfast, at PostgreSQL": site.databaseUrl("west", 7434),
    "Holdfast, through edge and gate": site.databaseUrl("west"),
  }).map(([name, url]) => ({ name, url: `${url}?sslmode=disable`, medians: [] as number[] }));
  const script = join(site.home, "commit.sql");
  writeFileSync(script, "insert into commits values (1);\n");
  for (const { url } of paths)
    await on(site, "west", "psql", url, "-c", "create table if not exists commits (n int)");
  for (const until = performance.now() + measureForMs; performance.now() < until;)
    for (const { url, medians } of paths) {
      const run = on(site, "west", "pgbench", "-n", `-t${commitsPerTurn}`, "-f", script, "--log", url);
      await run;
      const log = join(site.home, `pgbench_log.${run.child.pid}`);
      const lines = readFileSync(log, "utf8").trim().split("\n");
      medians.push(median(lines.map((line) => Number(line.split(" ")[2]) / 1000)));
      rmSync(log);
    }
  return Object.fromEntries(paths.map(({ name, medians }) => [name, median(medians)]));
}

/** Commits wait for any one of the synchronous standbys. */
async function startPlain(
  site: Installation,
  port: number,
  synchronous: readonly string[],
  asynchronous: readonly string[],
) {
  const standbys = [...synchronous, ...asynchronous];
  const account = findOsUser(undefined);
  const { found, advice } = await discover({ account });
  if (found === null) throw new Error(advice);
  const root = join(site.home, `plain-${port}`);
  mkdirSync(root);
  chownSync(root, account.uid, account.gid);
  const asOwner = ["setpriv", `--reuid=${account.uid}`, `--regid=${account.gid}`, "--clear-groups"];
  const run = (machine: string, program: string, ...args: string[]) =>
    on(site, machine, ...asOwner, join(found.binDir, program), "-D", join(root, machine), ...args);
  const configure = (machine: string, file: string, ...lines: string[]) =>
    appendFileSync(join(root, machine, file), `${lines.join("\n")}\n`);
  const primary = site.machines.address("west");
  await run("west", "initdb", "-U", "app", "--no-sync", "--data-checksums");
  configure("west", "pg_hba.conf", "host all,replication all samenet trust");
  configure(
    "west",
    "postgresql.conf",
    `port = ${port}`,
    "listen_addresses = '*'",
    "unix_socket_directories = ''",
    `synchronous_standby_names = 'ANY 1 (${synchronous.map((name) => `"${name}"`).join(", ")})'`,
  );
  for (const machine of standbys) {
    await on(site, machine, "cp", "-a", join(root, "west"), join(root, machine));
    await on(site, machine, ...asOwner, "touch", join(root, machine, "standby.signal"));
    configure(
      machine,
      "postgresql.conf",
      `primary_conninfo = 'host=${primary} port=${port} user=app application_name=${machine}'`,
    );
  }
  const machines = ["west", ...standbys];
  for (const machine of machines) await run(machine, "pg_ctl", "-l", join(root, `${machine}.log`), "start");
  return {
    url: `postgres://app@${primary}:${port}/postgres`,
    async [Symbol.asyncDispose]() {
      await Promise.all(machines.map((machine) => run(machine, "pg_ctl", "-m", "immediate", "stop")));
      rmSync(root, { recursive: true });
    },
  };
}

function on(site: Installation, machine: string, ...command: string[]) {
  const [program = "", ...args] = [...site.machines.prefix(machine), ...command];
  return promisify(execFile)(program, args, { cwd: site.home, timeout: 60_000 });
}
