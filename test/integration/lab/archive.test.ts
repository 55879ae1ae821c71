/**
 * An archive under load: a region dies, one freezes, and a primary switches over. Any time can still be
 * restored from each destination.
 */

import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import pg from "pg";
import {
  openDestination,
  planRestore,
  readCatalogue,
  restoreFromArchive,
  systemClock,
  verifyArchive,
} from "../../../src/adapters/adapters.ts";
import { statusOf } from "../../../src/cli/fetch-status.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { readyIn } from "../../../src/features/restore/decisions.ts";
import { digest } from "../../../src/host/digest.ts";
import { startDemo } from "../../../src/lab/demo.ts";
import { dropAndRestore, untilRestorable } from "../../../src/lab/dropped-table.ts";
import { inject } from "../../../src/lab/faults.ts";
import { type S3Server, startS3, whyNoS3 } from "../../adapters/objects/s3-server.ts";
import { installations } from "../../adapters/postgres/lab.ts";
import { outdatedLines } from "../../guide-examples.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { thoroughTest } from "../../thorough.ts";

/** The number of times to restore from each destination, besides the latest. Each takes some seconds. */
const moments = Number(process.env.HOLDFAST_MOMENTS ?? 1);
/** If the number is set, the test runs on every installed PostgreSQL version. */
const installed = (await installations()).slice(0, process.env.HOLDFAST_MOMENTS ? undefined : 1);

interface Row {
  readonly n: number;
  readonly sent: number;
  /** null: the outcome is unknown. */
  done: number | null;
}

function demoIn(folder: string | null, signal: AbortSignal, s3: S3Server | null = null) {
  return startDemo({
    profile: "fast",
    witness: false,
    store: "embedded",
    rtoMs: 5000,
    rpoMs: 0,
    folder,
    stateFile: null,
    withLoad: false,
    rates: { orders: 20, reads: 5 },
    version: "test",
    signal,
    reportProgress: () => undefined,
    archive: (root) => {
      mkdirSync(join(root, "archive"), { mode: 0o711, recursive: true });
      return {
        places: [
          { name: "near", to: { kind: "folder", region: "eu-north", path: join(root, "archive") } },
          ...(s3 ? [{ name: "far", to: s3.place }] : []),
        ],
      };
    },
    compile: (text, file) => {
      const compiled = compileTopology({ text, file, baseDir: "/" }, digest);
      assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
      return compiled.topology;
    },
  });
}

/** Writes rows in sequence to the current primary, until the signal aborts. */
async function write(url: string, rows: Row[], signal: AbortSignal): Promise<void> {
  let client: pg.Client | null = null;
  while (!signal.aborted) {
    const row: Row = { n: rows.length, sent: Date.now(), done: null };
    try {
      if (client === null) {
        client = new pg.Client({ connectionString: url, connectionTimeoutMillis: 3000, query_timeout: 5000 });
        client.on("error", () => undefined);
        await client.connect();
        await client.query("create table if not exists moments (n int primary key, filler text)");
      }
      rows.push(row);
      await client.query("insert into moments values ($1, repeat('x', 2000))", [row.n]);
      row.done = Date.now();
    } catch {
      void client?.end().catch(() => undefined);
      client = null;
      await sleep(50);
    }
    await sleep(3);
  }
  await client?.end().catch(() => undefined);
}

for (const { name, binDir } of installed)
  thoroughTest(
    `${name}: after a region kill, a freeze and a switchover under load, any time is restored exactly from a directory and from a bucket`,
    {
      timeout: 600_000,
    },
    async (t) => {
      const scratch = temporaryDirectory(t);
      // PostgreSQL runs as another user.
      chmodSync(scratch, 0o755);
      await using s3 = whyNoS3 === "" ? await startS3() : null;
      if (!s3) t.diagnostic(`only from a folder: ${whyNoS3}`);
      const signal = AbortSignal.timeout(580_000);
      process.env.HOLDFAST_PG_BIN = binDir;
      const demo = await demoIn(null, signal, s3);
      const rows: Row[] = [];
      const writing = new AbortController();
      try {
        const { world, topology } = demo;
        const [store] = topology.dataStores;
        const places = (store?.archive?.places ?? []).map((one) => openDestination(one, "orders-db"));
        for (const place of places)
          while ((await readCatalogue(place, signal)).backups.length === 0)
            await sleep(200, undefined, { signal });
        const from = Date.now();
        const north = world.region("eu-north");
        const written = write(world.databaseUrl(north.ports.edgeTcp, north.host), rows, writing.signal);
        await sleep(4000);
        await demo.rehearse({ fault: "region-kill", region: null, durationMs: 6000 });
        await demo.rehearse({ fault: "region-freeze", region: null, durationMs: 4000 });
        await demo.rehearse({ fault: "switchover", region: null, durationMs: null });
        await sleep(3000);
        const until = Date.now();
        // Later commits show that everything before them is archived.
        for (const place of places) await untilArchived(place, until, signal);
        writing.abort();
        await written;
        assert.ok(rows.filter(({ done }) => done !== null).length > 1000);
        for (const place of places) {
          const { timelines } = await readCatalogue(place, signal);
          t.diagnostic(`${place.title}: ${timelines.size} timelines`);
          assert.ok(3 < timelines.size);
          assert.ok([...timelines.values()].every(({ major }) => name.includes(` ${major} `)));
          assert.deepEqual((await verifyArchive(place, () => undefined, signal)).damages, []);
        }
        for (const place of places)
          for (let left = moments; left >= 0; left--) {
            const to = left === 0 ? until : Math.round(from + Math.random() * (until - from));
            t.diagnostic(await requireMoment(place, to, rows, scratch, signal));
          }
      } finally {
        writing.abort();
        await demo.close();
      }
    },
  );

async function untilArchived(
  place: ReturnType<typeof openDestination>,
  to: number,
  signal: AbortSignal,
): Promise<void> {
  while (!(await planRestore(place, to, signal).catch(() => null))?.isProven)
    await sleep(500, undefined, { signal });
}

/** Each is a request to the store, at which the sending agent is killed. */
const steps = [
  ["the record of a timeline", /^PUT .*\/timelines\//],
  ["the history of a timeline", /^PUT .*\.history/],
  ["a part of a segment", /^PUT .*\/[0-9A-F]{24}\.[0-9A-F]{8}-/],
  ["a whole segment", /^PUT .*\/[0-9A-F]{24}\.zst/],
  ["the removal of parts", /^DELETE .*\/wal\//],
  ["a piece of a base backup", /^PUT .*\/base\.tar\.000002/],
  ["the record of a base backup", /^PUT .*\/backups\//],
  ["a trial restore", /^GET .*\/base\.tar\.000002/],
] as const;

thoroughTest(
  "an agent killed during each step leaves no gap, and a trial restore passes afterwards",
  {
    skip: whyNoS3 || false,
    timeout: 600_000,
  },
  async (t) => {
    await using s3 = await startS3();
    const signal = AbortSignal.timeout(580_000);
    const started = demoIn(null, signal, s3);
    const observation = async () => {
      const { topology, world } = await started;
      const status = await statusOf(topology, join(world.layout.secretsDir, "token"));
      return status?.archives?.find(({ place }) => place === "far");
    };
    const left = new Set(steps);
    s3.disturb(async (method, path): Promise<"pass"> => {
      const step = [...left].find(([, pattern]) => pattern.test(`${method} ${path}`));
      const by = step && (await observation())?.by;
      if (!step || !by || !left.delete(step)) return "pass";
      t.diagnostic(`the agent of ${by} is killed at ${step[0]}`);
      await inject((await started).world, "agent-kill", by, 0);
      return "pass";
    });
    const demo = await started;
    const rows: Row[] = [];
    const writing = new AbortController();
    const scratch = temporaryDirectory(t);
    chmodSync(scratch, 0o755);
    try {
      const { ports, host } = demo.world.region("eu-north");
      const url = demo.world.databaseUrl(ports.edgeTcp, host);
      const written = write(url, rows, writing.signal);
      while (!(await observation())?.from) await sleep(500, undefined, { signal });
      // Creates a second timeline. A kill may change the primary during the drill, which then stops early.
      while (left.has(steps[1]) && !signal.aborted)
        await demo
          .rehearse({ fault: "switchover", region: null, durationMs: null })
          .catch((error) => t.diagnostic(String(error)));
      while (left.size > 0 || !(await observation())?.proof) await sleep(500, undefined, { signal });
      assert.equal((await observation())?.proof?.problem, "");
      const place = openDestination({ name: "far", to: s3.place }, "orders-db");
      const to = Date.now();
      await untilArchived(place, to, signal);
      writing.abort();
      await written;
      assert.deepEqual((await verifyArchive(place, () => undefined, signal)).damages, []);
      t.diagnostic(await requireMoment(place, to, rows, scratch, signal));
    } finally {
      writing.abort();
      t.diagnostic(`steps that did not come: ${[...left].map(([step]) => step).join(", ") || "none"}`);
      await demo.close();
    }
  },
);

/** Restores that time, and compares it with the client's records. Resolves with a summary for the test's output. */
async function requireMoment(
  place: ReturnType<typeof openDestination>,
  to: number,
  rows: readonly Row[],
  scratch: string,
  signal: AbortSignal,
): Promise<string> {
  const plan = await planRestore(place, to, signal);
  assert.ok(plan.isProven);
  const folder = mkdtempSync(join(scratch, "restored-"));
  const request = { place, plan, folder, binDir: undefined, runAs: undefined, clock: systemClock };
  const { server } = await restoreFromArchive({ ...request, onProgress: () => undefined }, signal);
  try {
    const found = await server
      .ask<"n">("orders", "select n from public.moments", 10_000, signal)
      .catch((error) => {
        // Before the first row there was no table.
        if (rows.some(({ done }) => done !== null && done <= to)) throw error;
        return [];
      });
    const have = new Set(found.map(({ n }) => Number(n)));
    const missing = rows.filter(({ n, done }) => done !== null && done <= to && !have.has(n));
    const late = rows.filter(({ n, sent }) => to < sent && have.has(n));
    const where = `${place.title} at ${new Date(to).toISOString()}`;
    assert.deepEqual([missing.slice(0, 3), late.slice(0, 3)], [[], []], where);
    return `${where}: ${have.size} rows, timeline ${plan.timeline}`;
  } finally {
    await server[Symbol.asyncDispose]();
    rmSync(folder, { recursive: true, force: true });
  }
}

thoroughTest("the restore of a dropped table prints what the guide shows", { timeout: 120_000 }, async () => {
  const signal = AbortSignal.timeout(110_000);
  const demo = await demoIn(null, signal);
  try {
    const { world, topology } = demo;
    const lines: string[] = [];
    await dropAndRestore({ world, topology, signal, reportProgress: (line) => lines.push(line) });
    const output = lines.join("\n").replaceAll(world.layout.root, "/var/lib/holdfast");
    for (const flag of ["--to", "--table", "--end"])
      assert.deepEqual(outdatedLines("point-in-time-recovery", `restore ${flag}`, output), [], output);
  } finally {
    await demo.close();
  }
});

test("under load, a data store is restored in place in all regions, and the restore can be undone", {
  timeout: 400_000,
}, async (t) => {
  const root = temporaryDirectory(t);
  chmodSync(root, 0o755);
  const signal = AbortSignal.timeout(380_000);
  const demo = await demoIn(root, signal);
  const rows: Row[] = [];
  const writing = new AbortController();
  try {
    const { world, topology } = demo;
    const [place] = (topology.dataStores[0]?.archive?.places ?? []).map((one) =>
      openDestination(one, "orders-db"),
    );
    assert.ok(place);
    while ((await readCatalogue(place, signal)).backups.length === 0) await sleep(200, undefined, { signal });
    const north = world.region("eu-north");
    const url = world.databaseUrl(north.ports.edgeTcp, north.host);
    const written = write(url, rows, writing.signal);
    const acknowledged = () => rows.filter(({ done }) => done !== null).length;
    const more = async (count: number) => {
      for (const goal = acknowledged() + count; acknowledged() < goal;)
        await sleep(20, undefined, { signal });
    };
    const order = async (...args: readonly string[]) => {
      const token = ["--token-file", join(root, "secrets", "token"), "--reason", "a test"];
      const { stdout, stderr } = await promisify(execFile)(process.execPath, [
        ...["src/cli/cli.ts", ...args, "--topology", join(root, "holdfast.yaml"), ...token],
      ]);
      t.diagnostic(`${stderr}${stdout}`);
    };
    const restore = (...args: readonly string[]) =>
      order("restore", ...args, "--secrets-dir", join(root, "secrets"));
    const newest = async () =>
      [...(await readCatalogue(place, signal)).timelines.values()].at(-1)?.timeline ?? 0;
    const found = async () => {
      const client = new pg.Client({ connectionString: url });
      await client.connect();
      const { rows: there } = await client.query<{ n: number }>("select n from moments");
      await client.end();
      return new Set(there.map(({ n }) => n));
    };
    await more(100);
    const to = Date.now();
    await more(100);
    await untilRestorable(place, signal);
    // The target time is two timelines back.
    const first = await newest();
    await order("switchover");
    await order("failback");
    while ((await newest()) < first + 2) await sleep(200, undefined, { signal });
    // The directory's host cannot know whether the primary has mounted it.
    writeFileSync(join(root, "region"), "REGION=eu-north\n");
    await assert.rejects(
      restore("--to", new Date(to).toISOString(), "--in-place", "--plan"),
      /is in eu-west: run "holdfast switchover orders-db --to eu-north" first/,
    );
    rmSync(join(root, "region"));
    const askedAt = Date.now();
    await restore("--to", new Date(to).toISOString(), "--in-place");
    const restoredAt = Date.now();
    await more(50);
    // The archive continues with the restored data.
    while ((await newest()) < first + 3) await sleep(200, undefined, { signal });
    const lookedAt = Date.now();
    const have = await found();
    assert.deepEqual(
      rows.filter(({ n, done }) => done !== null && done <= to && !have.has(n)).slice(0, 3),
      [],
    );
    const between = ({ sent, done }: Row) => to < sent && done !== null && done < askedAt;
    assert.deepEqual(rows.filter((row) => between(row) && have.has(row.n)).slice(0, 3), []);
    const isLater = ({ sent, done }: Row) => restoredAt < sent && done !== null && done < lookedAt;
    assert.deepEqual(rows.filter((row) => isLater(row) && !have.has(row.n)).slice(0, 3), []);
    await restore("--back");
    writing.abort();
    await written;
    const back = await found();
    assert.deepEqual(
      rows.filter(({ n, sent, done }) => done !== null && sent < to && !back.has(n)).slice(0, 3),
      [],
    );
    assert.ok(
      rows.filter(between).every(({ n }) => back.has(n)),
      "today's data is back",
    );
  } finally {
    writing.abort();
    await demo.close();
  }
});

thoroughTest(
  "if a region is lost during its restore, the next primary handles the request",
  {
    timeout: 300_000,
  },
  async (t) => {
    const root = temporaryDirectory(t);
    chmodSync(root, 0o755);
    const signal = AbortSignal.timeout(280_000);
    const demo = await demoIn(root, signal);
    try {
      const { world, topology } = demo;
      const [place] = (topology.dataStores[0]?.archive?.places ?? []).map((one) =>
        openDestination(one, "orders-db"),
      );
      assert.ok(place);
      while ((await readCatalogue(place, signal)).backups.length === 0)
        await sleep(200, undefined, { signal });
      const north = world.region("eu-north");
      const url = world.databaseUrl(north.ports.edgeTcp, north.host);
      const ask = async (text: string) => {
        const client = new pg.Client({ connectionString: url, connectionTimeoutMillis: 30_000 });
        await client.connect();
        try {
          return await client.query(text);
        } finally {
          await client.end();
        }
      };
      await ask("create table kept as select 1 as n");
      const to = Date.now() + 1;
      while (Date.now() <= to) await sleep(1);
      await ask("drop table kept");
      await untilRestorable(place, signal);
      const options = ["--topology", join(root, "holdfast.yaml"), "--secrets-dir", join(root, "secrets")];
      const token = ["--token-file", join(root, "secrets", "token"), "--reason", "a test"];
      const moment = ["--to", new Date(to).toISOString(), "--in-place"];
      const command = spawn(
        process.execPath,
        ["src/cli/cli.ts", "restore", ...moment, ...options, ...token],
        {
          stdio: ["ignore", "pipe", "pipe"],
        },
      );
      let output = "";
      const ended = once(command, "close");
      command.stdout.on("data", (text) => (output += text));
      command.stderr.on("data", (text) => (output += text));
      const isRestoring = () =>
        [...demo.observer.seen.requests.values()].some(({ detail }) => detail.startsWith("restoring from"));
      while (!isRestoring()) {
        assert.equal(command.exitCode, null, output);
        await sleep(10, undefined, { signal });
      }
      const lost = await inject(world, "region-kill", "eu-west", 10_000);
      const [code] = await ended;
      assert.equal(code, 0, output);
      assert.ok(!output.includes(readyIn("pg-west").detail), "it was lost before it was ready");
      assert.equal((await ask("select n from kept")).rowCount, 1);
      await lost.end(signal);
    } finally {
      await demo.close();
    }
  },
);

thoroughTest(
  "after the loss of every member and the control store, the data store is restored from its archive alone",
  {
    timeout: 300_000,
  },
  async (t) => {
    const root = temporaryDirectory(t);
    chmodSync(root, 0o755);
    const signal = AbortSignal.timeout(280_000);
    const before = await demoIn(root, signal);
    const urlOf = ({ world }: typeof before) => world.databaseUrl(world.region("eu-west").ports.edgeTcp);
    try {
      const [place] = (before.topology.dataStores[0]?.archive?.places ?? []).map((one) =>
        openDestination(one, "orders-db"),
      );
      assert.ok(place);
      while ((await readCatalogue(place, signal)).backups.length === 0)
        await sleep(200, undefined, { signal });
      const client = new pg.Client({ connectionString: urlOf(before) });
      await client.connect();
      await client.query("create table kept as select n from generate_series(1, 1000) n");
      const keptAt = Date.now();
      // Once this commit is archived, the one before it is too.
      await client.query("create table later (n integer)");
      await client.end();
      const isArchived = () =>
        planRestore(place, null, signal).then(
          ({ stop }) => keptAt <= Date.parse(stop.lastCommitAt ?? ""),
          () => false,
        );
      while (!(await isArchived())) await sleep(200, undefined, { signal });
    } finally {
      await before.close();
    }
    for (const name of readdirSync(root))
      if (!["archive", "secrets", "holdfast.yaml"].includes(name))
        rmSync(join(root, name), { recursive: true });
    const options = ["--topology", join(root, "holdfast.yaml"), "--secrets-dir", join(root, "secrets")];
    execFileSync(
      process.execPath,
      ["src/cli/cli.ts", "restore", "--to", "latest", "--as-first", ...options],
      {
        stdio: ["ignore", "pipe", "pipe"],
      },
    );
    const after = await demoIn(root, signal);
    try {
      const client = new pg.Client({ connectionString: urlOf(after) });
      await client.connect();
      const { rows } = await client.query("select count(*)::int as n from kept");
      assert.equal(rows[0]?.n, 1000);
      await client.query("insert into kept values (0)");
      await client.end();
    } finally {
      await after.close();
    }
  },
);
