/**
 * Changes to active-active tables reach another system over HTTP exactly once, even when the sending region
 * is lost.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { schema } from "../../../../../src/adapters/postgres/active-active/shared-table.ts";
import { SharingWorld } from "../../../../adapters/postgres/active-active/sharing-world.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

interface Event {
  readonly id: string;
  readonly type: string;
  readonly subject: string;
  readonly sequence: string;
  readonly data: Readonly<Record<string, unknown>> | null;
}

const regions = ["west", "mid", "east"];
const [{ binDir } = { binDir: "" }] = await installations();
const received: Event[] = [];
let answers = 204;
let receiver: Server;
let lab: Lab;
let world: SharingWorld;

const of = (subject: string) => received.filter((event) => event.subject === subject);
const isLast = (subject: string, data: Event["data"]) => () =>
  isDeepStrictEqual(of(subject).at(-1)?.data, data);

before(async () => {
  receiver = createServer((request, response) => {
    assert.equal(request.headers["content-type"], "application/cloudevents+json; charset=utf-8");
    void json(request).then((event) => {
      if (answers === 204) received.push(event as Event);
      response.writeHead(answers).end();
    });
  });
  receiver.listen(0, "127.0.0.1");
  await once(receiver, "listening");
  const events = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/changes`;
  lab = await Lab.make(binDir, ["pg-a"], undefined, true);
  await lab.cluster(0);
  world = await SharingWorld.make(lab, regions, {
    carts: { row: "last-writer", columns: { quantity: "counter" }, events },
  });
  await world.user("west").query("create table carts (id text primary key, quantity integer, r text)");
  await world.user("west").query("insert into carts values ('before', 1)");
  for (const name of regions) world.begin(name);
  await world.untilAllShare();
  await world.sameEverywhere("select id from carts", ({ length }) => length === 1);
});

after(async () => {
  await world.close();
  receiver.close();
  await lab[Symbol.asyncDispose]();
});

test("writes from all regions arrive once, in order per row, with their merged values", async () => {
  await world.user("mid").query("insert into carts values ('a', 1, 'x'), ('b', 1, null)");
  await world.until("both are received", () => of("a").length + of("b").length === 2);
  // An event shows only that its sender has the row.
  await world.sameEverywhere("select id from carts order by id", ({ length }) => length === 3);
  await Promise.all(
    regions.map((name) => world.user(name).query("update carts set quantity = quantity + 1 where id = 'a'")),
  );
  await world.until("all steps are received", isLast("a", { id: "a", r: "x", quantity: 4 }));
  await world.user("east").query("delete from carts where id = 'b'");
  await world.until("the removal is received", () => of("b").at(-1)?.type === "holdfast.row.removed");
  for (const subject of ["a", "b"]) {
    const sequences = of(subject).map(({ sequence }) => sequence);
    assert.deepEqual(sequences, [...new Set(sequences)].sort());
  }
  assert.deepEqual(of("before"), [], "it existed before events were configured");
});

test("while the receiver rejects events, they are queued and the reason is reported", async () => {
  answers = 503;
  await world.user("east").query("insert into carts values ('late', 1)");
  await world.until("it says so", () =>
    /127\.0\.0\.1:\d+ answered 503/.test(world.viewOf("west")?.events ?? ""),
  );
  await world.user("east").query("update carts set quantity = 7 where id = 'late'");
  await world.sameEverywhere("select quantity from carts where id = 'late'", ([row]) =>
    JSON.stringify(row).includes("7"),
  );
  answers = 204;
  await world.until("it is received", () => of("late").length > 0);
  assert.deepEqual(
    of("late").map(({ data }) => data?.quantity),
    [7],
  );
});

test("another region continues without a gap when the sender is lost, and its return causes no duplicates", async () => {
  const nothingWaits = (name: string) =>
    world.until(`nothing waits in ${name}`, async () => {
      const { rowCount } = await world.user(name).query(`select from ${schema}.events where key <> ''`);
      return rowCount === 0;
    });
  const numbered = () => received.filter(({ subject }) => /^n\d/.test(subject));
  await world.end("west");
  await world.user("mid").query("insert into carts select 'n' || n, n from generate_series(1, 1200) n");
  await world.until("all are received", () => numbered().length >= 1200, 60_000);
  await nothingWaits("mid");
  world.begin("west");
  await world.sameEverywhere("select count(*)::integer as count from carts", ([row]) =>
    JSON.stringify(row).includes("1203"),
  );
  for (const name of regions) await nothingWaits(name);
  await world.user("east").query("update carts set quantity = -1 where id in ('n1', 'n2')");
  await world.until("changes continue", () => numbered().length >= 1202);
  for (const name of regions) await nothingWaits(name);
  assert.equal(numbered().length, 1202);
  assert.equal(new Set(numbered().map(({ id }) => id)).size, 1202);
});
