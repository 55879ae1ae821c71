/** Changes of an external data store's writer, while its commands misbehave and agents die. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { crashRun } from "../../sim/agents/crash-run.ts";
import { externalLag, type LagOutcome } from "../../sim/agents/external-lag.ts";
import { actions, defects, type ExternalCase, externalStore } from "../../sim/agents/external-store.ts";
import { isThorough } from "../../thorough.ts";

async function play(given: ExternalCase, seed = 1, killAt = 0) {
  const seen = new Set<string>();
  const { violation, story, steps } = await crashRun(
    (stage) => externalStore(stage, { ...given, seen }),
    seed,
    killAt,
  );
  assert.equal(
    violation?.text,
    undefined,
    `seed ${seed}, step ${killAt}: ${violation?.text}\n${story.slice(-10).join("\n")}`,
  );
  return {
    steps,
    seen,
    consents: ["approve", "allow-data-loss", "confirm-off"].filter((one) => seen.has(one)),
  };
}

const needs: readonly (readonly [ExternalCase, readonly string[]])[] = [
  [{ event: "switchover" }, []],
  [{ event: "crash" }, []],
  [{ event: "loss", lagSeconds: 6 }, ["allow-data-loss", "confirm-off"]],
  [{ event: "crash", lagSeconds: null }, ["allow-data-loss"]],
  [{ event: "switchover", isManual: true }, []],
  [{ event: "loss", isManual: true }, ["approve", "confirm-off"]],
  [{ event: "crash", mode: "approve" }, ["approve"]],
];
for (const [given, expected] of needs.slice(0, isThorough ? undefined : 3))
  test(`${JSON.stringify(given)} needs ${expected.join(" and ") || "no consent"}`, async () => {
    assert.deepEqual((await play(given)).consents, expected);
  });

test("a fence that fails halfway is undone, and named for as long as that fails", async () => {
  for (const defect of [undefined, "fails", "hangs"] as const) {
    const given = { event: "switchover", isHalfFenced: true } as const;
    const { seen } = await play(defect ? { ...given, defect: ["promote", defect] } : given);
    assert.equal(seen.has("external-member"), defect !== undefined, defect);
  }
});

test("a host that cannot reach a member is named, and other hosts move the primary and rejoin", async () => {
  for (const unreached of ["west", "central"] as const) {
    const { seen, consents } = await play({ event: "switchover", unreached });
    assert.deepEqual([seen.has("external-command"), consents], [true, []], unreached);
  }
});

for (const event of isThorough ? (["switchover", "crash", "loss"] as const) : []) {
  for (const action of actions)
    for (const defect of defects)
      test(`a ${event} ends with one writer: ${action}, ${defect}`, async () => {
        const { seen } = await play({ event, defect: [action, defect] });
        // A primary that returns unfenced must page.
        if (event !== "loss")
          assert.equal(seen.has("two-primaries"), event === "crash" && seen.has("false fence"));
      });

  test(`a ${event} ends with one writer if an agent dies after any command or write`, async () => {
    const { steps } = await play({ event });
    for (let killAt = 1; killAt <= steps; killAt++)
      for (const seed of [1, 2]) await play({ event }, seed, killAt);
  });
}

test("no automatic failover loses more than the RPO and one check interval, or a write that a reachable survivor has", async (t) => {
  const outcomes: LagOutcome[] = [];
  // Seed 16: the first replica is behind the second. Seed 79: the last writes arrive after the fence.
  for (const seed of isThorough
    ? Array.from({ length: 200 }, (_, i) => i + 1)
    : [1, 2, 3, 4, 5, 6, 7, 16, 79]) {
    const outcome: LagOutcome = {};
    const { violation } = await crashRun((stage) => externalLag(stage, outcome), seed, 0);
    assert.equal(violation?.text, undefined, `seed ${seed}: ${violation?.text}`);
    outcomes.push(outcome);
  }
  const counts = {
    waited: outcomes.filter(({ waits }) => waits).length,
    choseAmongUnequal: outcomes.filter(({ promoted, isUneven }) => promoted && isUneven).length,
    lostWrites: outcomes.filter(({ lostMs }) => lostMs).length,
  };
  t.diagnostic(
    JSON.stringify({ ...counts, lostMaxMs: Math.max(...outcomes.map(({ lostMs = 0 }) => lostMs)) }),
  );
  assert.ok(Object.values(counts).every(Boolean), JSON.stringify(counts));
});
