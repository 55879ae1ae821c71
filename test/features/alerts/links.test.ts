/**
 * Acknowledgement links in notifications: valid at any agent, limited to one alert, and unaffected by a GET.
 */

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openChannel, systemClock } from "../../../src/adapters/adapters.ts";
import type { AlertRecord } from "../../../src/core/model/notification.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { createAlertLinks } from "../../../src/features/alerts/links.ts";
import { createAlertPage } from "../../../src/features/alerts/page.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const open: AlertRecord = {
  schema: 1,
  id: "alarm-1797920000",
  openedAt: 1,
  conditions: { a: { urgency: "page", text: "<b>west</b> is silent", since: 1, until: null } },
  acknowledged: null,
  closedAt: null,
  told: {},
};

const region = (name: string, agentAlive: boolean) => ({
  name,
  agent: `http://${name}:7070`,
  state: "active" as const,
  agentAlive,
  beatMsAgo: 10,
  sees: {},
});
const view: StatusView = {
  ...statusView,
  region: "central",
  regions: [region("west", false), region("central", true), region("north", true)],
};
const linked = { alarm: open.id, notifier: "on-call" };

const folder = temporaryDirectory();
const webhookSecretFile = join(folder, "webhook");
writeFileSync(webhookSecretFile, "of west\nof central\n");
const pager = { kind: "pagerduty", keyFile: "", url: "", webhookSecretFile } as const;
const channels = new Map([["on-call", openChannel(pager)]]);

/** Not the agent that created the link. */
function agentOf(tokens: readonly string[], alarm: AlertRecord | null = open) {
  let last = alarm;
  const noted: unknown[] = [];
  const ask = createAlertPage({
    clock: systemClock,
    links: createAlertLinks("shop", () => tokens),
    topology: "shop",
    channels,
    view: () => ({ ...statusView, servedBy: "writes to orders are served by north" }),
    note: async ({ who, evidence }) => void noted.push([who, evidence.says]),
    notifying: () => ({
      last: () => last,
      acknowledge: async (by) => {
        if (last) last = { ...last, acknowledged: { by, at: 2 } };
        return "";
      },
    }),
  });
  return { ask, noted, last: () => last };
}

test("a notification links to each live agent, and any of them accepts the acknowledgement", async () => {
  const links = createAlertLinks("shop", () => ["the shared token"]).of(linked, view);
  assert.deepEqual(
    links.map((link) => link.region),
    ["central", "north"],
  );
  const north = agentOf(["the next token", "the shared token"]);
  const url = links[1]?.url ?? "";
  const looked = await north.ask(new Request(url));
  assert.equal(looked?.status, 200);
  const text = (await looked?.text()) ?? "";
  assert.match(text, /writes to orders are served by north.*&lt;b&gt;west&lt;\/b&gt; is silent/);
  assert.equal(north.last()?.acknowledged, null, "a program that opens links acknowledges nothing");
  const taken = await north.ask(new Request(url, { method: "POST", body: "name=%3Ci%3ELead" }));
  assert.match((await taken?.text()) ?? "", /Acknowledged by &lt;i&gt;Lead \(on-call\)/);
  assert.equal(north.last()?.acknowledged?.by, "<i>Lead (on-call)");
  await north.ask(new Request(url, { method: "POST", body: "name=Deputy" }));
  assert.deepEqual(north.noted, [["on-call", "<i>Lead"]]);
  assert.equal(north.last()?.acknowledged?.by, "<i>Lead (on-call)", "the first stays");
});

test("a link uses HTTPS once the agents require TLS", () => {
  const trust = { isRequired: false };
  const links = createAlertLinks("shop", () => ["the shared token"], trust);
  const origins = () => links.of(linked, view).map(({ url }) => new URL(url).origin);
  assert.deepEqual(origins(), ["http://central:7070", "http://north:7070"]);
  trust.isRequired = true;
  assert.deepEqual(origins(), ["https://central:7070", "https://north:7070"]);
});

test("a link is rejected if it was modified, or belongs to another or a closed alert", async () => {
  const [link] = createAlertLinks("shop", () => ["the shared token"]).of(linked, view);
  const url = link?.url ?? "";
  const post = async (agent: ReturnType<typeof agentOf>, to: string) =>
    (await agent.ask(new Request(to, { method: "POST" })))?.status;
  const agent = agentOf(["the shared token"]);
  assert.equal(await post(agent, url.replace("on-call", "others")), 404);
  assert.equal(await post(agentOf(["another token"]), url), 404);
  assert.equal(await post(agentOf(["the shared token"], { ...open, id: "alarm-2" }), url), 410);
  assert.equal(await post(agentOf(["the shared token"], { ...open, closedAt: 3 }), url), 410);
  assert.equal(agent.last()?.acknowledged, null);
  assert.equal(await agent.ask(new Request("http://north:7070/console/")), null);
});

test("a region that does not know an alert does not report it as closed", async () => {
  const [link] = createAlertLinks("shop", () => ["the shared token"]).of(linked, view);
  const headingFor = async (alarm: AlertRecord | null) => {
    const response = await agentOf(["the shared token"], alarm).ask(new Request(link?.url ?? ""));
    assert.equal(response?.status, 410);
    return /<h1>(.*)<\/h1>/.exec((await response?.text()) ?? "")?.[1];
  };
  for (const known of [null, { ...open, id: "alarm-1797910000", closedAt: 3 }])
    assert.equal(await headingFor(known), "This alert is not open in this region");
  assert.equal(await headingFor({ ...open, closedAt: 3 }), "This alert is closed");
});

/** As PagerDuty documents its v3 webhooks: signed with every current secret of the subscription. */
function fromPagerduty(secrets: readonly string[], data: object, event = {}): Request {
  const agent = { id: "P1", summary: "Lead", type: "user_reference" };
  const about = { event_type: "incident.acknowledged", occurred_at: new Date(60_000).toISOString(), agent };
  const body = JSON.stringify({
    event: {
      id: "5ac64822",
      resource_type: "incident",
      ...about,
      data: { type: "incident", ...data },
      ...event,
    },
  });
  const signatures = secrets.map((one) => `v1=${createHmac("sha256", one).update(body).digest("hex")}`);
  const headers = { "content-type": "application/json", "x-pagerduty-signature": signatures.join(",") };
  return new Request("http://north:7070/alarm/on-call", { method: "POST", body, headers });
}

test("an acknowledgement in PagerDuty acknowledges the Holdfast alert", async () => {
  const withKey = { incident_key: `holdfast-shop-${open.id}`, title: "renamed by somebody" };
  // An incident with alerts has no key.
  const withTitle = { incident_key: null, title: "shop: <b>west</b> is silent; writes may wait" };
  for (const data of [withKey, withTitle]) {
    const agent = agentOf(["the shared token"]);
    const answer = await agent.ask(fromPagerduty(["the next", "of central"], data));
    assert.equal(answer?.status, 204);
    assert.equal(agent.last()?.acknowledged?.by, "Lead (on-call)");
    assert.deepEqual(agent.noted, [["on-call", "Lead"]]);
  }
});

test("an unsigned PagerDuty webhook is rejected, and one for another incident changes nothing", async () => {
  const ours = { incident_key: `holdfast-shop-${open.id}` };
  const agent = agentOf(["the shared token"]);
  const statusOf = async (request: Request) => (await agent.ask(request))?.status;
  assert.equal(await statusOf(fromPagerduty(["a guess"], ours)), 403);
  assert.equal(await statusOf(fromPagerduty([], ours)), 403);
  const unsigned = new Request("http://north:7070/alarm/on-call", { method: "POST", body: "{}" });
  assert.equal(await statusOf(unsigned), 403);
  const signed = (data: object, event = {}) => statusOf(fromPagerduty(["of west"], data, event));
  // After three other responses, PagerDuty disables the webhook for a day.
  assert.equal(
    await signed({ incident_key: "holdfast-shop-alarm-1", title: "shop: cards are refused" }),
    204,
  );
  assert.equal(await signed(ours, { event_type: "incident.resolved" }), 204);
  assert.equal(await signed({ message: "Hello", type: "ping" }, { event_type: "pagey.ping" }), 204);
  assert.equal(agent.last()?.acknowledged, null);
  const later = agentOf(["the shared token"], { ...open, openedAt: 600_000 });
  await later.ask(fromPagerduty(["of west"], { title: "shop: <b>west</b> is silent" }));
  assert.equal(later.last()?.acknowledged, null, "it was about the alarm before");
});
