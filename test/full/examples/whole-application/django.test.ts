/** Django with uploads on disk, a Celery worker and its scheduler, as in the guide. */
import assert from "node:assert/strict";
import { copyFileSync, existsSync, globSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { findSingletons } from "../../../../src/host/singleton-processes.ts";
import { missingForNetworks } from "../../../../src/lab/scenarios/requirements.ts";
import { eventually } from "../../../eventually.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { fetchOk, runOrdeal } from "./ordeal.ts";
import { otherThan, regions, sshServer, startSite, uploadsCommand, valkey } from "./site.ts";

const bin = "/opt/holdfast-applications/bin";
const programs = [`${bin}/gunicorn`, `${bin}/celery`, "/usr/sbin/sshd"];
const python = `until [ -e $ROOT/shop.py ]; do sleep 0.2; done; PYTHONPATH=$ROOT exec ${bin}/python -m`;

test("Django and Celery move with their primary", { timeout: 900_000 }, async (t) => {
  if (isLeftOut(t, [...missingForNetworks(), ...programs.filter((one) => !existsSync(one))])) return;
  const site = await startSite(t, {
    commands: {
      uploads: uploadsCommand,
      valkey: "exec $ROOT/valkey-role.sh 6379 $PWD/valkey-state",
      worker: `${python} celery -A shop worker --concurrency 1`,
      scheduler: `${python} celery -A shop beat`,
    },
    servers: { ssh: sshServer, valkey, web: `${python} gunicorn --bind 0.0.0.0:8080 --workers 2 shop` },
    healthPath: "/healthz",
    dataStore: (hosts) => ({
      followingState: [{ run: "uploads", rejoinEvery: "5s" }, { run: "valkey" }],
      singletons: [{ run: "worker" }, { run: "scheduler" }],
      tcpRoutes: [
        {
          name: "valkey",
          listen: Object.fromEntries(regions.map((region) => [`edge-${region}`, `${hosts[region]}:6380`])),
          targets: Object.fromEntries(regions.map((region) => [region, `${hosts[region]}:6379`])),
        },
      ],
    }),
  });
  copyFileSync(new URL("shop.py", import.meta.url), join(site.root, "shop.py"));
  await eventually("the site", 60_000, () =>
    fetchOk(`${site.edge(site.primary())}/migrate`).then(Boolean, () => false),
  );

  const events = async (kind: string, edge: string) =>
    (await (await fetchOk(`${edge}/events/${kind}`)).json()) as string[];
  const producer = (kind: string, states: readonly string[]) => ({
    states,
    pauseMs: 100,
    async write(id: string, edge: string) {
      const body = new FormData();
      body.set("file", new Blob([id.padEnd(20_000)]), id);
      await fetchOk(`${edge}/upload`, { method: "POST", body });
    },
    async missing(ids: readonly string[], edge: string) {
      return [...new Set(ids).difference(new Set(await events(kind, edge)))];
    },
  });
  // A job also fails if its file was lost.
  const producers = { upload: producer("upload", ["uploads"]), job: producer("job", ["uploads", "valkey"]) };
  const acknowledged = await runOrdeal(t, site, producers, async () => {
    const region = site.primary();
    for (const { pid } of findSingletons(site.lab.world.region(region).member?.dataDir ?? ""))
      process.kill(pid, "SIGTERM");
    // At SIGTERM, gunicorn would reset the connections that it has not accepted yet.
    site.reloadServer(region, "web");
  });

  await t.test("the returned host has set aside every upload that the failover lost", async () => {
    const missing = await producers.upload.missing(
      [...(acknowledged.get("upload")?.keys() ?? [])],
      site.edge(site.primary()),
    );
    const aside = globSync(join(site.root, otherThan(site.primary()), "uploads-state/set-aside/*/*")).map(
      (file) => basename(file),
    );
    assert.deepEqual(
      missing.filter((id) => !aside.includes(id)),
      [],
    );
    assert.match(await site.statusText(), /has set aside data/);
  });

  await t.test("the scheduler has run in every epoch", async () => {
    const epochs = new Set(await events("tick", site.edge(site.primary())));
    assert.equal(epochs.size, site.lease()?.epoch);
  });
});
