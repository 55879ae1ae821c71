/** One of two members is lost and then the other, under load: nothing acknowledged is missing. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Played } from "../../../../src/lab/scenarios/verdict-text.ts";
import { holdfast } from "../../../cli/run.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

/** Each takes 1.5 minutes. `HOLDFAST_LOSSES=10` runs more. */
const rounds = Number(process.env.HOLDFAST_LOSSES ?? 3);
const kinds = ["cut", "kill", "freeze"];
/** Only the checks that hold on any machine, however busy. */
const always = ["lost", "doubled", "other", "overlap", "epoch-shared", "no-promotion", "history"];

for (let round = 0; round < rounds; round++) {
  const kind = kinds[round % kinds.length];
  test(`both members are lost by a ${kind} (${round + 1}), and the first to return has every acknowledged write`, {
    timeout: 300_000,
  }, async (context) => {
    if (isLeftOut(context)) return;
    const folder = temporaryDirectory(context);
    const json = join(folder, "verdicts.json");
    const { stdout, stderr } = await holdfast(["lab", "run", `second-loss-${kind}`, "--json", json], {
      timeoutMs: 290_000,
    });
    const { played } = JSON.parse(readFileSync(json, "utf8")) as { readonly played: readonly Played[] };
    const checks = new Map(played[0]?.verdict?.checks.map((check) => [check.id, check]));
    for (const id of always) assert.equal(checks.get(id)?.met, true, `${id}: ${stdout}${stderr}`);
  });
}
