/** When a member that was not told to rejoin counts as a replica of the new primary. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/adapters.ts";
import { perform } from "../../../src/features/external-store/effects.ts";
import { parseStatus } from "../../../src/runtime/status-output.ts";

/** West is fenced, east is the primary, and north reports no lag. `west` is called for each of its checks. */
async function counts(west: () => object, north: () => object) {
  const outputs: Record<string, () => object> = {
    west: () => ({ role: "fenced", ...west() }),
    east: () => ({ role: "primary" }),
    north: () => ({ role: "replica", lagSeconds: 0, ...north() }),
  };
  const run = {
    ports: { clock: { ...systemClock, after: (_: number, then: () => void) => systemClock.after(1, then) } },
    store: { members: Object.keys(outputs).map((region) => ({ region })), commands: {} },
    commands: { status: async (region: string) => parseStatus(JSON.stringify(outputs[region]?.())) },
    signal: new AbortController().signal,
  };
  const repair = { needs: "rejoin", problem: "the topology has no rejoin command" } as const;
  return (await perform(run as never, { kind: "repair", region: "north", repair })).kind === "done";
}

const at = (position: number | string, received: number) => () => ({ position, received });

test("a replica of the fenced primary does not count, whether it applies slowly or that member's log still grows", async () => {
  assert.equal(await counts(at(100, 100), at(90, 100)), false);
  assert.equal(await counts(at("0-1-100", 100), at("0-1-90", 90)), false);
  let log = 100;
  const growing = () => at(++log, log)();
  assert.equal(await counts(growing, () => at(log + 1, ++log)()), false);
});

test("a replica that has more than the fenced primary counts", async () => {
  assert.equal(await counts(at(100, 100), at(101, 101)), true);
  assert.equal(
    await counts(
      () => ({ position: "0-1-100" }),
      () => ({ position: "0-2-101" }),
    ),
    true,
  );
});
