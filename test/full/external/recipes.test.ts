/** The recipes for external data stores with real servers, 70 ms apart, under an application's load. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { chmodSync, cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { packageDirectory } from "../../../src/host/program-file.ts";
import { missingForNetworks } from "../../../src/lab/scenarios/requirements.ts";
import { Installation } from "../../cli/installation/installation.ts";
import { type Engine, engines, openPool, port } from "./engines.ts";

const skip = missingForNetworks().join("; ") || false;
const regions = ["west", "east"];

/** The databases and applications that the team runs itself. */
function teamOf({ machines, home }: Installation, engine: Engine) {
  const directory = (region: string) => join(home, machines.address(region));
  const url = (region: string, at: number) =>
    `${engine.scheme}://app:app@${machines.address(region)}:${at}/shop`;
  for (const [name, text] of Object.entries(engine.files))
    writeFileSync(join(home, name), text.replaceAll("$HOME", home), { mode: 0o755 });
  cpSync(join(packageDirectory, "examples/external"), home, { recursive: true });
  const command = { run: [join(home, `${engine.name}.sh`), join(home, engine.argument)], as: "nobody" };
  process.env.HOLDFAST_COMMANDS = join(home, "commands.yaml");
  writeFileSync(process.env.HOLDFAST_COMMANDS, JSON.stringify({ database: command }), { mode: 0o644 });
  for (const region of regions) {
    mkdirSync(directory(region));
    chmodSync(directory(region), 0o777);
  }
  const shell = (region: string, script: string) => {
    const user = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"];
    const env = { PATH: process.env.PATH, WEST: machines.address("west"), EAST: machines.address("east") };
    return promisify(execFile)(
      "env",
      [...machines.prefix(region), "unshare", "--ipc", ...user, "sh", "-ec", script],
      { cwd: directory(region), env, timeout: 90_000 },
    );
  };
  return {
    shell,
    unreachable: join(directory("west"), "unreachable"),
    start: (region: string, script: string) =>
      shell(
        region,
        `${script}; rm -f job code; mkfifo job code
        (set +e; while read -r line < job; do sh -c "$line"; echo $? > code; done) > jobs.log 2>&1 &`,
      ),
    startApplication: (region: string) =>
      spawn(
        "env",
        [
          ...machines.prefix(region),
          process.execPath,
          join(import.meta.dirname, "application.ts"),
          url(region, 7306),
        ],
        { stdio: "ignore" },
      ),
    async rowsIn(region: string) {
      const pool = openPool(url(region, port));
      return new Set(await pool.ids("select id from orders").finally(() => void pool.end()));
    },
  };
}

let lastId = 0;

/** Sends 50 requests a second to both edges during `work`. Every third one writes. */
async function underLoad({ machines }: Installation, work: () => Promise<unknown>) {
  const send = async (id: number) => {
    const [method, startedAt] = [id % 3 ? "GET" : "POST", performance.now()];
    const url = `http://${machines.address(regions[id % 2] ?? "")}:7480/orders/${id}`;
    const error = await fetch(url, { method, signal: AbortSignal.timeout(20_000) }).then(
      async (response) => `${response.ok ? "" : response.status}${await response.text()}`,
      String,
    );
    return { id, method, error, ms: Math.round(performance.now() - startedAt) };
  };
  const sent: ReturnType<typeof send>[] = [];
  const timer = setInterval(() => sent.push(send(++lastId)), 20);
  await sleep(2000)
    .then(work)
    .then(() => sleep(3000))
    .finally(() => clearInterval(timer));
  const results = await Promise.all(sent);
  const failed = results.filter(({ error }) => error);
  return {
    failedReads: failed.filter(({ method }) => method === "GET"),
    written: results.flatMap(({ id, method, error }) => (method === "POST" && !error ? id : [])),
    text: `${failed.length} of ${results.length} requests failed, and the slowest took ${Math.max(...results.map(({ ms }) => ms))} ms`,
  };
}

for (const engine of engines)
  test(`Holdfast moves an external ${engine.name}`, { skip }, async (t) => {
    using site = new Installation([...regions, "north"]);
    const { machines } = site;
    await machines.connect(site.home, 70);
    const team = teamOf(site, engine);
    await Promise.all([
      team.start("west", engine.createPrimary).then(() => team.start("east", engine.createReplica)),
      site
        .init("--no-postgres", "--service", "8080")
        .then(() => Promise.all(["east", "north"].map((host) => site.join("west", host)))),
    ]);
    const [application] = regions.map(team.startApplication);
    await site.apply("west", (topology) =>
      topology
        .set("Service", { dataStores: ["crm"], objectives: { availability: "99.9%", rto: "1m", rpo: "5s" } })
        .add("ExternalDataStore", "crm", {
          rpo: "5s",
          members: regions.map((region) => ({
            region,
            address: `${machines.address(region)}:${port}`,
          })) as never,
          commands: { status: "database", fence: "database", promote: "database", rejoin: "database" },
          listen: Object.fromEntries(
            regions.map((region) => [`edge-${region}`, `${machines.address(region)}:7306`]),
          ),
        }),
    );
    const untilProtected = (region: string) =>
      site.until(
        "east",
        `${region} is a protected primary`,
        ({ primary, takeover }) => primary?.region === region && takeover?.needs === "nothing",
      );
    await untilProtected("west");
    t.diagnostic((await site.run("east", "status")).stdout);
    for (const command of ["readiness", "plan leave west"]) {
      const { stdout, stderr } = await site.try("east", ...command.split(" "));
      assert.match(stdout, /crm/, stderr);
      t.diagnostic(stdout);
    }

    for (const [command, region] of [
      ["switchover", "east"],
      ["failback", "west"],
    ] as const)
      await t.test(`a ${command} loses no row, and fails no GET`, async (step) => {
        const { written, failedReads, text } = await underLoad(site, () => site.run("east", command));
        step.diagnostic(text);
        await untilProtected(region);
        const rows = await team.rowsIn(region);
        assert.ok(50 < written.length);
        assert.deepEqual(
          written.filter((id) => !rows.has(id)),
          [],
        );
        assert.deepEqual(failedReads.slice(0, 3), []);
      });

    await t.test("a restart of the application promotes nothing", async () => {
      await underLoad(site, async () => {
        application?.kill();
        await sleep(14_000);
        team.startApplication("west");
      });
      assert.equal((await untilProtected("west")).epoch, 3);
    });

    await t.test("after the loss of its region, the old primary gets no write", async (step) => {
      writeFileSync(team.unreachable, "");
      await machines.powerOff(["west"]);
      await site.until("east", "the status asks for a confirmation", ({ external }) =>
        JSON.stringify(external).includes("holdfast approve crm --confirm-off west"),
      );
      step.diagnostic((await site.try("east", "status")).stdout);
      await site.run("east", "approve", "crm", "--confirm-off", "west");
      // The worst order: a writable database and an edge with its stored table, before the link.
      await team.start("west", engine.startWritable);
      const before = await team.rowsIn("west");
      team.startApplication("west");
      site.boot("west");
      const { written } = await underLoad(site, async () => {
        await sleep(15_000);
        rmSync(team.unreachable);
        assert.deepEqual(await team.rowsIn("west"), before);
        machines.heal();
        await site.until(
          "east",
          "west is fenced",
          ({ members: [west], external }) =>
            west?.streaming || JSON.stringify(external).includes("has not rejoined"),
        );
      });
      const rows = await team.rowsIn("east");
      assert.deepEqual(
        [...written, ...(await team.rowsIn("west"))].filter((id) => !rows.has(id)),
        [],
      );
      if (engine.copyAnew) await team.shell("west", engine.copyAnew);
      await untilProtected("east");
    });

    await t.test("the death of only the database leads to a failover", async (step) => {
      const startedAt = performance.now();
      await team.shell("east", engine.kill);
      const { epoch } = await site.until("west", "west writes", ({ primary }) => primary?.region === "west");
      step.diagnostic(`promoted after ${Math.round(performance.now() - startedAt)} ms`);
      const { written } = await underLoad(site, async () => {});
      const rows = await team.rowsIn("west");
      assert.ok(0 < written.length && written.every((id) => rows.has(id)));
      step.diagnostic((await site.run("west", "incident", "review", `crm-${epoch}`)).stdout);
    });
    site.hasPassed = true;
  });
