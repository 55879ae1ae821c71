/**
 * The protocol state machine of session continuity, with a scripted server. A ticket is a transaction's ID and WAL
 * position, which the edge reads before the commit to learn its outcome after a failover.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { CallGraph } from "../../../../src/edge/sql/catalog/call-graph.ts";
import { Continuity } from "../../../../src/edge/sql/continuity/continuity.ts";
import { CrashEvidence } from "../../../../src/edge/sql/continuity/crash-evidence.ts";
import { triggerCheck } from "../../../../src/edge/sql/continuity/deferred-triggers.ts";
import type { Failover } from "../../../../src/edge/sql/continuity/replay-rules.ts";
import type { SequenceUse } from "../../../../src/edge/sql/continuity/sequence-values.ts";
import {
  closingBatches,
  firstTicketBatches,
  laterTicketBatches,
  pipelines,
} from "../../../../src/edge/sql/continuity/ticket-queries.ts";
import {
  bind,
  encodeMessage,
  execute,
  Framer,
  parse,
  sync,
} from "../../../../src/edge/sql/continuity/wire.ts";
import { analyzedMaxBytes } from "../../../../src/edge/sql/protocol/message-splitter.ts";
import { int32, lengthPrefixed, MessageReader } from "../../../../src/host/postgres-messages.ts";
import { ticketPolicy } from "./ticket-policy.ts";

const query = (sql: string) => encodeMessage("Q", `${sql}\0`);
const complete = (tag: string) => encodeMessage("C", `${tag}\0`);
const ready = (status: string) => encodeMessage("Z", status);
const typesOf = (text: string) =>
  new MessageReader()
    .read(Buffer.from(text, "latin1"))
    .map(({ type }) => type)
    .join("");
const ticketRow = encodeMessage(
  "D",
  `\0\x03${Buffer.concat(["750", "0/3E8", "000000010000000000000000"].map(lengthPrefixed)).toString("latin1")}`,
);
const failure = (code: string) => encodeMessage("E", `SERROR\0VERROR\0C${code}\0\0`);
/** The response to one statement of the edge. */
const ownResponse = (tag: string) =>
  [..."33123"].map((type) => encodeMessage(type)).join("") + complete(tag) + encodeMessage("3");
/** The response to a probe, without the messages that the edge ignores. */
const probed = complete("SAVEPOINT") + ticketRow + complete("SELECT 1");
const committed = complete("COMMIT") + ready("I");
const begun = complete("BEGIN") + ready("T");
/** The response to the recovery check. A row has a kind, a name and a value. */
function findings(...rows: readonly (readonly string[])[]): string {
  const encoded = rows.map((row) => row.map((field) => Buffer.from(field).toString("hex")).join());
  return (
    encodeMessage("V", lengthPrefixed(`<held>${encoded.join(" ")}</held>`).toString("latin1")) + ready("I")
  );
}
const noFindings = findings();
/** The response for a catalog with one function, `f`. */
function effectsWith(body: string) {
  const graph = new CallGraph();
  graph.add({ what: "body", name: "f", value: btoa(body) });
  return graph.identifiersByEffect();
}
const failover: Failover = {
  effects: effectsWith("select 1"),
  forks: [],
  replayAfterLocks: false,
  crash: "none",
};
const insert = parse("", "insert into t values (1)") + bind("", "") + execute("") + sync;
const inserted = encodeMessage("1") + encodeMessage("2") + complete("INSERT 0 1");

function start({ freeBytes = 1_000_000, canFailOver = true, isBesidePrimary = false } = {}) {
  const budget = { freeBytes };
  const clock = { now: 0 };
  const sequenceUse: SequenceUse = { calledFunction: null };
  const session = new Continuity({
    ...ticketPolicy(isBesidePrimary),
    budget,
    sequenceUse,
    canFailOver: () => canFailOver,
    now: () => clock.now,
  });
  /** Returns what PostgreSQL was sent. */
  const exchange = (request: string, response: string) => {
    session.fromClient(request);
    session.fromServer(response);
    session.takeForClient();
    return session.takeForServer();
  };
  return { session, exchange, budget, clock, sequenceUse };
}

test("CONTINUITY-1: an autocommit write commits after its ticket has arrived, and is acknowledged after its commit", () => {
  const { session } = start();
  session.fromClient(insert);
  assert.equal(
    session.takeForServer(),
    insert.slice(0, -sync.length) + firstTicketBatches.none.autocommit.extended,
  );
  session.fromServer(inserted);
  assert.equal(session.takeForServer(), "");
  session.fromServer(probed + ready("T"));
  assert.equal(session.takeForServer(), closingBatches.commit.extended);
  assert.equal(session.takeForClient(), "");
  session.fromServer(committed);
  assert.equal(session.takeForClient(), inserted + ready("I"));
});

test("CONTINUITY-1: a simple query is sent unchanged, inside a transaction block that the edge opens", () => {
  const { session } = start();
  const write = query("insert into t values (1)");
  session.fromClient(write);
  assert.ok(session.takeForServer().endsWith(write + firstTicketBatches.none.autocommit.simple));
  session.fromServer(ownResponse("BEGIN") + complete("INSERT 0 1") + ready("T"));
  assert.equal(session.takeForServer(), "");
  session.fromServer(probed + ready("T"));
  assert.equal(session.takeForServer(), query("commit"));
  assert.equal(session.takeForClient(), "");
  session.fromServer(complete("COMMIT") + ready("I"));
  assert.equal(session.takeForClient(), complete("INSERT 0 1") + ready("I"));
});

test("a fatal error during the commit reaches the client without the write's CommandComplete", () => {
  const { session, exchange } = start();
  exchange(insert, inserted + probed + ready("T"));
  const fatal = encodeMessage("E", "SFATAL\0VFATAL\0C57P01\0\0");
  session.fromServer(fatal);
  assert.equal(session.takeForClient(), fatal);
  assert.ok("because" in session.interrupt());
});

test("a notice never gets into the middle of a long row of an autocommit write", () => {
  const { session } = start();
  session.fromClient(insert);
  const [row, notice] = [
    encodeMessage("D", "C".repeat(analyzedMaxBytes + 100)),
    encodeMessage("N", "SNOTICE\0\0"),
  ];
  session.fromServer(encodeMessage("1") + encodeMessage("2") + row.slice(0, -10));
  session.fromServer(row.slice(-10) + notice + complete("INSERT 0 1"));
  assert.ok(session.takeForClient() === encodeMessage("1") + encodeMessage("2") + row + notice);
});

test("CONTINUITY-2: a transaction block takes one ticket", () => {
  const { exchange } = start();
  exchange(query("begin"), complete("BEGIN") + ready("T"));
  const write = query("insert into t values (1)");
  assert.ok(
    exchange(insert, inserted + probed + ready("T")).endsWith(firstTicketBatches.none["in-block"].extended),
  );
  assert.equal(exchange(write, complete("INSERT 0 1") + ready("T")), write);
  assert.equal(exchange(query("commit"), ""), query("commit"));
});

test("CONTINUITY-3: reads, pipelines and unprotected sessions are passed on as they are", () => {
  for (const text of [query("select f()"), insert + insert, query("vacuum")])
    assert.equal(start().exchange(text, ""), text);
  assert.equal(start({ canFailOver: false }).exchange(insert, ""), insert);
});

test("CONTINUITY-3: a write right behind a BEGIN waits for its response, so that the session can be recovered meanwhile", () => {
  const write = query("insert into t values (1)");
  const [answered, lost] = [start(), start()];
  assert.equal(answered.exchange(query("begin") + write, ""), query("begin"));
  assert.ok(answered.session.isWaiting);
  assert.ok(answered.exchange("", complete("BEGIN") + ready("T")).includes(write));
  answered.exchange("", complete("INSERT 0 1") + ready("T") + probed + ready("T"));
  assert.ok(!answered.session.isWaiting);
  lost.exchange(query("begin") + write, "");
  assert.ok(!("because" in lost.session.interrupt()));
  assert.ok(!lost.session.mayHaveCommitted);
});

test("before a cancellation, a write queued behind a BEGIN is sent, so that the BEGIN is not cancelled alone", () => {
  const write = query("insert into t values (1)");
  const { session, exchange } = start();
  exchange(query("begin") + write, "");
  session.completeRequest();
  assert.equal(session.takeForServer(), write);
});

test("a write whose Sync comes late is sent without a ticket, and is not recovered once it may have committed", () => {
  const { session, exchange } = start();
  const partial = insert.slice(0, -sync.length);
  assert.equal(exchange(partial, ""), "");
  session.sendPartialRequest();
  assert.equal(session.takeForServer(), partial);
  assert.equal(exchange(sync, inserted), sync);
  assert.ok("because" in session.interrupt());
});

test("CONTINUITY-4: a session whose commit has no ticket is not recovered", () => {
  const write = query("insert into t values (1)");
  for (const text of [write + write, query("begin; delete from t; commit"), query("copy t from stdin")]) {
    const { session } = start();
    session.fromClient(text);
    assert.ok("because" in session.interrupt(), text);
  }
});

test("a statement that its client has cancelled does not run again", () => {
  const { session } = start();
  session.fromClient(query("select 1"));
  session.cancelRequested();
  assert.ok("because" in session.interrupt());
});

test("after a statement with unknown effects, the session is recoverable only once the gate has reported its state", () => {
  const { session, exchange, clock } = start();
  assert.equal(typesOf(exchange(query("create table t ()"), complete("CREATE TABLE") + ready("I"))), "Q");
  assert.ok("because" in session.interrupt());
  clock.now = 1000;
  assert.equal(typesOf(exchange(query("show x"), complete("SHOW") + ready("I"))), "QCPCS");
  session.fromServer(encodeMessage("3") + encodeMessage("1") + encodeMessage("3") + ready("I"));
  assert.equal(session.takeForClient(), "");
  session.report({
    settings: [["app.a", "1"]],
    statements: [{ name: "s", text: "select $1", types: [23] }],
    unnamed: null,
  });
  assert.deepEqual(session.interrupt(), {
    settings: [["app.a", "1"]],
    statements: [{ name: "s", text: "select $1", types: [23] }],
    unnamed: null,
    commands: "",
  });
});

test("UNLISTEN leaves a session recoverable, unless its last state report contains a LISTEN", () => {
  for (const statements of [[], [{ name: "", text: "listen news", types: [] }]]) {
    const { session, exchange } = start();
    session.report({ settings: [], statements, unnamed: null });
    exchange(query("unlisten *"), complete("UNLISTEN") + ready("I"));
    assert.equal("because" in session.interrupt(), statements.length > 0);
  }
});

test("CONTINUITY-7: sequence values are recorded only after a client has queried one, and if its role is permitted", () => {
  const { exchange } = start();
  const records = (response: string) =>
    exchange(insert, inserted + probed + response + committed).includes("lastval");
  assert.ok(!records(ready("T")));
  exchange(query("select lastval()"), complete("SELECT 1") + ready("I"));
  assert.ok(records(failure("42501") + ready("E")));
  assert.ok(!records(ready("T")));
});

test("CONTINUITY-7: lastval() returns the recorded value only after a failover, and only until another statement runs", () => {
  const { session, exchange, sequenceUse } = start();
  sequenceUse.calledFunction = "lastval";
  const value = encodeMessage("N", "SINFO\0Mholdfast sequence 0 9007199254740993\0\0");
  session.fromClient(insert);
  session.fromServer(inserted + probed + value + complete("DO") + ready("T") + committed);
  assert.equal(session.takeForClient(), inserted + ready("I"));
  session.takeForServer();
  const [asks, responds] = [query("select lastval()"), complete("SELECT 1") + ready("I")];
  assert.equal(exchange(asks, responds), asks);
  session.resume(failover, new Map());
  assert.match(exchange(asks, responds), /9007199254740993/);
  exchange(query("table a_view"), responds);
  assert.equal(exchange(asks, responds), asks);
});

const copy = parse("", "copy t from stdin") + bind("", "") + execute("") + sync;
const copyBegun = encodeMessage("1") + encodeMessage("2") + encodeMessage("G", "\0\0\0");

test("a session is recoverable after a COPY in the extended protocol, and not during it", () => {
  const { session, exchange } = start();
  exchange(copy, copyBegun);
  exchange(encodeMessage("d", "1\n") + sync, "");
  assert.ok("because" in session.interrupt());
  exchange(encodeMessage("c") + sync, complete("COPY 1"));
  assert.ok("because" in session.interrupt());
  session.fromServer(ready("I"));
  assert.ok(!("because" in session.interrupt()));
});

test("CONTINUITY-8: a surplus ReadyForQuery after a failed COPY is not taken for the response to the next request", () => {
  for (const surplus of ["", ready("I")]) {
    const { session, exchange } = start();
    exchange(copy, copyBegun);
    exchange(encodeMessage("c") + sync, encodeMessage("E", "SERROR\0CP0001\0\0") + ready("I"));
    session.fromClient(query("set app.a = 1"));
    session.fromServer(surplus + encodeMessage("3") + ready("I") + complete("SET") + ready("I"));
    assert.equal(session.takeForClient(), surplus + complete("SET") + ready("I"));
    const restore = session.interrupt();
    assert.ok("commands" in restore && restore.commands?.includes("set app.a = 1"));
  }
});

test("a long pipeline waits while 8 MB are in flight, and the session is recoverable after it", () => {
  const { session } = start();
  const long = parse("", `select 1 -- ${"x".repeat(analyzedMaxBytes)}`);
  session.fromClient(long.repeat(40) + sync);
  assert.equal(typesOf(session.takeForServer()), `${"P".repeat(32)}H`);
  assert.ok(session.isFull);
  session.fromServer(encodeMessage("1").repeat(32));
  assert.equal(typesOf(session.takeForServer()), `${"P".repeat(8)}S`);
  session.fromServer(encodeMessage("1").repeat(8) + ready("I"));
  assert.ok(!("because" in session.interrupt()));
});

test("transaction journals stay within the memory budget, and release their memory", () => {
  const { session, exchange, budget } = start({ freeBytes: 5000 });
  exchange(query("begin"), complete("BEGIN") + ready("T"));
  assert.ok(budget.freeBytes < 5000);
  for (let n = 0; n < 10; n++) {
    exchange(query("show x"), complete("SHOW") + ready("T"));
    assert.ok(budget.freeBytes >= 0);
  }
  session.close();
  assert.equal(budget.freeBytes, 5000);
});

test("the framer passes on every byte once, wherever the chunks end", async () => {
  const message = fc.tuple(fc.constantFrom("D", "C"), fc.constantFrom(0, 1, 300, analyzedMaxBytes + 9000));
  const property = fc.property(
    fc.array(message),
    fc.array(fc.constantFrom(1, 3, 7, 65_536), { minLength: 1 }),
    (messages, sizes) => {
      const text = messages
        .map(([type, bytes]) => type + int32(bytes + 4).toString("latin1") + "D".repeat(bytes))
        .join("");
      let passed = "";
      const framer = new Framer(
        (_, frame) => {
          passed += frame;
        },
        (type) => type === "D",
      );
      const cuts = [...sizes, 65_536];
      for (let at = 0, n = 0; at < text.length; n++) {
        const end = at + (cuts[n % cuts.length] ?? 1);
        framer.feed(text.slice(at, end));
        at = end;
      }
      assert.ok(passed === text && !framer.isInMessage);
    },
  );
  await fc.assert(property, { seed: 55, numRuns: 50 });
});

test("CONTINUITY-6: a rollback says whether a response differed, and names the statement without its values", () => {
  const causeWith = (freeBytes: number) => {
    const { session, exchange } = start({ freeBytes });
    exchange(query("begin"), complete("BEGIN") + ready("T"));
    exchange(query("select 'secret' from stock"), complete("SELECT 0") + ready("T"));
    session.interrupt();
    session.resume(failover, new Map());
    session.fromClient(query("commit"));
    const own = (tag: string, status: string) => ownResponse(tag) + ready(status);
    const replay = [
      begun,
      complete("SELECT 1") + ready("T"),
      encodeMessage("E", "SERROR\0C42601\0\0") + ready("E"),
    ];
    const responses = freeBytes === 0 ? [] : [...replay, own("ROLLBACK", "I")];
    for (const response of [noFindings, ...responses, own("BEGIN", "T")]) session.fromServer(response);
    const end = session.takeRecoveryOutcome();
    return end?.kind === "rolled-back" ? end.cause : end;
  };
  assert.deepEqual(causeWith(1_000_000), {
    code: "differs",
    because: 'the response to "select from stock" differs',
  });
  assert.partialDeepStrictEqual(causeWith(0), { code: "not-recorded" });
});

test("CONTINUITY-2: a ticket read before any row changed is read again at COMMIT if another statement ran in between", () => {
  const { exchange } = start();
  exchange(query("begin"), begun);
  exchange(query("delete from t"), complete("DELETE 0") + ready("T") + probed + ready("T"));
  exchange(query("select claim()"), complete("SELECT 1") + ready("T"));
  assert.equal(exchange(query("commit"), ""), laterTicketBatches.none["before-commit"].extended);
});

/** Loses the session, and returns how its recovery ends after these responses. */
function recover(session: Continuity, more: Partial<Failover>, ...responses: readonly string[]) {
  session.interrupt();
  session.resume({ ...failover, ...more }, new Map());
  for (const response of responses) session.fromServer(response);
  session.takeForServer();
  return session.takeRecoveryOutcome();
}

function startLocked() {
  const started = start();
  started.exchange(query("begin"), begun);
  started.exchange(query("select from t for update"), complete("SELECT 1") + ready("T"));
  return started;
}

/** A lost transaction whose client has received the first error. */
function startLost() {
  const started = startLocked();
  started.session.fromClient(query("select 1"));
  recover(started.session, {}, noFindings, ownResponse("BEGIN") + ready("T"));
  started.exchange("", failure("42601") + ready("E"));
  return started;
}

test("CONTINUITY-15: a session whose transaction is lost is closed if no request is waiting for a response", () => {
  assert.equal(
    recover(startLocked().session, {}, noFindings, ownResponse("BEGIN") + ready("T"))?.kind,
    "closed",
  );
});

test("CONTINUITY-10: no COMMIT of a lost transaction reaches PostgreSQL, even in a pipeline", () => {
  const { session } = startLost();
  session.fromClient(query("deallocate s") + query("commit"));
  session.fromServer(failure("42601") + ready("E"));
  session.fromServer(ownResponse("ROLLBACK") + failure("42601") + ready("I"));
  assert.ok(!session.takeForServer().includes("commit"));
  const received = session.takeForClient();
  assert.equal(typesOf(received), "EZEZ");
  assert.equal(received.match(/C40001/g)?.length, 2);
});

test("CONTINUITY-10: a Query that the edge fails removes the unnamed statement, as any Query does", () => {
  const { exchange } = startLost();
  const sent = exchange(query("select 1"), failure("42601") + ready("E"));
  assert.deepEqual([typesOf(sent), sent[5]], ["PS", "\0"]);
});

test("CONTINUITY-10: any full rollback ends a lost transaction", () => {
  for (const [sql, status] of [
    ["abort", "I"],
    ["rollback and chain", "T"],
  ] as const) {
    const { exchange } = startLost();
    assert.equal(exchange(query(sql), complete("ROLLBACK") + ready(status)), query(sql));
    assert.equal(exchange(query("show x"), ""), query("show x"));
  }
});

test("CONTINUITY-11: a transaction with a row lock is replayed only with replayAfterLocks", () => {
  const { session } = startLocked();
  session.fromClient(query("select 1"));
  const refused = recover(session, {}, noFindings, ownResponse("BEGIN") + ready("T"));
  assert.partialDeepStrictEqual(refused, { kind: "rolled-back", cause: { code: "lock" } });
  const replay = [begun, complete("SELECT 1") + ready("T")];
  assert.equal(
    recover(startLocked().session, { replayAfterLocks: true }, noFindings, ...replay)?.kind,
    "replayed",
  );
});

test("CONTINUITY-12: a failed ticket query is rolled back to its savepoint before the commit, and an error outside the savepoint fails the write", () => {
  for (const [response, ending, types] of [
    [complete("SAVEPOINT") + failure("42501"), closingBatches.undoAndCommit, "12CZ"],
    [failure("57014"), closingBatches.rollback, "12CEZ"],
  ] as const) {
    const { session, exchange } = start();
    assert.ok(exchange(insert, inserted + response + ready("E")).endsWith(ending.extended));
    session.fromServer(ready("I"));
    assert.equal(typesOf(session.takeForClient()), types);
  }
});

test("CONTINUITY-13: the commit of a long response does not wait until the client has read it", () => {
  const response = encodeMessage("1") + encodeMessage("2") + encodeMessage("D", "x".repeat(100_000));
  assert.ok(start().exchange(insert, response).endsWith(closingBatches.undoAndCommit.extended));
});

test("CONTINUITY-14: a statement runs again only if the other sessions show that it did not crash the server", () => {
  const read = query("table t");
  for (const [request, own, others, outcome] of [
    [read, "exited", ["warned"], "closed"],
    [insert, "other", ["warned"], "closed"],
    [read, "exited", [], "closed"],
    [read, "exited", ["other"], "replayed"],
    [read, "other", [], "replayed"],
    [read, "warned", [], "rolled-back"],
    [insert, "warned", ["exited"], "replayed"],
  ] as const) {
    const evidence = new CrashEvidence();
    evidence.record("other", 0);
    const role = evidence.record(own, 60_000);
    for (const loss of others) evidence.record(loss, 60_010);
    const { session } = start();
    session.fromClient(request);
    assert.equal(recover(session, { crash: role() }, noFindings)?.kind, outcome, `${own} beside ${others}`);
  }
});

test("the ticket query reads the timeline only for the first write, and again after a change of primary", () => {
  const { session, exchange } = start();
  const readsTimeline = () =>
    exchange(insert, inserted + probed + ready("T") + committed).includes("pg_walfile_name");
  assert.deepEqual([readsTimeline(), readsTimeline()], [true, false]);
  session.resume(failover, new Map());
  assert.ok(readsTimeline());
});

test("CONTINUITY-4: a commit in flight is confirmed, runs again or closes the session, according to its ticket", () => {
  const forks = [{ parent: 1, timeline: 2, at: 2000 }];
  for (const [status, outcome] of [
    ["committed", "committed"],
    ["aborted", "replayed"],
    ["in progress", "closed"],
  ] as const) {
    const { session, exchange } = start();
    exchange(insert, inserted + probed + ready("T"));
    const preparedAgain =
      outcome === "committed" ? [encodeMessage("3") + encodeMessage("1") + ready("I")] : [];
    const end = recover(session, { forks }, findings(["ticket", status, "00000002"]), ...preparedAgain);
    assert.equal(end?.kind, outcome);
  }
});

test("a SELECT in flight runs again only once, and not if the catalog shows a write or a lock", () => {
  const inFlight = () => {
    const { session } = start();
    session.fromClient(query("select f()"));
    return session;
  };
  assert.equal(recover(inFlight(), { effects: effectsWith("delete from t") }, noFindings)?.kind, "closed");
  assert.equal(recover(inFlight(), { effects: null })?.kind, "closed");
  for (const [code, body] of [
    ["lock", "lock t"],
    ["advisory-lock", "select pg_advisory_xact_lock(1)"],
  ] as const) {
    const session = inFlight();
    session.fromServer(encodeMessage("D", "\0\0"));
    assert.partialDeepStrictEqual(recover(session, { effects: effectsWith(body) }, noFindings), {
      cause: { code },
    });
  }
  const twice = inFlight();
  assert.equal(recover(twice, {}, noFindings)?.kind, "replayed");
  assert.partialDeepStrictEqual(recover(twice, {}, noFindings), { cause: { code: "second-failover" } });
});

const ticketPrepared = encodeMessage("3") + encodeMessage("1");
const privilegesChecked = encodeMessage("2") + encodeMessage("3");
const ticketed = privilegesChecked + inserted + ticketRow + complete("SELECT 1");

test("CONTINUITY-16: beside the primary, an autocommit write takes one round trip, and is acknowledged after its commit", () => {
  const { session, exchange } = start({ isBesidePrimary: true });
  exchange(insert, ticketPrepared + ticketed + ready("I"));
  assert.equal(typesOf(exchange(insert, "")), "BC PBE CCPBCEC HS".replaceAll(" ", ""));
  session.fromServer(ticketed);
  assert.equal(session.takeForClient(), "");
  session.fromServer(ready("I"));
  assert.deepEqual([session.takeForClient(), session.takeForServer()], [inserted + ready("I"), ""]);
});

test("CONTINUITY-16: a pipelined write is recovered only with its ticket, or if the gate has not forwarded it", () => {
  const isRecovered = (response: string, wasIdleAtGate = false) => {
    const { session, exchange } = start({ isBesidePrimary: true });
    exchange(insert, response);
    return !("because" in session.interrupt(wasIdleAtGate));
  };
  assert.ok(!isRecovered("") && !isRecovered(ticketPrepared + privilegesChecked + inserted));
  assert.ok(isRecovered(ticketPrepared + ticketed) && isRecovered("", true));
});

test("CONTINUITY-16: a permission error fails the write if it comes from the commit, but not if it comes from the ticket query", () => {
  const denied = start({ isBesidePrimary: true });
  denied.session.fromClient(insert);
  denied.session.fromServer(ticketPrepared + failure("42501") + ready("I") + inserted + ready("I"));
  assert.ok(denied.session.takeForServer().endsWith(sync + insert));
  assert.equal(denied.session.takeForClient(), inserted + ready("I"));
  const { session } = start({ isBesidePrimary: true });
  session.fromClient(insert);
  session.fromServer(ticketPrepared + ticketed + failure("42501") + ready("I"));
  assert.equal(typesOf(session.takeForClient()), "12CEZ");
});

test("CONTINUITY-17: with a deferred trigger, no write gets a transaction block", () => {
  const { exchange } = start();
  const write = query("delete from t");
  exchange(query("show x"), complete("CREATE TRIGGER") + ready("I"));
  assert.equal(exchange(write, ""), triggerCheck);
  assert.equal(exchange("", complete("SELECT 1") + ready("I")), write);
  exchange("", complete("DELETE 1") + ready("I"));
  assert.ok(exchange(insert, "").endsWith(pipelines.extended.after));
});

test("CONTINUITY-17: the check for deferred triggers is repeated after an autocommit write, but not after a transaction block", () => {
  const { session, exchange, clock } = start();
  session.report({ settings: [], statements: [], unnamed: null });
  clock.now = 60_000;
  exchange(query("begin"), begun);
  exchange(insert, inserted + probed + ready("T"));
  assert.equal(exchange(query("rollback"), complete("ROLLBACK") + ready("I")), query("rollback"));
  assert.ok(exchange(insert, inserted + probed + ready("T") + committed).endsWith(triggerCheck));
});

test("CONTINUITY-13: a write whose commit timed out is retried without the timeout, even if it was already replayed once", () => {
  const { session, exchange } = start();
  session.fromClient(insert);
  recover(session, {}, noFindings);
  exchange("", inserted + probed + ready("T") + encodeMessage("E", "SFATAL\0VFATAL\0C25P03\0\0"));
  session.interrupt();
  session.resume(failover, new Map());
  assert.ok(exchange("", noFindings).endsWith(pipelines.extended.after));
  assert.equal(session.takeRecoveryOutcome()?.kind, "replayed");
});

test("CONTINUITY-17: a write that is cancelled during the check for deferred triggers fails without another round trip", () => {
  const { session, exchange } = start();
  exchange(query("show x"), complete("CREATE TRIGGER") + ready("I"));
  exchange(insert, "");
  const response = failure("57014") + ready("I");
  session.fromServer(response);
  assert.deepEqual([session.takeForClient(), session.takeForServer()], [response, ""]);
});
