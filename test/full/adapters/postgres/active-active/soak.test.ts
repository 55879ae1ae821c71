/**
 * Three regions under load while connections are cut, threads and servers are killed, and a standby takes
 * over. All regions converge, no event is missing, no row reaches a forbidden region, and no client write
 * fails or waits because of a fault.
 *
 * Runs for seconds by default. For an hour, in which waits are also checked:
 *   `HOLDFAST_SOAK_MINUTES=60 node --test test/full/adapters/postgres/active-active/soak.test.ts`
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { Client, DatabaseError } from "pg";
import { Random } from "../../../../../src/core/model/primitives/random.ts";
import { SharingWorld } from "../../../../adapters/postgres/active-active/sharing-world.ts";
import { SoakRegion, waitMaxMs } from "../../../../adapters/postgres/active-active/soak-region.ts";
import { installations } from "../../../../adapters/postgres/lab.ts";

const isLong = process.env.HOLDFAST_SOAK_MINUTES !== undefined;
const minutes = Number(process.env.HOLDFAST_SOAK_MINUTES ?? 0.3);
const seed = Number(process.env.HOLDFAST_SOAK_SEED ?? Date.now() % 100_000);
/** The rate of each of six users. For two seconds in every thirty, they write 30 times as much. */
const writesPerSecond = Number(process.env.HOLDFAST_SOAK_RATE ?? 10);
const cooldownMaxMs = isLong ? 30_000 : 3000;
/** Few enough that regions often write the same row. */
const keys = 8;
const [{ binDir } = { binDir: "" }] = await installations();
const names = ["west", "mid", "east"];

/** A marker in every value of `notes`, which has no events, and of `patients`, which is not replicated. */
const marks = { notes: "of-a-note", patients: "of-a-patient" };

test(`after ${minutes} minutes of load with cut connections and killed servers, all regions have the same rows`, async (t) => {
  /** How often the rows of a table were seen, and where. */
  const seen: Record<string, number> = {};
  const lookAt = (where: string) => (data: Buffer | string) => {
    for (const [table, mark] of Object.entries(marks))
      if (data.includes(mark)) seen[`${table} ${where}`] = (seen[`${table} ${where}`] ?? 0) + 1;
  };
  const followed = new Map<string, { readonly sequence: string; readonly data: object }>();
  await using follower = createServer((request, response) => {
    textOf(request).then(
      (text) => {
        lookAt("in events")(text);
        const event = JSON.parse(text);
        if ((followed.get(event.subject)?.sequence ?? "") < event.sequence)
          followed.set(event.subject, event);
        response.writeHead(204).end();
      },
      // The sender was killed.
      () => undefined,
    );
  }).listen(0, "127.0.0.1");
  await once(follower, "listening");
  const events = `http://127.0.0.1:${(follower.address() as AddressInfo).port}/changes`;
  const regions = await Promise.all(
    names.map((name) => SoakRegion.start(binDir, name, name === "west", lookAt("between regions"))),
  );
  const world = new SharingWorld(regions, {
    items: { row: "last-writer", columns: { quantity: "counter" }, events },
    notes: { row: "last-writer-per-column", columns: {} },
  });
  const random = new Random(seed, "soak");
  const isOver = { yes: false };
  const steps = { done: 0, unknown: 0 };
  const failures: string[] = [];
  const tookMs: number[] = [];

  const shop = async (region: SoakRegion, number: number) => {
    const own = new Random(seed, `${region.name}${number}`);
    let client: Client | null = null;
    while (!isOver.yes) {
      const rush = performance.now() % 30_000 < 2000 ? 30 : 1;
      await sleep(own.between(0, 2000 / writesPerSecond / rush));
      if (client === null && !region.leads) continue;
      const id = own.below(keys);
      const note = `insert into notes values (${id}, '${marks.notes} ${region.name} ${tookMs.length}') on conflict (id) do update set ${own.pick(["text", "more"])} = excluded.text`;
      const patient = `insert into patients values (${id}, '${marks.patients}') on conflict (id) do update set name = excluded.name`;
      const isCounted = own.chance(0.5);
      const text = isCounted
        ? `insert into items as i values (${id}, 1) on conflict (id) do update set quantity = i.quantity + 1`
        : own.chance(0.2)
          ? `delete from notes where id = ${id}`
          : `${note}; ${patient}`;
      try {
        client ??= await world.newUser(region.name);
        const begun = performance.now();
        await client.query(text);
        tookMs.push(performance.now() - begun);
        if (isCounted) steps.done++;
      } catch (error) {
        // The server was killed, so the outcome is unknown.
        if (error instanceof DatabaseError && !/^(57P|08)/.test(error.code ?? ""))
          failures.push(error.message);
        else if (client && isCounted) steps.unknown++;
        await client?.end().catch(() => undefined);
        client = null;
      }
    }
    await client?.end().catch(() => undefined);
  };

  const faults = {
    cut: async ({ relays }: SoakRegion) => {
      for (const relay of relays) relay.stall(true);
      await sleep(random.between(500, cooldownMaxMs));
      for (const relay of relays) {
        relay.cut();
        relay.stall(false);
      }
    },
    "thread killed": async ({ name }: SoakRegion) => {
      await world.kill(name);
      await sleep(random.between(0, 3000));
      world.begin(name);
    },
    "primary killed": async (region: SoakRegion) => {
      const { member, name } = region;
      await region.killPrimary();
      if (region.member === member) return;
      count.takeovers = (count.takeovers ?? 0) + 1;
      await world.kill(name);
      world.begin(name);
    },
  } as const;
  const count: Record<string, number> = {};
  // Agents report this to all regions, including those that may hold no rows.
  const reporting = setInterval(
    () => lookAt("in reports")(JSON.stringify(names.map((name) => world.viewOf(name)))),
    250,
  );

  try {
    for (const name of names) {
      await world.enter(name);
      await world.user(name).query("create table patients (id integer primary key, name text)");
    }
    await world.user("west").query(`create table items (id integer primary key, quantity integer not null);
      create table notes (id integer primary key, text text, more text)`);
    for (const name of names) world.begin(name);
    await world.untilAllShare();
    await waitOnPurpose(regions[0] as SoakRegion, world.user("west"));
    const load = regions.flatMap((region) => [shop(region, 1), shop(region, 2)]);
    const until = performance.now() + minutes * 60_000;
    for (let isFirst = true; performance.now() < until; isFirst = false) {
      await sleep(random.between(500, cooldownMaxMs));
      const kind = isFirst ? "primary killed" : random.pick(Object.keys(faults) as (keyof typeof faults)[]);
      count[kind] = (count[kind] ?? 0) + 1;
      await faults[kind](isFirst ? (regions[0] as SoakRegion) : random.pick(regions));
    }
    isOver.yes = true;
    await Promise.all(load);
    tookMs.sort((a, b) => a - b);
    const took = [0.5, 0.99, 1].map((share) => tookMs[Math.ceil(share * tookMs.length) - 1]?.toFixed(0));
    const waits = Map.groupBy(
      regions.flatMap((region) => region.waits),
      ({ holder }) => holder,
    );
    t.diagnostic(
      `seed ${seed}: ${tookMs.length} writes, ${failures.length} failed, ${JSON.stringify(count)}`,
    );
    t.diagnostic(`a write took ${took.join(", ")} ms: the median, 99 %, the longest`);
    t.diagnostic(`rows seen: ${JSON.stringify(seen)}`);
    for (const [holder, all] of waits)
      t.diagnostic(`${all.length} waits for ${holder}: ${all.map(({ ms }) => ms).join(", ")} ms`);

    for (const name of names) await world.enter(name);
    await world.sameEverywhere("select id, text, more from notes order by id", undefined, 120_000);
    const items = await world.sameEverywhere(
      "select id, quantity from items order by id",
      undefined,
      120_000,
    );
    const sum = items.reduce((all, item) => all + (item as { readonly quantity: number }).quantity, 0);
    t.diagnostic(`all equal: ${sum} steps counted, ${steps.done} confirmed, ${steps.unknown} unknown`);
    assert.deepEqual(failures, []);
    assert.ok(steps.done <= sum && sum <= steps.done + steps.unknown, "each confirmed step counts once");
    const isFollowed = (item: object) =>
      isDeepStrictEqual(followed.get(String((item as { readonly id: number }).id))?.data, item);
    await world.until("events have reported all rows", () => items.every(isFollowed), 120_000);
    assert.deepEqual(Object.keys(seen), ["notes between regions"]);
    assert.ok(waits.has("on-purpose"), "waits are found");
    // A busy machine can stall a session for longer, while it holds its locks.
    if (isLong)
      assert.deepEqual(
        [...waits.keys()].filter((holder) => holder.includes("holdfast")),
        [],
        `users waited longer than ${waitMaxMs} ms for rows that were joined`,
      );
  } finally {
    isOver.yes = true;
    clearInterval(reporting);
    await world.close();
    for (const region of regions) await region[Symbol.asyncDispose]();
  }
});

/** Lets `user` wait for a lock until PostgreSQL has logged it. */
async function waitOnPurpose(region: SoakRegion, user: Client): Promise<void> {
  const holder = new Client({ ...region.lab.wayIn(region.member, "orders"), application_name: "on-purpose" });
  await holder.connect();
  await holder.query("begin; lock patients");
  const waiting = user.query("select from patients");
  for (let tries = 600; tries > 0 && region.waits.length === 0; tries--) await sleep(50);
  await holder.end();
  await waiting;
}
