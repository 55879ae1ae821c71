/** The shortcuts for reads give the same results as the general code. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { identifiersWithoutCatalog } from "../../../../src/edge/sql/catalog/catalog.ts";
import { clientMessage } from "../../../../src/edge/sql/continuity/client-message.ts";
import { Continuity } from "../../../../src/edge/sql/continuity/continuity.ts";
import { classify } from "../../../../src/edge/sql/continuity/statement.ts";
import { journalsMaxBytes } from "../../../../src/edge/sql/continuity/transaction.ts";
import { bind, encodeMessage, execute, parse, sync } from "../../../../src/edge/sql/continuity/wire.ts";
import { ticketPolicy } from "./ticket-policy.ts";

const query = (sql: string) => encodeMessage("Q", `${sql}\0`);
const end = (tag: string, status = "I") => encodeMessage("C", `${tag}\0`) + encodeMessage("Z", status);
const run = (name: string) => bind("", name) + execute("") + sync;
const rows = encodeMessage("D", "one") + encodeMessage("D", "two");
const selected = rows + end("SELECT 2");

/** Requests with their responses. */
const scripts: readonly (readonly (readonly [string, string])[])[] = [
  [[query("select * from simple where id = 7"), encodeMessage("T") + selected]],
  [[query("select claim()"), encodeMessage("T") + rows + encodeMessage("N", "SNOTICE\0\0") + selected]],
  [[query("select * from failing"), rows + encodeMessage("E", "SERROR\0\0") + encodeMessage("Z", "I")]],
  [[query("select * from notified"), selected + encodeMessage("A", "channel")]],
  [[query("select pg_advisory_lock(1)"), selected]],
  [[query("select set_config('a.b', 'c', false)"), selected]],
  [[query("select * from first") + query("select * from second"), selected + selected]],
  [
    [query("select * from early"), rows],
    [query("select * from late"), selected + selected],
  ],
  [[parse("", "select * from unnamed") + run(""), encodeMessage("1") + encodeMessage("2") + selected]],
  [
    [parse("s", "select * from named") + run("s"), encodeMessage("1") + encodeMessage("2") + selected],
    [run("s"), encodeMessage("2") + selected],
  ],
  [
    [query("begin"), end("BEGIN", "T")],
    [query("select * from inside"), rows + end("SELECT 2", "T")],
    [query("commit"), end("COMMIT")],
  ],
];

type Event = readonly ["client" | "server", string];

/** Returns all that the session does, up to the first step of a recovery. */
function play(events: readonly Event[], onShortcut: (() => void) | null): unknown[] {
  const budget = { freeBytes: journalsMaxBytes };
  const sequenceUse = { calledFunction: null };
  const session = new Continuity({ budget, sequenceUse, ...ticketPolicy() });
  const seen: unknown[] = events.map(([from, text]) => {
    if (from === "client" && onShortcut && session.tryFastPathRequest(text)) {
      onShortcut();
      return [text, ""];
    }
    const chunk = Buffer.from(text, "latin1");
    const passed = from === "server" ? session.tryFastPathResponse(chunk)?.toString("latin1") : undefined;
    // SLAB-1.
    chunk.fill(0);
    if (from === "client") session.fromClient(text);
    else if (passed === undefined) session.fromServer(text);
    return [session.takeForServer(), (passed ?? "") + session.takeForClient()];
  });
  seen.push(session.interrupt(), session.mayHaveCommitted);
  session.resume(
    { effects: identifiersWithoutCatalog, forks: [], replayAfterLocks: false, crash: "none" },
    new Map(),
  );
  seen.push(session.takeForServer(), session.takeRecoveryOutcome());
  session.close();
  assert.equal(budget.freeBytes, journalsMaxBytes);
  return seen;
}

test("CONTINUITY-9: the fast path gives the same result wherever responses are split or the session is lost", async () => {
  let shortcuts = 0;
  const chosen = fc.array(fc.constantFrom(...scripts), { minLength: 1, maxLength: 4 });
  await fc.assert(
    fc.property(chosen, fc.integer({ min: 1, max: 70 }), fc.nat(8), (some, chunkBytes, lost) => {
      const events = some
        .flat()
        .flatMap(([request, response]): Event[] => [
          ["client", request],
          ...(response.match(new RegExp(`.{1,${chunkBytes}}`, "gs")) ?? []).map(
            (part): Event => ["server", part],
          ),
        ]);
      const before = events.slice(0, Math.max(1, events.length - lost));
      assert.deepEqual(
        play(before, () => shortcuts++),
        play(before, null),
      );
    }),
    { numRuns: 500 },
  );
  assert.ok(shortcuts > 100);
});

test("CONTINUITY-9: a result that is too large to keep, or has a long row, is handed to the tracker", () => {
  for (const result of [
    encodeMessage("D", "x".repeat(999)).repeat(1200),
    rows + encodeMessage("D", "x".repeat(400_000)),
  ]) {
    const chunks = (result + selected).match(/.{1,60000}/gs) ?? [];
    const events: Event[] = [
      ["client", query("table big")],
      ...chunks.map((part): Event => ["server", part]),
    ];
    assert.ok(JSON.stringify(play(events, () => undefined)) === JSON.stringify(play(events, null)));
  }
});

test("queries that share a classification are classified as they would be alone", async () => {
  const first = fc.constantFrom("select ", "update t set ", "set a.b = ", "deallocate ", "set local ");
  const part = fc.constantFrom(...'1|25| |,|-|=|(|)|"|"x 1"|"x 2"|t1|e|$|$1|$a1$|;|lastval()|\n'.split("|"));
  await fc.assert(
    fc.property(first, fc.array(part), (begin, parts) => {
      const sql = (begin + parts.join("")).padEnd(20);
      assert.deepEqual(clientMessage(query(sql)).statements, classify(sql));
    }),
    { numRuns: 2000 },
  );
});
