/** The protocol state of a session follows from its bytes, however they are split into chunks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  isAuthRequest,
  isPasswordMessage,
  ProtocolState,
  readFirstPacket,
} from "../../../src/edge/sql/protocol/postgres-wire.ts";
import { done, message, query, ready, sslRequest, startup } from "../parts/wire-server.ts";

type Step = readonly [from: "client" | "server", bytes: Buffer, busyAfter: boolean];

const row = message("D", Buffer.alloc(100));
const greeting: Step = ["server", Buffer.concat([message("R", Buffer.alloc(4)), ready("I")]), false];
const parse = Buffer.concat([message("P", "s\0"), message("B", "b\0"), message("E", "e\0")]);

const stories: Readonly<Record<string, readonly Step[]>> = {
  "a simple query is under way until the server is ready again": [
    greeting,
    ["client", query("select 1"), true],
    ["server", row, true],
    ["server", Buffer.concat([done("SELECT 1"), ready("I")]), false],
  ],
  "a transaction is under way from begin to commit, a failed one too": [
    greeting,
    ["client", query("begin"), true],
    ["server", Buffer.concat([done("BEGIN"), ready("T")]), true],
    ["client", query("oops"), true],
    ["server", Buffer.concat([message("E", "\0"), ready("E")]), true],
    ["client", query("rollback"), true],
    ["server", Buffer.concat([done("ROLLBACK"), ready("I")]), false],
  ],
  "two queries sent at once need two answers": [
    greeting,
    ["client", Buffer.concat([query("a"), query("b")]), true],
    ["server", Buffer.concat([done("A"), ready("I")]), true],
    ["server", Buffer.concat([done("B"), ready("I")]), false],
  ],
  "extended messages are under way before their Sync and until it is answered": [
    greeting,
    ["client", parse, true],
    ["client", message("S"), true],
    ["server", Buffer.concat([message("1"), message("2"), done("X"), ready("I")]), false],
  ],
  "a copy in by a simple query ends with its one answer": [
    greeting,
    ["client", query("copy t from stdin"), true],
    ["server", message("G", Buffer.alloc(3)), true],
    ["client", Buffer.concat([message("d", "row\n"), message("c")]), true],
    ["server", Buffer.concat([done("COPY 1"), ready("I")]), false],
  ],
  "a copy in by extended messages swallows the Sync before it": [
    greeting,
    ["client", Buffer.concat([parse, message("S")]), true],
    ["server", message("G", Buffer.alloc(3)), true],
    ["client", Buffer.concat([message("d", "row\n"), message("c"), message("S")]), true],
    ["server", Buffer.concat([done("COPY 1"), ready("I")]), false],
  ],
  "a copy in by extended messages may be sent whole, before the server takes it": [
    greeting,
    ["client", Buffer.concat([parse, message("d", "row\n"), message("c"), message("S")]), true],
    ["server", message("G", Buffer.alloc(3)), true],
    ["server", Buffer.concat([done("COPY 1"), ready("I")]), false],
  ],
  "what is sent for a copy that the server has refused gets no answer": [
    greeting,
    ["client", Buffer.concat([query("copy nothing from stdin"), message("d", "row\n")]), true],
    ["server", Buffer.concat([message("E", "\0"), ready("I")]), false],
    ["client", Buffer.concat([message("d", "row\n"), message("c"), message("f", "no\0")]), false],
  ],
  "a query right behind extended messages is dropped with them if they fail": [
    greeting,
    ["client", Buffer.concat([message("B", "b\0"), message("E", "e\0"), query("release savepoint s")]), true],
    ["server", Buffer.concat([message("2"), message("E", "\0")]), true],
    ["client", message("S"), true],
    ["server", ready("I"), false],
  ],
  "the same query has an answer of its own if they do not": [
    greeting,
    ["client", Buffer.concat([parse, query("release savepoint s"), message("S")]), true],
    ["server", Buffer.concat([done("INSERT 0 1"), done("RELEASE"), ready("I")]), true],
    ["server", ready("I"), false],
  ],
  "a request to flush alone gets no answer": [greeting, ["client", message("H"), false]],
  "before the server was ever ready there is nothing to finish": [
    ["server", message("R", Buffer.from([0, 0, 0, 3])), false],
    ["client", message("p", "password\0"), false],
    greeting,
  ],
  "what a client says before it is in is under way once it is": [
    ["client", query("select 1"), false],
    ["server", ready("I"), true],
    ["server", Buffer.concat([done("SELECT 1"), ready("I")]), false],
  ],
  "notices and parameters in between change nothing": [
    greeting,
    [
      "server",
      Buffer.concat([message("N", "note\0"), message("S", "a\0b\0"), message("A", "notify")]),
      false,
    ],
  ],
  "goodbye needs no answer": [greeting, ["client", message("X"), false]],
};

for (const [name, steps] of Object.entries(stories)) {
  test(name, async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 1 }), (cuts) => {
        const follower = new ProtocolState();
        let cut = 0;
        for (const [from, bytes, busyAfter] of steps) {
          for (let at = 0; at < bytes.length;) {
            const length = cuts[cut++ % cuts.length] as number;
            const chunk = bytes.subarray(at, at + length);
            if (from === "client") follower.fromClient(chunk);
            else follower.fromServer(chunk);
            at += length;
          }
          assert.equal(follower.isBusy, busyAfter);
        }
      }),
      { numRuns: 50 },
    );
  });
}

test("a partial message makes a session busy", () => {
  const follower = new ProtocolState();
  follower.fromServer(ready("I"));
  follower.fromServer(row.subarray(0, 20));
  assert.equal(follower.isBusy, true);
  follower.fromServer(row.subarray(20));
  assert.equal(follower.isBusy, false);
});

test("each kind of first packet is recognized, and an invalid one is rejected at once", () => {
  assert.deepEqual(readFirstPacket(Buffer.alloc(0)), { kind: "incomplete" });
  assert.deepEqual(readFirstPacket(startup().subarray(0, 12)), { kind: "incomplete" });
  assert.deepEqual(readFirstPacket(sslRequest), { kind: "encryption", by: "TLS", bytes: 8 });
  assert.equal(readFirstPacket(startup()).kind, "start");
  assert.equal(readFirstPacket(Buffer.from("GET / HTTP/1.1\r\n")).kind, "invalid");
});

test("no input makes protocol tracking throw or stall", async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 64 })), (chunks) => {
      const follower = new ProtocolState();
      for (const chunk of chunks) {
        follower.fromServer(Buffer.from(chunk));
        follower.fromClient(Buffer.from(chunk));
      }
    }),
  );
});

test("authentication messages are recognized only if nothing else is in their chunk", () => {
  const asking = (kind: number, rest = "") => {
    const body = Buffer.alloc(4);
    body.writeUInt32BE(kind);
    return message("R", Buffer.concat([body, Buffer.from(rest)]));
  };
  const challenge = asking(11, "r=1,s=2,i=4096");
  assert.equal(isAuthRequest(asking(3)), true);
  assert.equal(isAuthRequest(asking(10, "SCRAM-SHA-256\0\0")), true);
  assert.equal(isAuthRequest(challenge), true);
  const negotiated = message("v", Buffer.alloc(8));
  assert.equal(isAuthRequest(Buffer.concat([negotiated, asking(10, "SCRAM-SHA-256\0\0")])), true);
  assert.equal(isAuthRequest(Buffer.concat([negotiated, asking(0)])), false);
  assert.equal(isAuthRequest(negotiated), false);
  const isIn = Buffer.concat([asking(0), ready("I")]);
  for (const other of [asking(0), asking(12, "v=3"), isIn, Buffer.concat([challenge, isIn]), ready("I"), row])
    assert.equal(isAuthRequest(other), false, other.toString("latin1"));
  for (const part of [challenge.subarray(0, 3), challenge.subarray(0, -1), Buffer.alloc(0), message("R")])
    assert.equal(isAuthRequest(part), false, part.toString("latin1"));
  const proof = message("p", "c=biws,r=1,p=5");
  assert.equal(isPasswordMessage(proof), true);
  for (const other of [Buffer.concat([proof, query("commit")]), query("commit"), proof.subarray(0, -1)])
    assert.equal(isPasswordMessage(other), false, other.toString("latin1"));
});

test("a Terminate during a query still counts after the query's response", () => {
  const follower = new ProtocolState();
  follower.fromServer(greeting[1]);
  follower.fromClient(Buffer.concat([query("select pg_sleep(2)"), message("X")]));
  follower.fromServer(Buffer.concat([done("SELECT 1"), ready("I")]));
  assert.deepEqual([follower.mayBeClosing, follower.hasAllResponses], [true, false]);
});
