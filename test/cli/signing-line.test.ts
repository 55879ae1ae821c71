/** DNSSEC keys and DS records in each stage of a key rollover, and in common misconfigurations. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Signing, signingLine } from "../../src/cli/doctor/signing-line.ts";
import { doctorJson } from "../../src/core/model/diagnostic-json.ts";

const domain = "shop.example.com";
const [old, next] = [
  { tag: 1, ds: "1 15 2 aa" },
  { tag: 2, ds: "2 15 2 bb" },
];
const ds = (...texts: readonly string[]) => texts.map((text) => ({ text, ttlSeconds: 86_400 }));
const [oldSigns, nextSigns] = [
  [
    { ...old, signs: true },
    { ...next, signs: false },
  ],
  [
    { ...next, signs: true },
    { ...old, signs: false },
  ],
];

const cases: readonly (readonly [string, Partial<Signing>, string, RegExp])[] = [
  [
    "one key with its DS record",
    { keys: [{ ...old, signs: true }], parents: ds(old.ds) },
    "ok",
    /cache it for 24 h/,
  ],
  [
    "a new key without DS",
    { keys: oldSigns, parents: ds(old.ds) },
    "warning",
    /add .* DS 2 15 2 bb .*24 h later/,
  ],
  [
    "two keys that both have a DS record",
    { keys: oldSigns, parents: ds(old.ds, next.ds) },
    "ok",
    /key 2 has one too/,
  ],
  [
    "a new signing key with its DS record",
    { keys: nextSigns, parents: ds(old.ds, next.ds) },
    "ok",
    /for key 2, which signs/,
  ],
  [
    "a leftover DS record of a removed key",
    { keys: [{ ...next, signs: true }], parents: ds(old.ds, next.ds) },
    "warning",
    /remove from the parent zone: .* DS 1 15 2 aa/,
  ],
  [
    "a new key that signs before it has a DS record",
    { keys: nextSigns, parents: ds(old.ds) },
    "problem",
    /put key 1 first/,
  ],
  [
    "a DS record only for a lost key",
    { keys: [{ ...next, signs: true }], parents: ds(old.ds) },
    "problem",
    /add .* DS 2 15 2 bb/,
  ],
  [
    "a signed zone without a DS record",
    { keys: [{ ...old, signs: true }] },
    "warning",
    /no DS record exists/,
  ],
  [
    "a DS record after DNSSEC was turned off",
    { isWanted: false, parents: ds(old.ds) },
    "problem",
    /remove the DS record/,
  ],
  ["a DS record before the zone is signed", { parents: ds(old.ds) }, "problem", /restart the edges/],
];

for (const [what, signing, fit, text] of cases)
  test(`doctor dns reports the DNSSEC level '${fit}' for ${what}`, () => {
    const line = signingLine({ domain, isWanted: true, keys: [], parents: [], ...signing });
    assert.equal(line && doctorJson(line).fit, fit);
    assert.match(`${line?.text}\n${line?.advice}`, text);
  });

test("doctor dns reports nothing about DNSSEC for an unsigned zone without a DS record", () => {
  assert.equal(signingLine({ domain, isWanted: false, keys: [], parents: [] }), null);
});
