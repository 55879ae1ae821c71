/** A bucket on three sites with the recipe's settings. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { copyFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { sha256, signForAws } from "../../../../src/host/network/aws-signature.ts";
import { missingForNetworks } from "../../../../src/lab/scenarios/requirements.ts";
import { eventually } from "../../../eventually.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { fetchOk } from "./ordeal.ts";
import { otherThan, regions, startSite } from "./site.ts";

const program = "/opt/holdfast-applications/bin/garage";
const example = (name: string) => new URL(`../../../../examples/whole-application/${name}`, import.meta.url);
const hosts = [...regions, "eu-north"];
const key = {
  id: `GK${randomBytes(12).toString("hex")}`,
  secret: randomBytes(32).toString("hex"),
  sessionToken: "",
};

test("a bucket in Garage survives a site", { timeout: 600_000 }, async (t) => {
  if (isLeftOut(t, [...missingForNetworks(), ...(existsSync(program) ? [] : [program])])) return;
  const site = await startSite(t, {
    commands: { bucket: "exec sh $ROOT/garage.sh garage.toml" },
    servers: {
      garage: `until [ -e garage.toml ]; do sleep 0.2; done; exec ${program} -c garage.toml server`,
    },
    hasWitnessServers: true,
    healthPath: "/",
    dataStore: () => ({ followingState: [{ run: "bucket", replicatesItself: true }] }),
  });
  const { world } = site.lab;
  // Garage asks the nearest site first, so that is the one whose loss it notices.
  site.lab.setRoundTrips([
    [0, 70, 100],
    [70, 0, 100],
    [100, 100, 0],
  ]);
  copyFileSync(example("garage.sh"), join(site.root, "garage.sh"));
  const settingsOf = (host: string) => join(site.root, host, "garage.toml");
  const secret = randomBytes(32).toString("hex");
  for (const host of hosts) {
    const settings = readFileSync(example("garage.toml"), "utf8")
      .replaceAll("/var/lib/garage", join(site.root, host))
      .replace(/rpc_secret_file.*/, `rpc_secret = "${secret}"`)
      .replace("10.1.0.5", world.region(host).host)
      .replace("127.0.0.1:3900", "0.0.0.0:3900");
    writeFileSync(settingsOf(host), settings);
  }
  const garage = async (host: string, ...args: string[]) =>
    (
      await promisify(execFile)("env", [
        ...world.region(host).prefix,
        program,
        "-c",
        settingsOf(host),
        ...args,
      ])
    ).stdout.trim();
  for (const host of hosts)
    await eventually(`Garage in ${host}`, 30_000, () => garage(host, "status").then(Boolean, () => false));
  for (const host of hosts) {
    const id = await garage(host, "node", "id", "--quiet");
    if (host !== "eu-west") await garage("eu-west", "node", "connect", id);
    await garage("eu-west", "layout", "assign", "--zone", host, "--capacity", "1G", id.slice(0, 16));
  }
  await garage("eu-west", "layout", "apply", "--version", "1");
  await eventually("the bucket", 30_000, () =>
    garage("eu-west", "bucket", "create", "uploads").then(Boolean, () => false),
  );
  await garage("eu-west", "key", "import", "--yes", "-n", "shop", key.id, key.secret);
  await garage("eu-west", "bucket", "allow", "--read", "--write", "uploads", "--key", "shop");
  await site.untilHealthy();

  const s3 = (host: string, method: string, name: string, body = "") => {
    const url = new URL(`http://${world.region(host).host}:3900/uploads/${name}`);
    const headers = signForAws(
      {
        method,
        url,
        payload: sha256(body),
        headers: { "x-amz-content-sha256": sha256(body) },
        region: "garage",
        service: "s3",
        at: new Date(),
      },
      key,
    );
    return fetchOk(url.href, { method, headers, ...(body && { body }) });
  };
  const contentOf = (name: string) => name.padEnd(20_000);

  await t.test("a node that is down is in the status, and no switchover goes there", async () => {
    const to = otherThan(site.primary());
    await site.stopServer(to, "garage", "SIGKILL");
    await eventually("the warning", 60_000, () => site.copiesIn(to)[0]?.code === "failing");
    assert.match(await site.statusText(), /by morning .*the copy of bucket is failing/);
    assert.equal((await site.holdfast("switchover", "--to", to)).code, 5);
    site.startServer(to, "garage");
    await site.untilHealthy();
  });

  await t.test("a lost site takes no acknowledged object with it, and uploads continue", async () => {
    const [lost, survivor] = [site.primary(), otherThan(site.primary())];
    const acknowledged: { name: string; host: string; at: number; tookMs: number }[] = [];
    const failedAtSurvivor: string[] = [];
    const uploads: Promise<unknown>[] = [];
    const upload = (host: string) => {
      const [name, since] = [`file-${uploads.length}`, performance.now()];
      const done = s3(host, "PUT", name, contentOf(name)).then(
        () => acknowledged.push({ name, host, at: performance.now(), tookMs: performance.now() - since }),
        (error: Error) => host === survivor && failedAtSurvivor.push(error.message),
      );
      uploads.push(done);
    };
    // Pings decide which site is the nearest, and come every 15 s.
    for (let left = 100; left > 0; left--, await sleep(200)) upload(lost);
    const lostAt = performance.now();
    await site.lose(lost);
    const failover = eventually(
      "the failover",
      60_000,
      () => site.primary() === survivor && site.lease()?.phase === "committed",
    ).then(() => performance.now());
    for (let left = 150; left > 0; left--, await sleep(200)) upload(survivor);
    await Promise.all(uploads);

    const after = acknowledged.filter(({ host }) => host === survivor);
    const ms = (value: number) => `${Math.round(value)} ms`;
    t.diagnostic(
      `the database took writes after ${ms((await failover) - lostAt)}, and the bucket after ${ms((after[0]?.at ?? Number.NaN) - lostAt)}`,
    );
    t.diagnostic(
      `the slowest upload took ${ms(Math.max(...after.map(({ tookMs }) => tookMs)))}; ${after.filter(({ tookMs }) => 1500 < tookMs).length} of ${after.length} were slow`,
    );
    assert.deepEqual(failedAtSurvivor, []);
    assert.ok(after.length < acknowledged.length);
    const read = async ({ name }: { name: string }) =>
      assert.equal(await (await s3(survivor, "GET", name)).text(), contentOf(name));
    for (let from = 0; from < acknowledged.length; from += 10)
      await Promise.all(acknowledged.slice(from, from + 10).map(read));
    assert.equal((await site.status()).dataStores[0]?.lastMove?.stateLoss, undefined);
  });
});
