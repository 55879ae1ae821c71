/** A deployment with the real schema and pgbench's tables on an old PostgreSQL, and clients that count what an upgrade costs them. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { until } from "../../src/adapters/postgres/until.ts";
import { compileTopology } from "../../src/core/config/spec.ts";
import { digest } from "../../src/host/digest.ts";
import { programFile } from "../../src/host/program-file.ts";
import { type DemoOptions, startDemo } from "../../src/lab/demo.ts";
import { clientLocationsOf, untilRedundant } from "../../src/lab/drill.ts";
import { startLoad } from "../../src/lab/load/load.ts";
import { createRealGlobals, dumpOf, loadRealSchema } from "../fixtures/real-schema.ts";

/** Debian's programs, or those that `scripts/install-test-parts.sh` takes from conda-forge. Empty: there are none. */
export function programsOf(major: number): string {
  const roots = ["/usr/lib/postgresql", "/opt/holdfast-postgres"];
  return roots.map((root) => `${root}/${major}/bin`).find((path) => existsSync(`${path}/pg_upgrade`)) ?? "";
}

function run(program: string, args: readonly string[]) {
  const { promise, resolve } = Promise.withResolvers<{ code: unknown; output: string }>();
  const child = execFile(program, args, (error, stdout, stderr) =>
    resolve({ code: error ? error.code : 0, output: stdout + stderr }),
  );
  return Object.assign(promise, { child });
}

interface Options extends Partial<DemoOptions> {
  readonly from: number;
  readonly to: number;
  readonly megabytes: number;
  readonly signal: AbortSignal;
}

export type OldDeployment = Awaited<ReturnType<typeof startOldDeployment>>;

export async function startOldDeployment({ from, to, megabytes, ...options }: Options) {
  const { signal } = options;
  process.env.HOLDFAST_PG_BIN = programsOf(from);
  process.env.PATH = `${process.env.PATH}:${programsOf(to)}`;
  const demo = await startDemo({
    profile: "balanced",
    witness: false,
    store: "embedded",
    rtoMs: 60_000,
    rpoMs: 0,
    folder: null,
    stateFile: null,
    withLoad: false,
    rates: { orders: 0, reads: 0 },
    version: "test",
    reportProgress() {},
    compile(text, file) {
      const compiled = compileTopology({ text, file, baseDir: "/" }, digest);
      assert.ok(compiled.kind === "valid");
      return compiled.topology;
    },
    ...options,
  });
  const { world, observer, topology } = demo;
  const { root, regions } = world.layout;
  const members = regions.flatMap(({ member, name, ports }) =>
    member ? [{ ...member, region: name, port: ports.postgres }] : [],
  );
  const lease = () => observer.seen.leases.get("orders-db");
  const primary = () => members.find(({ name }) => name === lease()?.holder) ?? assert.fail("no primary");
  const login = ({ dataDir, port } = primary()) => ({
    host: `${dataDir}.holdfast/socket`,
    port,
    user: "holdfast",
    database: "orders",
  });
  const asAdmin = async <T>(act: (client: pg.Client) => Promise<T>) => {
    const client = new pg.Client(login());
    await client.connect();
    try {
      return await act(client);
    } finally {
      await client.end();
    }
  };
  const second = world.region("eu-central");
  const url = world.databaseUrl(second.ports.edgeTcp, second.host);
  const pgbench = (...args: string[]) => run(join(programsOf(to), "pgbench"), [...args, url]);
  const redundant = async () => {
    const isSettled = () =>
      (lease()?.phase === "committed" && lease()?.durable.standbys.length === 2) || undefined;
    await until(isSettled, 100, signal);
    await untilRedundant(observer, topology, 600_000, signal);
  };

  try {
    assert.equal((await pgbench("-i", "-I", "dtGp")).code, 0);
    // On one machine, standbys would replay the tablespace into the primary's directory. So they are seeded afterwards.
    const standbys = members.filter((one) => one !== primary());
    for (const { region, dataDir } of standbys) {
      world.killRegion(region);
      await world.endPostgres(region);
      rmSync(dataDir, { recursive: true });
    }
    await asAdmin(async (client) => {
      await client.query("set synchronous_commit = local");
      await createRealGlobals(client, join(root, "fast"));
      await loadRealSchema(client);
      // One row per page: much data from little WAL.
      await client.query(`create table ledger (n int primary key); grant all on ledger to app;
        create table ballast with (fillfactor = 10) as select n, repeat(md5(n::text), 13) from generate_series(1, ${megabytes * 128}) as n`);
      await client.query("vacuum analyze");
    });
    for (const { region } of standbys) await world.returnRegion(region, signal);
    await until(
      () => standbys.every(({ dataDir }) => existsSync(`${dataDir}/postmaster.pid`)) || undefined,
      100,
      signal,
    );
    await redundant();
  } catch (error) {
    await demo.close();
    throw error;
  }

  const holdfast = (...args: string[]) => run(process.execPath, [programFile("src/cli/cli.ts"), ...args]);
  let written = 0;
  const ledger = () =>
    asAdmin(async (client) =>
      (await client.query<{ n: number }>("select n from ledger")).rows.map(({ n }) => n),
    );

  /** Runs `work` under pgbench, HTTP requests, and a session that remembers each acknowledged row. */
  async function underLoad(work: () => Promise<void>) {
    await using load = startLoad({
      run: `run${written}`,
      places: clientLocationsOf(world),
      recordFile: join(root, "load.json"),
      ordersPerSecond: 10,
      readsPerSecond: 10,
      attemptTimeoutMs: 120_000,
      deadlineMs: 120_000,
    });
    const bench = pgbench("-n", "-N", "-c", "4", "-R", "40", "-M", "prepared", "-T", "3600");
    const pool = new pg.Pool({ connectionString: url, max: 1 });
    const sqlErrors: string[] = [];
    pool.on("error", ({ message }) => sqlErrors.push(message));
    const acknowledged: number[] = [];
    let [pauseMs, isOver] = [0, false];
    const writing = (async () => {
      for (; !isOver; await sleep(20)) {
        const startedAt = performance.now();
        await pool.query("insert into ledger values ($1)", [++written]).then(
          () => acknowledged.push(written),
          (error: Error) => sqlErrors.push(error.message),
        );
        pauseMs = Math.max(pauseMs, Math.round(performance.now() - startedAt));
      }
    })();
    try {
      await work();
    } finally {
      isOver = true;
      // pgbench takes this signal as the end of its duration.
      bench.child.kill("SIGALRM");
      await writing;
      await pool.end();
    }
    const [{ code, output }, { requests }] = await Promise.all([bench, load.stop()]);
    if (code !== 0 || !/failed transactions: 0 /.test(output)) sqlErrors.push(output);
    const stored = new Set(await ledger());
    assert.ok(acknowledged.length > 0 && requests.length > 0);
    return {
      pauseMs,
      sqlErrors,
      requests: requests.length,
      lost: acknowledged.filter((n) => !stored.has(n)),
      failedRequests: requests
        .filter(({ failure, tries }) => failure !== "" || tries > 1)
        .map(
          ({ kind, failure, dueAt, doneAt }) =>
            `${kind}: ${failure || "retried"} after ${Math.round(doneAt - dueAt)} ms`,
        ),
    };
  }

  return {
    demo,
    members,
    lease,
    primary,
    asAdmin,
    redundant,
    underLoad,
    ledger,
    holdfast,
    upgrade: (args = "") =>
      holdfast(
        "upgrade",
        "postgres",
        "orders-db",
        ...args.split(" ").filter(Boolean),
        "--state",
        world.ownStateFile,
      ),
    majors: () => members.map(({ dataDir }) => Number(readFileSync(join(dataDir, "PG_VERSION"), "utf8"))),
    /** The whole schema, and the rows of the fixture. From version 16, a view on one table does not qualify its columns. */
    dump: async (member = primary()) =>
      (await dumpOf(login(member), ["--exclude-table-data=public.*"])).map((line) =>
        line.replace(/\b(open_)?orders\.(?=total|customer_id)/g, ""),
      ),
    [Symbol.asyncDispose]: () => demo.close(),
  };
}
