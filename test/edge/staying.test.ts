/** Users stay with the region and version that first served them. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { edgeConfig, folder, startHere } from "./parts/edges.ts";
import { startOrigin } from "./parts/origins.ts";
import { patient, service, signed, table, target } from "./parts/tables.ts";

const named = (name: string) =>
  startOrigin(({ url }, response) => {
    if (url === "/login") response.setHeader("set-cookie", `sid=${randomUUID()}; Path=/; Max-Age=60`);
    response.end(name);
  });

async function visit(url: string, cookie = "") {
  const response = await fetch(url, { headers: { cookie } });
  const set = response.headers.getSetCookie();
  return { by: await response.text(), set, cookie: set.map((one) => one.split(";")[0]).join("; ") };
}

test("a session stays in the region of its login, from every edge, until that region is drained", async () => {
  using here = folder();
  using there = folder();
  await using west = await named("west");
  await using central = await named("central");
  await using one = await startHere(edgeConfig(here.path));
  await using other = await startHere(edgeConfig(there.path, { name: "edge-central", region: "central" }));
  const traffic = { affinity: { kind: "cookie", name: "sid" } } as const;
  const services = {
    orders: service([target("west", west.port), target("central", central.port)], {
      traffic,
      rules: patient,
    }),
  };
  for (const edge of [one, other]) await edge.apply(signed(table(1, { services })));
  for (let user = 0; user < 15; user++) {
    const { cookie, set } = await visit(`${one.http}/login`);
    assert.match(set[1] ?? "", /^holdfast-route-orders=west\.\w+; Path=\/; Max-Age=60$/);
    for (const edge of [one, other])
      assert.deepEqual(await visit(edge.http, cookie), { by: "west", set: [], cookie: "" });
  }
  const { cookie } = await visit(`${one.http}/login`);
  await one.apply(
    signed(table(2, { services, regions: { west: "drained", central: "active", east: "standby" } })),
  );
  assert.equal((await visit(one.http, cookie)).by, "central");
});

test("during a canary each user keeps one version, and afterwards the cookie is ignored", async () => {
  using state = folder();
  await using old = await named("1");
  await using canary = await named("2");
  await using edge = await startHere(edgeConfig(state.path));
  const targets = [
    { ...target("west", old.port), version: "1" },
    { ...target("west", canary.port, 0.5), version: "2", isTrial: true },
  ];
  await edge.apply(signed(table(1, { services: { orders: service(targets, { rules: patient }) } })));
  const cookies = new Map<string, string>();
  for (let user = 0; user < 30; user++) {
    const { by, cookie } = await visit(edge.http);
    cookies.set(by, cookie);
    assert.deepEqual(await visit(edge.http, cookie), { by, set: [], cookie: "" });
  }
  assert.equal(cookies.size, 2);
  await edge.apply(
    signed(table(2, { services: { orders: service([target("west", old.port)], { rules: patient }) } })),
  );
  assert.deepEqual(await visit(edge.http, cookies.get("2")), { by: "1", set: [], cookie: "" });
});
