/**
 * Active-active replication with real agents, edges and PostgreSQL: each region accepts writes, whatever
 * happens to the others.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { Client } from "pg";
import { loadOrMakeSecrets } from "../../../src/adapters/adapters.ts";
import type { LostVersion } from "../../../src/core/model/database/active-active.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { inject } from "../../../src/lab/faults.ts";
import { type LabLayout, layOut } from "../../../src/lab/layout.ts";
import type { World } from "../../../src/lab/world.ts";
import { startBrowser } from "../../console/browser.ts";
import { eventually } from "../../eventually.ts";
import { newWorld } from "../../lab/world.ts";

const root = mkdtempSync(join(tmpdir(), "hf-"));
let layout: LabLayout;
let world: World;
/** Mirrors the table: product -> quantity. */
const followed = new Map<string, number>();
const follower = createServer((request, response) => {
  void json(request).then((event) => {
    const { subject, data } = event as { subject: string; data?: { quantity: number } };
    if (data) followed.set(subject, data.quantity);
    response.writeHead(204).end();
  });
});

/** Writes like a service of the region: through its edge, in its own session. */
async function ask(region: string, text: string): Promise<readonly Record<string, unknown>[]> {
  const { ports } = world.region(region);
  const client = new Client({ connectionString: world.databaseUrl(ports.edgeTcp), query_timeout: 15_000 });
  client.on("error", () => undefined);
  await client.connect();
  try {
    return (await client.query(text)).rows;
  } finally {
    await client.end();
  }
}

const where = "select current_setting('cluster_name') as name";
const cart = "select product, quantity from carts order by product";

async function sameEverywhere(expected: readonly object[]): Promise<void> {
  for (const { name } of layout.regions)
    await eventually(`${name} has ${JSON.stringify(expected)}`, 30_000, async () => {
      const rows = await ask(name, cart).catch(() => null);
      return JSON.stringify(rows) === JSON.stringify(expected);
    });
}

/** Waits for each region's own member, because another region accepts its writes meanwhile. */
async function untilServedLocally(): Promise<void> {
  for (const { name } of layout.regions)
    await eventually(`${name} takes writes`, 60_000, async () => {
      const rows = await ask(name, where).catch(() => []);
      return rows[0]?.name === world.region(name).member?.name;
    });
}

async function askAgent(region: string, path: string): Promise<string> {
  const { token } = loadOrMakeSecrets(layout.secretsDir);
  const response = await fetch(`http://127.0.0.1:${world.region(region).ports.agent}${path}`, {
    headers: { authorization: `Bearer ${token}` },
  });
  return response.text();
}

const add = (region: string, product: string) =>
  ask(
    region,
    `insert into carts values ('${product}', 1) on conflict (product) do update set quantity = carts.quantity + 1`,
  );

before(
  async () => {
    chmodSync(root, 0o755);
    follower.listen(0, "127.0.0.1");
    await once(follower, "listening");
    const events = `http://127.0.0.1:${(follower.address() as AddressInfo).port}/changes`;
    layout = await layOut({
      ...({ root, profile: "fast", witness: false, store: "embedded", rtoMs: 10_000 } as const),
      tables: { carts: { rule: "last-writer", columns: { quantity: "counter" }, events } },
    });
    world = newWorld(layout);
    await world.start(AbortSignal.timeout(120_000));
    await untilServedLocally();
    await ask(
      "eu-west",
      "create table carts (product text primary key, quantity integer not null, note text)",
    );
    for (const { name } of layout.regions)
      await eventually(`${name} has the table`, 60_000, () =>
        ask(name, cart).then(
          () => true,
          () => false,
        ),
      );
  },
  { timeout: 200_000 },
);

after(
  async () => {
    await world?.close();
    follower.close();
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  },
  { timeout: 60_000 },
);

test("each region writes to its own PostgreSQL, and every region gets all rows", {
  timeout: 120_000,
}, async () => {
  const names = await Promise.all(layout.regions.map(async ({ name }) => (await ask(name, where))[0]?.name));
  assert.deepEqual(names, ["pg-west", "pg-central", "pg-north"]);
  for (const { name } of layout.regions) await add(name, "tea");
  await sameEverywhere([{ product: "tea", quantity: 3 }]);
  await eventually("another system has them too", 30_000, async () => followed.get("tea") === 3);
  const view = JSON.parse(await askAgent("eu-west", "/v1/status")) as StatusView;
  assert.deepEqual(
    view.dataStores.map(({ partOf, primary, takeover }) => [partOf, primary?.region, takeover?.needs]),
    ["eu-west", "eu-central", "eu-north"].map((region) => ["orders-db", region, "nothing"]),
  );
  const noLag =
    /holdfast_shared_behind_seconds\{data_store="orders-db-eu-west",shared="orders-db",region="eu-west",from="eu-north"\} 0/;
  await eventually("the metrics show no lag", 30_000, async () =>
    noLag.test(await askAgent("eu-west", "/metrics")),
  );
});

test("a version that lost a conflict is restored in the console, and applies in all regions", {
  timeout: 120_000,
}, async () => {
  // While this transaction locks the row, the other region's note waits.
  const { ports } = world.region("eu-west");
  const gift = new Client({ connectionString: world.databaseUrl(ports.edgeTcp) });
  await gift.connect();
  await gift.query("begin; update carts set note = 'gift' where product = 'tea'");
  await ask("eu-central", "update carts set note = 'fragile' where product = 'tea'");
  // A region sees a version lose only if it reads the other region's row before that region has merged the two.
  // eu-west reads commits in order, so it has read the note once it has a later row.
  const hasMarker = async () =>
    (await ask("eu-west", "select from carts where product = 'marker'")).length > 0;
  await add("eu-central", "marker");
  await eventually("eu-west has read the other note", 30_000, hasMarker);
  await ask("eu-central", "delete from carts where product = 'marker'");
  // A table lock that is next in line keeps eu-west from merging until eu-central has read its row.
  const locker = new Client({ connectionString: world.databaseUrl(ports.edgeTcp) });
  await locker.connect();
  const locked = locker.query("begin; lock table carts in share mode");
  const queued =
    "select from pg_locks where relation = 'carts'::regclass and mode = 'ShareLock' and cardinality(pg_blocking_pids(pid)) = 1";
  await eventually("the lock is next", 30_000, async () => (await ask("eu-west", queued)).length > 0);
  await gift.query("commit");
  await locked;
  const lostInCentral = async () =>
    (JSON.parse(await askAgent("eu-central", "/v1/lost-versions")) as LostVersion[]).find(
      ({ values }) => values?.note === "gift",
    );
  await eventually(
    "the other region sees it lose",
    30_000,
    async () => (await lostInCentral()) !== undefined,
  );
  await Promise.all([gift.end(), locker.end()]);
  const noteIn = async (region: string) =>
    (await ask(region, "select note from carts where product = 'tea'"))[0]?.note;
  await eventually("the later note wins", 30_000, async () => (await noteIn("eu-west")) === "fragile");
  const { token } = loadOrMakeSecrets(layout.secretsDir);
  const browser = await startBrowser();
  try {
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${ports.agent}/console/#/data&token=${encodeURIComponent(token)}`);
    const row = page.locator("#lost-versions tr", { hasText: "note = gift" });
    await row.getByRole("button", { name: "Bring back" }).click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Your name").fill("Ada");
    await dialog.getByRole("button", { name: "Bring back" }).click();
    await dialog.getByText("The lost version of carts tea was brought back.").waitFor();
    await dialog.getByRole("button", { name: "Close" }).click();
    await row.waitFor({ state: "detached" });
  } finally {
    await browser.close();
  }
  for (const { name } of layout.regions)
    await eventually(`${name} has it`, 30_000, async () => (await noteIn(name)) === "gift");
  await eventually("the decision is known in the other region", 30_000, async () => {
    return (await lostInCentral())?.settled === "brought back by Ada";
  });
});

test("an isolated region without the control store keeps accepting writes, which are merged afterwards", {
  timeout: 120_000,
}, async () => {
  const signal = AbortSignal.timeout(100_000);
  const store = await inject(world, "store-loss", "eu-west", 30_000);
  const others = await Promise.all(
    ["eu-central", "eu-north"].map((region) => inject(world, "region-kill", region, 30_000)),
  );
  // Several leases long.
  const until = performance.now() + 8000;
  let added = 0;
  for (; performance.now() < until; added++) {
    await add("eu-west", "alone");
    assert.equal((await ask("eu-west", where))[0]?.name, "pg-west");
  }
  await store.end(signal);
  await Promise.all(others.map((other) => other.end(signal)));
  await sameEverywhere([
    { product: "alone", quantity: added },
    { product: "tea", quantity: 3 },
  ]);
  await eventually("another system has all steps", 60_000, async () => followed.get("alone") === added);
});

test("after an agent restarts without the control store, its clients write in another region, and return with the store", {
  timeout: 120_000,
}, async () => {
  // The other regions have just restarted, and need the control store until they serve again.
  await untilServedLocally();
  const store = await inject(world, "store-loss", "eu-west", 100_000);
  await add("eu-west", "restart");
  const rows = await ask("eu-west", cart);
  world.one("eu-west", "agent").stop()();
  const servedBy = async () => (await ask("eu-west", where).catch(() => []))[0]?.name;
  await eventually("eu-central serves eu-west", 30_000, async () => (await servedBy()) === "pg-central");
  // Only the control store can tell that the host was not replaced, so its primary stays fenced for several leases.
  for (const until = performance.now() + 8000; performance.now() < until;)
    assert.equal(await servedBy(), "pg-central");
  await add("eu-west", "restart");
  await store.end(AbortSignal.timeout(10_000));
  await eventually("eu-west serves again", 60_000, async () => (await servedBy()) === "pg-west");
  await sameEverywhere(rows.map((row) => (row.product === "restart" ? { ...row, quantity: 2 } : row)));
});

test("a region that lost its data is rebuilt, and its clients write to another region meanwhile", {
  timeout: 120_000,
}, async () => {
  // It returned last, and may not have all rows yet.
  const before = await ask("eu-west", cart);
  const startAgent = world.one("eu-central", "agent").stop();
  await world.endPostgres("eu-central");
  const { member } = world.region("eu-central");
  assert.ok(member);
  rmSync(member.dataDir, { recursive: true });
  rmSync(`${member.dataDir}.holdfast`, { recursive: true });
  startAgent();
  const served = new Set<unknown>();
  await eventually("eu-central takes writes again", 60_000, async () => {
    const rows = await ask("eu-central", where).catch(() => []);
    if (rows[0]) served.add(rows[0].name);
    return served.has("pg-central");
  });
  assert.ok(1 < served.size, "another region took them while it had no data");
  await sameEverywhere(before);
  await add("eu-central", "tea");
  await sameEverywhere(before.map((row) => (row.product === "tea" ? { ...row, quantity: 4 } : row)));
  assert.doesNotMatch(await askAgent("eu-west", "/v1/status"), /rows differed/);
});
