/** `examples/shop` under load, in one deployment whose regions are 70 ms apart. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { type Shop, startShop } from "../../../examples/shop/local/deployment.ts";
import { breakLogin, freezeService, killService, loseRegion } from "../../../examples/shop/local/faults.ts";
import {
  describeVisits,
  hasFailed,
  logIn,
  percentileMs,
  startShoppers,
  type Visit,
} from "../../../examples/shop/local/shoppers.ts";
import type { NotificationMessage } from "../../../src/core/model/notification.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { regionNames } from "../../../src/lab/layout.ts";
import { dropPackets, heal } from "../../../src/lab/net/filter.ts";
import { linksWithRoundTrip, makeDistantNetwork } from "../../../src/lab/net/hub.ts";
import { describeNetwork, type Network, removeNetwork, takeSlot } from "../../../src/lab/net/network.ts";
import { missingForLabs } from "../../../src/lab/scenarios/requirements.ts";
import { folder } from "../../edge/parts/edges.ts";
import { eventually } from "../../eventually.ts";

const skip = process.getuid?.() === 0 ? missingForLabs().join("; ") || false : "needs root";
const stack = new AsyncDisposableStack();
const signal = AbortSignal.timeout(1_500_000);
/** The storefront gives up on its recommendations after this time. */
const callTimeoutMs = 1000;
const pages: NotificationMessage[] = [];
let network: Network;
let shop: Shop;
let cookie: string;

const edgeOf = (region: string) =>
  `http://${shop.world.region(region).host}:${shop.world.region(region).ports.edge}`;
const primaries = () =>
  Object.values(shop.observer.seen.table?.table.stores ?? {}).map(({ writer }) => writer?.region);
const untilWhole = () => untilRedundant(shop.observer, shop.topology, 180_000, signal);

async function holdfast(...args: string[]): Promise<string> {
  const command = [programFile("src/cli/cli.ts"), ...args, "--state", shop.world.ownStateFile];
  return (await promisify(execFile)(process.execPath, command)).stdout;
}

async function status(): Promise<StatusView> {
  const { host, ports } = shop.world.region("eu-north");
  const headers = { authorization: `Bearer ${shop.token}` };
  return (await (await fetch(`http://${host}:${ports.agent}/v1/status`, { headers })).json()) as StatusView;
}

/** Customers enter outside the primaries' region, so that they still reach an edge when it is lost. */
async function visitsDuring(act: () => Promise<unknown>): Promise<readonly Visit[]> {
  const edges = regionNames.filter((region) => region !== primaries()[0]).map(edgeOf);
  const visits: Visit[] = [];
  const stop = startShoppers({
    edges: () => edges,
    cookie,
    perSecond: 25,
    onVisit: (visit) => void visits.push(visit),
  });
  try {
    await act();
  } finally {
    await stop();
  }
  return visits;
}

const pagesAmong = (visits: readonly Visit[]) => visits.filter(({ method }) => method === "GET");

describe("the example shop", { skip, timeout: 1_500_000 }, () => {
  before(async () => {
    network = describeNetwork(takeSlot(), regionNames);
    stack.defer(() => removeNetwork(network.record));
    const hub = await makeDistantNetwork(
      network,
      linksWithRoundTrip(70),
      join(stack.use(folder()).path, "hub.json"),
    );
    stack.defer(() => void hub.kill("SIGKILL"));
    shop = await startShop(stack, {
      network,
      stateFile: null,
      signal,
      onPage: (page) => void pages.push(page),
    });
    cookie = await logIn(edgeOf("eu-west"));
    await visitsDuring(() => sleep(5000));
    // The first clones may take long enough to page, and later problems would join that alert.
    await eventually("no alert is open", 200_000, () => (pages.at(-1)?.about ?? "over") === "over");
    pages.length = 0;
  });
  after(() => stack.disposeAsync());

  test("no edge serves an internal route to a customer", async () => {
    for (const url of regionNames.flatMap((region) =>
      ["/sessions/1", "/recommendations"].map((path) => edgeOf(region) + path),
    ))
      assert.equal((await fetch(url)).status, 403, url);
  });

  for (const [state, injure] of Object.entries({ dead: killService, hung: freezeService }))
    test(`with the optional service ${state}, pages stop waiting for it`, async (context) => {
      const isComplete = async () =>
        pagesAmong(await visitsDuring(() => sleep(1000))).every(({ body }) => body.includes("biscuits"));
      await eventually("pages have recommendations", 60_000, isComplete);
      const usual = pagesAmong(await visitsDuring(() => sleep(6000)));
      const repair = injure(shop, "recommendations");
      const first = await visitsDuring(() => sleep(5000));
      const later = pagesAmong(await visitsDuring(() => sleep(8000)));
      await repair(signal);
      context.diagnostic(`before: ${describeVisits(usual)}; after 5 s: ${describeVisits(later)}`);
      assert.deepEqual([...first, ...later].filter(hasFailed), []);
      assert.ok(percentileMs(later, 0.9) < callTimeoutMs, "pages wait for the call to time out");
      assert.deepEqual(pages, []);
    });

  test("a broken login service causes one page, which names it, and no evacuation", async (context) => {
    const repair = await breakLogin(shop);
    await visitsDuring(() => sleep(60_000));
    const conditions = conditionsOf(await status());
    await repair(signal);
    await visitsDuring(() => sleep(20_000));
    for (const { title } of pages) context.diagnostic(title);
    assert.equal(pages.length, 1);
    assert.match(pages[0]?.title ?? "", /^shop: (requests for )?login .*this affects storefront/);
    const aboutCaller = conditions.filter(({ subject }) => subject.startsWith("storefront"));
    assert.deepEqual(
      aboutCaller.map(({ code, params }) => [code, params.callee]),
      [["service-affected", "login"]],
    );
    assert.match(
      await holdfast("incident", "review", pages[0]?.alarm ?? ""),
      /^# (Requests for l|L)ogin .*this affects storefront/,
    );
  });

  test("the status warns of split primaries, its command joins them, and one command moves both", async (context) => {
    const split = async () => conditionsOf(await status()).find(({ code }) => code === "primaries-split");
    const visits = await visitsDuring(async () => {
      await holdfast("switchover", "login-db", "--to", "eu-north");
      await untilWhole();
      const { text = "", advice = "", params } = (await split()) ?? {};
      context.diagnostic(`${text}: ${advice}`);
      assert.ok(70 <= Number(params?.roundTripMs));
      await holdfast(...advice.split(" ").slice(1));
      await untilWhole();
      assert.equal(await split(), undefined);
      await holdfast("switchover", "--together", "--to", "eu-central");
      await untilWhole();
    });
    context.diagnostic(describeVisits(visits));
    assert.deepEqual(primaries(), ["eu-central", "eu-central"]);
    assert.deepEqual(visits.filter(hasFailed), []);
  });

  for (let round = 1; round <= 10; round++)
    test(`lost region ${round}: the primaries stay together, and no GET fails`, async (context) => {
      await untilWhole();
      const lost = network.regions.find(({ name }) => name === primaries()[0])!;
      const others = network.regions.filter((region) => region !== lost);
      const visits = await visitsDuring(async () => {
        await sleep(5000 + 137 * round);
        // A region that vanishes does not even reset its connections.
        dropPackets(
          others.map((to) => ({ from: lost, to })),
          { kind: "all", port: null },
          120_000,
        );
        const repair = await loseRegion(shop, lost.name);
        context.after(async () => {
          heal(others);
          await repair(signal);
        });
        await eventually("both primaries have moved", 60_000, () =>
          primaries().every((region) => region && region !== lost.name),
        );
        await sleep(4000);
      });
      context.diagnostic(`${lost.name} to ${primaries().join(" and ")}: ${describeVisits(visits)}`);
      assert.equal(new Set(primaries()).size, 1);
      assert.deepEqual(pagesAmong(visits).filter(hasFailed), []);
    });
});
