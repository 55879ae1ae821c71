/**
 * `holdfast demo --eventual`: two partitioned regions keep accepting writes, and their carts are merged
 * afterwards.
 */

import { once } from "node:events";
import { mkdirSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { loadOrMakeSecrets } from "../adapters/adapters.ts";
import { activeActiveRole } from "../core/model/database/postgres.ts";
import { shellWord } from "../core/model/primitives/shell-word.ts";
import { compileLayout, layOut } from "./layout.ts";
import { asAdmin, openSession } from "./sql-session.ts";
import { prepareDirectories, World } from "./world.ts";

export interface EventualDemo {
  readonly reportProgress: (text: string) => void;
  /** Prints results, as opposed to progress. */
  readonly print: (text: string) => void;
  readonly signal: AbortSignal;
  /** If set, the demo runs until the signal aborts, and commands find it through this file. */
  readonly stateFile: string | null;
}

interface Item {
  readonly product: string;
  readonly quantity: number;
  readonly note: string | null;
}

const west = "eu-west";
const central = "eu-central";
const rows = "select product, quantity, note from cart_items order by product";
const add = (product: string, quantity: number) =>
  `insert into cart_items values (7, '${product}', ${quantity}) on conflict (cart, product) do update set quantity = cart_items.quantity + ${quantity}`;

export async function showEventual({
  reportProgress,
  print,
  signal,
  stateFile,
}: EventualDemo): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), "holdfast-"));
  const layout = await layOut({
    ...({ root, profile: "fast", witness: false, store: "embedded", rtoMs: 5000 } as const),
    tables: { cart_items: { columns: { quantity: "counter" } } },
  });
  prepareDirectories(layout);
  if (stateFile) mkdirSync(dirname(stateFile), { recursive: true });
  const secrets = loadOrMakeSecrets(layout.secretsDir);
  const world = new World({
    layout,
    topology: compileLayout(layout.topologyText, layout.topologyFile),
    secrets: { token: secrets.token, publicKeys: secrets.publicKeys, appPassword: secrets.postgres.app },
    withService: false,
    stateFile,
    control: "http://127.0.0.1:1",
    removeFolder: true,
  });
  /** Connects through the region's edge, as its service would. */
  const urlOf = (region: string) => world.databaseUrl(world.region(region).ports.edgeTcp);
  const query = async (region: string, text: string) => {
    await using client = await openSession(urlOf(region), 10_000, 10_000);
    return (await client.query<Item>(text)).rows;
  };
  const serverOf = async (region: string) =>
    (await query(region, "select current_setting('cluster_name') as product"))[0]?.product;
  const until = async (what: string, holds: () => Promise<boolean>) => {
    const begun = performance.now();
    while (!(await holds().catch(() => false))) {
      signal.throwIfAborted();
      if (performance.now() > begun + 60_000)
        throw new Error(`timed out after a minute waiting until ${what}`);
      await sleep(5, undefined, { signal });
    }
    return Math.round(performance.now() - begun);
  };
  const hasConverged = async () => {
    const [first, ...others] = await Promise.all(layout.regions.map(({ name }) => query(name, rows)));
    return others.every((each) => JSON.stringify(each) === JSON.stringify(first));
  };
  /** Other regions read with this role. */
  const setPartitioned = async (region: string, isCut: boolean) => {
    await asAdmin(world, region, `alter role ${activeActiveRole} ${isCut ? "nologin" : "login"}`);
    const sessions = `select pg_terminate_backend(pid, 5000) from pg_stat_activity where usename = '${activeActiveRole}'`;
    if (isCut) await asAdmin(world, region, sessions);
  };
  try {
    reportProgress(`starting three regions in ${root}: each has a PostgreSQL of its own that accepts writes`);
    await world.start(signal);
    // Until the local member is ready, writes go to another region.
    for (const { name, member } of layout.regions)
      await until(`${name} accepts writes`, async () => (await serverOf(name)) === member?.name);
    await query(
      west,
      "create table cart_items (cart integer, product text, quantity integer not null, note text, primary key (cart, product))",
    );
    await until("all regions have the table", hasConverged);
    await query(west, add("jam", 1));
    await until('the item "jam" is in all regions', hasConverged);
    await query(west, add("tea", 1));
    reportProgress(
      `${west} puts a tea into cart 7: it is in all regions after ${await until('the item "tea" is in all regions', hasConverged)} ms`,
    );
    const before = await query(west, rows);
    for (const region of [west, central]) await setPartitioned(region, true);
    reportProgress(`${west} and ${central} are cut off from all other regions; both keep accepting writes`);
    await query(west, add("tea", 1));
    await query(west, "update cart_items set note = 'a gift' where product = 'tea'");
    await query(west, "delete from cart_items where product = 'jam'");
    reportProgress(`${west} adds a tea, notes "a gift", and removes the jam`);
    await query(central, add("tea", 2));
    await query(central, "update cart_items set note = 'fragile' where product = 'tea'");
    await query(central, add("milk", 1));
    reportProgress(`${central} adds two teas, notes "fragile", and adds milk`);
    const diverged = [await query(west, rows), await query(central, rows)];
    for (const region of [west, central]) await setPartitioned(region, false);
    reportProgress(
      `the partition has healed: all regions are equal after ${await until("all regions are equal", hasConverged)} ms`,
    );
    print(tableOf([before, ...diverged, await query(west, rows)]));
    const lost = "select row->>'note' as note from holdfast_shared.lost where row->>'note' is not null";
    const kept = (await Promise.all(layout.regions.map(({ name }) => asAdmin(world, name, lost)))).flat();
    for (const note of new Set(kept.map((one) => one.note)))
      print(
        `  The note "${note}" lost the conflict, and is stored: "holdfast conflicts" shows it, and can restore it.\n`,
      );
    if (stateFile === null)
      return print("  To try that, and your own SQL: holdfast demo --eventual --no-load\n\n");
    print(`\nWEST='${urlOf(west)}'\nCENTRAL='${urlOf(central)}'\n\n`);
    reportProgress(
      `ready: "holdfast conflicts --state ${shellWord(stateFile)}", or write as examples/cart does; Ctrl-C stops and removes everything`,
    );
    if (!signal.aborted) await once(signal, "abort");
  } finally {
    reportProgress("stopping all processes");
    await world.close();
  }
}

const reasons: Readonly<Record<string, string>> = {
  jam: "removed in one region: removed everywhere",
  milk: "added in one region: added everywhere",
  tea: "a counter: 1 + 1 + 2; the later note wins",
};

/** `columns`: the cart before the cut, in the two regions during it, and afterwards. */
function tableOf(columns: readonly (readonly Item[])[]): string {
  const show = (all: readonly Item[], product: string) => {
    const item = all.find((one) => one.product === product);
    return item ? `${item.quantity}${item.note ? `, "${item.note}"` : ""}` : "-";
  };
  const widths = [8, 8, 14, 14, 16];
  const line = (...cells: readonly string[]) =>
    `  ${cells.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join("")}`;
  return [
    "",
    line("cart 7", "before", west, central, "now everywhere", "why"),
    ...Object.entries(reasons).map(([product, why]) =>
      line(product, ...columns.map((all) => show(all, product)), why),
    ),
    "\n",
  ].join("\n");
}
