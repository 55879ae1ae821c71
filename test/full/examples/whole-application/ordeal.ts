/** What both applications go through under load: a release, three switchovers, a reboot, a broken copy and a lost region. */

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../eventually.ts";
import { otherThan, type Site } from "./site.ts";

export interface Producer {
  /** The following state that keeps what it writes. */
  readonly states: readonly string[];
  readonly pauseMs: number;
  /** Rejects unless the write was acknowledged. */
  write(id: string, edge: string): Promise<void>;
  /** The ids that the application does not have. */
  missing(ids: readonly string[], edge: string): Promise<readonly string[]>;
}

export async function runOrdeal(
  t: TestContext,
  site: Site,
  producers: Readonly<Record<string, Producer>>,
  release: () => Promise<void>,
) {
  const acknowledged = new Map(Object.keys(producers).map((kind) => [kind, new Map<string, number>()]));
  let [errors, longestMs, count] = [[] as string[], 0, 0];

  /** Clients use the edge that is 70 ms from the first primary of the event, which also outlives a loss of that region. */
  const underLoad = async (name: string, event: () => Promise<unknown>) => {
    const edge = site.edge(otherThan(site.primary()));
    const end = new AbortController();
    [errors, longestMs] = [[], 0];
    const clients = Object.entries(producers).map(async ([kind, { write, pauseMs }]) => {
      for (; !end.signal.aborted; await sleep(pauseMs)) {
        const [id, since] = [`${kind}-${count++}`, performance.now()];
        await write(id, edge).then(
          () => acknowledged.get(kind)?.set(id, performance.now()),
          (error: Error) => errors.push(`${id}: ${error.message.slice(-200)}`),
        );
        longestMs = Math.max(longestMs, performance.now() - since);
      }
    });
    await sleep(3000);
    await event().finally(() => sleep(5000).then(() => end.abort()));
    await Promise.all(clients);
    t.diagnostic(
      `${name}: ${count} writes so far, ${errors.length} errors, longest wait ${Math.round(longestMs)} ms`,
    );
  };
  const missingOf = (kind: string) =>
    producers[kind]?.missing([...(acknowledged.get(kind)?.keys() ?? [])], site.edge(site.primary())) ?? [];
  const losesNothing = (name: string, event: () => Promise<unknown>) =>
    t.test(`${name} loses nothing, and fails no write`, async () => {
      await site.untilHealthy();
      await underLoad(name, event);
      assert.deepEqual(errors, []);
      assert.equal((await site.status()).dataStores[0]?.lastMove?.stateLoss, undefined);
      for (const kind of acknowledged.keys()) {
        assert.ok(0 < (acknowledged.get(kind)?.size ?? 0));
        // A job may still be in the queue.
        await eventually(kind, 30_000, async () => (await missingOf(kind)).length === 0).catch(async () =>
          assert.deepEqual(await missingOf(kind), []),
        );
      }
    });

  await site.untilHealthy();
  await losesNothing("a release", release);
  for (const nth of ["first", "second", "third"])
    await losesNothing(`the ${nth} switchover`, site.switchOver);
  await losesNothing("a reboot of the primary's host", site.reboot);

  await t.test(
    "a copy that rsync cannot complete is in the status, and no switchover goes there",
    async () => {
      await site.untilHealthy();
      const [from, to] = [site.primary(), otherThan(site.primary())];
      const unreadable = join(site.root, from, "files", "left-by-root");
      writeFileSync(unreadable, "", { mode: 0o600 });
      // The status does not know yet, so the switchover finds out by itself, before it holds a request.
      await underLoad("a refused switchover", async () => {
        const { code, out } = await site.holdfast("switchover", "--to", to);
        assert.notEqual(code, 0);
        assert.match(out, /the copy of uploads beside pg-\w+ is failing/);
      });
      assert.deepEqual(errors, []);
      await eventually("the warning", 60_000, async () =>
        /^WARNING.*the copy of uploads/s.test(await site.statusText()),
      );
      assert.equal((await site.holdfast("switchover", "--to", to)).code, 5);
      assert.equal(site.primary(), from);
      rmSync(unreadable);
    },
  );

  await t.test("after a lost region, what is missing lies within the bound of the status", async () => {
    await site.untilHealthy();
    const lost = site.primary();
    let [lostAt, bringBack] = [0, async () => {}];
    await underLoad("a lost region", async () => {
      await sleep(8000);
      lostAt = performance.now();
      bringBack = await site.lose(lost);
      await eventually(
        "the failover",
        60_000,
        () => site.primary() !== lost && site.lease()?.phase === "committed",
      );
      // The requests that were in the lost region must time out first.
      const hasResumed = (times: Map<string, number>) => [...times.values()].some((at) => lostAt + 1000 < at);
      await eventually("writes in the other region", 90_000, () =>
        [...acknowledged.values()].every(hasResumed),
      );
    });
    const { stateLoss = {}, mayHaveLostWrites } = (await site.status()).dataStores[0]?.lastMove ?? {};
    assert.equal(mayHaveLostWrites, false);
    t.diagnostic((await site.statusText()).split("\n\n")[0] ?? "");
    for (const [kind, { states }] of Object.entries(producers)) {
      const boundMs = Math.max(...states.map((name) => stateLoss[name] ?? Number.NaN));
      const times = acknowledged.get(kind) ?? new Map<string, number>();
      const ageOf = (id: string) => Math.round(lostAt - (times.get(id) ?? 0));
      // The new region's worker may still be starting. A response that was on its way may arrive after the loss.
      await eventually(`every ${kind} from after the loss`, 60_000, async () =>
        (await missingOf(kind)).every((id) => -1000 <= ageOf(id)),
      );
      const agesMs = (await missingOf(kind)).map(ageOf);
      t.diagnostic(
        `${kind}: ${agesMs.length} missing, up to ${Math.max(0, ...agesMs)} ms old; the bound is ${boundMs} ms`,
      );
      assert.ok(boundMs <= 30_000);
      assert.deepEqual(
        agesMs.filter((ms) => boundMs < ms),
        [],
      );
    }
    await bringBack();
    await site.untilHealthy();
  });
  return acknowledged;
}

/** Rejects unless the response has a status of 2xx. */
export async function fetchOk(url: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(url, { ...init, signal: AbortSignal.timeout(60_000) });
  if (!response.ok) throw new Error(`${response.status} ${(await response.text()).slice(0, 300)}`);
  return response;
}
