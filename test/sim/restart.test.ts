/**
 * Rolling restarts in a simulated world with failures: which members they wait for or skip, and what they
 * report.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type LeaseRecord, type RequestRecord, recordKeys } from "../../src/core/model/record.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { type Fault, type FaultKind, forever } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { plainShape, type Shape, storeName } from "../../src/sim/shapes.ts";
import { World } from "../../src/sim/world.ts";

const fault = (kind: FaultKind, at: number, a = 0, more: Partial<Fault> = {}): Fault => ({
  kind,
  at: seconds(at),
  a,
  b: 0,
  lasts: 0,
  size: 0,
  ...more,
});

function worldWith(faults: readonly Fault[], shape: Partial<Shape> = {}) {
  const world = new World({
    seed: 7,
    shape: { ...plainShape, ...shape },
    store: "etcd",
    clients: 4,
    thinkMs: 50,
    ablation: nothingAblated,
    tellStory: true,
    drift: 0,
  });
  new FaultInjector(world).plan(faults);
  const read = <T>(key: string) => world.store.records.get(key)?.record as T;
  return {
    world,
    lease: () => read<LeaseRecord>(recordKeys.lease(storeName)),
    /** The restart, `s` seconds after the start. */
    at: (s: number, id = 1) => {
      world.run(seconds(s));
      return read<RequestRecord>(recordKeys.request(`restart-${id}`));
    },
  };
}

const lost = { lasts: forever };
const four = { members: 4 };

test("a lost member is skipped, and the result says so", () => {
  const { at } = worldWith([fault("kill-region", 10, 3, lost), fault("restart", 60)], four);
  const { status, detail } = at(100);
  assert.equal(status, "succeeded", detail);
  assert.match(detail, /^pg-central, pg-east, pg-west have restarted/);
  assert.match(detail, /pg-north was skipped, because .* silent/);
});

test("a member that is lost just before its turn is skipped too", () => {
  const { at } = worldWith([fault("kill-region", 10.3, 1, lost), fault("restart", 10)], four);
  const { status, detail } = at(90);
  assert.equal(status, "succeeded", detail);
  assert.match(detail, /pg-central was skipped/);
});

test("if the primary's region is lost midway, the next primary's agent restarts the others", () => {
  const { at, lease } = worldWith([fault("restart", 10), fault("kill-region", 11, 0, lost)], four);
  const { status, detail } = at(120);
  assert.equal(status, "succeeded", detail);
  assert.match(detail, /pg-west was skipped/);
  assert.notEqual(lease().holder, "pg-west");
});

test("nothing restarts while a standby is rejoining, and the request is refused after a minute", () => {
  const { world, at } = worldWith([fault("restart", 20)]);
  world.run(seconds(15));
  const copy = world.members.get("pg-east");
  assert.ok(copy);
  copy.rejoining = true;
  const waiting = at(45);
  assert.equal(waiting.status, "pending");
  assert.match(waiting.detail, /waits: pg-east is rejoining as a standby/);
  const { status, detail } = at(90);
  assert.equal(status, "refused", detail);
  assert.match(detail, /pg-east is rejoining as a standby/);
});

test("a primary that is killed during its restart and becomes primary again is not restarted twice", () => {
  // It does not return in time, and no other member can be promoted.
  const faults = [fault("restart", 10), fault("pause-postgres", 10.7, 0, { lasts: seconds(30) })];
  const { world, at } = worldWith(faults, { members: 1, witnesses: 2, acknowledgements: 0 });
  const { status, detail } = at(80);
  assert.equal(status, "succeeded", detail);
  assert.match(detail, /^pg-west has restarted/);
  const restarts = world.kernel.story?.filter(({ text }) => text === "restart pg-west");
  assert.equal(restarts?.length, 1);
});

test("losing a primary during its in-place restart does not stop the restart of the others", () => {
  const inPlace = fault("restart", 10, 0, { size: 1 });
  for (const lostAt of [10.75, 10.85, 10.95]) {
    const { at, lease } = worldWith([inPlace, fault("kill-region", lostAt, 0, { lasts: seconds(20) })]);
    const { status, detail, restart } = at(120);
    assert.equal(status, "succeeded", detail);
    assert.deepEqual([...(restart?.done ?? [])].sort(), ["pg-central", "pg-east", "pg-west"], detail);
    assert.notEqual(lease().epoch, 1);
  }
});

test("a second request is refused while a restart is under way", () => {
  const { at } = worldWith([fault("restart", 10), fault("restart", 10.2)]);
  const second = at(40, 2);
  assert.equal(second.status, "refused");
  assert.match(second.detail, /restart-1/);
  assert.equal(at(60).status, "succeeded");
});

test("the only standby restarts while the witness keeps the WAL, and not while the witness is lost", () => {
  const two = { members: 2, witnesses: 1, hasWalCopy: true };
  const whole = worldWith([fault("restart", 30)], two).at(70);
  assert.equal(whole.status, "succeeded", whole.detail);
  const { status, detail } = worldWith([fault("kill-region", 10, 2, lost), fault("restart", 30)], two).at(70);
  assert.equal(status, "refused", detail);
  assert.match(detail, /only 0 of the 1 standbys .* because wal-\w+ is out of reach/);
});
