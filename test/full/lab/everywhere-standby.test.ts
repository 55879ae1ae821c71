/**
 * Active-active replication in which a region's part has a standby, with real agents, edges and PostgreSQL.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { Client } from "pg";
import { loadOrMakeSecrets } from "../../../src/adapters/adapters.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { inject } from "../../../src/lab/faults.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { eventually } from "../../eventually.ts";
import { newWorld } from "../../lab/world.ts";

test("the standby takes over with the writes that no other region had, and no event is missing", {
  timeout: 400_000,
}, async (t) => {
  const root = mkdtempSync(join(tmpdir(), "hf-"));
  chmodSync(root, 0o755);
  /** Product -> quantity. */
  const followed = new Map<string, number>();
  let status = 204;
  const follower = createServer((request, response) => {
    json(request).then(
      (event) => {
        const { subject, data } = event as { subject: string; data: { quantity: number } };
        if (status === 204) followed.set(subject, Math.max(followed.get(subject) ?? 0, data.quantity));
        response.writeHead(status).end();
      },
      // The sender was killed.
      () => undefined,
    );
  }).listen(0, "127.0.0.1");
  await once(follower, "listening");
  const events = `http://127.0.0.1:${(follower.address() as AddressInfo).port}/changes`;
  const plain = await layOut({
    ...({ root, profile: "fast", witness: false, store: "embedded", rtoMs: 10_000 } as const),
    tables: { carts: { columns: { quantity: "counter" }, events } },
  });
  const topologyText = plain.topologyText.replace(/( +)- name: pg-north\n/, "$&$1  standbyOf: pg-west\n");
  const world = newWorld({ ...plain, topologyText });
  t.after(async () => {
    await world.close();
    follower.close();
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  });

  /** Through the edge of the region. */
  const ask = async (region: string, text: string) => {
    const connectionString = world.databaseUrl(world.region(region).ports.edgeTcp);
    const client = new Client({ connectionString, query_timeout: 30_000 });
    client.on("error", () => undefined);
    await client.connect();
    try {
      return (await client.query(text)).rows;
    } finally {
      await client.end();
    }
  };
  const answers = (region: string, text: string, expected: string) =>
    eventually(`${region} says ${expected}`, 90_000, async () => {
      const rows = await ask(region, text).catch(() => []);
      return rows.map((row) => Object.values(row).join(" ")).join(", ") === expected;
    });
  const server = "select current_setting('cluster_name')";
  const cart = "select product, quantity from carts order by product";
  const add = (region: string, product: string) =>
    ask(
      region,
      `insert into carts values ('${product}', 1) on conflict (product) do update set quantity = carts.quantity + 1`,
    );
  const statusOf = async (region: string) => {
    const headers = { authorization: `Bearer ${loadOrMakeSecrets(plain.secretsDir).token}` };
    const url = `http://127.0.0.1:${world.region(region).ports.agent}/v1/status`;
    return (await (await fetch(url, { headers })).json()) as StatusView;
  };
  /** Resolves with the regions of the primary and of the standby, which a busy machine may have swapped. */
  const untilProtected = async () => {
    let pair: readonly string[] = [];
    await eventually("the standby could take over", 90_000, async () => {
      const { primary, takeover } = (await statusOf("eu-north").catch(() => null))?.dataStores[0] ?? {};
      pair = [primary?.region ?? "", takeover?.region ?? ""];
      return takeover?.needs === "nothing" && pair.toSorted().join() === "eu-north,eu-west";
    });
    return pair as readonly [string, string];
  };
  const memberIn = (region: string) => world.region(region).member?.name ?? "";
  const signal = AbortSignal.timeout(380_000);

  await world.start(signal);
  await untilProtected();
  await answers("eu-central", server, "pg-central");
  await ask("eu-west", "create table carts (product text primary key, quantity integer not null)");
  await answers("eu-central", "select count(*) from carts", "0");
  for (const region of ["eu-west", "eu-central"]) await add(region, "oolong");
  for (const region of ["eu-north", "eu-central"]) await answers(region, cart, "oolong 2");
  await eventually("events come", 60_000, async () => followed.get("oolong") === 2);

  // Neither the other region nor the event receiver gets the next writes.
  status = 503;
  const away = await inject(world, "region-kill", "eu-central", 30_000);
  await untilProtected();
  for (const product of ["oolong", "sencha"]) await add("eu-west", product);
  const [first, second] = await untilProtected();
  const killed = await inject(world, "region-kill", first, 30_000);
  await answers(second, server, memberIn(second));
  await add(second, "oolong");
  status = 204;
  await away.end(signal);
  await answers("eu-central", server, "pg-central");
  await add("eu-central", "oolong");
  for (const region of [second, "eu-central"]) await answers(region, cart, "oolong 5, sencha 1");
  await eventually("events have all", 90_000, async () => [...followed].join() === "oolong,5,sencha,1");

  await killed.end(signal);
  await untilProtected();
  assert.doesNotMatch(JSON.stringify(await statusOf(second)), /rows differed/);
  // The control store is in all regions, also in those that may hold no rows.
  const control = dirname(plain.storeFile);
  for (const file of readdirSync(control, { withFileTypes: true }).filter((one) => one.isFile()))
    assert.ok(!readFileSync(join(control, file.name)).includes("oolong"), file.name);
});
