/**
 * Seeded random conversations give the same bytes and the same rows through `Continuity` as directly, also if the connection to PostgreSQL is
 * lost at a random moment. Then the only other outcomes are a closed connection and SQLSTATE 40001.
 */
import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import * as fc from "fast-check";
import type { Client } from "pg";
import { identifiersWithoutCatalog as effects } from "../../../../src/edge/sql/catalog/catalog.ts";
import { Continuity } from "../../../../src/edge/sql/continuity/continuity.ts";
import {
  bind,
  closeStatement,
  encodeMessage,
  execute,
  flush,
  parse,
  sync,
} from "../../../../src/edge/sql/continuity/wire.ts";
import { Login } from "../../../../src/edge/sql/handover/login.ts";
import { SessionRestorer } from "../../../../src/edge/sql/handover/session-restorer.ts";
import { int32, MessageReader } from "../../../../src/host/postgres-messages.ts";
import { clientOf, type Postgres, startPostgres } from "../../../edge/parts/postgres.ts";
import { ticketPolicy } from "../../../edge/sql/continuity/ticket-policy.ts";
import { isThorough } from "../../../thorough.ts";

let postgres: Postgres;
let observer: Client;
before(async () => {
  postgres = await startPostgres();
  observer = clientOf(postgres.port, { query_timeout: 60_000 });
  await observer.connect();
  await observer.query(
    "alter role test set app.a = ''; create table t (n int, late int unique deferrable initially deferred)",
  );
  await observer.query("alter system set fsync = off");
  await observer.query("select pg_reload_conf()");
});
after(async () => {
  await observer.end();
  await postgres[Symbol.asyncDispose]();
});

const sql = fc.constantFrom(
  ...["begin", "begin", "commit", "commit", "rollback", "savepoint a", "rollback to a", "", "-- nothing"],
  ...[
    "insert into t values (1)",
    "insert into t values (2) returning n",
    "insert into t values (3, 3)",
    "update t set n = n + 1 where n > 1",
  ],
  ...[
    "delete from t where false",
    "with d as (delete from t where n = 1 returning n) select count(*) from d",
    "insert into t values (1 / 0)",
  ],
  ...[
    "select sum(n) from t",
    "select abs(-1)",
    "select generate_series(1, 3)",
    "select 1 / 0",
    "invalid",
    "insert into missing values (1)",
  ],
  ...[
    "set app.a = 1",
    "set local app.a = 2",
    "select set_config('app.a', '3', false)",
    "reset all",
    "show app.a",
    "deallocate all",
    "deallocate s",
  ],
);
const name = fc.constantFrom("", "", "s", "u");
const run = (statement: string) => `${bind("", statement)}${encodeMessage("D", "P\0")}${execute("")}`;
const part = fc.oneof(
  { weight: 6, arbitrary: fc.tuple(name, sql).map(([named, text]) => parse(named, text) + run(named)) },
  { weight: 2, arbitrary: name.map(run) },
  fc.tuple(name, sql).map(([named, text]) => `${parse(named, text)}${encodeMessage("D", `S${named}\0`)}`),
  name.map(closeStatement),
  name.map((named) => `${bind("", named)}${encodeMessage("E", "\0\0\0\0\x01")}`),
  fc.constant(flush),
);
/** Each gets one ReadyForQuery. */
const request = fc.oneof(
  { weight: 3, arbitrary: sql.map((text) => encodeMessage("Q", `${text}\0`)) },
  fc.array(sql, { minLength: 2, maxLength: 3 }).map((texts) => encodeMessage("Q", `${texts.join("\n;")}\0`)),
  { weight: 2, arbitrary: part.map((text) => text + sync) },
  fc.array(part, { maxLength: 3 }).map((texts) => texts.join("") + sync),
);
/** The requests of a turn are sent together. */
const turn = fc.oneof(
  { weight: 6, arbitrary: fc.tuple(request) },
  fc.array(request, { minLength: 2, maxLength: 3 }),
);
const conversation = fc.array(turn, { minLength: 4, maxLength: 30, size: "max" });
const ending = [
  [encodeMessage("Q", "rollback\0")],
  [
    encodeMessage(
      "Q",
      "show app.a; select name from pg_prepared_statements where name not like 'holdfast.own%' order by 1\0",
    ),
  ],
];

function open(onData: (socket: Socket, bytes: Buffer) => void): Socket {
  const socket = connect({ host: "127.0.0.1", port: postgres.port, noDelay: true });
  const start = Buffer.from("\0\x03\0\0user\0test\0database\0postgres\0\0", "latin1");
  socket.write(Buffer.concat([int32(start.length + 4), start]));
  return socket.on("data", (bytes: Buffer) => onData(socket, bytes));
}

interface Outcome {
  /** null: the connection was closed. */
  readonly heard: readonly string[] | null;
  readonly rows: unknown;
}

/** `losesAt`: the connection is lost each time PostgreSQL has sent this many messages. */
async function play(
  turns: readonly (readonly string[])[],
  through: Continuity | null,
  ...losesAt: readonly number[]
): Promise<Outcome> {
  await observer.query("delete from t");
  const [fromServer, toClient] = [new MessageReader(), new MessageReader()];
  const heard: string[] = [];
  const left = [...turns];
  const { promise, resolve } = Promise.withResolvers<readonly string[] | null>();
  let [awaited, count] = [0, 0];
  let reader = fromServer;
  let successor: SessionRestorer | null = new SessionRestorer(new Login(null), {
    settings: [],
    statements: [],
    unnamed: null,
  });
  const next = () => {
    const requests = left.shift();
    if (requests === undefined) return resolve(heard);
    awaited = requests.length;
    if (through === null) server.write(requests.join(""), "latin1");
    else through.fromClient(requests.join(""));
  };
  const hear = (text: string) => {
    for (const { type, bytes } of toClient.read(Buffer.from(text, "latin1"))) {
      if (type !== "N") heard.push(bytes.toString("latin1"));
      if (type === "Z" && --awaited === 0) next();
    }
  };
  const send = () => {
    if (through?.takeRecoveryOutcome()?.kind === "closed") return resolve(null);
    hear(through?.takeForClient() ?? "");
    server.write(through?.takeForServer() ?? "", "latin1");
  };
  const lose = () => {
    server.destroy();
    const restore = through?.interrupt() ?? null;
    if (restore === null || "because" in restore) return resolve(null);
    [successor, reader] = [new SessionRestorer(new Login(null), restore), new MessageReader()];
    server = open(onData);
  };
  const onData = (socket: Socket, chunk: Buffer): void => {
    if (successor !== null) {
      const step = successor.receive(chunk);
      if (step.kind === "failed") assert.fail(step.because);
      if (step.kind === "continues") return void socket.write(step.send);
      successor = null;
      if (through?.isRecovering)
        through.resume({ effects, forks: [], replayAfterLocks: true, crash: "none" }, step.settings);
      else next();
      return send();
    }
    for (const { bytes } of reader.read(chunk)) {
      if (losesAt.includes(count++)) return lose();
      if (through === null) hear(bytes.toString("latin1"));
      else through.fromServer(bytes.toString("latin1"));
      send();
    }
  };
  let server = open(onData);
  const result = await promise;
  server.destroy();
  through?.close();
  // A backend without a client still executes the rest of its pipeline, which would write into the next play.
  const backends = "select from pg_stat_activity where backend_type = 'client backend'";
  while ((await observer.query(backends)).rowCount !== 1) await sleep(1);
  return { heard: result, rows: (await observer.query("select n from t order by n")).rows };
}

const budget = { freeBytes: 1_000_000 };
const continuity = (calledFunction: "currval" | null = null, isBesidePrimary = false) =>
  new Continuity({ budget, sequenceUse: { calledFunction }, ...ticketPolicy(isBesidePrimary) });

test("a conversation is the same through Continuity, with and without the loss of its connection", async () => {
  let survived = 0;
  const property = fc.property(
    conversation,
    fc.array(fc.nat(80), { minLength: 3, maxLength: 3 }),
    fc.constantFrom(null, null, "currval" as const),
    fc.boolean(),
    async (turns, losses, asks, isBesidePrimary) => {
      const whole = [...turns, ...ending];
      const direct = await play(whole, null);
      assert.deepEqual(await play(whole, continuity(asks, isBesidePrimary)), direct);
      for (const losesAt of losses) {
        const outcome = await play(whole, continuity(asks, isBesidePrimary), losesAt);
        if (outcome.heard === null || outcome.heard.some((text) => text.includes("\0C40001\0"))) continue;
        assert.deepEqual(outcome, direct);
        survived++;
      }
      assert.equal(budget.freeBytes, 1_000_000);
    },
  );
  await fc.assert(property, { seed: 55, numRuns: isThorough ? 400 : 40, endOnFailure: true });
  assert.ok(survived >= 20, `only ${survived} sessions survived`);
});

test("a write that is sent behind a BEGIN never commits by itself, even if the connection is lost twice", async () => {
  const write = encodeMessage("Q", "insert into t values (1)\0");
  const first = ["begin", "begin; select 1"].map((text) => encodeMessage("Q", `${text}\0`));
  let survived = 0;
  for (const begin of first)
    for (let second = 1; second < 6; second++) {
      const { heard, rows } = await play(
        [[begin, write], [encodeMessage("Q", "rollback\0")]],
        continuity(),
        0,
        second,
      );
      assert.deepEqual(rows, [], `second loss at message ${second}`);
      if (heard !== null) survived++;
    }
  assert.ok(survived >= 5, `only ${survived} sessions survived`);
});
