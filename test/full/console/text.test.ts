/** Text from users, services and third parties is escaped on every console page and in every export. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Browser } from "playwright-core";
import { reviewPage } from "../../../src/cli/output/review-page.ts";
import { diagnosticsFrom } from "../../../src/core/model/member-diagnostic.ts";
import type { DrillRecord } from "../../../src/core/model/review/drill.ts";
import type { RecentView } from "../../../src/core/model/review/recent.ts";
import type { ReviewView } from "../../../src/core/model/review/review.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { RoutersView } from "../../../src/core/model/traffic/data-plane.ts";
import { emptyTimeline, type IncidentRecord } from "../../../src/core/review/incident.ts";
import { reviewMarkdown } from "../../../src/core/review/review.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { startBrowser } from "../../console/browser.ts";
import { fakeAgent, oneStatus } from "../../console/fake-agent.ts";

/** Each occurrence of the input, with its location on the page. */
const given = new Set<string>();
function hostile(place: string): string {
  const text = `<img src=x onerror=alert(1)>'"&amp;${place}`;
  given.add(text);
  return text;
}

const at = Date.now() - 60_000;
const order = (place: string) => ({
  number: 1,
  by: hostile(`${place} by`),
  why: hostile(`${place} why`),
  at,
  forMs: 0,
});

function status(): StatusView {
  const member = {
    region: "west",
    state: "standby",
    role: "standby",
    lagBytes: 0,
    position: 1,
    epoch: 1,
    streaming: true,
    sealed: false,
    freePercent: 50,
  } as const;
  const request = {
    schema: 1,
    id: "r1",
    kind: "switchover",
    dataStore: "orders",
    toRegion: "west",
    ifEpoch: 1,
    at,
    status: "running",
  } as const;
  return {
    ...statusView,
    topology: hostile("topology"),
    region: "west",
    routing: { generation: 1, epoch: 1, because: hostile("table") },
    unpublished: hostile("unpublished"),
    unsent: [hostile("unsent")],
    alarm: { id: "alarm-1", openedAt: at, acknowledgedBy: hostile("alarm") },
    breakGlass: [{ id: "g1", by: hostile("glass by"), why: hostile("glass why"), until: at }],
    proposals: [
      {
        id: "p1",
        on: {},
        at,
        until: at,
        act: hostile("proposal act"),
        by: hostile("proposal by"),
        why: hostile("proposal why"),
      },
    ],
    requests: [{ ...request, by: hostile("request by"), why: "", detail: hostile("request detail") }],
    archives: [
      {
        dataStore: "orders",
        place: "far",
        by: "west",
        from: at,
        completeAt: at,
        behindMs: 1,
        problem: "",
        restoreMs: 1,
        restoreWithinMs: null,
        note: hostile("archive"),
        proof: { at, problem: hostile("trial") },
      },
    ],
    journeys: [{ service: "shop", name: "buy", at, tookMs: 1, failed: 2, problem: hostile("journey") }],
    dependencies: [
      {
        service: "shop",
        url: "https://a.example/",
        at,
        tookMs: 1,
        failed: 1,
        certificateEndsAt: null,
        name: "cards",
        problem: hostile("dependency"),
      },
    ],
    regions: [
      {
        name: "west",
        state: "active",
        agentAlive: true,
        beatMsAgo: 1,
        sees: {},
        drains: [{ ...order("drain"), percent: 50, service: null, staying: [] }],
      },
    ],
    services: [
      {
        name: "shop",
        mode: "rw",
        level: 1,
        levels: 2,
        targets: ["west"],
        levelName: hostile("level"),
        order: { ...order("level"), level: 1, ended: null },
      },
    ],
    dataStores: [
      {
        name: "orders",
        epoch: 1,
        phase: "committed",
        holder: null,
        leaseLeftMs: null,
        frozen: false,
        primary: { member: "pg-west", region: "west" },
        durable: { acknowledgements: 0, standbys: [] },
        takeover: { region: null, needs: "repair", text: hostile("takeover") },
        passwords: hostile("passwords"),
        holding: hostile("holding"),
        members: [
          {
            ...member,
            name: "pg-a",
            remarks: diagnosticsFrom({
              damaged: hostile("damaged"),
              disk: hostile("disk"),
              "replay-held": hostile("replay"),
              refused: hostile("refused"),
              slots: hostile("slots"),
              adoption: hostile("adoption"),
              pending: hostile("pending"),
            }),
          },
        ],
      },
    ],
  };
}

const recent: RecentView = {
  since: at,
  samples: [],
  changes: [{ at, kind: "began", key: "a", urgency: "look", text: hostile("change") }],
};

const drill: DrillRecord = {
  schema: 1,
  id: "drill-1",
  at,
  failure: "region-kill",
  outcome: "missed",
  report: "",
  detectedMs: null,
  recoveredMs: null,
  by: hostile("drill by"),
  text: hostile("drill text"),
  version: hostile("drill version"),
  problems: [hostile("drill problem")],
  objectives: [{ label: hostile("objective"), unit: "ms", atMost: 1, measured: null, met: false }],
  events: [{ atMs: 1, who: hostile("event who"), what: hostile("event what") }],
};

const incident: IncidentRecord = {
  schema: 1,
  id: "i1",
  kind: "failover",
  dataStore: "orders",
  epochBefore: 1,
  epoch: 2,
  from: "pg-a",
  to: "pg-b",
  writtenBy: "west",
  impactAt: at,
  chronicle: emptyTimeline,
  status: "declared",
  redundancy: 1,
  because: hostile("incident"),
  steps: [{ at: 1, name: hostile("step"), outcome: "failed", because: hostile("step because") }],
};

const review: ReviewView = {
  id: "i1",
  beganAt: at,
  endedAt: null,
  acknowledgedAfterMs: 1,
  withoutWritesMs: null,
  requests: null,
  title: hostile("review"),
  acknowledgedBy: hostile("acknowledged"),
  timeline: [{ at, text: hostile("timeline"), kind: "began", seenBy: [hostile("seen by")] }],
  silent: [hostile("silent")],
  notes: [{ at, by: hostile("note by"), text: hostile("note") }],
  actions: [
    {
      number: 1,
      at,
      by: "x",
      text: hostile("action"),
      owner: hostile("owner"),
      due: "2027-01-31",
      done: { at, by: hostile("done by"), how: hostile("done how") },
    },
  ],
  roles: [{ at, by: "x", role: hostile("role"), person: hostile("person") }],
};

const planes: RoutersView = {
  region: "west",
  wanted: null,
  tookMs: 1,
  planes: [
    {
      name: "edge-west",
      kind: "edge",
      state: "refused",
      table: null,
      mended: 0,
      mendedLast: "",
      drift: [hostile("drift")],
      because: hostile("plane"),
      abilities: { hold: { can: "no", how: hostile("ability") } } as never,
    },
  ],
};

const title = hostile("incident title");
const effect = hostile("outlook");
const api = fakeAgent({
  status,
  recent: () => recent,
  outlook: () => ({
    regions: [{ region: "west", severity: "down", writesWithinMs: null, effects: [effect] }],
  }),
  drills: async () => [drill],
  incidents: () => [{ id: "i1", title, beganAt: new Date(at).toISOString(), status: "closed" }],
  incident: async (id) => (id === "i1" ? incident : null),
  review: async (id) => (id === "alarm-1" ? review : null),
  routers: async () => planes,
  events: oneStatus(status),
});
let browser: Browser;
let url = "";

before(async () => {
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  url = `http://127.0.0.1:${port}/console/`;
  browser = await startBrowser();
});

after(async () => {
  await browser?.close();
  await api.close();
});

test("every text from an agent is shown literally, and none becomes markup", {
  timeout: 60_000,
}, async () => {
  const page = await browser.newPage();
  const faults: string[] = [];
  page.on("pageerror", ({ message }) => faults.push(message));
  page.on("dialog", (dialog) => void dialog.dismiss().then(() => faults.push("a script ran")));
  await page.goto(`${url}#/now&token=a-test`);
  let seen = "";
  const places = [
    "now",
    "services",
    "data",
    "traffic",
    "incidents",
    "incidents/i1",
    "incidents/alarm-1",
    "drills",
    "drills/drill-1",
  ];
  for (const place of places) {
    await page.evaluate(`location.hash = "#/${place}"`);
    await page.locator("main section").first().waitFor();
    await page
      .getByText(/^(Measuring request rates)?\u2026$/)
      .first()
      .waitFor({ state: "detached" });
    // The review arrives in a separate response.
    if (place === "incidents/alarm-1") await page.getByRole("heading", { name: "Actions" }).waitFor();
    seen += await page.evaluate("document.body.textContent");
    assert.equal(await page.locator("img").count(), 0, place);
  }
  assert.match(seen, /Synchronous standbys after\s*1/);
  assert.deepEqual(faults, []);
  assert.deepEqual(
    [...given].filter((text) => !seen.includes(text)),
    [],
  );
  await page.close();
});

test("a review's text is escaped in HTML and in Markdown", () => {
  const page = reviewPage(review);
  assert.doesNotMatch(page, /<img/);
  assert.ok(page.includes("&lt;img src=x onerror=alert(1)&gt;"));
  assert.doesNotMatch(reviewMarkdown(review, String), /(?<!\\)<img/);
});
