/**
 * Three regions that send pages: real agents, fencers, edges and PostgreSQL, and a receiver that implements
 * PagerDuty's Events API v2.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import type { ProfileName } from "../../src/core/model/profile.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { inject } from "../../src/lab/faults.ts";
import { type LabLayout, layOut } from "../../src/lab/layout.ts";
import type { World } from "../../src/lab/world.ts";
import { newWorld } from "./world.ts";

export interface PagerEvent {
  readonly routing_key: string;
  readonly event_action: "trigger" | "acknowledge" | "resolve";
  readonly dedup_key: string;
  readonly payload: { readonly summary: string; readonly source: string; readonly severity: string };
  readonly links?: readonly { readonly href: string }[];
}

/** An event, and when it arrived by CLOCK_MONOTONIC. */
export interface Received {
  readonly at: number;
  readonly event: PagerEvent;
}

const actions = new Set(["trigger", "acknowledge", "resolve"]);
const severities = new Set(["critical", "error", "warning", "info"]);

/** What the event lacks according to the documentation, or empty. */
function problemsOf({ routing_key, event_action, dedup_key, payload }: PagerEvent): readonly string[] {
  return [
    ...(routing_key.length > 0 ? [] : ["routing_key is missing"]),
    ...(actions.has(event_action) ? [] : ["event_action is wrong"]),
    ...(event_action === "trigger" || dedup_key ? [] : ["dedup_key is missing"]),
    ...((payload?.summary ?? "") !== "" && payload.summary.length <= 1024
      ? []
      : ["payload.summary is wrong"]),
    ...(payload?.source ? [] : ["payload.source is missing"]),
    ...(severities.has(payload?.severity) ? [] : ["payload.severity is wrong"]),
  ];
}

export class Pager {
  readonly received: Received[] = [];
  readonly refused: string[] = [];
  readonly #server: Server;

  private constructor() {
    this.#server = createServer((request, response) => void this.#answer(request, response));
  }

  static async start(): Promise<Pager> {
    const pager = new Pager();
    pager.#server.listen(0, "127.0.0.1");
    await once(pager.#server, "listening");
    return pager;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Every trigger since `at`, including those that the pager would merge into an open alert. */
  ringsSince(at: number): readonly Received[] {
    return this.received.filter(({ at: then, event }) => at <= then && event.event_action === "trigger");
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const event = JSON.parse(await text(request)) as PagerEvent;
    const problems = request.url === "/v2/enqueue" ? problemsOf(event) : [`no such path: ${request.url}`];
    this.refused.push(...problems);
    if (problems.length === 0) this.received.push({ at: monotonicNow(), event });
    const answer =
      problems.length === 0
        ? { status: "success", message: "Event processed", dedup_key: event.dedup_key }
        : { status: "invalid event", message: "Event object is invalid", errors: problems };
    response.writeHead(problems.length === 0 ? 202 : 400, { "content-type": "application/json" });
    response.end(JSON.stringify(answer));
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

function troublesOf(view: StatusView): readonly string[] {
  const pages = conditionsOf(view).filter(({ severity }) => severity === "error");
  const open = view.dataStores.filter(({ primary, takeover }) => !primary || takeover?.needs !== "nothing");
  return [...pages.map(({ text }) => text), ...open.map(({ name }) => `nobody can take ${name} over`)];
}

/** This takes less than 5 s on an idle machine, but tests run in parallel. */
const pagedWithinMs = 8_000;
/** Long enough for a duplicate from an agent that does not know of the first page. */
const calmMs = 4_000;

/** Kills the region that sends notifications, and resolves with the single page from another region. */
export async function pageOfItsLoss(regions: PagedRegions): Promise<Received & { readonly tookMs: number }> {
  const { speaker, pager } = regions;
  const killedAt = await regions.kill(speaker);
  const first = await regions.rings(killedAt, pagedWithinMs);
  assert.ok(first, `nothing within ${pagedWithinMs} ms`);
  assert.notEqual(first.event.payload.source, speaker);
  assert.match(first.event.payload.summary, new RegExp(speaker));
  await pause(calmMs);
  assert.deepEqual([pager.ringsSince(killedAt).length, pager.refused], [1, []]);
  return { ...first, tookMs: Math.round(first.at - killedAt) };
}

export class PagedRegions {
  readonly world: World;
  readonly pager: Pager;

  private constructor(world: World, pager: Pager) {
    this.world = world;
    this.pager = pager;
  }

  /** Resolves when all regions are healthy. `settings`: further fields of the `Topology` document. */
  static async start(
    profile: ProfileName,
    signal: AbortSignal,
    settings: object = {},
  ): Promise<PagedRegions> {
    const root = mkdtempSync(join(tmpdir(), "hfp-"));
    // PostgreSQL runs as another user when the test runs as root.
    chmodSync(root, 0o755);
    const pager = await Pager.start();
    const keyFile = join(root, "pager-key");
    writeFileSync(keyFile, "R0UT1NG\n", { mode: 0o600 });
    const plain = await layOut({ root, profile, witness: true, store: "embedded", rtoMs: 60_000 });
    const notifier = {
      apiVersion: "holdfast/v1",
      kind: "Notification",
      metadata: { name: "on-call" },
      spec: { urgency: "page", to: { pagerduty: { keyFile, url: pager.url } } },
    };
    const more = Object.entries(settings)
      .map(([name, value]) => `\n  ${name}: ${JSON.stringify(value)}`)
      .join("");
    const layout: LabLayout = {
      ...plain,
      topologyText: `${plain.topologyText.replace(/^spec:$/m, `spec:${more}`)}---\n${JSON.stringify(notifier)}\n`,
    };
    let regions: PagedRegions | null = null;
    try {
      regions = new PagedRegions(newWorld(layout, { withService: true }), pager);
      await regions.world.start(signal);
      await regions.calm(signal);
      return regions;
    } catch (error) {
      await regions?.close();
      pager.close();
      throw error;
    }
  }

  /** The first region in the failover order, which has the primary and sends the notifications. */
  get speaker(): string {
    return this.world.layout.regions[0]?.name ?? "";
  }

  async status(region: string): Promise<StatusView | null> {
    const { host, ports } = this.world.region(region);
    const token = readFileSync(join(this.world.layout.secretsDir, "token"), "utf8").trim();
    const answer = await fetch(`http://${host}:${ports.agent}/v1/status`, {
      headers: { authorization: `Bearer ${token}` },
      signal: AbortSignal.timeout(2000),
    }).catch(() => null);
    return answer?.ok ? ((await answer.json()) as StatusView) : null;
  }

  /** Resolves when no agent has a reason to page, and the sending region has the primary. */
  async calm(signal: AbortSignal): Promise<void> {
    let wrong = "no agent answers";
    for (;;) {
      if (signal.aborted) throw new Error(`still wrong: ${wrong}`);
      const views = await Promise.all(this.world.layout.regions.map(({ name }) => this.status(name)));
      wrong = views.flatMap((view) => (view === null ? ["an agent is silent"] : troublesOf(view))).join("; ");
      if (wrong === "") return;
      await pause(200);
    }
  }

  /** Kills every process of the region, and resolves with the time just before the first kill. */
  async kill(region: string): Promise<number> {
    return (await inject(this.world, "region-kill", region, 0)).at;
  }

  /** Resolves with the first page after `at`. */
  async rings(at: number, withinMs: number): Promise<Received | null> {
    while (monotonicNow() - at < withinMs) {
      const [first] = this.pager.ringsSince(at);
      if (first) return first;
      await pause(10);
    }
    return null;
  }

  async close(): Promise<void> {
    await this.world.close();
    this.pager.close();
    rmSync(this.world.layout.root, { recursive: true, force: true });
  }
}
