/** Zone transfers, dynamic updates and TSIG authentication. */
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";
import { type Query, readQuery } from "../../../src/core/dns/message.ts";
import { types, u16, u32 } from "../../../src/core/dns/record.ts";
import { ZoneHistory } from "../../../src/core/dns/transfer.ts";
import {
  type Mac,
  parseTsigKey,
  signMessage,
  type TsigKey,
  verifyQuery,
} from "../../../src/core/dns/tsig.ts";
import { compareVersionMarkers, readVersionMarker, writeUpdate } from "../../../src/core/dns/update.ts";
import type { Zone } from "../../../src/core/dns/zone.ts";
import { serialOf, soaOf } from "../../../src/core/dns/zone.ts";
import { ask, read, show } from "./parts/ask.ts";
import { type Serving, serve } from "./parts/served.ts";

const domain = "shop.example.com";

function zoneAt(generation: number, ...regions: readonly string[]): Zone {
  const serving: Serving = { targets: Object.fromEntries(regions.map((region) => [region, 1])), generation };
  const views = serve(serving, { file: "mail A 192.0.2.77" }).responder.zoneOf(
    "\x04shop\x07example\x03com\0",
  );
  assert.ok(views);
  return views.baseZone;
}

function query(type: number, has: Zone | null = null): Query {
  const question = ask(domain, type);
  const soa = has && soaOf(has);
  const record = soa
    ? `\xc0\x0c${u16(types.SOA)}\0\x01${u32(0)}${u16(soa.data[0]?.length ?? 0)}${soa.data[0]}`
    : "";
  // Before the OPT record, which `ask` puts last.
  const message = `${question.slice(0, 8)}${u16(soa ? 1 : 0)}${u16(0)}${question.slice(12, -11)}${record}`;
  const reading = readQuery(message);
  assert.ok(reading.kind === "query");
  return reading.query;
}

const reportOf = (history: ZoneHistory, asked: Query) =>
  [...history.answer(asked)].flatMap((message) => read(message).answers.map(show));

test("AXFR starts and finishes with the SOA, and IXFR transforms the old zone into the new one", () => {
  const history = new ZoneHistory();
  const [old, young] = [zoneAt(1, "west", "central"), zoneAt(2, "central")];
  assert.deepEqual([history.add(old), history.add(old)], [true, false]);
  const before = reportOf(history, query(types.AXFR));
  history.add(young);
  const after = reportOf(history, query(types.AXFR));
  assert.equal(before[0], before.at(-1));
  assert.equal(new Set(after).size, after.length - 1);

  const difference = reportOf(history, query(types.IXFR, old));
  const [oldSoa, newSoa] = [before[0] as string, after[0] as string];
  assert.deepEqual([difference[0], difference[1], difference.at(-1)], [newSoa, oldSoa, newSoa]);
  const middle = difference.indexOf(newSoa, 1);
  const gone = new Set(difference.slice(1, middle));
  const made = [
    ...before.slice(0, -1).filter((record) => !gone.has(record)),
    ...difference.slice(middle, -1),
  ];
  assert.deepEqual(made.sort(), after.slice(0, -1).sort());
  assert.ok(gone.size < before.length - 1, "an unchanged state is not reported");
});

test("IXFR returns only the SOA for the current serial, and the whole zone for a forgotten one", () => {
  const history = new ZoneHistory();
  const first = zoneAt(1, "west");
  history.add(first);
  for (let generation = 2; generation <= 70; generation++) history.add(zoneAt(generation, "west"));
  const newest = history.newest as Zone;
  assert.equal(reportOf(history, query(types.IXFR, newest)).length, 1);
  assert.deepEqual(reportOf(history, query(types.IXFR, first)), reportOf(history, query(types.AXFR)));
  assert.equal(serialOf(newest) - serialOf(first), 69);
});

test("after a while a secondary gets the whole zone once, then differences again", () => {
  const history = new ZoneHistory();
  const [first, second, third] = [zoneAt(1, "west"), zoneAt(2, "central"), zoneAt(3, "west")];
  history.add(first);
  history.forget();
  assert.equal(reportOf(history, query(types.AXFR)).length > 2, true);
  history.add(second);
  assert.deepEqual(reportOf(history, query(types.IXFR, first)), reportOf(history, query(types.AXFR)));
  history.add(third);
  assert.notDeepEqual(reportOf(history, query(types.IXFR, second)), reportOf(history, query(types.AXFR)));
});

const hmac: Mac = ({ hash, secret }, bytes) =>
  createHmac(hash, Buffer.from(secret, "base64")).update(bytes, "latin1").digest().toString("latin1");
const key: TsigKey = { name: "\x04both\0", hash: "sha256", secret: "c2VjcmV0IHNlY3JldA==" };

test("keys are read as tsig-keygen, keymgr and dig write them", () => {
  const clause = 'key "both" {\n\talgorithm hmac-sha256;\n\tsecret "c2VjcmV0IHNlY3JldA==";\n};\n';
  const short = "# hmac-sha256:both:c2VjcmV0IHNlY3JldA==\nkey:\n  - id: both\n";
  for (const text of [clause, short, short.slice(2)]) assert.deepEqual(parseTsigKey(text), key);
  assert.equal(parseTsigKey("secret: no"), null);
});

test("TSIG accepts only an unmodified, timely message with the right key", () => {
  const at = 1_800_000_000;
  const { message } = signMessage(ask(domain, types.SOA), key, at, hmac);
  const judge = (text: string, keys: readonly TsigKey[], now = at) => {
    const reading = readQuery(text);
    assert.ok(reading.kind === "query");
    const proof = verifyQuery(text, reading.query, keys, now, hmac);
    if (proof.kind === "valid") return "valid";
    // The error code is four bytes before the end, or ten if the server includes its time.
    return read(proof.answer(ask(domain, types.SOA))).additional.length === 1 ? "invalid" : "mute";
  };
  assert.equal(judge(message, [key]), "valid");
  assert.equal(judge(message, [key], at + 299), "valid");
  assert.equal(judge(message, [key], at + 301), "invalid");
  assert.equal(judge(message, []), "invalid");
  assert.equal(judge(message, [{ ...key, secret: "b3RoZXI=" }]), "invalid");
  assert.equal(judge(message.replace("shop", "shap"), [key]), "invalid");
});

test("a dynamic update has prerequisites, replaces the addresses, and carries its table's version marker", () => {
  const from = zoneAt(7, "west");
  const mark = { epoch: 3, generation: 7 };
  const name = `\x03www${from.origin}`;
  const text = writeUpdate({ id: 1, zone: from.origin, names: [name], from, mark, before: null });
  const { answers, authority } = read(text);
  assert.deepEqual([answers.length, answers[0]?.class, answers[0]?.ttl], [1, 254, 0]);
  assert.deepEqual(
    authority.map(({ type, class: of, data }) => [type, of, data.length > 0]),
    [
      [types.TXT, 255, false],
      [types.TXT, 1, true],
      [types.A, 255, false],
      [types.A, 1, true],
      [types.AAAA, 255, false],
      [types.AAAA, 1, true],
    ],
  );
  assert.deepEqual(readVersionMarker(authority.slice(1, 2)), mark);
  const later = writeUpdate({ id: 1, zone: from.origin, names: [name], from, mark, before: mark });
  assert.deepEqual(readVersionMarker(read(later).answers), mark);
  assert.ok(compareVersionMarkers({ epoch: 2, generation: 99 }, mark) < 0);
});
