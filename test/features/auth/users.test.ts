/** Users and tokens at the agent API: authorization, attribution and two-person confirmation. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { parseAuditEntry } from "../../../src/core/auth/chain.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { type OpenRegion, openRegion, openSharedStore } from "./region.ts";

const switchover = { kind: "switchover", dataStore: "orders-db", toRegion: "central", by: "mallory" };
const loss = { ...switchover, kind: "allow-data-loss", toRegion: null, ifEpoch: 7, why: "west is gone" };

async function scene(t: TestContext, ...names: readonly string[]) {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const regions: OpenRegion[] = [];
  for (const name of ["west", ...names]) regions.push(await openRegion(root, name, store));
  t.after(async () => {
    for (const region of regions) await region.close();
    await store.close();
  });
  const [west, other = west] = regions;
  assert.ok(west);
  return { root, store, west, other: other as typeof west };
}

async function until(isSo: () => boolean): Promise<void> {
  await eventually(String(isSo), 10_000, isSo, 10);
}

test("a record names the authenticated user, whatever the client claims", async (t) => {
  const { west } = await scene(t);
  const shared = west.secrets.token;
  const alone = await west.ask(shared, "POST", "/v1/requests", switchover);
  assert.equal(alone.json.by, "mallory", "as before there were people");
  const lead = await west.add("lead", "operator");
  assert.equal((await west.ask(lead, "POST", "/v1/requests", switchover)).json.by, "lead");
  const host = await west.ask(shared, "POST", "/v1/requests", { ...switchover, by: "lead" });
  assert.equal(host.json.by, "lead (shared token)");
});

test("a denied action names its rule, and is audited at most once a minute", async (t) => {
  const { west } = await scene(t);
  const vera = await west.add("vera", "viewer");
  for (let tries = 0; tries < 3; tries++) {
    const { status, json } = await west.ask(vera, "POST", "/v1/requests", switchover);
    assert.equal(status, 403);
    assert.match(json.detail, /^rule "switchover" .*: needs operator or admin, and vera is viewer$/);
  }
  await west.audit.reconcile();
  const lines = await west.audit.read(0, 100);
  assert.equal(lines.filter((line) => line.includes('"outcome":"refused"')).length, 1);
});

test("a user scoped to a service or region can act only within it", async (t) => {
  const { west } = await scene(t);
  const near = await west.add("near", "operator", { regions: ["west"] });
  const far = await west.ask(near, "POST", "/v1/requests", switchover);
  assert.match(far.json.detail, /near is limited to west, and this action concerns central/);
  assert.equal(
    (await west.ask(near, "POST", "/v1/requests", { ...switchover, toRegion: "west" })).status,
    202,
  );
  const shop = await west.add("shop", "operator", { services: ["shop"] });
  const foreign = await west.ask(shop, "PUT", "/v1/levels/orders", { level: 1, by: "x" });
  assert.match(foreign.json.detail, /limited to shop, and this action concerns orders/);
  assert.equal((await west.ask(shop, "GET", "/v1/status")).status, 200);
});

test("an action that may lose data needs a second user, who may confirm in another region", async (t) => {
  const { west, other } = await scene(t, "central");
  const lead = await west.add("lead", "admin");
  const deputy = await west.add("deputy", "approver");
  const asked = await west.ask(lead, "POST", "/v1/requests", loss);
  assert.deepEqual([asked.status, asked.json.code], [403, "HOLDFAST_REQUEST_NEEDS_SECOND"]);
  assert.match(asked.json.detail, /deputy can run "holdfast auth confirm [0-9a-f]{6}"/);
  assert.equal(west.handlers.records.size, 0);
  const id = /confirm (\w+)/.exec(asked.json.detail)?.[1];
  await until(() => other.told().proposals?.[0]?.id === id);

  const own = await other.ask(lead, "POST", `/v1/proposals/${id}`, {});
  assert.match(own.json.detail, /another user has to confirm it/);
  const host = await other.ask(other.secrets.token, "POST", `/v1/proposals/${id}`, {});
  assert.match(host.json.detail, /the regions' shared token is not a user/);
  const done = await other.ask(deputy, "POST", `/v1/proposals/${id}`, {});
  assert.deepEqual([done.status, done.json.by], [202, "lead, confirmed by deputy"]);
  assert.equal((await other.ask(deputy, "POST", `/v1/proposals/${id}`, {})).status, 404);
});

test("neither the requester nor a service account can confirm an action, even at an agent that has not seen it yet", async (t) => {
  const { root, store, west } = await scene(t);
  const lead = await west.add("lead", "admin");
  const deputy = await west.add("deputy", "approver");
  const pipeline = await west.add("pipeline", "admin", { kind: "service" });
  const before = await store.get("people", AbortSignal.timeout(5000));
  assert.ok(before);
  const deaf = {
    get: store.get.bind(store),
    compareAndSwap: store.compareAndSwap.bind(store),
    watch: async function* () {},
  };
  const late = await openRegion(root, "central", deaf as unknown as typeof store);
  late.people.hear(before);
  const asked = await west.ask(lead, "POST", "/v1/requests", loss);
  const path = `/v1/proposals/${/confirm (\w+)/.exec(asked.json.detail)?.[1]}`;
  const own = await late.ask(lead, "POST", path, {});
  assert.match(own.json.detail, /another user has to confirm it/);
  const machine = await late.ask(pipeline, "POST", path, {});
  assert.match(machine.json.detail, /pipeline is a service account, not a user/);
  assert.equal((await late.ask(deputy, "POST", path, {})).status, 202);
  await late.close();
});

test("every action is audited whatever its idempotency key, and a retried action only once", async (t) => {
  const { west } = await scene(t);
  const oncall = await west.add("oncall", "operator");
  for (const level of [1, 2])
    await west.ask(oncall, "PUT", "/v1/levels/shop", { level, by: "x" }, { "idempotency-key": "same" });
  for (let times = 0; times < 2; times++) await west.ask(oncall, "POST", "/v1/requests", loss);
  await west.audit.reconcile();
  const lines = (await west.audit.read(0, 100)).filter((line) => line.includes('"who":"oncall"'));
  const acts = lines.map((line) => parseAuditEntry(line)?.act);
  assert.deepEqual(acts, ["degrade to level 1", "degrade to level 2", "allow-data-loss"]);
});

test("an admin alone can neither add a potential second user nor create a token for one", async (t) => {
  const { west } = await scene(t);
  const lead = await west.add("lead", "admin");
  const add = {
    act: "add",
    name: "puppet",
    kind: "person",
    services: [],
    regions: [],
    tokenForMs: 0,
  } as const;
  for (const role of ["operator", "approver", "admin"] as const)
    assert.equal((await west.change(lead, { ...add, role })).json.code, "HOLDFAST_REQUEST_NEEDS_SECOND");
  assert.equal((await west.change(lead, { ...add, role: "viewer" })).status, 200);
  // Promoting a viewer does not bypass this.
  assert.equal(
    (await west.change(lead, { ...add, role: "admin" })).json.code,
    "HOLDFAST_REQUEST_NEEDS_SECOND",
  );
  await west.add("deputy", "approver");
  const token = await west.change(lead, { act: "new-token", name: "deputy", forMs: 60_000 });
  assert.equal(token.json.code, "HOLDFAST_REQUEST_NEEDS_SECOND");
});

test("a token stops working when it expires, is revoked, or its account is removed", async (t) => {
  const { west } = await scene(t);
  const status = async (token: string) => {
    const { status, json } = await west.ask(token, "GET", "/v1/status");
    return status === 200 ? "in" : json.detail;
  };
  const lead = await west.add("lead", "admin");
  const guest = await west.add("guest", "operator");
  assert.equal(await status(guest), "in");
  const [first] = west.people.record.accounts.find(({ name }) => name === "guest")?.tokens ?? [];
  assert.ok(first);
  await west.change(lead, { act: "revoke-token", id: first.id });
  assert.match(await status(guest), /the token was revoked/);
  const trainee = await west.add("trainee", "operator");
  await west.change(lead, { act: "remove", name: "trainee" });
  assert.match(await status(trainee), /its account removed/);
  west.clock.shift = 3_600_001;
  assert.match(await status(lead), /token \w+ of lead expired at /);
});

test("users authenticate from the disk cache during a store outage, and are restored to a store that lost them", async (t) => {
  const { root, store, west } = await scene(t);
  const lead = await west.add("lead", "admin");
  await until(() => existsSync(join(west.folder, "people.json")));
  const silent = {
    ...store,
    watch: async function* () {},
    get: async () => Promise.reject(new Error("silent")),
  };
  const again = await openRegion(root, "west", silent as unknown as typeof store);
  assert.equal((await again.ask(lead, "GET", "/v1/status")).status, 200);
  assert.equal((await again.change(lead, { act: "remove", name: "lead" })).status, 503);
  const body = { by: "root", why: "the store is away", forMs: 60_000 };
  const glass = await again.ask(again.secrets.token, "POST", "/v1/break-glass", body);
  assert.equal((await west.ask(glass.json.token, "GET", "/v1/secrets")).status, 200, "at every agent");
  await again.close();

  const record = await store.get("people", AbortSignal.timeout(2000));
  assert.ok(record);
  await store.compareAndSwap("people", record.revision, null, AbortSignal.timeout(2000));
  const later = await openRegion(root, "west", store);
  await later.people.reconcile();
  const back = await store.get("people", AbortSignal.timeout(2000));
  assert.deepEqual(JSON.parse(back?.value ?? ""), JSON.parse(record.value));
  await later.close();
});

test("break-glass access needs neither store nor identity provider, is shown in every region, and expires", async (t) => {
  const { west, other } = await scene(t, "central");
  const lead = await west.add("lead", "admin");
  const body = { by: "root", why: "provider is down", forMs: 60_000 };
  assert.equal((await west.ask(lead, "POST", "/v1/break-glass", body)).status, 403);
  const opened = await west.ask(west.secrets.token, "POST", "/v1/break-glass", body);
  const { token } = opened.json;
  await until(() => other.told().breakGlass?.[0]?.why === "provider is down");
  assert.ok(
    other.log.some((line) => line.startsWith("root (emergency access) has emergency admin access until")),
  );
  const alone = await other.ask(token, "POST", "/v1/requests", loss);
  assert.deepEqual([alone.status, alone.json.by], [202, "root (emergency access)"]);
  other.clock.shift = 60_001;
  assert.match(
    (await other.ask(token, "GET", "/v1/status")).json.detail,
    /access of root \(emergency access\) expired/,
  );
  assert.equal(other.told().breakGlass, undefined);
  await west.ask(west.secrets.token, "POST", "/v1/break-glass", { ...body, forMs: 0 });
  assert.match((await west.ask(token, "GET", "/v1/status")).json.detail, /was revoked/);
});

test("the shared token can be restricted to processes", async (t) => {
  const { west } = await scene(t);
  const shared = west.secrets.token;
  await west.add("lead", "admin");
  assert.equal((await west.change(shared, { act: "shared-token", for: "processes" })).status, 200);
  const refused = await west.ask(shared, "POST", "/v1/requests", switchover);
  assert.match(refused.json.detail, /the regions' shared token is for processes.*PEOPLE-4/);
  const question = { from: "central", dataStore: "orders-db", epoch: 7, revision: 1 };
  assert.equal((await west.ask(shared, "POST", "/v1/peer", question)).status, 200);
  assert.equal((await west.ask(shared, "GET", "/v1/status")).status, 200);
  const glass = await west.ask(shared, "POST", "/v1/break-glass", { by: "root", why: "alone" });
  assert.equal((await west.ask(glass.json.token, "POST", "/v1/requests", switchover)).status, 202);
});

test("a scoped user can acknowledge alerts and edit reviews", async (t) => {
  const { west } = await scene(t);
  const token = await west.add("near", "operator", { services: ["shop"] });
  for (const [path, body] of [
    ["/v1/alarm/acknowledge", { by: "near" }],
    ["/v1/reviews/orders-db-1", { add: "note", text: "as seen in the shop", by: "near" }],
  ] as const) {
    const { status, json } = await west.ask(token, "POST", path, body);
    assert.notEqual(status, 403, JSON.stringify(json));
  }
});
